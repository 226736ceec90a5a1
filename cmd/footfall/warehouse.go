package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/spf13/cobra"

	"footfall/internal/warehouse"
	"footfall/messages/footfallv1"
)

func (a *app) warehouseCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "warehouse", Short: "List the files with the history of all customers",
		Example: "  footfall warehouse files\n  footfall warehouse files order_lines --sql",
	}
	sql := false
	files := &cobra.Command{
		Use:   "files [TABLE]",
		Short: "List the valid files of the warehouse",
		Long: `List the valid files of the warehouse, or those of one table. While a node replaces files, the folder has the same
rows twice for some seconds; this list never does.`,
		Example: `  footfall warehouse files
  duckdb -c "SELECT sum(amount) FROM read_parquet($(footfall warehouse files order_lines --sql))"`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			list, err := c.ListWarehouseFiles(cmd.Context(), &footfallv1.ListWarehouseFilesRequest{Table: strings.Join(args, "")})
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(list)
			}
			if err := complete(list); err != nil {
				return err
			}
			if sql {
				return a.printSQL(list)
			}
			t := newTable("file", ">rows", ">size")
			var rows, bytes uint64
			for _, f := range list.GetFiles() {
				t.AppendRow(table.Row{f.GetPath(), count(f.GetRows()), size(f.GetBytes())})
				rows, bytes = rows+f.GetRows(), bytes+f.GetBytes()
			}
			t.AppendFooter(table.Row{fmt.Sprintf("%s in %s", plural(len(list.GetFiles()), "file"), list.GetLocation()), count(rows), size(bytes)})
			return a.printTable(t)
		},
	}
	files.Flags().BoolVar(&sql, "sql", false, "print the files as a list for DuckDB's read_parquet")
	cmd.AddCommand(files, a.warehouseViewsCommand())
	return cmd
}

// complete returns an error if files are missing in a list.
func complete(list *footfallv1.ListWarehouseFilesResponse) error {
	if missing := len(list.GetMissing()); missing > 0 {
		return fmt.Errorf("the list is not complete: the owners of %s did not answer; 'footfall cluster shards' shows why", plural(missing, "shard"))
	}
	return nil
}

func (a *app) warehouseViewsCommand() *cobra.Command {
	spark := false
	cmd := &cobra.Command{
		Use:   "views",
		Short: "Print SQL that opens the warehouse in DuckDB or Spark",
		Long: `Print SQL that defines the tables of the warehouse, from exactly the valid files, and views such as valid_orders.
docs/guides/query-the-warehouse.md has queries for them.`,
		Example: `  footfall warehouse views > warehouse.sql && duckdb -init warehouse.sql
  footfall warehouse views --spark > spark.sql`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			cluster, err := c.GetCluster(cmd.Context(), &footfallv1.GetClusterRequest{})
			if err != nil {
				return err
			}
			list, err := c.ListWarehouseFiles(cmd.Context(), &footfallv1.ListWarehouseFilesRequest{})
			if err == nil {
				err = complete(list)
			}
			if err != nil {
				return err
			}
			files := map[string][]string{}
			for _, f := range list.GetFiles() {
				files[f.GetTable()] = append(files[f.GetTable()], list.GetLocation()+"/"+f.GetPath())
			}
			if len(files[warehouse.OrderLines.Name]) == 0 {
				return errors.New("the warehouse has no orders yet: a node writes them within warehouse.interval")
			}
			views := warehouse.Views
			if spark {
				views = warehouse.SparkViews
			}
			_, err = io.WriteString(a.out, views(files, cluster.GetTimezone()))
			return err
		},
	}
	cmd.Flags().BoolVar(&spark, "spark", false, "for Spark instead of DuckDB")
	return cmd
}

// printSQL prints the files as a list of SQL texts.
func (a *app) printSQL(list *footfallv1.ListWarehouseFilesResponse) error {
	var files []string
	for _, f := range list.GetFiles() {
		files = append(files, "'"+strings.ReplaceAll(list.GetLocation()+"/"+f.GetPath(), "'", "''")+"'")
	}
	_, err := fmt.Fprintf(a.out, "[%s]\n", strings.Join(files, ", "))
	return err
}
