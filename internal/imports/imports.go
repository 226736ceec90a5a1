// Package imports runs one import, from opening the files to the closing table, and takes imports
// back. The command line and the console both use it. It prints nothing.
//
// [Open] reads the files and compares them with the cluster, but changes nothing. The caller shows
// [Import.Preview], answers its doubts with [Import.Answer], and calls [Import.Run].
// docs/design/decisions/imports.md explains the rules.
package imports

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"slices"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/internal/datasets/input"
	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/tables"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Import is an import whose files are open. It is not safe for concurrent use.
type Import struct {
	options Options
	client  *client.Client
	// cluster is nil if there is no client, or if its token lacks the role read.
	cluster  *footfallv1.Cluster
	location *time.Location
	// opened is the current time of every conversion, and bounds the as-of. So rows without a time
	// get exactly the as-of.
	opened time.Time
	// digests has the digest of each file.
	digests []string

	input *input.Input
	// mapping has the open doubts, also the converter's and the comparison's. settled is the
	// mapping with the first reading of each.
	mapping, settled *orders.Mapping
	history          *orders.History
	files            fileSide
	products         productUpdate
	problem          error

	// baseID derives from the files and the mapping. id is usually the same: see [nextID].
	baseID, id string
	shift      int
	known      knownImports
	asOf       time.Time
	// plan compares the files with the cluster before the import, and check after it.
	plan, check *comparison
	preview     Preview
}

// Open reads the files, and compares them with the cluster. If the mapping does not fit the files,
// Open succeeds, and [Preview].Problem says why. c may be nil for a preview without a cluster. The
// caller must close the import.
func Open(ctx context.Context, c *client.Client, o Options) (_ *Import, err error) {
	i := &Import{options: o.withDefaults(), client: c}
	i.opened = i.options.Now()
	for _, path := range o.Files {
		digest, err := DigestFile(path)
		if err != nil {
			return nil, err
		}
		i.digests = append(i.digests, digest)
	}
	if i.cluster, i.location, err = readSettings(ctx, c); err != nil {
		return nil, err
	}
	if err := i.SetMapping(ctx, o.Mapping); err != nil {
		return nil, errors.Join(err, i.Close())
	}
	return i, nil
}

// DigestFile returns the SHA-256 of a file's content in hexadecimal.
func DigestFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	h := sha256.New()
	_, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), errors.Join(err, f.Close())
}

func digestOf(parts ...any) string {
	h := sha256.New()
	for _, p := range parts {
		_, _ = fmt.Fprintf(h, "%v\x00", p)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// digest identifies the content of the files, in any order.
func (i *Import) digest() string { return digestOf(slices.Sorted(slices.Values(i.digests))) }

// call makes a unary call, and retries it while the cluster is unavailable.
func call[T any](ctx context.Context, f func(context.Context) (T, error)) (response T, err error) {
	err = client.Retry(ctx, client.DefaultRetryTimeout, func(ctx context.Context) (err error) {
		response, err = f(ctx)
		return err
	})
	return response, err
}

func getCluster(ctx context.Context, c *client.Client) (*footfallv1.Cluster, error) {
	return call(ctx, func(ctx context.Context) (*footfallv1.Cluster, error) {
		return c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	})
}

// SetMapping reads the files again with another mapping. With nil it proposes one.
func (i *Import) SetMapping(ctx context.Context, m *orders.Mapping) error {
	in, err := i.openInput(ctx, m)
	if err != nil {
		return err
	}
	err = i.Close()
	if i.input, i.mapping = in, in.Mapping; err != nil {
		return err
	}
	return i.read(ctx)
}

func (i *Import) openInput(ctx context.Context, m *orders.Mapping) (*input.Input, error) {
	o := &i.options
	if m != nil {
		m = m.Clone()
	}
	return input.Open(ctx, input.Options{Files: o.Files, Mapping: m, Kind: string(o.Kind), Dir: o.Dir, MaxUnpacked: o.MaxUnpacked})
}

// Preview describes the import as it would run now.
func (i *Import) Preview() *Preview { return &i.preview }

// Mapping returns the current mapping, with all open doubts. The caller must not change it.
func (i *Import) Mapping() *orders.Mapping { return i.mapping }

// BaseMapping is Mapping without the doubts that reading all rows and comparing them has raised.
// A changed mapping starts from it, because those doubts may not apply to it.
func (i *Import) BaseMapping() *orders.Mapping { return i.input.Mapping }

// Columns describes every column of the files. For products, [Preview].Columns has only the used
// ones.
func (i *Import) Columns() []orders.Use { return i.settled.Uses(i.input.Table, i.input.Sample) }

// Answer chooses a reading of a doubt, both by their index in [Preview].Doubts, and reads the files
// again. The next preview may have other doubts.
func (i *Import) Answer(ctx context.Context, doubt, reading int) error {
	m := i.mapping.Clone()
	proposed := len(i.input.Mapping.Doubts)
	if err := m.Choose(doubt, reading); err != nil {
		return err
	}
	if doubt < proposed {
		proposed--
	}
	m.Doubts = m.Doubts[:proposed] // the answer may settle the others; if not, they come again
	if !i.hasTablesOf(m) {
		return i.SetMapping(ctx, m)
	}
	i.input.Mapping = m
	return i.read(ctx)
}

// hasTablesOf reports whether the open tables are those that another mapping would read.
func (i *Import) hasTablesOf(m *orders.Mapping) bool {
	other, err := m.Likeliest()
	return err == nil && i.settled != nil && other.Kind == i.settled.Kind && reflect.DeepEqual(other.Joins, i.settled.Joins) &&
		slices.Equal(other.IgnoreTables, i.settled.IgnoreTables)
}

// read converts the open tables with the input's mapping, compares them with the cluster, and
// describes the result.
func (i *Import) read(ctx context.Context) (err error) {
	if err := i.release(); err != nil {
		return err
	}
	converted, err := i.input.Mapping.Likeliest()
	if err != nil {
		return err
	}
	i.problem = i.convert(ctx, converted)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if errors.Is(i.problem, tables.ErrTooLarge) || errors.Is(i.problem, syscall.ENOSPC) {
		return i.problem // no mapping can correct that
	}
	i.mapping = i.input.Mapping.Clone()
	if len(i.mapping.Doubts) == 0 {
		i.mapping.Dates = converted.Dates // the files may have decided
	}
	if i.history != nil {
		i.mapping.Doubts, converted.Doubts = append(i.mapping.Doubts, i.history.Doubts...), i.history.Doubts
	}
	if i.settled, err = converted.Likeliest(); err != nil {
		return err
	}
	if i.problem == nil {
		if err := i.identify(); err != nil {
			return err
		}
		if err := i.consultCluster(ctx); err != nil {
			return err
		}
		if err := i.dateCustomers(ctx); err != nil {
			return err
		}
	}
	if err := i.sumReadings(ctx); err != nil {
		return err
	}
	i.preview = i.describe()
	return nil
}

func (i *Import) convertOptions() orders.Options {
	o := orders.Options{Location: i.location, Currency: i.cluster.GetCurrency(), Now: i.opened, Dir: i.options.Dir}
	if !i.options.AsOf.After(o.Now) {
		o.AsOf = i.options.AsOf
	}
	return o
}

// convert reads all rows. Nothing is published before all are converted, so that the preview is
// complete.
func (i *Import) convert(ctx context.Context, m *orders.Mapping) (err error) {
	in := i.input
	if in.Kind != input.Products {
		o := i.convertOptions()
		o.Order = i.files.add
		o.OptOut = func(customer, purpose string) {
			i.files.optOuts.Add([]byte(messages.NormalizeID(customer)), []byte(purpose))
		}
		o.Progress = func(rows int64) {
			read, size := in.Table.Progress()
			i.options.Progress(Progress{Step: StepRead, Done: rows, Total: -1, Detail: fmt.Sprintf("rows, %d%%", 100*read/max(size, 1)), Share: float64(read) / float64(max(size, 1))})
		}
		if i.history, err = orders.Convert(ctx, in.Table, m, o); err != nil {
			return err
		}
	}
	return i.readProducts(ctx)
}

// dateCustomers converts a table of customers again, now that the as-of is known. So importing an
// old file again does not grant a consent that was withdrawn since.
func (i *Import) dateCustomers(ctx context.Context) error {
	if i.input.Kind != input.Customers {
		return nil
	}
	o := i.convertOptions()
	o.AsOf = i.asOf
	h, err := orders.Convert(ctx, i.input.Table, i.input.Mapping, o)
	if err != nil {
		return err
	}
	h, i.history = i.history, h
	return h.Close()
}

// idLength is the number of hexadecimal digits of an import's ID.
const idLength = 12

// identify derives the import's ID from everything that decides its events, so that the same
// command after a crash continues the same import.
func (i *Import) identify() (err error) {
	var zone, currency string
	if h := i.history; h != nil {
		zone, currency = h.Location.String(), h.Currency
		if i.options.Shift != nil && h.Total() > 0 {
			if i.shift, err = i.options.Shift(h.Last, h.Location); err != nil {
				return err
			}
		}
	}
	m := i.settled.Clone()
	m.Name, m.Source = "", ""
	i.baseID = digestOf(i.digests, i.input.Kind, string(m.YAML()), zone, currency, i.shift)[:idLength]
	i.id = i.baseID
	return nil
}

// consultCluster reads the list of imports, chooses the as-of, and compares orders and products
// with the cluster's.
func (i *Import) consultCluster(ctx context.Context) (err error) {
	if i.client != nil {
		if i.known, err = i.findKnown(ctx); err != nil {
			return err
		}
		i.id = i.known.id
	}
	i.asOf = i.chooseAsOf()
	if i.cluster == nil || len(i.mapping.Doubts) > 0 {
		return nil
	}
	if err := i.compareProducts(ctx); err != nil {
		return err
	}
	i.plan.close()
	if i.plan, err = i.compare(ctx, StepCompare, nil); err != nil || i.plan == nil {
		return err
	}
	if i.plan.tied && i.known.overtaken {
		i.plan.close()
		i.id, i.known.earlier, i.known.renewed = nextID(i.id), append(i.known.earlier, i.id), true
		if i.plan, err = i.compare(ctx, StepCompare, nil); err != nil {
			return err
		}
	}
	if doubt, found := i.plan.doubt(); found {
		i.mapping.Doubts = append(i.mapping.Doubts, doubt)
	}
	return nil
}

// chooseAsOf returns the time at which the files were true.
func (i *Import) chooseAsOf() time.Time {
	now, asOf := i.opened, i.options.AsOf
	if asOf.IsZero() && i.known.previous == nil { // otherwise the earlier run has decided
		if asOf = now; i.history != nil && !i.history.Newest.IsZero() {
			asOf = i.shifted(i.history.Newest, i.shift)
		}
		if first := i.known.firstStarted; !first.IsZero() && asOf.After(first) {
			asOf = first // the files existed then
		}
	}
	if asOf.After(now) {
		asOf = now
	}
	if asOf.Before(i.known.asOf) {
		asOf = i.known.asOf
	}
	return asOf.Truncate(time.Millisecond)
}

// sumReadings finds the revenue of each reading of each doubt.
func (i *Import) sumReadings(ctx context.Context) error {
	for d := range i.mapping.Doubts {
		for r := range i.mapping.Doubts[d].Readings {
			h := i.history // which follows the first readings, but only of the input's doubts
			if r > 0 || h == nil || len(i.mapping.Doubts) > len(i.input.Mapping.Doubts) {
				m := i.mapping.Clone()
				if h = nil; m.Choose(d, r) == nil {
					h = i.sum(ctx, m)
				}
			}
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			reading := &i.mapping.Doubts[d].Readings[r]
			if reading.Orders, reading.Revenue = 0, ""; h != nil {
				reading.Orders, reading.Revenue = h.Orders, messages.FormatMoney(h.Revenue())
			}
		}
	}
	return nil
}

// sum returns the totals of the files by another mapping, or nil if it does not fit them.
func (i *Import) sum(ctx context.Context, m *orders.Mapping) *orders.History {
	in := i.input
	if !i.hasTablesOf(m) {
		var err error
		if in, err = i.openInput(ctx, m); err != nil {
			return nil
		}
		defer func() { _ = in.Close() }() // it was only read
		m = in.Mapping
	}
	o := i.convertOptions()
	o.SumOnly = true
	o.Progress = func(rows int64) {
		i.options.Progress(Progress{Step: StepRead, Done: rows, Total: -1, Detail: "rows, for their totals"})
	}
	h, err := orders.Convert(ctx, in.Table, m, o)
	if err != nil || h.Close() != nil {
		return nil
	}
	return h
}

// HasSkippedRows reports whether [Import.WriteSkipped] would write any row.
func (i *Import) HasSkippedRows() bool { return i.history != nil && len(i.history.Skipped) > 0 }

// WriteSkipped writes the rows that [Preview].Skipped counts as CSV, each with its reason, except
// for the rows of tables of products.
func (i *Import) WriteSkipped(ctx context.Context, to io.Writer) error {
	if i.history == nil {
		return nil
	}
	return i.history.WriteSkipped(ctx, to)
}

// release frees the results of reading with a mapping.
func (i *Import) release() (err error) {
	if i.history != nil {
		err = i.history.Close()
	}
	i.plan.close()
	i.check.close()
	if i.files.store != nil {
		err = errors.Join(err, i.files.store.Close())
	}
	i.history, i.plan, i.check, i.products, i.id = nil, nil, nil, productUpdate{}, ""
	i.files = newFileSide(i.options.Dir)
	return err
}

// Close removes the temporary files.
func (i *Import) Close() error {
	err := i.release()
	if in := i.input; in != nil {
		i.input, err = nil, errors.Join(err, in.Close())
	}
	return err
}

// zone returns the time zone of the files' days and months.
func (i *Import) zone() *time.Location {
	if i.history == nil {
		return i.location
	}
	return cmp.Or(i.history.Location, i.location)
}

// Detect returns the time zone and the currency that the files or the mapping show; "" if they show
// none, or if the mapping does not fit. It is for starting a cluster that fits the files.
func Detect(ctx context.Context, o Options) (timezone, currency string, err error) {
	i := &Import{options: o.withDefaults(), location: time.UTC}
	i.opened = i.options.Now()
	if i.input, err = i.openInput(ctx, o.Mapping); err != nil {
		return "", "", err
	}
	if i.settled, err = i.input.Mapping.Likeliest(); err == nil && i.input.Kind != input.Products {
		if h := i.sum(ctx, i.input.Mapping); h != nil {
			timezone, currency = h.FileTimezone, h.FileCurrency
		}
	}
	return timezone, currency, errors.Join(err, ctx.Err(), i.Close())
}

func (o Options) withDefaults() Options {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Progress == nil {
		o.Progress = func(Progress) {}
	}
	return o
}

// Timezone returns the cluster's time zone, or UTC if the token lacks the role read.
func Timezone(ctx context.Context, c *client.Client) (*time.Location, error) {
	_, loc, err := readSettings(ctx, c)
	return loc, err
}

// readSettings returns the cluster and its time zone. Without a client or the role read, they are
// nil and UTC.
func readSettings(ctx context.Context, c *client.Client) (cluster *footfallv1.Cluster, loc *time.Location, err error) {
	if c != nil {
		if cluster, err = getCluster(ctx, c); err != nil && status.Code(err) != codes.PermissionDenied {
			return nil, nil, err
		}
	}
	if loc, err = time.LoadLocation(cluster.GetTimezone()); err != nil {
		return nil, nil, fmt.Errorf("this machine does not know the time zone %q of the cluster: %w", cluster.GetTimezone(), err)
	}
	return cluster, loc, nil
}
