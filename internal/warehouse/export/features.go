package export

import (
	"context"
	"iter"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
)

// LabelFunc returns what a customer did after the end of a day (days since 1970-01-01).
type LabelFunc func(customerID string, day int32) Labels

// ProgressFunc receives the last exported day and the number of rows so far.
type ProgressFunc func(day int32, rows int)

// Features folds h and writes one row for every customer with a purchase, at the end of each
// selected day, in order of day and customer ID. It returns the number of rows and does not close
// w. labels and progress may be nil.
func Features(ctx context.Context, h History, days Days, labels Labeler, w Writer, progress ProgressFunc) (int, error) {
	known, err := h.fold(ctx)
	if err != nil {
		return 0, err
	}
	out := rowWriter{w: w, progress: progress, expressions: h.Expressions}
	if labels != nil {
		out.labels = labels(known)
	}
	_, err = replayDays(ctx, h, known, days, func(f *Fold, first, day int32) error {
		return out.write(f.histories(), first, day, f.calendar)
	})
	return out.total, err
}

// rowWriter computes and writes the rows of one day after another.
type rowWriter struct {
	w           Writer
	labels      LabelFunc
	progress    ProgressFunc
	expressions Expressions

	snapshot behavior.Snapshot
	facts    expression.Facts
	rows     []Row // the next ones to write
	total    int
}

// batchRows is how many rows are written at once.
const batchRows = 1024

// write writes the rows of one day. customers are in order of ID; first is the first day of the
// history.
func (o *rowWriter) write(customers iter.Seq2[string, behavior.History], first, day int32, cal *behavior.Calendar) error {
	defer o.snapshot.Close()
	date, at := behavior.FormatDate(day), cal.LastMilli(day)
	for id, h := range customers {
		if o.snapshot.Load(h.Record, at, cal); !o.snapshot.Bought() {
			continue
		}
		if len(o.rows) == batchRows {
			if err := o.flush(); err != nil {
				return err
			}
		}
		o.rows = append(o.rows, Row{CustomerID: id, Day: day - first + 1, Date: date})
		r := &o.rows[len(o.rows)-1]
		r.fill(&o.snapshot)
		if e := &o.expressions; e.Features != nil {
			r.Expressions = make([]float32, len(e.Features.List()))
			e.Features.Evaluate(r.Expressions, &o.facts, &expression.Source{History: h, Calendar: cal, At: at, Catalogue: e.Catalogue})
		}
		if o.labels != nil {
			r.Labels = o.labels(id, day)
		}
	}
	if err := o.flush(); err != nil {
		return err
	}
	if o.progress != nil {
		o.progress(day, o.total)
	}
	return nil
}

func (o *rowWriter) flush() error {
	rows := o.rows
	if o.rows = rows[:0]; len(rows) == 0 {
		return nil
	}
	o.total += len(rows)
	return o.w.Write(rows)
}
