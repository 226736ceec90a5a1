package campaigns

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/customers"
	"footfall/messages/footfallv1"
)

type downloadOptions struct {
	out     string
	columns []string
	excel   bool
}

func newDownloadCommand(app *cli.App) *cobra.Command {
	var opts downloadOptions
	cmd := &cobra.Command{
		Use:   "download NAME",
		Short: "Write the treated customers of a campaign to a file",
		Long: `Write the treated customers of a campaign to a file, once all members have their group. The file has
neither the held out, nor people merged across groups, nor customers who have withdrawn their consent since.`,
		Example: `  footfall campaigns download winback
  footfall campaigns download winback --columns email,last_purchase --out mail.csv`,
		Args: cli.ExactArgs(nameArgument),
		RunE: func(cmd *cobra.Command, args []string) error { return runDownload(cmd.Context(), app, &opts, args[0]) },
	}
	cmd.Flags().StringVar(&opts.out, "out", "", "the `FILE`.csv or .ndjson; by default NAME.csv")
	cmd.Flags().StringArrayVar(&opts.columns, "columns", []string{"customer_id,email"}, "the `COLUMNS`, separated by commas, as for 'footfall customers'")
	cmd.Flags().BoolVar(&opts.excel, "excel", false, "write the CSV file so that spreadsheets keep leading zeros and long numbers; not for mail tools")
	return cmd
}

func runDownload(ctx context.Context, app *cli.App, opts *downloadOptions, name string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	campaign, err := awaitAssigned(ctx, app, c, name)
	if err != nil {
		return err
	}
	for _, note := range listCaveats(campaign) {
		fmt.Fprintln(app.Err, note)
	}
	list := &footfallv1.ListCustomersRequest{Where: campaign.GetTreatedRule(), Guests: true, Columns: opts.columns}
	return customers.Export(ctx, app, c, list, cmp.Or(opts.out, name+".csv"), opts.excel)
}
