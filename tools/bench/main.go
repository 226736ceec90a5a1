// Bench runs Footfall's benchmarks. It is a development tool and is not part of a release.
//
//	make bench BENCH="shop --customers 1000000"
//
// Machines differ and are noisy, so most rows compare a value with a baseline from the same run,
// such as DuckDB or a previous build. The ratio says more than either value.
//
// A rate per core is events divided by the CPU time of the whole process. It includes garbage
// collection, compaction and other background work, and excludes other processes.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"github.com/dustin/go-humanize"
	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/pflag"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil && !errors.Is(err, pflag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	s := &Suite{Progress: func(text string) { fmt.Fprintln(os.Stderr, text) }}
	flags := pflag.NewFlagSet("bench", pflag.ContinueOnError)
	results := flags.String("results", "build/bench.json", "file for the results, as JSON")
	markdown := flags.Bool("markdown", false, "print the table as Markdown")
	flags.StringVar(&s.Models, "models", "models", "directory of the models")
	flags.StringVar(&s.Bin, "bin", "bin", "directory with the footfall and footfall-node binaries to measure")
	flags.BoolVar(&s.Quick, "quick", false, "run everything ten times smaller: a smoke test, not a measurement")
	flags.StringVar(&s.Dir, "dir", "", "directory for temporary logs and stores (default: the system's)")
	flags.IntVar(&s.Shop.Customers, "customers", 100_000, "shop: number of customers")
	flags.IntVar(&s.Shop.Nodes, "nodes", 1, "shop: number of nodes; several share RabbitMQ, PostgreSQL and an object store")
	flags.IntVar(&s.Shop.Shards, "shards", 0, "shop: number of shards (default: the node's)")
	flags.StringSliceVar(&s.Shop.Phases, "phases", phaseNames(), "shop: the phases to run after loading")
	flags.DurationVar(&s.Shop.Duration, "duration", 30*time.Second, "shop: duration of each live load")
	flags.DurationVar(&s.Shop.MaxWait, "max-wait", 2*time.Hour, "shop: maximum wait for idle nodes after each phase; rows say if it expired")
	flags.StringVar(&s.Shop.MemoryLimit, "memory-limit", "", "shop: memory.limit of each node, such as 3GiB (default: the node's)")
	flags.StringVar(&s.Shop.Against, "against", "", "shop: the baseline: a directory with a second build, or the results of an earlier run")
	flags.IntVar(&s.Shop.Rounds, "rounds", 1, "shop: interleaved runs of each build; rows show medians")
	flags.IntSliceVar(&s.CutOffs, "cut-offs", []int{281, 309, 337}, "recommend: the days of the year after which to ask")
	flags.Usage = func() {
		fmt.Fprint(os.Stderr, "Benchmark Footfall on this machine. Without a NAME, all benchmarks run.\n\nUsage: bench [flags] [NAME…]\n\n")
		for _, b := range benchmarks {
			fmt.Fprintf(os.Stderr, "  %-12s %s\n", b.name, b.about)
		}
		fmt.Fprint(os.Stderr, "\n", flags.FlagUsages())
	}
	if err := flags.Parse(args); err != nil {
		return err
	}
	err := s.Run(ctx, flags.Args()...)
	if len(s.Rows) == 0 {
		return err
	}
	printRows(os.Stdout, s.Rows, *markdown) // also after an error: the finished rows took minutes
	return errors.Join(err, s.WriteJSON(*results, time.Now()))
}

// printRows prints a description of the machine and the results as a table.
func printRows(w io.Writer, rows []Row, markdown bool) {
	t := table.NewWriter()
	t.AppendHeader(table.Row{"what", "measured", "baseline", "ratio", "target", "met"})
	t.SetColumnConfigs([]table.ColumnConfig{{Number: 2, Align: text.AlignRight}, {Number: 4, Align: text.AlignRight}})
	t.SetStyle(table.StyleLight)
	t.Style().Format.Header = text.FormatDefault
	heading, render := "%s:", t.Render
	if markdown {
		heading, render = "**%s**", t.RenderMarkdown
	}
	for i, row := range rows {
		if i == 0 || row.Group != rows[i-1].Group {
			t.AppendSeparator()
			t.AppendRow(table.Row{fmt.Sprintf(heading, row.Group), "", "", "", "", ""})
		}
		baseline, ratio, met := "", "", ""
		if row.Limit > 0 {
			baseline, ratio = strings.TrimSpace(formatValue(row.Limit)+" "+row.Against), fmt.Sprintf("%.2f", row.Ratio)
		}
		if row.Met != nil {
			met = map[bool]string{true: "yes", false: "no"}[*row.Met]
		}
		t.AppendRow(table.Row{row.title(), formatValue(row.Value) + " " + row.Unit, baseline, ratio, row.Target, met})
	}
	m := ThisMachine()
	fmt.Fprintf(w, "%s, %d cores, %s, %s, %s\n\n%s\n", m.CPU, m.Cores, m.Memory, m.Go, time.Now().Format(time.DateOnly), render())
}

// title returns the row's name with its note.
func (r Row) title() string {
	if r.Note == "" {
		return r.Name
	}
	return r.Name + " (" + r.Note + ")"
}

// formatValue formats a measurement with at least three significant digits.
func formatValue(v float64) string {
	if v >= 999.5 {
		return humanize.Comma(int64(v + 0.5))
	}
	return strconv.FormatFloat(v, 'g', 3, 64)
}
