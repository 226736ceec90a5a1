package cli

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"

	"footfall/client"
)

// DefaultNode is the gRPC address of a node with default settings on this machine.
const DefaultNode = "127.0.0.1:8081"

// callTimeout limits calls without a deadline of their own, so that a hung node becomes an error.
const callTimeout = time.Minute

// flagOfOption maps the options of client.Dial to the flags that set them.
var flagOfOption = map[string]string{"address": "--node", "CAFile": "--ca", "Token": "--token"}

// Dial returns a client for --node, --ca and --token. It does not wait for a connection.
func (a *App) Dial() (*client.Client, error) {
	token, err := a.readToken()
	if err != nil {
		return nil, err
	}
	c, err := client.Dial(a.Node, client.Options{
		Token: token, CAFile: a.CA, CallTimeout: callTimeout,
		DialOptions: []grpc.DialOption{grpc.WithUserAgent("footfall/" + a.Version)},
	})
	if invalid, ok := errors.AsType[*client.OptionError](err); ok {
		return nil, Usagef("%s: %s", flagOfOption[invalid.Option], invalid.Reason)
	}
	if err != nil {
		return nil, err
	}
	a.conns = append(a.conns, c)
	return c, nil
}

// Call makes one call to the node and prints the response: as JSON if --output asks for it,
// otherwise with printText. method is a method of the client, such as (*client.Client).GetCluster.
func Call[Request, Response any](
	ctx context.Context, app *App,
	method func(*client.Client, context.Context, Request, ...grpc.CallOption) (Response, error),
	request Request, printText func(Response) error,
) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	response, err := method(c, ctx, request)
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(response)
	}
	return printText(response)
}

// readToken returns the value of --token, or the content of the file if the value is @FILE.
func (a *App) readToken() (string, error) {
	file, ok := strings.CutPrefix(a.Token, "@")
	if !ok {
		return strings.TrimSpace(a.Token), nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return "", Usagef("--token: %v", err)
	}
	return strings.TrimSpace(string(text)), nil
}

// NodeFlag returns the flag that other commands need to find the node, if any.
func (a *App) NodeFlag() string {
	if a.Node == "" || a.Node == DefaultNode {
		return ""
	}
	return " --node " + a.Node
}
