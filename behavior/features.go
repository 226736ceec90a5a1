package behavior

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"sync"
)

// Feature is a number that describes a customer at a time. Each model names the features that it
// reads.
type Feature struct {
	Name string
	// Group says what the feature is about. Where a model takes many features, the features of a
	// group have one contribution to a score.
	Group string
	// Meaning is its description for people.
	Meaning string
	value   func(s *Snapshot) float64
}

// FeatureTable has all features. New ones are appended, and none changes: files and models of
// earlier versions stay valid. A record answers each of them exactly, however old the customer's
// days are. None depends on the shop's horizons, which can change between training and serving:
// training chooses the windows that fit them.
var FeatureTable = [...]Feature{
	RecencyDays:     {"recency_days", "recency", "days since the last purchase, at most 84", (*Snapshot).recency},
	VisitDays7:      {"visit_days_7", "visits", "shopping days in the last 7 days", func(s *Snapshot) float64 { return float64(s.windows().visits7) }},
	VisitDays28:     {"visit_days_28", "visits", "shopping days in the last 28 days", func(s *Snapshot) float64 { return float64(s.windows().visits28) }},
	VisitDays84:     {"visit_days_84", "visits", "shopping days in the last 84 days", func(s *Snapshot) float64 { return float64(s.windows().visits84) }},
	LogSpend28:      {"log_spend_28", "spend", "ln(1 + `spend_28`), as models get it", func(s *Snapshot) float64 { return logSpend(s.windows().spend28) }},
	LogSpend84:      {"log_spend_84", "spend", "ln(1 + `spend_84`), as models get it", func(s *Snapshot) float64 { return logSpend(s.windows().spend84) }},
	GapEWMA:         {"gap_ewma", "rhythm", "usual days between two shopping days; recent ones count more; 28 until the second one", (*Snapshot).gap},
	Overdue:         {"overdue", "rhythm", "`recency_days` / `gap_ewma`: 2 is twice the usual time", (*Snapshot).overdue},
	Departments28:   {"departments_28", "departments", "different departments in the last 28 days", func(s *Snapshot) float64 { return float64(s.windows().departments28) }},
	DiscountShare84: {"discount_share_84", "discounts", "discount as a share of the regular price in the last 84 days", (*Snapshot).discountShare},

	{"visit_rate_3", "visits", "share of days with a purchase since the first one; the weight of a day halves every 3.5 days", rate(0)},
	{"visit_rate_7", "visits", "the same; the weight halves every 7 days", rate(1)},
	{"visit_rate_14", "visits", "the same for 14 days", rate(2)},
	{"visit_rate_28", "visits", "the same for 28 days", rate(3)},
	{"visit_rate_56", "visits", "the same for 56 days", rate(4)},
	{"visit_rate_112", "visits", "the same for 112 days", rate(5)},
	{"gap_ends_7", "rhythm", "of the customer's gaps between shopping days that took at least as long as the current one, the share that ended within 7 more days", (*Snapshot).gapEnds7},
	{"gap_ends_28", "rhythm", "the same for 28 days", (*Snapshot).gapEnds28},
	{"log_away", "recency", "ln(1 + days since the last purchase), without a limit", func(s *Snapshot) float64 { return math.Log1p(s.away()) }},
	{"log_known", "history", "ln(1 + days since the first purchase)", func(s *Snapshot) float64 { return math.Log1p(float64(s.shopping().known)) }},
	{"log_shopping_days", "history", "ln(1 + `shopping_days`), as models get it", func(s *Snapshot) float64 { return math.Log1p(float64(s.shopping().count)) }},

	{"campaigns", "campaigns", "running campaigns that the customer has received, each for at most 84 days", func(s *Snapshot) float64 { return s.offers().running }},
	{"campaign_days_left", "campaigns", "days until the last of them ends, at most 84", func(s *Snapshot) float64 { return s.offers().longest }},
	{"campaign_days_left_28", "campaigns", "sum of the days that they have left, at most 28 each", func(s *Snapshot) float64 { return s.offers().left28 }},
	{"campaign_age", "campaigns", "days since the last campaign was received, at most 84", func(s *Snapshot) float64 { return s.offers().age }},
	{"campaigns_received", "campaigns", "received campaigns", func(s *Snapshot) float64 { return s.offers().received }},
	{"redemptions", "redemptions", "`coupons_redeemed`, as models get it", func(s *Snapshot) float64 { return s.offers().redeemed }},
	{"redemptions_84", "redemptions", "redeemed coupons in the last 84 days", func(s *Snapshot) float64 { return s.offers().redeemed84 }},
	{"redemption_days_84", "redemptions", "days with a redeemed coupon in the last 84 days", func(s *Snapshot) float64 { return s.offers().redemptionDays84 }},
	{"redemption_rate", "redemptions", "redeemed coupons for each received campaign", func(s *Snapshot) float64 { return s.offers().redeemed / max(1, s.offers().received) }},
	{"redemption_age", "redemptions", "days since the last redeemed coupon, at most 84", func(s *Snapshot) float64 { return s.offers().redemptionAge }},

	// For shops whose customers return after months.
	{"visit_days_182", "visits", "shopping days in the last 182 days", visitDays(182)},
	{"visit_days_365", "visits", "shopping days in the last 365 days", visitDays(365)},
	{"visit_days_730", "visits", "shopping days in the last 730 days", visitDays(730)},
	{"gap_ends_182", "rhythm", "as `gap_ends_7`, for 182 days", (*Snapshot).gapEnds182},
	{"log_usual_gap", "rhythm", "ln(1 + `usual_gap`), as models get it; 0 until the second shopping day", func(s *Snapshot) float64 { return math.Log1p(s.usualGap()) }},
	{"log_overdue", "rhythm", "ln(1 + days since the last purchase / `usual_gap`), without a limit; 0 until the second shopping day", (*Snapshot).logOverdue},
	{"log_day_spend", "spend", "ln(1 + `spend` / `shopping_days`), as models get it", (*Snapshot).logDaySpend},
}

// The places of features that code refers to.
const (
	RecencyDays = iota
	VisitDays7
	VisitDays28
	VisitDays84
	LogSpend28
	LogSpend84
	GapEWMA
	Overdue
	Departments28
	DiscountShare84
)

// Features are the values of all features, in the order of [FeatureTable].
type Features [len(FeatureTable)]float64

// FeatureNames names all features, in order.
var FeatureNames = func() (names []string) {
	for i := range FeatureTable {
		names = append(names, FeatureTable[i].Name)
	}
	return names
}()

// FeatureIndex returns the place of a feature in [FeatureTable], -1 for an unknown name.
func FeatureIndex(name string) int { return slices.Index(FeatureNames, name) }

// SequenceNames names the columns of a sequence, in order.
var SequenceNames = [5]string{"age_days", "gap_days", "log_spend", "departments", "discount_share"}

const (
	maxAge     = 84.0 // days: the maximum of recency, gaps and ages
	noGap      = 28.0 // gap_ewma of a customer with fewer than two shopping days
	maxOverdue = 20.0
	minGap     = 0.5
)

// Snapshot is a customer at a time. It computes the features that are asked for, and what several
// of them need only once. Its memory is used again for the next customer.
//
// Features are exact for times from the customer's latest event on. For an earlier time, windows
// ignore the days after it, but recency_days is 0 and gap_ewma includes all days. A customer
// without a purchase has a recency of 84, like one whose last purchase was long ago.
type Snapshot struct {
	View
	// Unlimited removes the limit of 84 days from recency, gaps and ages. The limit is for models;
	// rules and people need the true values. Without the event, its age is then infinite.
	Unlimited bool

	at    int64
	today int32

	// The results of the methods of the same names.
	haveWindows, haveShopping, haveOffers, haveGap bool
	medianGap                                      float64
	sums                                           windows
	days                                           shopping
	campaigns                                      offers

	visited []int32 // the shopping days, for shopping
}

var snapshots = sync.Pool{New: func() any { return new(Snapshot) }}

// Features computes all features at a time in Unix milliseconds: see [Snapshot].
func (r Record) Features(at int64, cal *Calendar, out *Features) {
	s, _ := snapshots.Get().(*Snapshot)
	s.Load(r, at, cal)
	for i := range out {
		out[i] = s.Feature(i)
	}
	s.Close()
	snapshots.Put(s)
}

// Load turns to a customer at a time in Unix milliseconds. The record must not change until the
// next Load or Close.
func (s *Snapshot) Load(r Record, at int64, cal *Calendar) {
	s.Close()
	s.View, s.at, s.today = r.View(), clampMillis(at), cal.Day(at)
}

// Close releases the customer.
func (s *Snapshot) Close() {
	s.View = View{}
	s.haveWindows, s.haveShopping, s.haveOffers, s.haveGap = false, false, false, false
}

// Feature returns the value of a feature, given its place in [FeatureTable].
func (s *Snapshot) Feature(i int) float64 { return FeatureTable[i].value(s) }

// Bought reports whether the customer has ever had an order that counts.
func (s *Snapshot) Bought() bool { return s.lastDay() != noDay }

// Spend returns what was spent in the last 28 and 84 days, in ten-thousandths.
func (s *Snapshot) Spend() (spend28, spend84 int64) {
	w := s.windows()
	return w.spend28, w.spend84
}

// Row writes all features to features, and the sequence to sequence, row by row: the inputs of
// models.
func (s *Snapshot) Row(features, sequence []float32) {
	features = features[:len(FeatureTable)]
	for i := range features {
		features[i] = float32(s.Feature(i))
	}
	var days [10][5]float64
	s.Sequence(&days)
	sequence = sequence[:len(days)*len(days[0])]
	for i := range days {
		for k, v := range &days[i] {
			sequence[i*len(days[i])+k] = float32(v)
		}
	}
}

// limit returns the maximum of recency, gaps and ages, in days.
func (s *Snapshot) limit() float64 {
	if s.Unlimited {
		return math.Inf(1)
	}
	return maxAge
}

// away returns the days since the last purchase; the limit without one.
func (s *Snapshot) away() float64 {
	if len(s.rows) == 0 {
		return s.limit()
	}
	return float64(max(0, s.at-s.last(s.rows).at().time())) / dayMillis
}

func (s *Snapshot) recency() float64 { return min(s.away(), s.limit()) }

func (s *Snapshot) gap() float64 {
	if len(s.record) > 0 {
		if m := s.record.head().f64(hGap); m != 0 {
			return min(m, s.limit())
		}
	}
	return noGap
}

func (s *Snapshot) overdue() float64 { return min(s.recency()/max(s.gap(), minGap), maxOverdue) }

// Overdue returns the days since the last purchase divided by [View.UsualGap], without a limit. It
// is NaN for a customer with fewer than two shopping days.
func (s *Snapshot) Overdue() float64 {
	if gap := s.usualGap(); gap > 0 {
		return s.away() / gap
	}
	return math.NaN()
}

// usualGap is [View.UsualGap], computed once.
func (s *Snapshot) usualGap() float64 {
	if !s.haveGap {
		s.haveGap, s.medianGap = true, s.UsualGap()
	}
	return s.medianGap
}

func (s *Snapshot) logOverdue() float64 {
	if s.usualGap() == 0 {
		return 0
	}
	return math.Log1p(s.Overdue())
}

func (s *Snapshot) logDaySpend() float64 {
	if len(s.rows) == 0 {
		return 0
	}
	h := s.record.head()
	return math.Log1p(float64(max(0, h.i64(hSpend))) / 10_000 / (float64(h.u32(hOldDays)) + float64(h.u16(hRows))))
}

func (s *Snapshot) discountShare() float64 { return share(s.windows().discount84, s.windows().spend84) }

// windows has sums over the orders of the last 7, 28 and 84 days.
type windows struct {
	visits7, visits28, visits84  int
	spend28, spend84, discount84 int64
	departments28                int
}

// windows computes all windows in one pass over the days, newest first. Each window contains the
// narrower ones, so its sums continue theirs.
func (s *Snapshot) windows() *windows {
	if s.haveWindows {
		return &s.sums
	}
	s.haveWindows, s.sums = true, windows{}
	if len(s.rows) == 0 {
		return &s.sums
	}
	var w window
	rows := w.add(&s.View, s.rowsUntil(s.today), s.today-7)
	s.sums.visits7 = w.visits
	rows = w.add(&s.View, rows, s.today-28)
	s.sums.visits28, s.sums.spend28, s.sums.departments28 = w.visits, w.spend, w.departments(&s.View)
	w.add(&s.View, rows, s.today-84)
	s.sums.visits84, s.sums.spend84, s.sums.discount84 = w.visits, w.spend, w.discount
	return &s.sums
}

// window has sums over shopping days.
type window struct {
	visits          int
	spend, discount int64
	mask            [maxWords]uint32
}

// add adds the rows after a day, and returns the other rows.
func (w *window) add(v *View, rows row, after int32) row {
	from := stamp(max(0, after+1+stampBias)) << stampDayBits
	at := len(rows) - v.size
	for ; at >= 0; at -= v.size {
		r := rows[at : at+rowBase+4] // of constant length, so that its parts need no checks
		if r.at() < from {
			break
		}
		w.visits, w.spend, w.discount = w.visits+1, w.spend+r.paid(), w.discount+r.discount()
		w.mask[0] |= r.mask(0)
		for i := 1; i < v.words; i++ {
			w.mask[i] |= rows[at:].mask(i)
		}
	}
	return rows[:at+v.size]
}

func (w *window) departments(v *View) (n int) {
	for _, m := range w.mask[:v.words] {
		n += bits.OnesCount32(m)
	}
	return n
}

// departments returns the number of departments of a row.
func (v *View) departments(r row) (n int) {
	for i := range v.words {
		n += bits.OnesCount32(r.mask(i))
	}
	return n
}

// halfLives are the half-lives of the visit rates, in days.
var halfLives = [...]float64{3.5, 7, 14, 28, 56, 112}

// weights has the weight of a shopping day for each half-life, by the days that have passed since.
// Most customers are known for less than its eleven years. Programs that need no features do not
// compute it.
var weights = sync.OnceValue(func() *[4096][len(halfLives)]float64 {
	var w [4096][len(halfLives)]float64
	for days := range w {
		for i, h := range halfLives {
			w[days][i] = math.Exp2(-float64(days) / h)
		}
	}
	return &w
})

func weightsAfter(days int32) (w [len(halfLives)]float64) {
	if table := weights(); int(days) < len(table) {
		return table[days]
	}
	for i, h := range halfLives {
		w[i] = math.Exp2(-float64(days) / h)
	}
	return w
}

// shopping is what follows from the shopping days.
type shopping struct {
	// rates are shares of the days since the first purchase with one, weighted by half-lives.
	rates [len(halfLives)]float64
	// count is the number of shopping days, known the number of days since the first one.
	count, known int32
	rhythm       Rhythm
}

// rate returns the function of a visit rate.
func rate(i int) func(s *Snapshot) float64 {
	return func(s *Snapshot) float64 { return s.shopping().rates[i] }
}

// visitDays returns the function that counts the shopping days of a window beyond [RecentDays].
func visitDays(window int32) func(s *Snapshot) float64 {
	return func(s *Snapshot) float64 {
		count := s.shopping().count
		earlier, _ := slices.BinarySearch(s.visited[:count], s.today-window+1)
		return float64(int(count) - earlier)
	}
}

// shopping returns what follows from the shopping days up to today.
func (s *Snapshot) shopping() *shopping {
	d := &s.days
	if s.haveShopping {
		return d
	}
	s.haveShopping, *d = true, shopping{rhythm: Rhythm{Days: int32(maxAge)}}
	last := s.lastDay()
	if last > s.today {
		_, last = s.DaysUntil(s.today)
	}
	if last == noDay {
		return d
	}
	d.rhythm.Days = s.today - last
	s.visited = s.visited[:0]
	for day := range s.eachDay { // slices.AppendSeq allocates
		s.visited = append(s.visited, day)
	}
	first, before := s.visited[0], s.visited[0]
	d.count = 1
	weights := weights()
	a, b, c, e, f, g := 1., 1., 1., 1., 1., 1. // in registers, which takes a third of the time
	for _, day := range s.visited[1:] {
		if day > last {
			break
		}
		gap := day - before
		before = day
		d.count++
		d.rhythm.add(gap)
		w := &weights[min(int(gap), len(weights)-1)]
		if int(gap) >= len(weights) {
			far := weightsAfter(gap)
			w = &far
		}
		a, b, c, e, f, g = a*w[0]+1, b*w[1]+1, c*w[2]+1, e*w[3]+1, f*w[4]+1, g*w[5]+1
	}
	d.rates = [...]float64{a, b, c, e, f, g}
	d.known = s.today - first
	since, all := weightsAfter(s.today-last), weightsAfter(d.known+1)
	for i := range d.rates {
		d.rates[i] *= since[i] * (1 - weights[1][i]) / (1 - all[i])
	}
	return d
}

// gapEnds returns the share of the customer's gaps that ended within some days more than have
// passed since the last shopping day, among the gaps that were at least as long. Most customers
// have few gaps: so three are added, as if the chance to come back fell in inverse proportion to
// the time away.
func (s *Snapshot) gapEnds(ended uint32, within float64) float64 {
	const added = 3
	r := &s.shopping().rhythm
	return (float64(ended) + added*within/(within+7+float64(r.Days))) / (float64(r.Longer) + added)
}

func (s *Snapshot) gapEnds7() float64   { return s.gapEnds(s.shopping().rhythm.Within7, 7) }
func (s *Snapshot) gapEnds28() float64  { return s.gapEnds(s.shopping().rhythm.Within28, 28) }
func (s *Snapshot) gapEnds182() float64 { return s.gapEnds(s.shopping().rhythm.Within182, 182) }

// offers is what follows from campaigns and redeemed coupons. Ages are in days, at most 84.
type offers struct {
	running, longest, left28, age, received               float64
	redeemed, redeemed84, redemptionDays84, redemptionAge float64
}

// offers returns what follows from campaigns and redeemed coupons. A campaign runs for at most 84
// days after the customer has received it.
func (s *Snapshot) offers() *offers {
	o := &s.campaigns
	if s.haveOffers {
		return o
	}
	s.haveOffers = true
	*o = offers{age: s.limit(), redemptionAge: s.limit()}
	age := func(ms int64) float64 { return min(float64(s.at-ms)/dayMillis, s.limit()) }
	last := int32(noDay)
	for id, content := range s.record.parts() {
		part := reader{b: content}
		switch id {
		case partCampaigns:
			for part.more() {
				n := part.note()
				if n.at.time() > s.at {
					break
				}
				o.received++
				o.age = age(n.at.time())
				until := cmp.Or(int64(n.number), n.at.time()+maxAge*dayMillis)
				if until < s.at || n.at.day() <= s.today-maxAge {
					continue
				}
				left := min(float64(until-s.at)/dayMillis, s.limit())
				o.running++
				o.longest = max(o.longest, left)
				o.left28 += min(left, 28)
			}
		case partRedemptions:
			for part.more() {
				at := part.note().at
				if at.time() > s.at {
					break
				}
				o.redeemed++
				o.redemptionAge = age(at.time())
				if at.day() <= s.today-maxAge {
					continue
				}
				o.redeemed84++
				if at.day() != last {
					last = at.day()
					o.redemptionDays84++
				}
			}
		case partActivity: // the events beyond the length of the lists
			for part.more() {
				switch kind, a := Kind(part.number(1)), part.activity(); kind {
				case CampaignReceived:
					o.received += float64(a.count)
				case CouponRedeemed:
					o.redeemed += float64(a.count)
				default: // no offer
				}
			}
		}
	}
	return o
}

// Sequence returns the last ten shopping days at a time in Unix milliseconds, oldest first. Missing
// rows come first.
func (r Record) Sequence(at int64, cal *Calendar, out *[10][5]float64) {
	var s Snapshot
	s.Load(r, at, cal)
	s.Sequence(out)
	s.Close()
}

// Sequence is [Record.Sequence].
func (s *Snapshot) Sequence(out *[10][5]float64) {
	rows := s.rowsUntil(s.today)
	for i := len(out) - 1; i >= 0; i-- {
		if len(rows) == 0 {
			out[i] = [5]float64{maxAge, maxAge, 0, 0, 0}
			continue
		}
		r := s.last(rows)
		rows = s.withoutLast(rows)
		day, gap := r.at().day(), 0.0
		if before := s.dayBefore(rows); before != noDay {
			gap = min(float64(day-before), maxAge)
		}
		out[i] = [5]float64{min(float64(s.today-day), maxAge), gap, logSpend(r.paid()), float64(s.departments(r)), share(r.discount(), r.paid())}
	}
}

// logSpend returns ln(1 + amount in units), and 0 if refunds exceed purchases.
func logSpend(sum int64) float64 {
	if sum <= 0 {
		return 0
	}
	return math.Log(1 + float64(sum)/10_000)
}

// share returns the discount as a share of the regular price.
func share(discount, spend int64) float64 {
	if discount == 0 {
		return 0
	}
	return float64(discount) / (float64(discount) + float64(max(0, spend)))
}
