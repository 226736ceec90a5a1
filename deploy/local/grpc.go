package local

import (
	"context"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"

	"footfall/client"
)

// Dial returns a client that reconnects quickly to a restarted node. Without options it uses no
// TLS.
func Dial(address string, options ...grpc.DialOption) (*client.Client, error) {
	retry := backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.5, MaxDelay: 200 * time.Millisecond}
	return client.Dial(address, client.Options{DialOptions: append([]grpc.DialOption{
		grpc.WithIdleTimeout(0),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: retry, MinConnectTimeout: time.Second}),
	}, options...)})
}

// awaitConnection waits until conn is connected, so that the next call does not fail with the error
// of an earlier attempt to connect.
func awaitConnection(ctx context.Context, conn *grpc.ClientConn) error {
	for {
		state := conn.GetState()
		if state == connectivity.Ready {
			return nil
		}
		conn.Connect()
		conn.ResetConnectBackoff()
		if !conn.WaitForStateChange(ctx, state) {
			return context.Cause(ctx)
		}
	}
}

// ServeGRPC serves on a listener until the test ends, which may be before the server has begun to
// serve.
func ServeGRPC(t TB, server *grpc.Server, l net.Listener) {
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	t.Cleanup(func() {
		server.Stop()
		if err := <-ended; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			t.Errorf("gRPC server: %v", err)
		}
	})
}
