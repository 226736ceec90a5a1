package main

import (
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"footfall/internal/api/access"
)

func (a *app) tokenCommand() *cobra.Command {
	var (
		roles   []string
		expires time.Duration
		file    string
		origins []string
		rate    int
	)
	cmd := &cobra.Command{
		Use:   "token NAME --roles ROLES",
		Short: "Create an access token",
		Long: `Create an access token for a client of the API. Nodes accept it once its line is in the file that
auth.tokens_file names; --file adds the line, and running nodes load it within seconds. The file has only
the SHA-256 of the token, so the command prints the token once and nothing can show it again.

Roles (none includes another):
  ingest   send events
  read     query customers, shards and models
  operate  drain members, repair dead letters, set the clock
  merge    publish events that join two known customers

With --origins the token is a write key for the trackers in web pages and apps. Everybody can read it there, so
it only adds events and identifies guests. Only pages of these origins may use it; "*" allows every page and app.`,
		Example: `  footfall auth token shop --roles ingest --file tokens.yaml
  footfall auth token grafana --roles read --expires 2160h
  footfall auth token web --origins https://www.shop.example --rate 100 --file tokens.yaml`,
		Args: exactArgs("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			if len(origins) > 0 && len(roles) == 0 {
				roles = []string{access.Ingest.String()}
			}
			set, err := access.ParseRoles(roles)
			if err != nil {
				return usagef("--roles: %v", err)
			}
			var end time.Time
			switch {
			case expires < 0:
				return usagef("--expires %s: use a duration above 0", expires)
			case expires > 0:
				end = a.now().Add(expires).UTC().Truncate(time.Second)
			}
			secret, t, err := access.NewToken(args[0], set, end)
			if err != nil {
				return usagef("%v", err)
			}
			if len(origins) > 0 || rate != 0 {
				if err := t.Publish(origins, rate); err != nil {
					return usagef("--%v", err)
				}
			}
			if file != "" {
				if err := access.AddToken(file, t); err != nil {
					return fmt.Errorf("%s: %w", file, err)
				}
			}
			if a.output == "json" {
				out := map[string]any{"name": t.Name, "roles": strings.Split(set.String(), ","), "token": secret, "sha256": hex.EncodeToString(t.Sum[:])}
				if !end.IsZero() {
					out["expires"] = end.Format(time.RFC3339)
				}
				if len(origins) > 0 {
					out["origins"], out["rate"] = t.Origins, t.Rate
				}
				return a.printJSON(out)
			}
			where := "Add this line to auth.tokens_file:"
			if file != "" {
				where = "Added to " + file + ":"
			}
			_, err = fmt.Fprintf(a.out, "%s\n\nSave this token now: it cannot be shown again. %s\n%s\n", secret, where, t.Line())
			return err
		},
	}
	cmd.Flags().StringSliceVar(&roles, "roles", nil, "what the token permits: ingest, read, operate, merge")
	cmd.Flags().DurationVar(&expires, "expires", 0, "lifetime of the token, such as 2160h; 0 means that it does not expire")
	cmd.Flags().StringVar(&file, "file", "", "add the token to this file")
	cmd.Flags().StringSliceVar(&origins, "origins", nil, "make a write key for web pages of these origins, such as https://www.shop.example")
	cmd.Flags().IntVar(&rate, "rate", 0, "calls per second of all users of the write key; 0 means no limit")
	return cmd
}
