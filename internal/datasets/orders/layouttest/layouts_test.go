package layouttest

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"footfall/deploy/local"
	"footfall/internal/datasets/input"
	"footfall/internal/datasets/orders"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the seed of the first layout")
	layouts   = flag.Int("layouts", local.Size(60, 500), "the number of layouts")
	keep      = flag.String("keep", "", "write the layouts' files into this directory")
	brief     = flag.Bool("brief", false, "print neither traits nor mappings")
	maxOrders = flag.Int("orders", math.MaxInt, "export only this many of the newest orders")
	wordsFile = flag.String("words", filepath.Join("testdata", "words.txt"), "the file with the column names and values")
)

func TestMain(m *testing.M) {
	flag.Parse()
	text, err := os.ReadFile(*wordsFile)
	if err != nil {
		panic(err)
	}
	words = parseWords(string(text))
	m.Run()
}

type verdict int

const (
	right verdict = iota
	askedWell
	stopped
	silentlyWrong
)

func (v verdict) String() string {
	return [...]string{"right without a question", "asked, with a right reading", "asked or refused otherwise", "silently wrong"}[v]
}

// outcome is the result of importing one layout.
type outcome struct {
	verdict verdict
	reason  string
	// details has the layout's traits and header, and the proposed mapping.
	details string
}

func TestLayouts(t *testing.T) {
	shop, dir := newShop(), cmp.Or(*keep, t.TempDir())
	shop = shop[max(0, len(shop)-*maxOrders):]
	require.NoError(t, os.MkdirAll(dir, 0o750))
	outcomes := make([]outcome, *layouts)
	var g errgroup.Group
	g.SetLimit(runtime.GOMAXPROCS(0))
	for i := range outcomes {
		g.Go(func() (err error) {
			seed := *firstSeed + uint64(i)
			outcomes[i], err = newExport(shop, seed).judge(t.Context(), filepath.Join(dir, fmt.Sprintf("layout-%d.csv", seed)), nil)
			return err
		})
	}
	require.NoError(t, g.Wait())

	var counts [silentlyWrong + 1]int
	for i, o := range outcomes {
		counts[o.verdict]++
		if *brief {
			o.details = ""
		}
		if o.verdict != right || *layouts == 1 {
			t.Logf("seed %d: %s: %s%s", *firstSeed+uint64(i), o.verdict, o.reason, o.details)
		}
	}
	for v, n := range counts {
		t.Logf("%3d of %d %s", n, len(outcomes), verdict(v))
	}
	assert.Zero(t, counts[silentlyWrong], "layouts that are silently wrong")
	assert.GreaterOrEqual(t, 100*counts[right], 85*len(outcomes), "only %d of %d layouts are right without a question", counts[right], len(outcomes))
}

// Each of these layouts needs a rule that the first 500 do not. A change of the generator or of its
// words draws other layouts.
func TestHardLayouts(t *testing.T) {
	shop := newShop()
	for newest, seeds := range map[int][]uint64{
		len(shop): {338, 70055, 70147, 70436, 101641, 102000, 102239, 102259, 112994, 114132},
		25:        {90186, 90242, 90258, 200051, 200084, 200388, 200484, 201021, 201391, 201592, 202368, 213521, 213621, 214215, 215147},
	} {
		for _, seed := range seeds {
			o, err := newExport(shop[len(shop)-newest:], seed).judge(t.Context(), filepath.Join(t.TempDir(), "orders.csv"), nil)
			require.NoError(t, err)
			assert.LessOrEqual(t, o.verdict, askedWell, "seed %d with %d orders: %s: %s%s", seed, newest, o.verdict, o.reason, o.details)
		}
	}
}

// The comparison accepts the right mapping, and notices each kind of mistake.
func TestWrongMappingsAreNoticed(t *testing.T) {
	const mapping = `{columns: {order: number, customer: customer, time: time, total: total, shipping: shipping, tax: tax, refunded: refunded},
  rows: [{cancelled: {status: cancelled}}, {unpaid: {status: [unpaid, failed]}}]}`
	e := &export{layout: newLayout(0), values: map[string]string{}}
	e.traits = map[string]string{
		"rows": "orders", "shipping": "order", "tax": "order", "prices": "without tax", "states": "status", "refunds": "amount",
		"decimals": "1234.50", "delimiter": "comma",
	}
	e.addDocuments(newShop())
	for name, value := range map[string]func(row) string{
		"number":   func(r row) string { return e.orderNumber(r.order, false) },
		"customer": func(r row) string { return e.customerID(r.buyer) },
		"name":     func(r row) string { return e.customerName(r.buyer) },
		"time":     func(r row) string { return r.at.Format("2006-01-02") },
		"shipped":  func(r row) string { return r.at.AddDate(0, 0, r.noise%2).Format("2006-01-02") },
		"total":    func(r row) string { return e.money(r.total) },
		"shipping": func(r row) string { return e.money(r.shipping) },
		"tax":      func(r row) string { return e.money(r.tax) },
		"refunded": func(r row) string { return e.money(r.refunded) },
		"status":   func(r row) string { return []string{"paid", "cancelled", "unpaid", "failed"}[r.state] },
	} {
		e.columns = append(e.columns, &column{name: name, value: value})
	}
	for _, c := range []struct {
		from, to string
		want     verdict
	}{
		{"", "", right},
		{"customer: customer", "customer: name", silentlyWrong},
		{"time: time", "time: shipped", silentlyWrong},
		{" tax: tax,", "", silentlyWrong},
		{", refunded: refunded", "", silentlyWrong},
		{", failed", "", silentlyWrong},
		{"[unpaid,", "[paid, unpaid,", stopped},
	} {
		m, err := orders.Parse([]byte(strings.Replace(mapping, c.from, c.to, 1)))
		require.NoError(t, err)
		o, err := e.judge(t.Context(), filepath.Join(t.TempDir(), "orders.csv"), m)
		require.NoError(t, err)
		assert.Equal(t, c.want.String(), o.verdict.String(), "%q instead of %q: %s", c.to, c.from, o.reason)
	}
}

// judge writes the file and imports it with a mapping; nil proposes one.
func (e *export) judge(ctx context.Context, path string, m *orders.Mapping) (o outcome, err error) {
	file, err := e.file()
	if err != nil {
		return o, err
	}
	if err := os.WriteFile(path, file, 0o600); err != nil {
		return o, err
	}
	o.details = fmt.Sprintf("\ntraits: %s\ncolumns: %s\n", e.layout, strings.Join(e.header(), " | "))
	in, refusal := input.Open(ctx, input.Options{Files: []string{path}, Mapping: m})
	if refusal != nil {
		o.verdict, o.reason = stopped, refusal.Error()
		return o, nil
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	if in.Kind != input.Orders {
		o.verdict, o.reason = silentlyWrong, "the file is taken for "+in.Kind
		return o, nil
	}
	_, text, _ := strings.Cut(string(in.Mapping.YAML()), "\n")
	o.details += text
	truths := e.truths()
	first := e.try(ctx, in, in.Mapping, truths)
	switch {
	case len(first.doubts) > 0:
		o.verdict = stopped
		for _, d := range first.doubts {
			o.reason += d.Question + " "
		}
		if best := e.search(ctx, in, first, truths); best.refusal != nil {
			o.reason += "Then: " + best.refusal.Error()
		} else if best.distance() == 0 {
			o.verdict = askedWell
		} else {
			o.reason += "In the best reading, " + best.String()
		}
	case first.refusal != nil:
		o.verdict, o.reason = stopped, first.refusal.Error()
	case first.size() == 0 && first.invalid == "":
		o.verdict = right
	case first.untrue == 0 && first.invalid != "": // the command names the rows, and exits with 1
		o.verdict, o.reason = stopped, first.invalid
	default:
		o.verdict, o.reason = silentlyWrong, first.String()
	}
	return o, nil
}

// attempt is the result of converting a file with one mapping.
type attempt struct {
	difference
	mapping *orders.Mapping
	// doubts has the mapping's doubts, followed by the history's.
	doubts  []orders.Doubt
	refusal error
	// invalid is a reason why rows cannot be read.
	invalid string
}

func (a *attempt) distance() int {
	if a.refusal != nil {
		return math.MaxInt
	}
	return a.size()
}

func (e *export) try(ctx context.Context, in *input.Input, m *orders.Mapping, truths []books) *attempt {
	a := &attempt{mapping: m, doubts: m.Doubts}
	h, err := orders.Convert(ctx, in.Table, m, orders.Options{Location: berlin, Currency: currency, Now: now})
	if err != nil {
		a.refusal = err
		return a
	}
	a.doubts = slices.Concat(m.Doubts, h.Doubts)
	for _, s := range h.Skipped {
		if s.Invalid {
			a.invalid = fmt.Sprintf("%d rows: %s", s.Rows, s.Reason)
			break
		}
	}
	if h.Orders == 0 {
		a.invalid = cmp.Or(a.invalid, "no orders")
	}
	have, err := e.imported(ctx, h)
	a.difference, a.refusal = compare(have, truths), errors.Join(err, h.Close())
	return a
}

// search answers the doubts one after the other, and returns the attempt without doubts that is
// nearest to the truth. It tries the most promising readings first, and only a limited number.
func (e *export) search(ctx context.Context, in *input.Input, first *attempt, truths []books) *attempt {
	const maxAttempts = 80
	best := &attempt{refusal: errors.New("the answers lead to more and more questions")}
	open := []*attempt{first}
	for n := 0; len(open) > 0 && n < maxAttempts; {
		a := open[0]
		open = open[1:]
		for i := range a.doubts[0].Readings {
			n++
			m := a.mapping.Clone()
			if len(m.Doubts) == 0 {
				m.Doubts = a.doubts[:1]
			}
			if err := m.Choose(0, i); err != nil {
				return &attempt{refusal: err}
			}
			switch next := e.try(ctx, in, m, truths); {
			case len(next.doubts) > 0:
				open = slices.Insert(open, 0, next)
			case next.distance() == 0:
				return next
			case next.distance() <= best.distance():
				best = next
			}
		}
		slices.SortStableFunc(open, func(a, b *attempt) int { return cmp.Compare(a.distance(), b.distance()) })
	}
	return best
}
