// Package root assembles the commands of footfall, and turns their errors into messages and exit
// codes.
package root

import (
	"cmp"
	"fmt"
	"os"
	"runtime"

	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/audiences"
	"footfall/cmd/footfall/internal/auth"
	"footfall/cmd/footfall/internal/campaigns"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/cluster"
	"footfall/cmd/footfall/internal/customers"
	"footfall/cmd/footfall/internal/deadletters"
	"footfall/cmd/footfall/internal/demo"
	"footfall/cmd/footfall/internal/destinations"
	"footfall/cmd/footfall/internal/features"
	"footfall/cmd/footfall/internal/ingest"
	"footfall/cmd/footfall/internal/models"
	"footfall/cmd/footfall/internal/node"
	"footfall/cmd/footfall/internal/offline"
	"footfall/cmd/footfall/internal/products"
	"footfall/cmd/footfall/internal/report"
	"footfall/cmd/footfall/internal/shop"
	"footfall/cmd/footfall/internal/trackers"
	"footfall/cmd/footfall/internal/warehouse"
	"footfall/messages/redact"
)

// The groups of commands in `footfall --help`.
const (
	groupStart   = "start"
	groupSend    = "send"
	groupQuery   = "query"
	groupOperate = "operate"
)

// NewCommand returns the tree of all commands, for generators of documentation. Defaults do not
// depend on the environment.
func NewCommand() *cobra.Command {
	return newRootCommand(cli.New(os.Stdin, os.Stdout, os.Stderr, func(string) string { return "" }))
}

func newRootCommand(app *cli.App) *cobra.Command {
	root := &cobra.Command{
		Use:   "footfall",
		Short: "Keep a live profile of every customer",
		Long: `Footfall keeps a live profile of every customer of a retailer. It reads events from shops, computes
features of each customer, scores them with models, and answers queries on any node.

Try it: 'footfall demo' starts one node and replays real retail data into it.`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       app.Version,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case app.Output == "table" || app.Output == "json" || app.Output == "csv" && cmd.Parent().Name() == "report":
			default:
				return cli.Usagef("--output %s: use table or json; reports also have csv", app.Output)
			}
			if app.Token == "" {
				app.Token = app.Getenv("FOOTFALL_TOKEN")
			}
			app.Started = true
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		Args: cli.SubcommandsOnly(),
	}
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return cli.Usagef("%w", err) })
	address := cmp.Or(app.Getenv("FOOTFALL_NODE"), cli.DefaultNode)
	flags := root.PersistentFlags()
	flags.StringVar(&app.Node, "node", address, "gRPC address of a node; https://HOST:PORT if it uses TLS (FOOTFALL_NODE)")
	flags.Lookup("node").DefValue = redact.Text(address, address) // --help prints it
	flags.StringVar(&app.CA, "ca", app.Getenv("FOOTFALL_CA"), "file with the CA of the node's certificate; default: the CAs of this machine (FOOTFALL_CA)")
	// The environment is not the default value here, because --help would print the token.
	flags.StringVar(&app.Token, "token", "", "access token, or @FILE to read it from a file (FOOTFALL_TOKEN)")
	flags.StringVarP(&app.Output, "output", "o", "table", "output format: table or json; reports also as csv")
	root.AddGroup(
		&cobra.Group{ID: groupStart, Title: "Start a node:"},
		&cobra.Group{ID: groupSend, Title: "Send events:"},
		&cobra.Group{ID: groupQuery, Title: "Query customers and models:"},
		&cobra.Group{ID: groupOperate, Title: "Operate a cluster:"},
	)
	root.SetHelpCommandGroupID(groupOperate)
	root.SetCompletionCommandGroupID(groupOperate)

	add := func(group string, commands ...*cobra.Command) {
		for _, c := range commands {
			c.GroupID = group
			root.AddCommand(c)
		}
	}
	add(groupStart, demo.NewCommand(app), node.NewCommand())
	add(groupSend,
		ingest.NewImportCommand(app), ingest.NewImportsCommand(app), trackers.NewCommand(app),
		ingest.NewPublishCommand(app), ingest.NewReplayCommand(app),
	)
	add(groupQuery,
		customers.NewShowCommand(app), customers.NewListCommand(app), customers.NewRecommendCommand(app),
		audiences.NewCommand(app), campaigns.NewCommand(app), shop.NewCommand(app),
		products.NewCommand(app), report.NewCommand(app), features.NewCommand(app), models.NewTrainCommand(app),
		models.NewCommand(app),
	)
	add(groupOperate,
		cluster.NewCommand(app), node.NewHealthCommand(app), deadletters.NewCommand(app),
		destinations.NewCommand(app), warehouse.NewCommand(app), customers.NewEraseCommand(app),
		offline.NewVerifyCommand(app), offline.NewRebuildCommand(app), offline.NewBackupCommand(app), offline.NewRestoreCommand(app),
		auth.NewCommand(app), newVersionCommand(app),
	)
	return root
}

func newVersionCommand(app *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  footfall version --output json",
		Args:    cli.ExactArgs(),
		RunE: func(*cobra.Command, []string) error {
			return runVersion(app)
		},
	}
}

func runVersion(app *cli.App) error {
	if app.Output == "json" {
		return app.PrintJSON(map[string]string{"version": app.Version, "go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH})
	}
	_, err := fmt.Fprintf(app.Out, "footfall %s (%s, %s/%s)\n", app.Version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}
