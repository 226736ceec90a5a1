package customers

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

type eraseOptions struct {
	request      *footfallv1.EraseCustomerRequest
	confirmation *cli.Confirmation
}

// NewEraseCommand returns the command 'footfall erase'.
func NewEraseCommand(app *cli.App) *cobra.Command {
	var opts eraseOptions
	opts.request = &footfallv1.EraseCustomerRequest{}
	cmd := &cobra.Command{
		Use:   "erase ID",
		Short: "Erase a customer, and list where data remains and until when",
		Long: `Erase a customer and all merged IDs. Earlier events that arrive again or late are refused from now
on. A later order creates a new customer.

The command prints a receipt: each place that holds the customer's data, and the day by which the
data is gone. Keep it until then.

The receipt comes once the warehouse has the customer's tombstone, so no rebuild brings the customer
back. If the warehouse cannot be written, the command erases the customer and fails: run it again.`,
		Example: `  footfall erase 900 --dry-run               # only list where data is stored
  footfall erase 900 --reason "mail of 3 May"
  footfall erase 900 -o json > receipt-900.json`,
		Args: cli.ExactArgs("the customer ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runErase(cmd.Context(), app, &opts, args)
		},
	}
	opts.confirmation = app.AddConfirmFlag(cmd)
	cmd.Flags().BoolVar(&opts.request.DryRun, "dry-run", false, "only list where data is stored")
	cmd.Flags().StringVar(&opts.request.Reason, "reason", "", "`TEXT` that the log keeps with the event")
	return cmd
}

func runErase(ctx context.Context, app *cli.App, opts *eraseOptions, args []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	opts.request.CustomerId = args[0]
	if !opts.request.GetDryRun() {
		if err := opts.confirmation.ConfirmInCluster(ctx, c, fmt.Sprintf("erase customer %s, under all IDs of the person? This cannot be undone.", format.Printable(args[0]))); err != nil {
			return err
		}
	}
	receipt, err := c.EraseCustomer(ctx, opts.request)
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(receipt)
	}
	return printReceipt(app, receipt)
}

func printReceipt(app *cli.App, r *footfallv1.EraseReceipt) error {
	known := r.GetCustomerId()
	if len(r.GetIds()) > 1 {
		known += " (" + strings.Join(r.GetIds(), ", ") + ")"
	}
	found := uint64(0)
	var todo []string
	t := format.NewTable("place", "holds", ">count", "gone by")
	for _, p := range r.GetLocations() {
		found += p.GetCount()
		n, name := "", strings.ReplaceAll(p.GetName(), "_", " ")
		if p.GetCount() > 0 {
			n = format.Count(p.GetCount())
		}
		t.AppendRow(table.Row{name, p.GetContents(), n, cmp.Or(p.GetDeletionDate(), "-")})
		if p.GetAction() != "" {
			todo = append(todo, name+": "+p.GetAction())
		}
	}
	switch {
	case r.GetErased() != nil:
		fmt.Fprintf(app.Out, "Customer %s was erased.\n", known)
	case found == 0:
		fmt.Fprintf(app.Out, "Nothing is known about customer %s. Files can still have data.\n", known)
	default:
		fmt.Fprintf(app.Out, "Customer %s was not erased: this is a dry run. After an erase today, the data would be gone by these days.\n", known)
	}
	if err := app.PrintTable(t); err != nil || len(todo) == 0 {
		return err
	}
	_, err := fmt.Fprintf(app.Out, "\nDo this yourself:\n%s\n", strings.Join(todo, "\n"))
	return err
}
