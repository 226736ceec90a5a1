// Package auth implements 'footfall auth', which creates tokens, certificates and gossip keys.
package auth

import (
	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/cli"
)

// NewCommand returns the command 'footfall auth'.
func NewCommand(app *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "auth",
		Short: "Create access tokens, TLS certificates and gossip keys",
		Long: `Create the credentials of a cluster: access tokens for clients, TLS certificates for nodes, and the
key that encrypts gossip between nodes. These commands only write files; they need no running node.`,
		Example: `  footfall auth token shop --roles ingest --file tokens.yaml
  footfall auth certs n1 n2 n3
  footfall auth gossipkey gossip.keys`,
		Args: cli.SubcommandsOnly(),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newTokenCommand(app), newCertsCommand(app), newGossipKeyCommand(app))
	return cmd
}
