package main

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/root"
	"footfall/messages/footfallv1"
)

// A stale report says in every format as of when it holds, also without rows, and the command
// fails.
func TestStaleReport(t *testing.T) {
	const asOf = "2026-03-01T12:00:00Z"
	for name, rows := range map[string]int{"rows": 4, "empty": 0} {
		t.Run(name, func(t *testing.T) {
			f := clitest.Example()
			f.Report.Stale, f.Report.CompleteUntil, f.Report.Rows = true, timestamppb.New(clitest.Now), f.Report.GetRows()[:rows]
			addr := clitest.Serve(t, f)
			run := func(output string) string {
				r := footfall(t, "", "report", "cohorts", "--output", output, "--node", addr)
				require.Equal(t, cli.ExitFailed, r.code, output)
				require.Contains(t, r.err, "the report is incomplete", output)
				return r.out
			}
			require.Contains(t, run("table"), "The numbers hold as of "+asOf)

			var report map[string]any
			require.NoError(t, json.Unmarshal([]byte(run("json")), &report))
			require.Equal(t, []any{true, asOf}, []any{report["stale"], report["complete_until"]})

			lines, err := csv.NewReader(strings.NewReader(run("csv"))).ReadAll()
			require.NoError(t, err)
			require.Len(t, lines, 1+max(rows, 1))
			last := len(lines[0]) - 1
			require.Equal(t, "incomplete", lines[0][last])
			for _, line := range lines[1:] {
				require.Contains(t, line[last], asOf)
			}
		})
	}
}

func TestReportWarnings(t *testing.T) {
	f := clitest.Example()
	f.Report.Notes, f.Report.CompleteUntil = []string{"Only the top 50 have rows."}, timestamppb.New(clitest.Now.Add(-20*time.Second))
	addr := clitest.Serve(t, f)
	r := footfall(t, "", "report", "sales", "--output", "csv", "--node", addr)
	require.Zero(t, r.code)
	require.Equal(t, "Only the top 50 have rows.\nEvents of the last 20s may be missing: reports include new events within a minute.\n", r.err)
	require.Contains(t, footfall(t, "", "report", "sales", "--brand", "a", "--brand", "b", "--node", addr).err, `already has the value "a"`)
}

// A report with many columns and a comparison fits the terminal, and keeps its main columns.
func TestWideReport(t *testing.T) {
	f := clitest.Example()
	f.Report = &footfallv1.Report{Title: "Sales", AsOf: "2026-02-28", Currency: "USD", Parameters: map[string]string{"from": "2026-02-01"}}
	rows := []map[string]any{{"Product": "Green tea"}, {"Product": "\x1b[2J"}}
	f.Report.Columns = []*footfallv1.ReportColumn{{Name: "Product", Title: "Product", Type: "text", Main: true}}
	for _, title := range []string{"Net sales", "Orders", "Customers", "New customers", "Returning customers", "Average order", "Units", "Discounts", "Refunds"} {
		kind, values := "count", []any{12345, 11987, 3}
		if strings.Contains("Net sales, Average order, Discounts, Refunds", title) {
			kind, values = "money", []any{"1234567.80", "-1000.00", "-0.50"}
		}
		f.Report.Columns = append(f.Report.Columns,
			&footfallv1.ReportColumn{Name: title, Title: title, Type: kind}, &footfallv1.ReportColumn{Name: title + "_before", Type: kind, Compares: title})
		rows[0][title], rows[0][title+"_before"], rows[1][title] = values[0], values[1], values[2]
	}
	f.Report.Columns = append(f.Report.Columns, &footfallv1.ReportColumn{Name: "Change", Title: "Change", Type: "share", Main: true})
	rows[0]["Change"] = .125
	for _, row := range rows {
		fields, err := structpb.NewStruct(row)
		require.NoError(t, err)
		f.Report.Rows = append(f.Report.Rows, fields)
	}
	args := []string{"report", "cohorts", "--node", clitest.Serve(t, f)}
	clitest.Golden(t, "report-wide", footfall(t, "", args...).out)

	var out bytes.Buffer
	app := cli.New(nil, &out, &out, func(name string) string { return map[string]string{"COLUMNS": "80"}[name] })
	require.Equal(t, cli.ExitOK, root.Run(t.Context(), app, args))
	require.LessOrEqual(t, text.LongestLineLen(out.String()), 80)
	clitest.Golden(t, "report-narrow", out.String())
}
