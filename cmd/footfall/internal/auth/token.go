package auth

import (
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/cli"
	"footfall/internal/api/access"
)

type tokenOptions struct {
	roles   []string
	expires time.Duration
	file    string
	origins []string
	rate    int
}

func newTokenCommand(app *cli.App) *cobra.Command {
	var opts tokenOptions
	cmd := &cobra.Command{
		Use:   "token NAME --roles ROLES",
		Short: "Create an access token",
		Long: `Create an access token for a client of the API. Nodes accept it once its line is in the file that
auth.tokens_file names; --file adds the line, and running nodes load it within seconds. The file has
only the SHA-256 of the token, so the command prints the token once and nothing can show it again.

Roles (none includes another):
  ingest   send events
  read     query customers, shards and models
  operate  drain members, repair dead letters, set the clock
  merge    publish events that merge two known customers

With --origins the token is a write key for the trackers in web pages and apps. It is public there,
so it only adds events and identifies guests. Only pages of these origins may use it; "*" allows
every page and app.`,
		Example: `  footfall auth token shop --roles ingest --file tokens.yaml
  footfall auth token grafana --roles read --expires 2160h
  footfall auth token web --origins https://www.shop.example --rate 100 --file tokens.yaml`,
		Args: cli.ExactArgs("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			return runToken(app, &opts, args)
		},
	}
	cmd.Flags().StringSliceVar(&opts.roles, "roles", nil, "roles of the token: ingest, read, operate, merge")
	cmd.Flags().DurationVar(&opts.expires, "expires", 0, "lifetime of the token, such as 2160h; 0 means that it does not expire")
	cmd.Flags().StringVar(&opts.file, "file", "", "add the token to this file")
	cmd.Flags().StringSliceVar(&opts.origins, "origins", nil, "make a write key for web pages of these origins, such as https://www.shop.example")
	cmd.Flags().IntVar(&opts.rate, "rate", 0, "calls per second of all users of the write key; 0 means no limit")
	return cmd
}

func runToken(app *cli.App, opts *tokenOptions, args []string) error {
	if len(opts.origins) > 0 && len(opts.roles) == 0 {
		opts.roles = []string{access.Ingest.String()}
	}
	set, err := access.ParseRoles(opts.roles)
	if err != nil {
		return cli.Usagef("--roles: %v", err)
	}
	var end time.Time
	switch {
	case opts.expires < 0:
		return cli.Usagef("--expires %s: use a duration above 0", opts.expires)
	case opts.expires > 0:
		end = app.Now().Add(opts.expires).UTC().Truncate(time.Second)
	}
	secret, t, err := access.NewToken(args[0], set, end)
	if err != nil {
		return cli.Usagef("%v", err)
	}
	if len(opts.origins) > 0 || opts.rate != 0 {
		if err := t.MakeWriteKey(opts.origins, opts.rate); err != nil {
			return cli.Usagef("--%v", err)
		}
	}
	if opts.file != "" {
		if err := access.AddToken(opts.file, t); err != nil {
			return fmt.Errorf("%s: %w", opts.file, err)
		}
	}
	if app.Output == "json" {
		out := map[string]any{"name": t.Name, "roles": strings.Split(set.String(), ","), "token": secret, "sha256": hex.EncodeToString(t.Sum[:])}
		if !end.IsZero() {
			out["expires"] = end.Format(time.RFC3339)
		}
		if len(opts.origins) > 0 {
			out["origins"], out["rate"] = t.Origins, t.Rate
		}
		return app.PrintJSON(out)
	}
	where := "Add this line to auth.tokens_file:"
	if opts.file != "" {
		where = "Added to " + opts.file + ":"
	}
	_, err = fmt.Fprintf(app.Out, "%s\n\nSave this token now: it cannot be shown again. %s\n%s\n", secret, where, t.Line())
	return err
}
