package ingest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/tables"
	"footfall/internal/imports"
	"footfall/internal/warehouse/export"
)

// NewImportCommand returns the command 'footfall import'.
func NewImportCommand(app *cli.App) *cobra.Command {
	var o ImportOptions
	cmd := &cobra.Command{
		Use:   "import FILE…",
		Short: "Load the orders, customers or products of a shop from its export",
		Long: `Load a shop's export: CSV, XLSX, Parquet or NDJSON files, also in ZIP archives or compressed with gzip
or zstd. Tables of orders, line items, customers and products are joined by their keys.

The command detects the column mapping. It shows the mapping, some converted orders, the rows that it
would skip and what would change in the cluster, and asks before it imports anything. If the files can
be read in several ways, it asks which is right. With --yes or without a terminal it then imports
nothing, and writes the questions into a mapping for --map.

The closing table is read back from the cluster, and accounts for all money of the files. The exit
code is 1 if nothing was imported, rows were unreadable, events were refused, the cluster keeps newer
versions of some orders, or money is unexplained.

You can import again at any time, also after an interruption: the orders become as the files have
them, unless the cluster's version is newer than --as-of. Importing the same files with another
mapping replaces the earlier import. 'footfall imports undo' takes an import back.

Products go into the catalogue: ID, name, department, category, brand and
exclude_from_recommendations. Fields without a column keep their values, and products that the files
lack stay.`,
		Example: `  footfall import orders.csv
  footfall import orders.csv --save mapping.yaml
  footfall import 2025.csv 2026.csv --map mapping.yaml --yes
  footfall import orders_export_1.csv --map shopify --as-of 2026-03-10T08:00:00Z
  footfall import export.zip
  footfall import articles.xlsx --kind products --save products.yaml`,
		Args: cli.OneOrMoreArgs("the file"),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Files = args
			return runImport(cmd.Context(), &Importer{App: app, ImportOptions: &o})
		},
	}
	o.AddFlags(cmd)
	f := cmd.Flags()
	f.StringVar(&o.kind, "kind", "", "what the files contain: orders, customers or products (default: detected from the columns)")
	f.BoolVarP(&o.yes, "yes", "y", false, "import without asking, unless there is a doubt")
	f.StringVar(&o.asOf, "as-of", "", "when the files were exported: 2026-03-10T08:00:00Z, the end of a day such as 2026-03-10, or now (default: their newest time)")
	f.BoolVar(&o.withdrawMissing, "withdraw-missing", false, "withdraw the cluster's orders of the files' days and stores that the files lack")
	f.StringVar(&o.save, "save", "", "write the mapping into this file")
	f.StringVar(&o.SkippedFile, "skipped", "", "file for the rows that are not imported (default: FILE-skipped.csv in this folder)")
	f.StringVar(&o.DifferencesFile, "differences", "", "file for the orders that differ from the cluster's (default: FILE-differences.csv, if they are many)")
	return cmd
}

// ImportOptions are the arguments and flags of 'footfall import'.
type ImportOptions struct {
	Files                        []string
	MappingName                  string
	SkippedFile, DifferencesFile string
	save, kind, asOf             string
	yes, withdrawMissing         bool
}

// AddFlags adds the flags that import and demo share.
func (o *ImportOptions) AddFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&o.MappingName, "map", "", "column mapping: a file, or "+strings.Join(orders.Ready(), ", "))
}

// Stem returns the name of the first file without its folder and extensions.
func (o *ImportOptions) Stem() string {
	name, _, _ := strings.Cut(filepath.Base(o.Files[0]), ".")
	return cmp.Or(name, "orders")
}

// Importer runs one import on the command line: it prints, asks, and writes files.
type Importer struct {
	*cli.App
	*ImportOptions
	// Demo imports without a confirmation, and names the demo in hints. Shift is as in
	// [imports.Options].
	Demo   bool
	Shift  func(newest time.Time, loc *time.Location) (days int, err error)
	Import *imports.Import

	steps Steps
}

// Steps shows the progress of an import or an undo.
type Steps struct {
	App     *cli.App
	bar     *cli.Progress
	current imports.Progress
}

// Show updates the progress bar, or starts one for a new step.
func (s *Steps) Show(p imports.Progress) {
	if s.bar == nil || p.Step != s.current.Step || p.Total != s.current.Total || p.Done < s.current.Done {
		s.End()
		s.bar = s.App.NewProgress(string(p.Step), p.Total)
	}
	s.current = p
	s.bar.Update(p.Done, p.Detail)
}

// End removes the progress bar.
func (s *Steps) End() {
	if s.bar != nil {
		s.bar.End()
		s.bar = nil
	}
}

// End removes the progress bar.
func (i *Importer) End() { i.steps.End() }

func runImport(ctx context.Context, i *Importer) (err error) {
	c, err := i.Dial()
	if err != nil {
		return err
	}
	if err := i.Open(ctx, c); err != nil {
		return err
	}
	defer func() {
		if closeErr := i.Import.Close(); err == nil {
			err = closeErr
		}
	}()
	if err := i.Confirm(ctx); err != nil {
		return err
	}
	result, err := i.Run(ctx)
	if err != nil {
		return err
	}
	if result.Kind == imports.Orders {
		if result.Shop, err = SummarizeShop(ctx, i.App, c); err != nil {
			return err
		}
	}
	if i.Output == "json" {
		err = i.PrintJSON(result)
	} else {
		err = PrintImportResult(i.App, result)
	}
	return cmp.Or(err, result.Err())
}

// Options checks the flags, and returns them as options of an import.
func (i *Importer) Options() (o imports.Options, err error) {
	i.steps.App = i.App
	o = imports.Options{
		Files: i.Files, Kind: imports.Kind(i.kind), WithdrawMissing: i.withdrawMissing,
		Shift: i.Shift, Now: i.Now, Progress: i.steps.Show,
	}
	if !slices.Contains([]imports.Kind{"", imports.Orders, imports.Customers, imports.Products}, o.Kind) {
		return o, cli.Usagef("--kind %s: use orders, customers or products", i.kind)
	}
	if i.MappingName != "" {
		if o.Mapping, err = orders.Load(i.MappingName); err != nil {
			return o, cli.Usagef("%w", err)
		}
	}
	return o, nil
}

// parseAsOf reads --as-of. A time without a zone is in the cluster's.
func (i *Importer) parseAsOf(ctx context.Context, c *client.Client) (time.Time, error) {
	switch i.asOf {
	case "":
		return time.Time{}, nil
	case "now":
		return i.Now(), nil
	}
	text := strings.Replace(i.asOf, " ", "T", 1)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02T15:04:05"} {
		if _, err := time.Parse(layout, text); err != nil {
			continue
		}
		loc, err := imports.Timezone(ctx, c)
		if err != nil {
			return time.Time{}, err
		}
		t, err := time.ParseInLocation(layout, text, loc)
		if layout == time.DateOnly {
			t = t.AddDate(0, 0, 1).Add(-time.Millisecond)
		}
		return t, err
	}
	return time.Time{}, cli.Usagef("--as-of %s: write a time such as 2026-03-10T08:00:00Z, a day such as 2026-03-10, or now", i.asOf)
}

// Open reads the files and compares them with the cluster. The caller must close i.Import.
func (i *Importer) Open(ctx context.Context, c *client.Client) error {
	o, err := i.Options()
	if err != nil {
		return err
	}
	if o.AsOf, err = i.parseAsOf(ctx, c); err != nil {
		return err
	}
	defer i.End()
	i.Import, err = imports.Open(ctx, c, o)
	return err
}

// Confirm prints the preview, asks about its doubts, and asks whether to import. It returns nil if
// the import may run.
func (i *Importer) Confirm(ctx context.Context) error {
	if i.save != "" { // even if a column is missing, so that the user can correct the mapping
		if _, err := i.saveMapping(); err != nil {
			return err
		}
	}
	p := i.Import.Preview()
	if len(p.Doubts) > 0 && (p.Problem == "" || slices.ContainsFunc(p.Doubts, hasUsableReading)) {
		if err := i.settleDoubts(ctx); err != nil {
			return err
		}
		p = i.Import.Preview()
	}
	switch {
	case p.Problem != "" && i.save == "" && !i.Demo:
		return fmt.Errorf("%s. To change how the columns are read, write the mapping into a file with --save FILE, and use it with --map FILE", p.Problem)
	case p.Problem != "" && i.Demo:
		path, err := i.saveMapping()
		return errors.Join(fmt.Errorf("%s. Correct the mapping in %s, and run: %s", p.Problem, path, i.command(path, i.asOf, i.withdrawMissing)), err)
	case p.Problem != "":
		return errors.New(p.Problem)
	}
	for _, s := range p.Skipped {
		if strings.HasSuffix(s.Reason, string(tables.FileDamaged)) {
			fmt.Fprintf(i.Err, "footfall: %s is damaged at row %d: all rows after it are missing; export it again\n", s.File, s.Line)
		}
	}
	notReady, confirmed := i.Import.Ready(), i.yes || i.Demo
	var err error
	if i.Output != "json" {
		err = printPreview(i.App, p)
	} else if !confirmed || notReady != nil {
		err = i.PrintJSON(p)
	}
	if err = cmp.Or(err, notReady); err != nil || confirmed {
		return err
	}
	n, noun := content(p)
	return i.ConfirmImport(ctx, int(n), noun)
}

func hasUsableReading(d imports.Doubt) bool {
	return slices.ContainsFunc(d.Readings, func(r imports.Reading) bool { return r.Revenue != "" })
}

// content returns how much of what an import mainly has.
func content(p *imports.Preview) (n int64, noun string) {
	switch {
	case p.Kind == imports.Products:
		return int64(p.Products), "product"
	case p.Kind == imports.Customers:
		return p.Customers, "customer"
	case p.Orders == 0 && p.Events > 0:
		return p.Events, "event"
	}
	return p.Orders, "order"
}

// settleDoubts asks about each doubt in a terminal. Otherwise it writes them into a mapping, and
// fails.
func (i *Importer) settleDoubts(ctx context.Context) error {
	if i.yes || i.Output == "json" || !i.IsInteractive(i.Out) {
		return i.reportDoubts()
	}
	if err := printColumns(i.App, i.Import.Preview()); err != nil {
		return err
	}
	for p := i.Import.Preview(); len(p.Doubts) > 0; p = i.Import.Preview() {
		readings := len(p.Doubts[0].Readings)
		if err := printDoubt(i.App, p, 0); err != nil {
			return err
		}
		choice := 0
		for choice < 1 || choice > readings {
			line, err := i.Prompt(ctx, i.Out, fmt.Sprintf("Which is right? [1-%d, or Enter to stop]", readings))
			if err != nil {
				return err
			} else if line == "" {
				return i.leaveDoubts()
			}
			choice, _ = strconv.Atoi(line) // anything else asks again
		}
		err := i.Import.Answer(ctx, 0, choice-1)
		if i.End(); err != nil {
			return err
		}
	}
	path, err := i.saveMapping()
	if err != nil {
		fmt.Fprintf(i.Err, "footfall: the answers were not saved: %v\n", err)
		return nil
	}
	fmt.Fprintf(i.Out, "\nYour answers are in %s. For the next export, add --map %s.\n\n", path, quote(path))
	i.MappingName = path
	return nil
}

// reportDoubts prints the columns and the doubts, and fails.
func (i *Importer) reportDoubts() error {
	p := i.Import.Preview()
	if i.Output == "json" {
		path, err := i.saveMapping()
		return cmp.Or(err, i.PrintJSON(struct {
			*imports.Preview
			MappingFile string `json:"mapping_file"`
		}{p, path}), i.leaveDoubts())
	}
	if err := printColumns(i.App, p); err != nil {
		return err
	}
	printWarnings(i.App, p)
	for n := range p.Doubts {
		if err := printDoubt(i.App, p, n); err != nil {
			return err
		}
	}
	return i.leaveDoubts()
}

// leaveDoubts writes the open doubts into a mapping, and says how to answer them.
func (i *Importer) leaveDoubts() error {
	open := format.Plural(len(i.Import.Preview().Doubts), "open question")
	path, err := i.saveMapping()
	if err != nil {
		return fmt.Errorf("nothing was imported because of %s, and the mapping could not be written: %w; name another file with --save", open, err)
	}
	fmt.Fprintf(i.Err, "footfall: nothing was imported because of %s. In %s, write the number of the right reading after each \"choose:\", then run:\n  %s\n"+
		"If no reading is right, correct the mapping yourself, and delete the question.\n",
		open, path, i.command(path, i.asOf, i.withdrawMissing))
	return cli.ErrReported
}

// saveMapping writes the mapping into the file of --save, or else into a file that is new or already
// has this content. It returns the path.
func (i *Importer) saveMapping() (string, error) {
	text := i.Import.Mapping().YAML()
	if i.save != "" {
		return i.save, os.WriteFile(i.save, text, 0o644)
	}
	for n := 1; ; n++ {
		path := i.Stem() + "-mapping.yaml"
		if n > 1 {
			path = fmt.Sprintf("%s-mapping-%d.yaml", i.Stem(), n)
		}
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
		if err == nil {
			_, err = f.Write(text)
			return path, errors.Join(err, f.Close())
		} else if !errors.Is(err, fs.ErrExist) {
			return path, err
		}
		if existing, err := os.ReadFile(path); err == nil && bytes.Equal(existing, text) {
			return path, nil
		}
	}
}

// command returns the command line of this import with other values of three flags.
func (i *Importer) command(mapping, asOf string, withdraw bool) string {
	words := append([]string{"footfall", "import"}, i.Files...)
	if i.Demo {
		words[0], words[1] = "bin/footfall", "demo"
	}
	for _, flag := range [][2]string{{"--map", mapping}, {"--kind", i.kind}, {"--as-of", asOf}} {
		if flag[1] != "" {
			words = append(words, flag[0], flag[1])
		}
	}
	if withdraw {
		words = append(words, "--withdraw-missing")
	}
	if i.yes {
		words = append(words, "--yes")
	}
	for n := range words {
		words[n] = quote(words[n])
	}
	if i.Demo {
		return strings.Join(words, " ")
	}
	return strings.Join(words, " ") + i.NodeFlag()
}

var plainWord = regexp.MustCompile(`^[\pL\pN_@%+=:,./-]+$`)

// quote returns a word as a shell reads it.
func quote(word string) string {
	if plainWord.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// ImportResult is the output of 'footfall import'.
type ImportResult struct {
	*imports.Result
	SkippedFile     string `json:"skipped_file,omitempty"`
	DifferencesFile string `json:"differences_file,omitempty"`
	// WithdrawCommand withdraws the missing orders, and OverrideCommand replaces the newer ones.
	WithdrawCommand string       `json:"withdraw_command,omitempty"`
	OverrideCommand string       `json:"override_command,omitempty"`
	UndoCommand     string       `json:"undo_command,omitempty"`
	Shop            *ShopSummary `json:"shop,omitempty"`
}

// Err returns the failures as an error, or nil if there are none.
func (r *ImportResult) Err() error {
	if len(r.Failures) == 0 {
		return nil
	}
	return errors.New("the import has run, but " + strings.Join(r.Failures, "; "))
}

// Run imports the files, and writes the skipped rows and long lists of orders to files.
func (i *Importer) Run(ctx context.Context) (*ImportResult, error) {
	result, err := i.Import.Run(ctx)
	switch i.End(); {
	case errors.Is(err, imports.ErrDoubts): // the cluster has changed since the preview
		return nil, i.reportDoubts()
	case err != nil && ctx.Err() != nil:
		return nil, cli.ResumableError(ctx, err)
	case err != nil:
		return nil, fmt.Errorf("%w (the import may be incomplete; run the command again to continue)", err)
	}
	r := &ImportResult{Result: result}
	if r.Kind == imports.Products {
		return r, nil
	}
	var lists []*imports.OrderList
	if c := r.Comparison; c != nil {
		lists = append(lists, &c.Changed, &c.Moved, &c.Withdrawn, &c.Newer, &c.Missing, &r.Closing.Held, &r.Closing.Unexplained)
		if c.Missing.Count > 0 && !i.Demo {
			asOf := i.asOf
			if asOf == "now" { // later, it would cover orders that are not listed
				asOf = r.AsOf.UTC().Format(time.RFC3339Nano)
			}
			r.WithdrawCommand = i.command(i.MappingName, asOf, true)
		}
		if c.Newer.Count > 0 && !i.Demo {
			r.OverrideCommand = i.command(i.MappingName, c.Override.Format(time.RFC3339), false)
		}
	}
	if !i.Demo {
		r.UndoCommand = "footfall imports undo " + r.ID + i.NodeFlag()
	}
	if i.Import.HasSkippedRows() {
		r.SkippedFile = cmp.Or(i.SkippedFile, i.Stem()+"-skipped.csv")
		if err := export.WriteFile(r.SkippedFile, func(w io.Writer) error { return i.Import.WriteSkipped(ctx, w) }); err != nil {
			r.SkippedFile, r.Failures = "", append(r.Failures, fmt.Sprintf("the skipped rows were not written (%v): name another file with --skipped", err))
		}
	}
	if i.DifferencesFile != "" && !i.Demo || slices.ContainsFunc(lists, func(l *imports.OrderList) bool { return l.Count > maxListed }) {
		r.DifferencesFile = cmp.Or(i.DifferencesFile, i.Stem()+"-differences.csv")
		if err := export.WriteFile(r.DifferencesFile, func(w io.Writer) error { return i.Import.WriteDifferences(ctx, w) }); err != nil {
			r.DifferencesFile, r.Failures = "", append(r.Failures, fmt.Sprintf("the differences were not written (%v): name another file with --differences", err))
		}
	}
	return r, nil
}
