package export

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"footfall/behavior"
	"footfall/internal/warehouse"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// Past is the history in a warehouse, or one part of it: the customers who would be in shard Part
// if there were Parts shards. It has what features and labels need: orders, refunds and campaigns
// that count, under the ID that the customer has today.
type Past struct {
	// FirstDay and LastDay are the first day of the whole warehouse, and its last one that has ended.
	FirstDay, LastDay int32
	// Digest identifies the events, in whatever files they are.
	Digest string

	warehouse   *warehouse.Warehouse
	part, parts int
	// months are the files of the tables events and order_lines, by month.
	months map[string]*month
	// owners has, for IDs that were merged into customers, to whom their orders belong.
	owners map[string][]owner
	others []string // the same IDs, sorted
	// versions has the last version of each event that was changed.
	versions map[version]report
	erased   map[string]report
}

type month struct{ events, lines []source }

// source is a file. own: it has rows of customers of this part.
type source struct {
	warehouse.File
	own bool
}

// owner is the customer to whom belongs what an ID did after since and up to until, in Unix
// microseconds.
type owner struct {
	customer     string
	since, until int64
}

// version is the key of an event. event is a hash of its ID.
type version struct {
	customer, kind string
	event          uint64
}

// report is a row of the table events. Of the reports of an event, the highest counts.
type report struct {
	revision        int32
	void            bool
	written, offset int64
	index           int32
}

func (r report) compare(s report) int {
	void := 0
	if r.void != s.void {
		if void = 1; s.void {
			void = -1
		}
	}
	return cmp.Or(cmp.Compare(r.revision, s.revision), void, r.comparePosition(s))
}

// comparePosition compares the places of the reports in the log.
func (r report) comparePosition(s report) int {
	return cmp.Or(cmp.Compare(r.written, s.written), cmp.Compare(r.offset, s.offset), cmp.Compare(r.index, s.index))
}

// surveyed has the columns of the table events that decide which events count.
type surveyed struct {
	CustomerID string `parquet:"customer_id,dict"`
	Kind       string `parquet:"kind,dict"`
	EventID    string `parquet:"event_id"`
	Result     string `parquet:"result,dict"`
	Revision   *int32 `parquet:"revision,optional,dict"`
	FromID     string `parquet:"from_id,optional"`
	VoidKind   string `parquet:"void_kind,optional,dict"`
	LogOffset  int64  `parquet:"log_offset,delta"`
	LogIndex   int32  `parquet:"log_index"`
	Written    int64  `parquet:"written,timestamp(microsecond)"`
	Raw        []byte `parquet:"raw,optional"`
}

func (s *surveyed) report() report {
	r := report{revision: 1, void: s.Kind == "void", written: s.Written, offset: s.LogOffset, index: s.LogIndex}
	if s.Revision != nil {
		r.revision = *s.Revision
	}
	return r
}

func counts(result string) bool {
	return result == "applied" || result == "corrected" || result == "held"
}

// slack is what clocks of two nodes, and a message on its way between them, may differ by. An ID
// has nothing new for weeks after it has joined.
const slack = int64(24 * time.Hour / time.Microsecond)

// survey is what a first reading finds out about some IDs.
type survey struct {
	past *Past
	// joins are the IDs that were merged into a customer, with the time; ends are the times at
	// which an ID joined others.
	joins   map[string][]owner
	ends    map[string][]int64
	changes []change
	sum     uint64
}

// change is a correction or void.
type change struct {
	version
	report
}

// OpenPast reads a warehouse once, to learn which events count. Nodes may write and merge files
// meanwhile.
func OpenPast(ctx context.Context, w *warehouse.Warehouse, loc *time.Location, number, parts int) (p *Past, err error) {
	err = warehouse.Retry(func() error {
		p, err = openPast(ctx, w, loc, number, parts)
		return err
	})
	return p, err
}

func openPast(ctx context.Context, w *warehouse.Warehouse, loc *time.Location, number, parts int) (*Past, error) {
	p := &Past{
		warehouse: w, part: number, parts: parts, owners: map[string][]owner{},
		versions: map[version]report{}, erased: map[string]report{},
	}
	if err := p.list(ctx); err != nil {
		return nil, err
	}
	if err := p.days(ctx, behavior.NewCalendar(loc)); err != nil {
		return nil, err
	}
	s := &survey{past: p, joins: map[string][]owner{}, ends: map[string][]int64{}}
	for _, m := range p.months {
		for _, f := range m.events {
			if !f.own {
				continue
			}
			if err := warehouse.Read(ctx, w, f.File, nil, s.read(p.has)); err != nil {
				return nil, err
			}
		}
	}
	for asked := map[string]bool{}; ; {
		ids := s.missing(asked)
		if len(ids) == 0 {
			break
		}
		for _, m := range p.months {
			for _, f := range m.events {
				if err := warehouse.Read(ctx, w, f.File, ids, s.read(func(string) bool { return true })); err != nil {
					return nil, err
				}
			}
		}
	}
	for id := range s.joins {
		if p.has(id) {
			s.own(id, id, math.MaxInt64, 0)
		}
	}
	p.others = slices.Sorted(maps.Keys(p.owners))
	for _, c := range s.changes {
		if c.customer = p.owner(c.customer, c.written); c.customer == "" {
			continue
		}
		if last, ok := p.versions[c.version]; !ok || c.compare(last) > 0 {
			p.versions[c.version] = c.report
		}
	}
	p.Digest = fmt.Sprintf("%x", sha256.Sum256(binary.BigEndian.AppendUint64(nil, s.sum)))
	return p, nil
}

// has reports whether a customer belongs to this part. Guests have no features.
func (p *Past) has(id string) bool {
	return id != "" && !strings.HasPrefix(id, messages.GuestPrefix) && messages.ShardOf(id, p.parts) == p.part
}

// list finds the files that have customers of this part.
func (p *Past) list(ctx context.Context) error {
	p.months = map[string]*month{}
	for _, table := range []string{warehouse.Events.Name, warehouse.OrderLines.Name} {
		files, err := p.warehouse.List(ctx, table)
		if err != nil {
			return err
		}
		for _, f := range files {
			m := p.months[f.Month]
			if m == nil {
				m = &month{}
				p.months[f.Month] = m
			}
			found := errors.New("found")
			err := warehouse.Read(ctx, p.warehouse, f, nil, func(rows []struct {
				CustomerID string `parquet:"customer_id,dict"`
			},
			) error {
				for i := range rows {
					if p.has(rows[i].CustomerID) {
						return found
					}
				}
				return nil
			})
			if err != nil && !errors.Is(err, found) {
				return err
			}
			if table == warehouse.Events.Name {
				m.events = append(m.events, source{f, err != nil})
			} else {
				m.lines = append(m.lines, source{f, err != nil})
			}
		}
	}
	if len(p.months) == 0 {
		return fmt.Errorf("%s has no events: 'footfall warehouse files' shows where the nodes write theirs", p.warehouse.Location())
	}
	return nil
}

// days finds the first and the last day with events of customers. Refused events may have any date.
// Control records have the date of the clock, which is not in the history if that was replayed.
func (p *Past) days(ctx context.Context, cal *behavior.Calendar) error {
	type row struct {
		CustomerID string `parquet:"customer_id,dict"`
		Result     string `parquet:"result,dict"`
		Time       int64  `parquet:"time,timestamp(microsecond)"`
		Written    int64  `parquet:"written,timestamp(microsecond)"`
	}
	between := func(month string) (first, last, written int64, err error) {
		first, last = math.MaxInt64, math.MinInt64
		for _, f := range p.months[month].events {
			if err := warehouse.Read(ctx, p.warehouse, f.File, nil, func(rows []row) error {
				for i := range rows {
					if r := &rows[i]; r.CustomerID != "" && counts(r.Result) {
						first, last, written = min(first, r.Time/1000), max(last, r.Time/1000), max(written, r.Written/1000)
					}
				}
				return nil
			}); err != nil {
				return 0, 0, 0, err
			}
		}
		return first, last, written, nil
	}
	months := slices.Sorted(maps.Keys(p.months))
	for _, month := range months {
		first, _, _, err := between(month)
		if err != nil {
			return err
		}
		if first != math.MaxInt64 {
			p.FirstDay = cal.Day(first)
			break
		}
	}
	for _, month := range slices.Backward(months) {
		_, last, written, err := between(month)
		if err != nil {
			return err
		}
		if last != math.MinInt64 {
			p.LastDay = min(cal.Day(last), cal.Day(written)-1)
			return nil
		}
	}
	return fmt.Errorf("%s has no events that count", p.warehouse.Location())
}

// read returns a function that reads rows of some customers.
func (s *survey) read(wanted func(id string) bool) func([]surveyed) error {
	return func(rows []surveyed) error {
		for i := range rows {
			r := &rows[i]
			if !wanted(r.CustomerID) {
				continue
			}
			switch {
			case r.Result == "joined":
				if warehouse.BroughtOrders(r.Raw) {
					s.joins[r.CustomerID] = append(s.joins[r.CustomerID], owner{customer: r.FromID, until: r.Written})
				}
			case r.Kind == "identify" && r.Result == "redirected":
				s.ends[r.CustomerID] = append(s.ends[r.CustomerID], r.Written)
			case !counts(r.Result):
			case r.Kind == "erase":
				if e := r.report(); e.comparePosition(s.past.erased[r.CustomerID]) > 0 {
					s.past.erased[r.CustomerID] = e
				}
			default:
				c := change{version{r.CustomerID, r.Kind, behavior.EventID(r.EventID)}, r.report()}
				s.sum += xxhash.Sum64String(r.CustomerID) ^ c.event*31 ^ uint64(r.Written)*0x9E3779B97F4A7C15
				if c.void {
					c.kind = cmp.Or(r.VoidKind, "purchase")
				}
				if c.void || r.Result == "corrected" {
					s.changes = append(s.changes, c)
				}
			}
		}
		return nil
	}
}

// missing returns the IDs that were merged into customers, but were not read yet, sorted. It adds
// them to asked.
func (s *survey) missing(asked map[string]bool) (ids []string) {
	for _, joins := range s.joins {
		for _, j := range joins {
			if !asked[j.customer] && !s.past.has(j.customer) {
				asked[j.customer] = true
				ids = append(ids, j.customer)
			}
		}
	}
	slices.Sort(ids)
	return ids
}

// own gives a customer what the IDs did that joined id up to a time.
func (s *survey) own(customer, id string, until int64, depth int) {
	erased := s.past.erased[id].written
	for _, j := range s.joins[id] {
		if j.until > until || j.until <= erased || depth > 20 {
			continue
		}
		o := owner{customer: customer, until: j.until + slack}
		for _, end := range s.ends[j.customer] { // an earlier life of a guest ID
			if end < j.until-slack {
				o.since = max(o.since, end+slack)
			}
		}
		s.past.owners[j.customer] = append(s.past.owners[j.customer], o)
		s.own(customer, j.customer, o.until, depth+1)
	}
}

// owner returns to whom belongs what an ID did; "" if that is not a customer of this part.
func (p *Past) owner(id string, written int64) string {
	for _, o := range p.owners[id] {
		if o.since < written && written <= o.until {
			return o.customer
		}
	}
	if p.has(id) {
		return id
	}
	return ""
}

// Events yields the events, sorted by time. It keeps one month in memory.
func (p *Past) Events(ctx context.Context) iter.Seq2[*footfallv1.Event, error] {
	return func(yield func(*footfallv1.Event, error) bool) {
		for _, month := range slices.Sorted(maps.Keys(p.months)) {
			var events []dated
			err := warehouse.Retry(func() (err error) {
				if events, err = p.read(ctx, p.months[month]); errors.Is(err, fs.ErrNotExist) {
					err = errors.Join(err, p.list(ctx))
				}
				return err
			})
			if err != nil {
				yield(nil, err)
				return
			}
			for _, ev := range events {
				if !yield(ev.message, nil) {
					return
				}
			}
		}
	}
}

// dated is an event with its position in the log.
type dated struct {
	at int64
	report
	shard   int32
	message *footfallv1.Event
}

// lineKey is the position of an order in the log.
type lineKey struct {
	shard, index int32
	offset, at   int64
}

// read returns the events of a month, sorted by time.
func (p *Past) read(ctx context.Context, m *month) ([]dated, error) {
	lines := map[lineKey][]warehouse.OrderLine{}
	for _, f := range m.lines {
		err := readOf(ctx, p, f, func(rows []warehouse.OrderLine) error {
			for i := range rows {
				if l := &rows[i]; p.has(l.CustomerID) || p.owners[l.CustomerID] != nil {
					key := lineKey{l.Shard, l.LogIndex, l.LogOffset, l.Time.UnixMicro()}
					if n := len(lines[key]); int(l.Line) == n { // the next one, and not the same again
						lines[key] = append(lines[key], *l)
					}
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	var out []dated
	for _, f := range m.events {
		err := readOf(ctx, p, f, func(rows []warehouse.Event) error {
			for i := range rows {
				r := &rows[i]
				ev, ok := p.counted(r)
				if !ok {
					continue
				}
				if r.FromID != nil {
					r.RawType = nil // of the relay that brought the event
				}
				var err error
				if ev.message, err = r.Message(lines[lineKey{r.Shard, r.LogIndex, r.LogOffset, r.Time.UnixMicro()}]); err != nil {
					return err
				}
				// Others have decided already whether it is a repeat.
				ev.message.CustomerId, ev.message.Producer, ev.message.Sequence, ev.message.Revision = p.owner(r.CustomerID, ev.written), "", 0, nil
				out = append(out, ev)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(out, func(a, b dated) int {
		return cmp.Or(cmp.Compare(a.at, b.at), a.comparePosition(b.report), cmp.Compare(a.shard, b.shard))
	})
	// While a node replaces files, the folder has some rows twice.
	return slices.CompactFunc(out, func(a, b dated) bool {
		return a.at == b.at && a.comparePosition(b.report) == 0 && a.shard == b.shard && a.message.GetEventId() == b.message.GetEventId()
	}), nil
}

// readOf reads the rows of a file, or only the rows of merged IDs if the file has no other
// customers of this part.
func readOf[R any](ctx context.Context, p *Past, f source, each func([]R) error) error {
	switch {
	case f.own:
		return warehouse.Read(ctx, p.warehouse, f.File, nil, each)
	case len(p.others) > 0:
		return warehouse.Read(ctx, p.warehouse, f.File, p.others, each)
	default:
		return nil
	}
}

// counted returns an event if it counts, and features or labels depend on it.
func (p *Past) counted(r *warehouse.Event) (ev dated, ok bool) {
	switch r.Kind {
	case "purchase", "refund", "campaign_received", "coupon_redeemed":
	default:
		return ev, false
	}
	ev = dated{at: r.Time.UnixMicro(), shard: r.Shard, report: report{revision: 1, written: r.Written.UnixMicro(), offset: r.LogOffset, index: r.LogIndex}}
	if r.Revision != nil {
		ev.revision = *r.Revision
	}
	if !counts(r.Result) || ev.comparePosition(p.erased[r.CustomerID]) <= 0 {
		return ev, false
	}
	customer := p.owner(r.CustomerID, ev.written)
	if customer == "" {
		return ev, false
	}
	last, changed := p.versions[version{customer, r.Kind, behavior.EventID(r.EventID)}]
	return ev, !changed || ev.compare(last) >= 0
}
