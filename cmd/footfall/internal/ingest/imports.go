package ingest

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/imports"
)

// NewImportsCommand returns the command 'footfall imports'.
func NewImportsCommand(app *cli.App) *cobra.Command {
	list := func(cmd *cobra.Command, _ []string) error { return listImports(cmd.Context(), app) }
	cmd := &cobra.Command{
		Use:   "imports",
		Short: "List imports, or take one back",
		Long: `List the cluster's imports, the newest first. An import is running, done, undoing or undone. One that
was interrupted stays running or undoing until you repeat its command.`,
		Example: `  footfall imports
  footfall imports undo 3fa9c1d2e4b5`,
		Args: cobra.NoArgs,
		RunE: list,
	}
	undo := &cobra.Command{
		Use:   "undo ID",
		Short: "Take an import back",
		Long: `Take an import back. Orders, refunds, attributes and consents become as if it had never run: what it
replaced, moved or withdrew counts again, and what other imports or live events reported stays.

IDs that the import merged stay merged, its products stay in the catalogue, its views and carts stay,
and destinations keep what they were sent. After an interruption, run the command again.`,
		Example: `  footfall imports undo 3fa9c1d2e4b5`,
		Args:    cli.ExactArgs("the ID of the import"),
	}
	confirmation := app.AddConfirmFlag(undo)
	undo.RunE = func(cmd *cobra.Command, args []string) error {
		return undoImport(cmd.Context(), app, confirmation, args[0])
	}
	cmd.AddCommand(&cobra.Command{Use: "list", Short: "List imports", Example: "  footfall imports list -o json", Args: cobra.NoArgs, RunE: list}, undo)
	return cmd
}

func listImports(ctx context.Context, app *cli.App) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	list, err := imports.List(ctx, c)
	switch {
	case err != nil:
		return err
	case app.Output == "json":
		return app.PrintJSON(map[string]any{"imports": list})
	case len(list) == 0:
		_, err := fmt.Fprintln(app.Out, "Nothing was imported yet. Start with 'footfall import FILE'.")
		return err
	}
	loc, err := imports.Timezone(ctx, c)
	if err != nil {
		return err
	}
	const layout = "2006-01-02 15:04"
	t := format.NewTable("id", "state", "started", "files", "content", ">revenue", "days", "as of")
	for _, e := range list {
		days, asOf := "", ""
		if e.Kind == imports.Orders {
			days, asOf = e.First+" to "+e.Last, e.AsOf.In(loc).Format(layout)
		} else {
			e.Revenue = ""
		}
		t.AppendRow(table.Row{e.ID, e.State, e.Started.In(loc).Format(layout), format.Printable(strings.Join(e.Files, ", ")), describeEntry(&e), e.Revenue, days, asOf})
	}
	return app.PrintTable(t)
}

func describeEntry(e *imports.Entry) string {
	n, noun := content(&imports.Preview{Kind: e.Kind, Orders: e.Orders, Customers: e.Customers, Products: int(e.Products)})
	return format.Plural(int(n), noun)
}

func undoImport(ctx context.Context, app *cli.App, confirmation *cli.Confirmation, id string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	list, err := imports.List(ctx, c)
	if err != nil {
		return err
	}
	if n := slices.IndexFunc(list, func(e imports.Entry) bool { return e.ID == id && e.Kind != imports.Products }); n >= 0 { // else Undo says why not
		question := fmt.Sprintf("take back the import of %s, with %s?", format.Printable(strings.Join(list[n].Files, ", ")), describeEntry(&list[n]))
		if err := confirmation.ConfirmInCluster(ctx, c, question); err != nil {
			return err
		}
	}
	steps := Steps{App: app}
	undone, err := imports.Undo(ctx, c, id, steps.Show)
	if steps.End(); err != nil {
		return cli.ResumableError(ctx, err)
	}
	if app.Output == "json" {
		return app.PrintJSON(undone)
	}
	fmt.Fprintf(app.Out, "Import %s is undone: its orders, refunds, attributes and consents were withdrawn from %s.\n", id, format.Plural(int(undone.Customers), "customer"))
	for _, s := range undone.Stays {
		fmt.Fprintf(app.Out, "- %s\n", format.Printable(s))
	}
	return nil
}
