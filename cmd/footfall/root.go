package main

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"
)

// The groups of commands in `footfall --help`.
const (
	groupStart   = "start"
	groupSend    = "send"
	groupQuery   = "query"
	groupOperate = "operate"
)

func (a *app) rootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "footfall",
		Short: "Keep a live picture of every customer",
		Long: `Footfall keeps a live picture of every customer of a retailer. It reads the events of shops,
computes how each customer behaves, scores that with models, and answers queries on any node.

Try it: 'footfall demo' starts one node and replays real retail data into it.`,
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       version,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case a.output == "table" || a.output == "json" || a.output == "csv" && cmd.Parent().Name() == "report":
			default:
				return usagef("--output %s: use table or json", a.output)
			}
			if a.token == "" {
				a.token = a.getenv("FOOTFALL_TOKEN")
			}
			a.started = true
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		Args: subcommands(),
	}
	root.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return usageError{err} })
	node := "127.0.0.1:8081"
	if v := a.getenv("FOOTFALL_NODE"); v != "" {
		node = v
	}
	flags := root.PersistentFlags()
	flags.StringVar(&a.node, "node", node, "gRPC address of a node; https://HOST:PORT if it uses TLS (FOOTFALL_NODE)")
	flags.StringVar(&a.ca, "ca", a.getenv("FOOTFALL_CA"), "file with the CA of the node's certificate; default: the CAs of this machine (FOOTFALL_CA)")
	// The environment is not the default value here, because --help would print the token.
	flags.StringVar(&a.token, "token", "", "access token, or @FILE to read it from a file (FOOTFALL_TOKEN)")
	flags.StringVarP(&a.output, "output", "o", "table", "output format: table or json; reports also as csv")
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
	add(groupStart, a.demoCommand(), a.nodeCommand())
	add(groupSend, a.importCommand(), a.trackersCommand(), a.publishCommand(), a.replayCommand())
	add(groupQuery, a.customerCommand(), a.customersCommand(), a.audiencesCommand(), a.reportCommand(), a.featuresCommand(), a.trainCommand(), a.modelsCommand())
	add(groupOperate, a.clusterCommand(), a.healthCommand(), a.deadlettersCommand(), a.destinationsCommand(), a.warehouseCommand(), a.eraseCommand(), a.verifyCommand(), a.backupCommand(), a.restoreCommand(), a.authCommand(), a.versionCommand())
	return root
}

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  footfall version --output json",
		Args:    exactArgs(),
		RunE: func(*cobra.Command, []string) error {
			if a.output == "json" {
				return a.printJSON(map[string]string{"version": version, "go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH})
			}
			_, err := fmt.Fprintf(a.out, "footfall %s (%s, %s/%s)\n", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
			return err
		},
	}
}
