package forecast

import (
	"context"
	"errors"
	"math/bits"

	"footfall/actors"
	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/behavior/value"
)

const (
	// enoughBuyers is the number of customers from which a fit reads no further shard, and about the
	// maximum that it takes from one. More would cost memory and CPU time, and hardly change a forecast.
	enoughBuyers = 50_000
	// trialsPerShard is the approximate number of a shard's customers on which ranges are tried.
	trialsPerShard = 1000
)

// sample has the customers to which a shop is fitted.
type sample struct {
	cycle  cycle.Sample
	buyers []value.Buyer
	tried  []value.Tried
	// days has the shopping days of the customers, and today is the current day.
	days  [][]int32
	today int32
}

// readSample reads the customers of some shards, until it has enough.
func readSample(ctx context.Context, h Host, shards []actors.Status) (*sample, error) {
	s := &sample{}
	for i := 0; i < len(shards) && len(s.buyers) < enoughBuyers; i++ {
		every := 1 + shards[i].Customers/(2*enoughBuyers)
		tryEvery := 1 + shards[i].Customers/every/trialsPerShard
		err := h.Buyers(ctx, shards[i].Shard, func(v *behavior.View, hash uint64, today int32) {
			if hash%every == 0 {
				s.add(v, today, bits.Reverse64(hash)%tryEvery == 0)
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *sample) add(v *behavior.View, today int32, try bool) {
	s.cycle.Add(v, today)
	l := v.Lifetime()
	s.days, s.today = append(s.days, v.AppendDays(make([]int32, 0, l.ShoppingDays))), max(s.today, today)
	if b, ok := value.BuyerOf(&l, today); ok {
		s.buyers = append(s.buyers, b)
	}
	if try {
		if t, ok := value.TriedOf(v, &l, today); ok {
			s.tried = append(s.tried, t)
		}
	}
}

// fit chooses the horizons and fits the models. If a model cannot be fitted, it returns the shop
// without it, and the error.
func (s *sample) fit(previous *value.Shop, settings cycle.Settings) (*value.Shop, error) {
	shop := &value.Shop{Shop: s.cycle.Choose(previous.Shop, settings)}
	if len(s.days) > 0 {
		shop.Returns = value.FitReturns(s.days, s.today, shop.Horizons)
		shop.PastReturns = value.FitReturns(s.days, value.LastBusyDay(s.days, s.today-1)-int32(shop.Long), shop.Horizons)
	}
	var err error
	if shop.Value, err = value.Fit(s.buyers); err == nil {
		shop.Value.Widen(s.tried)
	} else if errors.Is(err, value.ErrTooFew) {
		err = nil
	}
	return shop, err
}
