// Package warehouse implements 'footfall warehouse'.
package warehouse

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/warehouse"
	"footfall/messages/footfallv1"
)

// NewCommand returns the command 'footfall warehouse'.
func NewCommand(app *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "warehouse", Short: "List the files with the history of all customers",
		Example: "  footfall warehouse files\n  footfall warehouse files events --sql",
		Args:    cli.SubcommandsOnly(),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newFilesCommand(app), newViewsCommand(app))
	return cmd
}

type filesOptions struct {
	sql bool
}

func newFilesCommand(app *cli.App) *cobra.Command {
	var opts filesOptions
	cmd := &cobra.Command{
		Use:   "files [TABLE]",
		Short: "List the valid files of the warehouse",
		Long: `List the valid files of the warehouse, or of one table. While a node replaces files, the
folder has the same rows twice for some seconds; this list never does.`,
		Example: `  footfall warehouse files
  duckdb -c "SELECT kind, count(*) FROM read_parquet($(footfall warehouse files events --sql)) GROUP BY kind"`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runFiles(cmd.Context(), app, &opts, args)
		},
	}
	cmd.Flags().BoolVar(&opts.sql, "sql", false, "print the files as a list for DuckDB's read_parquet")
	return cmd
}

func runFiles(ctx context.Context, app *cli.App, opts *filesOptions, args []string) error {
	request := &footfallv1.ListWarehouseFilesRequest{Table: strings.Join(args, "")}
	return cli.Call(ctx, app, (*client.Client).ListWarehouseFiles, request, func(list *footfallv1.ListWarehouseFilesResponse) error {
		if err := cli.CheckWarehouseComplete(list); err != nil {
			return err
		}
		if opts.sql {
			return printSQL(app, list)
		}
		t := format.NewTable("file", ">rows", ">size")
		var rows, bytes uint64
		for _, f := range list.GetFiles() {
			t.AppendRow(table.Row{f.GetPath(), format.Count(f.GetRows()), format.Bytes(f.GetBytes())})
			rows, bytes = rows+f.GetRows(), bytes+f.GetBytes()
		}
		t.AppendFooter(table.Row{fmt.Sprintf("%s in %s", format.Plural(len(list.GetFiles()), "file"), list.GetLocation()), format.Count(rows), format.Bytes(bytes)})
		return app.PrintTable(t)
	})
}

type viewsOptions struct {
	spark bool
}

func newViewsCommand(app *cli.App) *cobra.Command {
	var opts viewsOptions
	cmd := &cobra.Command{
		Use:   "views",
		Short: "Print SQL that opens the warehouse in DuckDB or Spark",
		Long: `Print SQL that defines the tables of the warehouse, from exactly the valid files, and views such as
valid_orders. docs/guides/query-the-warehouse.md has queries for them.`,
		Example: `  footfall warehouse views > warehouse.sql && duckdb -init warehouse.sql
  footfall warehouse views --spark > spark.sql`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runViews(cmd.Context(), app, &opts)
		},
	}
	cmd.Flags().BoolVar(&opts.spark, "spark", false, "for Spark instead of DuckDB")
	return cmd
}

func runViews(ctx context.Context, app *cli.App, opts *viewsOptions) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	list, err := c.ListWarehouseFiles(ctx, &footfallv1.ListWarehouseFilesRequest{})
	if err == nil {
		err = cli.CheckWarehouseComplete(list)
	}
	if err != nil {
		return err
	}
	files := map[string][]string{}
	for _, f := range list.GetFiles() {
		files[f.GetTable()] = append(files[f.GetTable()], list.GetLocation()+"/"+f.GetPath())
	}
	if len(files[warehouse.Orders.Name]) == 0 {
		return errors.New("the warehouse has no orders yet: a node writes them within warehouse.interval")
	}
	views := warehouse.Views
	if opts.spark {
		views = warehouse.SparkViews
	}
	_, err = io.WriteString(app.Out, views(files, cluster.GetTimezone()))
	return err
}

// printSQL prints the files as a list of SQL texts.
func printSQL(app *cli.App, list *footfallv1.ListWarehouseFilesResponse) error {
	var files []string
	for _, f := range list.GetFiles() {
		files = append(files, "'"+strings.ReplaceAll(list.GetLocation()+"/"+f.GetPath(), "'", "''")+"'")
	}
	_, err := fmt.Fprintf(app.Out, "[%s]\n", strings.Join(files, ", "))
	return err
}
