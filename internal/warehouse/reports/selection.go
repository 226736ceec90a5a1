package reports

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"footfall/actors/audiences/expression"
	"footfall/internal/warehouse"
)

// selectionTable has the customers of a node who match the parameter where; without it, all of
// them. It comes from the live state, so it agrees with lists.
const selectionTable = "selected_customers"

// selectionTTL is the maximum age of a cached selection and of the results that depend on it.
// Scores, audiences and the time change a selection without a new file in the warehouse.
const selectionTTL = time.Minute

// selectedCustomer is a row of selectionTable. Attribute is the value of the attribute that the
// parameter attribute names. Missing values are empty.
type selectedCustomer struct {
	CustomerID string `parquet:"customer_id,zstd"`
	Segment    string `parquet:"segment,dict,zstd"`
	Attribute  string `parquet:"attribute,dict,zstd"`
}

// checkSelection validates the parameter where, and notes the names in it and in the parameter
// attribute that nobody has.
func (c *call) checkSelection(ctx context.Context, values map[string]string) error {
	rules := []string{values["where"]}
	if name := values["attribute"]; name != "" {
		rules = append(rules, "attributes["+strconv.Quote(name)+`] != ""`)
	}
	for _, rule := range rules {
		if rule == "" {
			continue
		}
		warnings, err := c.o.CheckRule(ctx, rule)
		if err != nil {
			return err
		}
		c.out.Notes = append(c.out.Notes, warnings...)
	}
	return nil
}

// selectionKey identifies the current selection of a query. It covers the files of all tables, so
// that a flush of new events ends the selection.
func (r *Reports) selectionKey(q *partQuery, files []warehouse.File) cacheKey {
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %v %v %v %v",
		q.values["where"], q.values["attribute"], q.shards, files, r.o.Catalogue().Version(), time.Now().Truncate(selectionTTL).Unix()))
}

// defineSelection gives a session selectionTable. The tables of a report share it through the cache.
func (r *Reports) defineSelection(ctx context.Context, s *session, q *partQuery) (err error) {
	file := r.cache.get(q.selection)
	if file == nil {
		if file, err = r.selectCustomers(ctx, q); err != nil {
			return err
		}
		r.cache.add(q.selection, file, true)
	}
	return s.load(ctx, selectionTable, file)
}

// selectCustomers returns the rows of selectionTable as a Parquet file.
func (r *Reports) selectCustomers(ctx context.Context, q *partQuery) (_ []byte, err error) {
	var where *expression.Expression
	if text := q.values["where"]; text != "" {
		if where, err = expression.Condition(text, expression.AnyModel); err != nil {
			return nil, err
		}
	}
	var (
		file bytes.Buffer
		rows []selectedCustomer // of one shard: encoding them during the pass would block it
	)
	w, attribute := parquet.NewGenericWriter[selectedCustomer](&file, parquet.MaxRowsPerRowGroup(100_000)), q.values["attribute"]
	for _, shard := range q.shards {
		rows = rows[:0]
		err := r.o.Select(ctx, shard, where, func(c *expression.Source) {
			rows = append(rows, selectedCustomer{strings.Clone(cmp.Or(c.Record.KnownAs(), c.ID)), c.Segment, strings.Clone(c.Record.Attribute(attribute))})
		})
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(rows); err != nil {
			return nil, err
		}
	}
	err = w.Close()
	return file.Bytes(), err
}
