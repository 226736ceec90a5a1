package auth

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/api/access"
)

type gossipKeyOptions struct {
	use   bool
	prune bool
}

func newGossipKeyCommand(app *cli.App) *cobra.Command {
	var opts gossipKeyOptions
	cmd := &cobra.Command{
		Use:   "gossipkey FILE",
		Short: "Create or rotate the key that encrypts gossip between nodes",
		Long: `Create the file of gossip keys (cluster.keys_file), or add a new key to the end of an existing one.
Nodes encrypt with the first key and accept all of them.

To rotate the key without downtime, take these steps. Finish each on every node before the next:

  1. footfall auth gossipkey FILE          add a new key; then copy the file to the other nodes
  2. footfall auth gossipkey FILE --use    encrypt with the new key
  3. footfall auth gossipkey FILE --prune  remove the old keys`,
		Example: `  footfall auth gossipkey gossip.keys
  footfall auth gossipkey gossip.keys --use`,
		Args: cli.ExactArgs("FILE"),
		RunE: func(_ *cobra.Command, args []string) error {
			return runGossipKey(app, &opts, args)
		},
	}
	cmd.Flags().BoolVar(&opts.use, "use", false, "encrypt with the newest key: moves it to the front of the file")
	cmd.Flags().BoolVar(&opts.prune, "prune", false, "remove all keys but the first")
	return cmd
}

func runGossipKey(app *cli.App, opts *gossipKeyOptions, args []string) error {
	var (
		keys   int
		err    error
		result = "added a key to %s, which now has %s\n"
	)
	switch {
	case opts.use && opts.prune:
		return cli.Usagef("--use and --prune are separate steps; finish --use on every node first")
	case opts.use:
		result = "the newest key in %s now encrypts; the file has %s\n"
		keys, err = access.UseGossipKey(args[0])
	case opts.prune:
		result = "removed the old keys from %s, which now has %s\n"
		keys, err = access.PruneGossipKeys(args[0])
	default:
		keys, err = access.AddGossipKey(args[0])
	}
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s does not exist; create it with 'footfall auth gossipkey %s'", args[0], args[0])
	}
	if err != nil {
		return fmt.Errorf("%s: %w", args[0], err)
	}
	if app.Output == "json" {
		return app.PrintJSON(map[string]any{"file": args[0], "keys": keys})
	}
	_, err = fmt.Fprintf(app.Out, result, args[0], format.Plural(keys, "key"))
	return err
}
