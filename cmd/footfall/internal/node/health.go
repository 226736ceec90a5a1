package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
)

type healthOptions struct {
	ready   bool
	address string
	timeout time.Duration
}

// NewHealthCommand returns the command 'footfall health'.
func NewHealthCommand(app *cli.App) *cobra.Command {
	var opts healthOptions
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether a node is alive or ready",
		Long: `Check whether a node is alive (/healthz) or, with --ready, ready for traffic (/readyz). The exit
code is 0 for yes and 1 for no.

It is the health check of the container images, which have no curl. It uses TLS if the node does,
and does not verify the certificate.`,
		Example: `  footfall health
  footfall health --ready --http 127.0.0.1:8080`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runHealth(cmd.Context(), app, &opts)
		},
	}
	at := "127.0.0.1:8080"
	if v := app.Getenv("FOOTFALL_HTTP_LISTEN"); v != "" {
		at = dialAddress(v)
	}
	cmd.Flags().BoolVar(&opts.ready, "ready", false, "check whether the node is ready, not only alive")
	cmd.Flags().StringVar(&opts.address, "http", at, "HTTP address of the node (FOOTFALL_HTTP_LISTEN)")
	cmd.Flags().DurationVar(&opts.timeout, "timeout", 5*time.Second, "how long to wait for an answer")
	return cmd
}

func runHealth(ctx context.Context, app *cli.App, opts *healthOptions) error {
	if opts.timeout <= 0 {
		return cli.Usagef("--timeout %s: use a duration above 0", opts.timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, opts.timeout)
	defer cancel()
	page := "/healthz"
	if opts.ready {
		page = "/readyz"
	}
	status, body, err := fetchHealth(ctx, opts.address, page)
	if err != nil {
		if failed := (*url.Error)(nil); errors.As(err, &failed) {
			err = failed.Err
		}
		return fmt.Errorf("no node answers at %s (%s); start one with 'footfall node' or choose another with --http", opts.address, cli.DialCause(err.Error()))
	}
	if status != http.StatusOK {
		return fmt.Errorf("%s%s answered %d: %s", opts.address, page, status, format.OneLine(body))
	}
	if app.Output == "json" {
		return app.PrintJSON(map[string]bool{"ok": true})
	}
	_, err = fmt.Fprintln(app.Out, "ok")
	return err
}

// dialAddress turns a listen address into one to connect to: a wildcard host becomes 127.0.0.1.
func dialAddress(listen string) string {
	for _, all := range []string{"0.0.0.0:", "[::]:", ":"} {
		if port, ok := strings.CutPrefix(listen, all); ok {
			return "127.0.0.1:" + port
		}
	}
	return listen
}

// fetchHealth requests a page over TLS, or in plain text if the node does not use TLS. It does not
// verify the certificate: it sends no secret, and a health check inside the container has no CA
// file.
func fetchHealth(ctx context.Context, address, page string) (status int, body string, err error) {
	transport := &http.Transport{
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12},
		DisableKeepAlives: true,
	}
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	status, body, err = httpGet(ctx, client, "https://"+address+page)
	if plain := (tls.RecordHeaderError{}); errors.As(err, &plain) || errors.Is(err, http.ErrSchemeMismatch) {
		status, body, err = httpGet(ctx, client, "http://"+address+page)
	}
	return status, body, err
}

func httpGet(ctx context.Context, client *http.Client, url string) (status int, body string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, "", err
	}
	res, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, 4<<10))
	return res.StatusCode, string(text), err
}
