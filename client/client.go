package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"footfall/messages/footfallv1"
)

// maxResponseBytes leaves room for a batch of a thousand customers, or a long history.
const maxResponseBytes = 256 << 20

// Client calls the gRPC API of a node. It is safe for concurrent use.
type Client struct {
	footfallv1.IngestServiceClient
	footfallv1.CustomerServiceClient
	footfallv1.AudienceServiceClient
	footfallv1.CampaignServiceClient
	footfallv1.ProductServiceClient
	footfallv1.ImportServiceClient
	footfallv1.AdminServiceClient

	// Conn is the connection to the node.
	Conn *grpc.ClientConn
}

// Options configure [Dial]. The zero value connects without a token.
type Options struct {
	// Token is an access token from 'footfall auth token'. It is sent only over TLS or to this
	// machine.
	Token string
	// CAFile is a PEM file with the CA of the node's certificate. Setting it enables TLS. The
	// default is the CAs of this machine.
	CAFile string
	// CallTimeout limits each unary call whose context has no deadline. Zero means no limit.
	CallTimeout time.Duration
	// DialOptions are passed to gRPC last, so they override the options that Dial sets.
	DialOptions []grpc.DialOption
}

// OptionError reports an invalid argument of [Dial].
type OptionError struct {
	// Option is "address", or the name of a field of [Options].
	Option string
	Reason string
}

func (e *OptionError) Error() string { return e.Option + ": " + e.Reason }

// Dial returns a client for the node at address, which is HOST:PORT, or https://HOST:PORT for TLS.
// It does not wait for a connection; the first call makes one. The caller must close the client.
// All errors are of type [*OptionError].
func Dial(address string, o Options) (*Client, error) {
	target, useTLS := strings.CutPrefix(address, "https://")
	target, plain := strings.CutPrefix(target, "http://")
	target = strings.TrimSuffix(target, "/")
	if strings.ContainsAny(target, "@?") { // gRPC would quote a password in its errors
		return nil, &OptionError{"address", "must be HOST:PORT, without credentials or a query; pass a token separately"}
	}
	if plain && o.CAFile != "" {
		return nil, &OptionError{"CAFile", fmt.Sprintf("a CA needs https://, but the address is %s", address)}
	}
	useTLS = useTLS || o.CAFile != ""
	invalidAddress := fmt.Sprintf("%q is not an address; write HOST:PORT, for example 127.0.0.1:8081", address)
	if !strings.Contains(target, ":") {
		return nil, &OptionError{"address", invalidAddress}
	}

	transport := insecure.NewCredentials()
	if useTLS {
		roots, err := loadRoots(o.CAFile)
		if err != nil {
			return nil, &OptionError{"CAFile", err.Error()}
		}
		transport = credentials.NewTLS(&tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots})
	}
	options := []grpc.DialOption{
		grpc.WithTransportCredentials(transport),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxResponseBytes)),
	}
	if o.Token != "" {
		if !useTLS && !isLoopback(target) {
			return nil, &OptionError{"Token", fmt.Sprintf("refusing to send a token unencrypted to %s; use https://%s", target, target)}
		}
		options = append(options, grpc.WithPerRPCCredentials(bearerToken(o.Token)))
	}
	if o.CallTimeout > 0 {
		options = append(options, grpc.WithChainUnaryInterceptor(defaultTimeout(o.CallTimeout)))
	}
	conn, err := grpc.NewClient(target, append(options, o.DialOptions...)...)
	if err != nil {
		return nil, &OptionError{"address", invalidAddress + ": " + err.Error()}
	}
	return New(conn), nil
}

// New returns a client that uses an existing connection.
func New(conn *grpc.ClientConn) *Client {
	return &Client{
		IngestServiceClient:   footfallv1.NewIngestServiceClient(conn),
		CustomerServiceClient: footfallv1.NewCustomerServiceClient(conn),
		AudienceServiceClient: footfallv1.NewAudienceServiceClient(conn),
		CampaignServiceClient: footfallv1.NewCampaignServiceClient(conn),
		ProductServiceClient:  footfallv1.NewProductServiceClient(conn),
		ImportServiceClient:   footfallv1.NewImportServiceClient(conn),
		AdminServiceClient:    footfallv1.NewAdminServiceClient(conn),
		Conn:                  conn,
	}
}

// Close closes the connection.
func (c *Client) Close() error { return c.Conn.Close() }

// AwaitReady waits until the node accepts connections and reports that it is ready for traffic.
func (c *Client) AwaitReady(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := healthpb.NewHealthClient(c.Conn).Watch(ctx, &healthpb.HealthCheckRequest{}, grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	for {
		health, err := stream.Recv()
		if err != nil || health.GetStatus() == healthpb.HealthCheckResponse_SERVING {
			return err
		}
	}
}

// loadRoots reads the certificates of a PEM file. Without a file it returns nil, which selects the
// CAs of this machine.
func loadRoots(file string) (*x509.CertPool, error) {
	if file == "" {
		return nil, nil
	}
	pem, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s contains no PEM certificate", file)
	}
	return roots, nil
}

// defaultTimeout returns an interceptor that sets a timeout on calls without a deadline.
func defaultTimeout(timeout time.Duration) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if _, ok := ctx.Deadline(); !ok {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		return invoke(ctx, method, req, reply, cc, opts...)
	}
}

// isLoopback reports whether an address can only be this machine.
func isLoopback(target string) bool {
	host, _, err := net.SplitHostPort(target)
	return err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback())
}

// bearerToken implements credentials.PerRPCCredentials.
type bearerToken string

func (b bearerToken) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + string(b)}, nil
}

// RequireTransportSecurity is false because Dial has already checked the address.
func (bearerToken) RequireTransportSecurity() bool { return false }
