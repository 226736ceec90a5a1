package main

import (
	"errors"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"

	"footfall/client"
)

// callTimeout limits calls without a deadline of their own, so that a hung node becomes an error.
const callTimeout = time.Minute

// flagOfOption maps the options of client.Dial to the flags that set them.
var flagOfOption = map[string]string{"address": "--node", "CAFile": "--ca", "Token": "--token"}

// dial returns a client for --node, --ca and --token. It does not wait for a connection.
func (a *app) dial() (*client.Client, error) {
	token, err := a.readToken()
	if err != nil {
		return nil, err
	}
	c, err := client.Dial(a.node, client.Options{
		Token: token, CAFile: a.ca, CallTimeout: callTimeout,
		DialOptions: []grpc.DialOption{grpc.WithUserAgent("footfall/" + version)},
	})
	if invalid, ok := errors.AsType[*client.OptionError](err); ok {
		return nil, usagef("%s: %s", flagOfOption[invalid.Option], invalid.Reason)
	}
	if err != nil {
		return nil, err
	}
	a.conns = append(a.conns, c)
	return c, nil
}

// readToken returns the value of --token, or the content of the file if the value is @FILE.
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
