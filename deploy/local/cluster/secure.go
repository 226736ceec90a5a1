package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
)

// secrets is the folder with the certificates, tokens and gossip keys of a secure cluster. The
// commands that create them are an operator's.
type secrets struct{ dir string }

func (s *secrets) file(name string) string { return filepath.Join(s.dir, name) }

// ca is the CA that clients trust, token the token of the person at the terminal.
func (s *secrets) ca() string              { return s.file("ca.pem") }
func (s *secrets) token() string           { return s.file("token") }
func (s *secrets) prometheusToken() string { return s.file("prometheus.token") }

// createSecrets creates the missing secrets in a folder. It renews the certificates of the nodes
// n1, n2, … each time: they are valid for a year.
func createSecrets(ctx context.Context, footfall, dir string, nodes int) (*secrets, error) {
	s := &secrets{dir}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	run := func(args ...string) ([]byte, error) {
		cmd := exec.CommandContext(ctx, footfall, args...)
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		if err != nil {
			err = fmt.Errorf("footfall %s %s: %w", args[0], args[1], err)
		}
		return out, err
	}
	args := []string{"auth", "certs", "--dir", dir}
	for i := range nodes {
		args = append(args, "n"+strconv.Itoa(i+1))
	}
	if _, err := run(args...); err != nil {
		return nil, err
	}
	if !exists(s.file("gossip.keys")) {
		if _, err := run("auth", "gossipkey", s.file("gossip.keys")); err != nil {
			return nil, err
		}
	}
	for _, t := range []struct{ name, roles, file string }{
		{"you", "ingest,read,operate", s.token()},
		{"prometheus", "read", s.prometheusToken()},
	} {
		if exists(t.file) {
			continue
		}
		out, err := run("auth", "token", t.name, "--roles", t.roles, "--file", s.file("tokens.yaml"), "--output", "json")
		if err != nil {
			return nil, err
		}
		var created struct{ Token string }
		if err := json.Unmarshal(out, &created); err != nil {
			return nil, err
		}
		if err := os.WriteFile(t.file, []byte(created.Token+"\n"), 0o600); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// settings returns the part of a node's configuration that names the secrets.
func (s *secrets) settings(node string) map[string]string {
	return map[string]string{
		"tls.cert_file": s.file(node + ".pem"), "tls.key_file": s.file(node + "-key.pem"), "tls.ca_file": s.ca(),
		"auth.tokens_file": s.file("tokens.yaml"), "cluster.keys_file": s.file("gossip.keys"),
	}
}

// dialOptions lets a client trust the CA. It needs no token to ask whether a node is ready.
func (s *secrets) dialOptions() ([]grpc.DialOption, error) {
	tls, err := credentials.NewClientTLSFromFile(s.ca(), "")
	return []grpc.DialOption{grpc.WithTransportCredentials(tls)}, err
}

// callerOptions add the token of the person at the terminal to that.
func (s *secrets) callerOptions() ([]grpc.DialOption, error) {
	token, err := os.ReadFile(s.token())
	if err != nil {
		return nil, err
	}
	options, err := s.dialOptions()
	return append(options, grpc.WithUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		return invoke(metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+strings.TrimSpace(string(token))), method, req, reply, cc, opts...)
	})), err
}

// secureScrapes adds TLS and the token to the job footfall of Prometheus' configuration.
func (s *secrets) secureScrapes(config string) (string, error) {
	const job = "  - job_name: footfall\n"
	if strings.Count(config, job) != 1 {
		return "", fmt.Errorf("prometheus.yml must have the line %q once", job)
	}
	return strings.Replace(config, job, fmt.Sprintf(`%s    scheme: https
    tls_config: {ca_file: %q}
    authorization: {credentials_file: %q}
`, job, s.ca(), s.prometheusToken()), 1), nil
}
