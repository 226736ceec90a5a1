package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"footfall/internal/api/access"
	"footfall/messages/footfallv1"
)

// client calls the gRPC API of one node.
type client struct {
	footfallv1.IngestServiceClient
	footfallv1.CustomerServiceClient
	footfallv1.AdminServiceClient
	footfallv1.AudienceServiceClient
	conn *grpc.ClientConn
}

const (
	// maxMessage bounds a response: a batch of a thousand customers, or a long history.
	maxMessage = 256 << 20
	// callTimeout ends calls that have no deadline of their own, so that a hanging node becomes an error.
	callTimeout = time.Minute
)

// dial prepares a connection to the node that --node names. It does not wait for the connection.
func (a *app) dial() (*client, error) {
	target, options, err := a.dialOptions()
	if err != nil {
		return nil, err
	}
	conn, err := grpc.NewClient(target, append(options,
		grpc.WithUserAgent("footfall/"+version),
		grpc.WithUnaryInterceptor(withDeadline),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage)),
	)...)
	if err != nil {
		return nil, usagef("--node %q is not an address; write HOST:PORT, for example 127.0.0.1:8081: %v", a.node, err)
	}
	a.conns = append(a.conns, conn)
	return &client{
		IngestServiceClient:   footfallv1.NewIngestServiceClient(conn),
		CustomerServiceClient: footfallv1.NewCustomerServiceClient(conn),
		AdminServiceClient:    footfallv1.NewAdminServiceClient(conn),
		AudienceServiceClient: footfallv1.NewAudienceServiceClient(conn),
		conn:                  conn,
	}, nil
}

func withDeadline(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

// dialOptions returns the target and the credentials for --node, --ca and --token. It uses TLS if the
// address begins with https:// or --ca is set, and refuses to send a token unencrypted to another machine.
func (a *app) dialOptions() (target string, options []grpc.DialOption, err error) {
	target, secure := a.node, a.ca != ""
	if rest, ok := strings.CutPrefix(target, "https://"); ok {
		target, secure = rest, true
	} else if rest, ok := strings.CutPrefix(target, "http://"); ok {
		if a.ca != "" {
			return "", nil, usagef("--node %s: --ca needs https://, not http://", a.node)
		}
		target = rest
	}
	target = strings.TrimSuffix(target, "/")
	if !strings.Contains(target, ":") {
		return "", nil, usagef("--node %q is not an address; write HOST:PORT, for example 127.0.0.1:8081", a.node)
	}
	transport := insecure.NewCredentials()
	if secure {
		config := &tls.Config{MinVersion: tls.VersionTLS13}
		if a.ca != "" {
			text, err := os.ReadFile(a.ca)
			if err != nil {
				return "", nil, usagef("--ca: %v", err)
			}
			config.RootCAs = x509.NewCertPool()
			if !config.RootCAs.AppendCertsFromPEM(text) {
				return "", nil, usagef("--ca %s: the file contains no PEM certificate", a.ca)
			}
		}
		transport = credentials.NewTLS(config)
	}
	options = append(options, grpc.WithTransportCredentials(transport))
	token, err := a.readToken()
	if err != nil || token == "" {
		return target, options, err
	}
	if !secure && !isLoopback(target) {
		return "", nil, usagef("--token: refusing to send a token unencrypted to %s; use https://%s, with --ca if you have your own CA", target, target)
	}
	return target, append(options, grpc.WithPerRPCCredentials(bearerToken(token))), nil
}

// readToken returns the token of --token, or the content of the file if it is @FILE.
func (a *app) readToken() (string, error) {
	file, ok := strings.CutPrefix(a.token, "@")
	if !ok {
		return strings.TrimSpace(a.token), nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return "", usagef("--token: %v", err)
	}
	return strings.TrimSpace(string(text)), nil
}

// isLoopback reports whether an address can only be this machine.
func isLoopback(target string) bool {
	host, _, err := net.SplitHostPort(target)
	return err == nil && access.IsLoopback(host)
}

// bearerToken implements credentials.PerRPCCredentials.
type bearerToken string

func (b bearerToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}

// RequireTransportSecurity is false because dialOptions has already checked the connection.
func (bearerToken) RequireTransportSecurity() bool { return false }
