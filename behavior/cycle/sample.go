package cycle

import (
	"maps"
	"math"
	"slices"

	"footfall/behavior"
	"footfall/messages"
)

// steps are the possible derived periods, in days. They are far apart, because a new horizon needs
// new models.
var steps = [...]int{1, 3, 7, 14, 28, 56, 91, 182, 364}

const (
	// maxGap is the number of days up to which gaps are distinguished.
	maxGap = 728
	// longShare is the share of the returning customers that the long horizon should cover.
	longShare = .8
	// tolerance is the factor by which an estimate must pass a limit to change a chosen period.
	tolerance = 1.15
	// maxHistoryShare limits the horizon to about half of the history, so that forecasts can be
	// learned from one part and checked on the other.
	maxHistoryShare = .55
	// minRepeats is the number of repeat buyers from which the cycle is measured. In a small shop,
	// as many gaps suffice.
	minRepeats = 30
	// topShare is the share of the buyers who reach [Shop.TopSpend].
	topShare = .2
)

// Sample collects the customers from which a [Shop] is derived. The zero value is empty. It takes
// 20 bytes per customer.
type Sample struct {
	// gaps has the weights of the gaps between shopping days, by length. The gaps of one customer
	// weigh 1 together, so that a few frequent buyers do not decide for all.
	gaps [maxGap + 2]float64
	// first counts the buyers by their first shopping day, and once the ones without a second.
	first, once                   map[int32]int
	buyers, repeatBuyers, repeats int
	// lastDays has each buyer's last shopping day. last is the end of the history, once Choose has run.
	lastDays []int32
	last     int32
	// orderValues and spends have the average order and the spend of each buyer who has paid.
	orderValues, spends []float64

	days []int32 // a buffer
}

// Add adds a customer's shopping days up to today, and the customer's spend.
func (s *Sample) Add(v *behavior.View, today int32) {
	s.days = v.AppendDays(s.days[:0])
	s.AddDays(s.days, today)
	if l := v.Lifetime(); l.Spend > 0 && l.Purchases > 0 {
		spend := float64(l.Spend) / messages.MoneyScale
		s.orderValues, s.spends = append(s.orderValues, spend/float64(l.Purchases)), append(s.spends, spend)
	}
}

// AddDays adds a customer's shopping days up to today. They must be distinct and ascending.
func (s *Sample) AddDays(days []int32, today int32) {
	n, _ := slices.BinarySearch(days, today+1)
	if n == 0 {
		return
	}
	if s.buyers++; s.buyers == 1 {
		s.first, s.once = map[int32]int{}, map[int32]int{}
	}
	s.first[days[0]]++
	s.lastDays = append(s.lastDays, days[n-1])
	if n == 1 {
		s.once[days[0]]++
		return
	}
	s.repeatBuyers, s.repeats = s.repeatBuyers+1, s.repeats+n-1
	for i := 1; i < n; i++ {
		s.gaps[min(days[i]-days[i-1], maxGap+1)] += 1 / float64(n-1)
	}
}

// Choose returns the periods and amounts that suit the sample. It keeps the values of previous,
// which may be zero, while they nearly suit it. The history ends with [EndOfHistory], so the
// result does not change while no orders arrive.
func (s *Sample) Choose(previous Shop, settings Settings) Shop {
	s.last = EndOfHistory(s.lastDays)
	out := Shop{
		Basis: NoOrders, Derived: Default, Buyers: s.buyers, RepeatBuyers: s.repeatBuyers, LastDay: s.last,
		OrderValue: chooseAmount(quantile(s.orderValues, .5), previous.OrderValue),
		TopSpend:   chooseAmount(quantile(s.spends, 1-topShare), previous.TopSpend),
	}
	if previous.Basis == NoOrders {
		previous.Derived = Horizons{}
	}
	if s.buyers > 0 {
		out.HistoryDays = s.ageReachedBy(.01) + 1 // a few orders with wrong dates do not count
		s.chooseHorizons(&out, previous.Derived)
	}
	if out.Horizons = settings.Apply(out.Derived); settings != (Settings{}) {
		out.Basis = Setting
	}
	return out
}

// EndOfHistory sorts the customers' last shopping days, and returns the day on which the shop's
// history ends; 0 without customers. The days after an old export must not count as days on which
// everybody stayed away, even if a few test orders follow.
func EndOfHistory(lastDays []int32) int32 {
	const strayShare = .005
	if len(lastDays) == 0 {
		return 0
	}
	slices.Sort(lastDays)
	// Stray orders are few, and much later than the others.
	end := len(lastDays) - 1
	for i := end; i > 0 && float64(len(lastDays)-i) <= strayShare*float64(len(lastDays)); i-- {
		if lastDays[i]-lastDays[i-1] > week {
			end = i - 1
		}
	}
	return lastDays[end]
}

// waited returns the days from a day to the end of the history, as an index of the gaps.
func (s *Sample) waited(day int32) int32 { return min(max(0, s.last-day), maxGap+1) }

// chooseHorizons sets the derived horizons, their basis and the gaps behind them.
func (s *Sample) chooseHorizons(out *Shop, previous Horizons) {
	var median, long float64
	if s.repeatBuyers >= minRepeats || s.repeats >= minRepeats && 10*s.repeatBuyers >= s.buyers {
		median, long = s.estimateGaps()
	}
	out.Basis, out.MedianGap, out.LongGap = Gaps, int(math.Round(median)), int(math.Round(long))
	if median == 0 { // the cycle is at least as long as the customers have waited
		out.Basis, median = FewRepeats, max(float64(Default.Cycle), s.medianWait())
		long = max(float64(Default.Long), 2*median)
	}
	cycle := chooseStep(median, previous.Cycle, nearestStep)
	wanted := chooseStep(long, previous.Long, stepAbove)
	horizon := wanted
	for horizon > Default.Long && float64(horizon) > maxHistoryShare*float64(out.HistoryDays) {
		horizon = steps[slices.Index(steps[:], horizon)-1]
	}
	young := out.HistoryDays < 2*Default.Long
	if young {
		horizon = Default.Long
	}
	out.Derived = Horizons{cycle, max(horizon, MinHorizon, stepAbove(float64(cycle+1)))}
	if out.Basis == Gaps && (young || 2*long > float64(out.HistoryDays)) {
		out.Basis = ShortHistory
	}
}

// estimateGaps returns the days within which half, and [longShare], of the returning customers are
// back; zeros if nobody came back within the observed time.
//
// A short history shows only the short gaps. So the share of customers who are back is estimated as
// by Kaplan and Meier, with the one-time buyers as open gaps, and continued beyond the observed
// time: returns go on falling as they did from its first half to its second.
func (s *Sample) estimateGaps() (median, long float64) {
	observed := min(max(2, s.ageReachedBy(.2)), maxGap)
	var open [maxGap + 2]float64
	for day, n := range s.once {
		open[s.waited(day)] += float64(n)
	}
	back := make([]float64, observed+1) // the share of customers who are back, by days
	waiting := float64(s.buyers) - open[0]
	for day := 1; day <= observed; day++ {
		if back[day] = back[day-1]; s.gaps[day] > 0 {
			back[day] += (1 - back[day]) * s.gaps[day] / max(waiting, s.gaps[day])
		}
		waiting -= s.gaps[day] + open[day]
	}
	seen := back[observed]
	if seen == 0 {
		return 0, 0
	}
	early := back[observed/2]
	late, unseen := seen-early, 1-seen
	if late < early {
		unseen = min(unseen, late*late/(early-late))
	}
	daysUntil := func(share float64) float64 {
		target := share * (seen + unseen)
		if day, _ := slices.BinarySearch(back, target); day <= observed {
			return float64(day)
		}
		halves := math.Log((seen+unseen-target)/unseen) / math.Log(unseen/(unseen+late))
		return float64(observed) * (1 + min(halves, maxHalves)/2)
	}
	return daysUntil(.5), daysUntil(longShare)
}

// maxHalves limits an estimate to three times the observed time.
const maxHalves = 4

// medianWait returns the median of the gaps and of the days that one-time buyers have waited.
func (s *Sample) medianWait() float64 {
	weights := s.gaps
	for day, n := range s.once {
		weights[s.waited(day)] += float64(n)
	}
	days, sum := 0, weights[0]
	for ; days <= maxGap && 2*sum < float64(s.buyers); sum += weights[days] {
		days++
	}
	return float64(days)
}

// ageReachedBy returns the days since the first order that a share of the buyers have reached.
func (s *Sample) ageReachedBy(share float64) int {
	older := 0
	for _, day := range slices.Sorted(maps.Keys(s.first)) {
		if older += s.first[day]; float64(older) >= share*float64(s.buyers) {
			return int(s.last - day)
		}
	}
	return 0
}

// chooseStep returns the step for an estimate, or previous if a slightly different estimate would
// give it.
func chooseStep(days float64, previous int, step func(days float64) int) int {
	if step(days/tolerance) == previous || step(days*tolerance) == previous {
		return previous
	}
	return step(days)
}

// nearestStep returns the cycle with the smallest ratio to some days. The last step is left for the
// horizon.
func nearestStep(days float64) int {
	i := 0
	for i+2 < len(steps) && days*days > float64(steps[i]*steps[i+1]) {
		i++
	}
	return steps[i]
}

// stepAbove returns the first step of at least some days, or else the last one.
func stepAbove(days float64) int {
	i, _ := slices.BinarySearch(steps[:len(steps)-1], int(math.Ceil(days)))
	return steps[i]
}

// quantile sorts values and returns the one that a share of them precede; 0 without values.
func quantile(values []float64, share float64) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[int(share*float64(len(values)))]
}

// chooseAmount returns an amount rounded down to two digits, or previous while the amount is at
// most a quarter above it. The result never exceeds the amount: in a shop with one price, nobody
// would reach it.
func chooseAmount(amount, previous float64) float64 {
	if previous <= amount && amount <= 1.25*previous {
		return previous
	}
	units, unit := int64(math.Round(amount*messages.MoneyScale)), int64(1)
	for units/unit >= 100 {
		unit *= 10
	}
	return float64(units/unit*unit) / messages.MoneyScale
}
