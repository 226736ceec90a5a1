// Package warehouse implements 'footfall warehouse'.
package warehouse

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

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
		Example: "  footfall warehouse files\n  footfall warehouse views --from data/warehouse",
		Args:    cli.SubcommandsOnly(),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newFilesCommand(app), newViewsCommand(app))
	return cmd
}

const fromUsage = "folder or URL of the warehouse, instead of asking a node"

type filesOptions struct {
	from string
	sql  bool
}

func newFilesCommand(app *cli.App) *cobra.Command {
	var opts filesOptions
	cmd := &cobra.Command{
		Use:   "files [TABLE]",
		Short: "List the valid files of the warehouse",
		Long: `List the valid files of the warehouse, or of one table. While a node replaces files, the
folder has the same rows twice for some seconds; this list never does.

With --from, the command reads the warehouse's manifests and needs no node. It then also checks that
the files exist, and says until when they are complete.`,
		Example: `  footfall warehouse files
  footfall warehouse files orders --from 's3://shop/warehouse?region=eu-west-1'
  duckdb -c "SELECT kind, count(*) FROM read_parquet($(footfall warehouse files events --sql)) GROUP BY kind"`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runFiles(cmd.Context(), app, &opts, args)
		},
	}
	cmd.Flags().StringVar(&opts.from, "from", "", fromUsage)
	cmd.Flags().BoolVar(&opts.sql, "sql", false, "print the files as a list for DuckDB's read_parquet")
	return cmd
}

func runFiles(ctx context.Context, app *cli.App, opts *filesOptions, args []string) error {
	name := strings.Join(args, "")
	if name != "" && !slices.Contains(warehouse.TableNames(), name) {
		return cli.Usagef("there is no table %q; use %s", name, strings.Join(warehouse.TableNames(), ", "))
	}
	show := func(list *footfallv1.ListWarehouseFilesResponse) error {
		if err := cli.CheckWarehouseComplete(list); err != nil {
			return err
		}
		if opts.sql {
			return printSQL(app, list)
		}
		return printFiles(app, list)
	}
	if opts.from == "" {
		return cli.Call(ctx, app, (*client.Client).ListWarehouseFiles, &footfallv1.ListWarehouseFilesRequest{Table: name}, show)
	}
	list, snapshot, err := readManifests(ctx, opts.from, name)
	if err != nil {
		return err
	}
	if app.Output == "json" {
		return app.PrintJSON(list)
	}
	if err := show(list); err != nil || opts.sql {
		return err
	}
	printCoverage(app, snapshot)
	return nil
}

// readManifests returns the valid files of a table, or of all tables for "", as a node lists them.
func readManifests(ctx context.Context, location, table string) (*footfallv1.ListWarehouseFilesResponse, *warehouse.Snapshot, error) {
	w, err := warehouse.Open(ctx, location)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = w.Close() }() // only read
	var snapshot *warehouse.Snapshot
	err = warehouse.Retry(func() (err error) {
		if snapshot, err = w.Snapshot(ctx); err != nil {
			return err
		}
		return w.CheckFiles(ctx, snapshot)
	})
	if errors.Is(err, warehouse.ErrEmpty) {
		err = fmt.Errorf("%w; pass the nodes' warehouse.url, or the folder warehouse in a single node's data", err)
	}
	if err != nil {
		return nil, nil, err
	}
	list := &footfallv1.ListWarehouseFilesResponse{Location: w.Location(), Url: w.URL()}
	for _, f := range snapshot.Files {
		if table == "" || f.Table == table {
			list.Files = append(list.Files, f.Message())
		}
	}
	return list, snapshot, nil
}

func printFiles(app *cli.App, list *footfallv1.ListWarehouseFilesResponse) error {
	t := format.NewTable("file", ">rows", ">size")
	var rows, bytes uint64
	for _, f := range list.GetFiles() {
		t.AppendRow(table.Row{f.GetPath(), format.Count(f.GetRows()), format.Bytes(f.GetBytes())})
		rows, bytes = rows+f.GetRows(), bytes+f.GetBytes()
	}
	t.AppendFooter(table.Row{fmt.Sprintf("%s in %s", format.Plural(len(list.GetFiles()), "file"), list.GetLocation()), format.Count(rows), format.Bytes(bytes)})
	return app.PrintTable(t)
}

// printCoverage says on standard error which part of the history the files have.
func printCoverage(app *cli.App, s *warehouse.Snapshot) {
	if until := s.CompleteUntil(); until.IsZero() {
		fmt.Fprintln(app.Err, "Some shards have not been written completely yet.")
	} else {
		fmt.Fprintf(app.Err, "Complete until %s.\n", until.Format(time.RFC3339))
	}
	if s.TrimmedBefore != "" {
		fmt.Fprintf(app.Err, "Retention has deleted the months before %s.\n", s.TrimmedBefore)
	}
	if slices.ContainsFunc(s.Positions, func(at warehouse.Position) bool { return at.Partial }) {
		fmt.Fprintln(app.Err, "Earlier events are missing: the log no longer had them when the files were written.")
	}
}

type viewsOptions struct {
	from  string
	spark bool
}

func newViewsCommand(app *cli.App) *cobra.Command {
	var opts viewsOptions
	cmd := &cobra.Command{
		Use:   "views",
		Short: "Print SQL that opens the warehouse in DuckDB or Spark",
		Long: `Print SQL that defines the tables of the warehouse, from exactly the valid files, and views such as
valid_orders. docs/guides/query-the-warehouse.md has queries for them.

The SQL for DuckDB reads the warehouse's manifests, so it finds the current files whenever it runs,
and needs no node. The SQL for Spark names the files that are valid now.`,
		Example: `  footfall warehouse views > warehouse.sql && duckdb -init warehouse.sql
  footfall warehouse views --spark --from data/warehouse > spark.sql`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runViews(cmd.Context(), app, &opts)
		},
	}
	cmd.Flags().StringVar(&opts.from, "from", "", fromUsage)
	cmd.Flags().BoolVar(&opts.spark, "spark", false, "for Spark instead of DuckDB")
	return cmd
}

func runViews(ctx context.Context, app *cli.App, opts *viewsOptions) error {
	list, timezone, err := listAll(ctx, app, opts.from)
	if err != nil {
		return err
	}
	if !opts.spark {
		_, err = io.WriteString(app.Out, warehouse.Views(list.GetLocation()))
		return err
	}
	if err := cli.CheckWarehouseComplete(list); err != nil {
		return err
	}
	files := map[string][]string{}
	for _, f := range list.GetFiles() {
		files[f.GetTable()] = append(files[f.GetTable()], list.GetLocation()+"/"+f.GetPath())
	}
	_, err = io.WriteString(app.Out, warehouse.SparkViews(files, timezone))
	return err
}

// listAll returns the files and the time zone of the warehouse at a location, or of the node's for "".
func listAll(ctx context.Context, app *cli.App, location string) (list *footfallv1.ListWarehouseFilesResponse, timezone string, err error) {
	if location != "" {
		list, snapshot, err := readManifests(ctx, location, "")
		if err != nil {
			return nil, "", err
		}
		return list, snapshot.Timezone, nil
	}
	c, err := app.Dial()
	if err != nil {
		return nil, "", err
	}
	cluster, err := c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return nil, "", err
	}
	list, err = c.ListWarehouseFiles(ctx, &footfallv1.ListWarehouseFilesRequest{})
	return list, cluster.GetTimezone(), err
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
