package layouttest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for the shop's time zone
)

const currency = "EUR"

var (
	berlin, _ = time.LoadLocation("Europe/Berlin")
	now       = time.Date(2026, 12, 1, 12, 0, 0, 0, berlin)
)

// person is somebody who orders. A guest has no account, and so no number.
type person struct {
	index           int
	guest           bool
	first, last     string
	email, postcode string
	born, signedUp  time.Time
	orders          []*order
}

// product is an entry of the catalogue. All money in this package is in cents.
type product struct {
	index               int
	name, category      string
	price, cost         int64 // without tax
	taxPercent, weightG int64
}

type item struct {
	*product
	quantity, discountPercent int64
}

type state int

const (
	paid state = iota
	cancelled
	unpaid
	failed
	testOrder
)

type order struct {
	index         int
	buyer         *person
	at            time.Time
	state         state
	items         []item
	couponPercent int64
	shipping      int64
	// returned is the number of items, from the first, that were paid back at returnedAt.
	returned   int
	returnedAt time.Time
	// noise decides the values of decoy columns.
	noise int
}

// newShop returns the orders of the shop, oldest first. Most customers buy once or twice a year.
func newShop() []*order {
	r := rand.New(rand.NewPCG(1, 1))
	products := newProducts(r)
	firsts := strings.Fields("Anna Ben Chloé David Elif Finn Greta Hugo Inès Jonas Kim Luca Marta Noah Olga Paul Rosa Sven")
	lasts := strings.Fields("Müller Smith García Rossi Dubois Jansen Silva Nowak Berg O'Neil Weber Costa Martin Novak")
	start := time.Date(2024, 11, 1, 0, 0, 0, 0, berlin)
	var all []*order
	for i := range 190 {
		p := &person{
			index: i, guest: i%9 == 4, first: firsts[r.IntN(len(firsts))], last: lasts[r.IntN(len(lasts))],
			postcode: fmt.Sprint(10000 + r.IntN(80)*997),
			born:     time.Date(1950+r.IntN(52), 1, 1+r.IntN(365), 0, 0, 0, 0, berlin),
		}
		p.email = fmt.Sprintf("%s.%s%d@example.%s", fold(strings.ToLower(p.first)), strings.ToLower(p.last[:1]), i, []string{"com", "org", "net"}[i%3])
		times := make([]time.Time, []int{1, 1, 1, 1, 1, 1, 2, 2, 2, 3, 3, 4}[r.IntN(12)])
		if i == 0 {
			times = make([]time.Time, 11)
		}
		for j := range times {
			times[j] = time.Date(start.Year(), start.Month(), 1+r.IntN(720), []int{0, 7, 9, 10, 12, 13, 15, 17, 18, 19, 20, 21, 23}[r.IntN(13)], r.IntN(60), 0, 0, berlin)
		}
		if i%40 == 7 && times[0].Hour() > 0 && times[0].Hour() < 22 { // a second order on the same day
			times = append(times, times[0].Add(47*time.Minute))
		}
		slices.SortFunc(times, time.Time.Compare)
		p.signedUp = times[0].AddDate(0, 0, -r.IntN(2)*r.IntN(400))
		for j, at := range times {
			o := newOrder(r, p, at, products)
			// A refund comes before the next order, so that it is clear which order it belongs to.
			o.returnedAt = at.AddDate(0, 0, 3+r.IntN(18))
			if o.state == paid && r.IntN(12) == 0 && (j+1 == len(times) || times[j+1].After(o.returnedAt.AddDate(0, 0, 2))) &&
				(j == 0 || at.Sub(times[j-1]) > 48*time.Hour) {
				o.returned = 1 + r.IntN(len(o.items))
			}
			p.orders, all = append(p.orders, o), append(all, o)
		}
	}
	owner := &person{index: 190, first: "Sam", last: "Keller", email: "sam@shop.example", postcode: "10115", born: start.AddDate(-40, 0, 0), signedUp: start}
	for i := range 4 {
		o := newOrder(r, owner, start.AddDate(0, 5*i, 3).Add(11*time.Hour), products)
		o.state = testOrder
		owner.orders, all = append(owner.orders, o), append(all, o)
	}
	slices.SortStableFunc(all, func(a, b *order) int { return a.at.Compare(b.at) })
	for i, o := range all {
		o.index = i
	}
	return all
}

func newProducts(r *rand.Rand) []*product {
	var all []*product
	for i, name := range strings.Fields("Mug Teapot Blanket Lamp Vase Candle Cookbook Tea Rug Chair") {
		for _, variant := range []string{"small", "large, blue", `12" oak`, "café"} {
			p := &product{
				index: len(all), name: name + " " + variant, category: []string{"Kitchen", "Living", "Gifts"}[i%3],
				price: int64(4+r.IntN(70))*100 + []int64{0, 50, 90, 95, 99}[r.IntN(5)], taxPercent: 19, weightG: int64(5+r.IntN(300)) * 10,
			}
			switch name {
			case "Cookbook", "Tea":
				p.taxPercent = 7
			case "Chair":
				p.price += int64(r.IntN(600)) * 100
			}
			p.cost = percent(p.price, int64(35+r.IntN(35)))
			all = append(all, p)
		}
	}
	return all
}

func newOrder(r *rand.Rand, p *person, at time.Time, products []*product) *order {
	o := &order{buyer: p, at: at, noise: r.IntN(1 << 30)}
	goods := int64(0)
	for _, i := range r.Perm(len(products))[:[]int{1, 1, 1, 2, 2, 3, 4}[r.IntN(7)]] {
		it := item{product: products[i], quantity: []int64{1, 1, 1, 1, 2, 2, 3, 6}[r.IntN(8)]}
		if r.IntN(5) == 0 {
			it.discountPercent = []int64{5, 10, 15, 20, 25}[r.IntN(5)]
		}
		goods += it.price * it.quantity
		o.items = append(o.items, it)
	}
	if r.IntN(7) == 0 {
		o.couponPercent = []int64{5, 10, 20}[r.IntN(3)]
	}
	if goods < 15000 {
		o.shipping = []int64{490, 490, 690, 1250}[r.IntN(4)]
	}
	switch n := r.IntN(100); {
	case n < 5:
		o.state = cancelled
	case n < 8:
		o.state = unpaid
	case n < 10:
		o.state = failed
	}
	return o
}

// percent returns p per cent of an amount, rounded.
func percent(amount, p int64) int64 { return (amount*p + 50) / 100 }
