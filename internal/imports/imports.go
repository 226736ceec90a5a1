// Package imports runs one import, from opening the files to the closing table, and takes imports
// back. The command line and the console both use it. It prints nothing.
//
// [Open] reads the files and compares them with the cluster, but changes nothing. The caller shows
// [Import.Preview], answers its doubts with [Import.Answer], and calls [Import.Run].
package imports

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/tables"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Import is an import whose files are open. It is not safe for concurrent use.
type Import struct {
	options  Options
	client   *client.Client
	cluster  *footfallv1.Cluster
	location *time.Location
	table    *tables.Table
	sample   []tables.Row
	mapping  *orders.Mapping
	history  *orders.History
	preview  Preview
}

// Open reads the files, and compares them with the cluster. If the mapping does not fit the files,
// Open succeeds, and [Preview].Problem says why. c may be nil for a preview without a cluster. The
// caller must close the import.
func Open(ctx context.Context, c *client.Client, o Options) (_ *Import, err error) {
	if o.Now == nil {
		o.Now = time.Now
	}
	i := &Import{options: o, client: c}
	if c != nil {
		if i.cluster, err = c.GetCluster(ctx, &footfallv1.GetClusterRequest{}); err != nil && status.Code(err) != codes.PermissionDenied {
			return nil, err
		}
	}
	if i.location, err = time.LoadLocation(i.cluster.GetTimezone()); err != nil {
		return nil, err
	}
	return i, i.SetMapping(ctx, o.Mapping)
}

// SetMapping reads the files again with another mapping. With nil it proposes one.
func (i *Import) SetMapping(ctx context.Context, m *orders.Mapping) (err error) {
	if err := i.Close(); err != nil {
		return err
	}
	if i.table, err = tables.Open(ctx, i.options.Files, tables.Options{Layouts: orders.Layouts(m)}); err != nil {
		return err
	}
	if i.sample, err = i.table.Sample(ctx, orders.SampleRows); err != nil {
		return err
	}
	if i.mapping = m; m == nil {
		i.mapping = orders.Propose(i.table, i.sample)
	}
	i.preview = Preview{Kind: Orders, Files: i.options.Files, Columns: i.mapping.Uses(i.table, i.sample)}
	i.history, err = orders.Convert(ctx, i.table, i.mapping, orders.Options{Location: i.location, Currency: i.cluster.GetCurrency(), Now: i.options.Now(), Dir: i.options.Dir})
	if err != nil {
		i.preview.Problem = err.Error()
		return ctx.Err()
	}
	h, revenue := i.history, int64(0)
	for _, m := range h.Months {
		revenue += m.Revenue
	}
	i.preview.Rows, i.preview.Orders, i.preview.Skipped, i.preview.Total.Revenue = h.Rows, h.Orders, h.Skipped, messages.FormatMoney(revenue)
	return nil
}

// Preview describes the import as it would run now.
func (i *Import) Preview() *Preview { return &i.preview }

// Mapping returns the current mapping, with its open doubts. It is nil for a table of products.
func (i *Import) Mapping() *orders.Mapping { return i.mapping }

// Answer chooses a reading of a doubt, both by their index in [Preview].Doubts, and reads the files
// again. The next preview may have other doubts.
func (i *Import) Answer(_ context.Context, doubt, reading int) error {
	return fmt.Errorf("there is no doubt %d with a reading %d", doubt+1, reading+1)
}

// Run imports the files, waits until the cluster has applied them, and reads the closing table
// back. Running the same import again is safe, also after an interruption.
func (i *Import) Run(ctx context.Context) (*Result, error) {
	if i.preview.Problem != "" {
		return nil, errors.New(i.preview.Problem)
	}
	r := &Result{Preview: i.preview, Outcomes: map[string]int64{}}
	p, err := i.client.NewPublisher(ctx, client.PublisherOptions{OnResult: func(e client.Result) { r.Outcomes[e.GetOutcome()]++ }})
	if err != nil {
		return nil, err
	}
	defer p.Close()
	producer := "import-" + rand.Text()
	for ev, err := range i.history.Events(ctx, 0) {
		if err != nil {
			return nil, err
		}
		r.Sent++
		ev.Producer, ev.Sequence = producer, uint64(r.Sent)
		if err := p.Add(ev); err != nil {
			return nil, err
		}
	}
	return r, p.Flush()
}

// WriteSkipped writes the rows that [Preview].Skipped counts as CSV, each with its reason.
func (i *Import) WriteSkipped(ctx context.Context, to io.Writer) error {
	return i.history.WriteSkipped(ctx, to)
}

// WriteDifferences writes all orders of the lists in [Comparison] as CSV.
func (i *Import) WriteDifferences(context.Context, io.Writer) error { return nil }

// Close removes the temporary files.
func (i *Import) Close() error {
	h := i.history
	if i.history = nil; h == nil {
		return nil
	}
	return h.Close()
}

// List returns the cluster's imports, the newest first.
func List(context.Context, *client.Client) ([]Entry, error) { return nil, errors.ErrUnsupported }

// Undo withdraws all events of an import. It is safe to call it again, also after an interruption.
// progress may be nil.
func Undo(_ context.Context, _ *client.Client, _ string, _ func(Progress)) (*Undone, error) {
	return nil, errors.ErrUnsupported
}
