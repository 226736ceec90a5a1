package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"gonum.org/v1/gonum/stat"

	"footfall/behavior"
	"footfall/behavior/productstats"
	"footfall/deploy/local"
	"footfall/internal/datasets"
	"footfall/internal/datasets/replay"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

const (
	// listLength is the number of recommended products that count.
	listLength = 10
	// returnDays is the number of days after a cut-off in which a customer must come back to count.
	returnDays = 28
	// rankerModel is the name of the model that orders the products to buy again.
	rankerModel = messages.Ranker
	// batchDelay is the default of inference.max_delay, in milliseconds.
	batchDelay = 2
)

// basket has the products that a customer has bought on a day.
type basket struct {
	day      int32
	products map[string]bool
}

// listKind is a kind of recommendations whose quality is measured.
type listKind struct {
	name string
	// new leaves the products that the customer has bought out of the list and of the next basket.
	new bool
	// rankedBy is the method that must have ordered the lists, unless they have only popular products.
	rankedBy string
	target   float64
}

// listResults has a value for each case of a kind of lists.
type listResults struct {
	ndcg []float64
	// lists has the times of the calls, and queries the time of a customer query after each.
	lists, queries []time.Duration
}

// recommend replays the Complete Journey into a built node, and measures how well the node's
// recommendations at the end of each cut-off day predict the customers' next baskets. It loads no
// catalogue, so no product is excluded.
func (s *Suite) recommend(ctx context.Context) error {
	data, err := datasets.Open(ctx, "completejourney", datasets.Options{})
	if err != nil {
		s.say("  recommend: no Complete Journey: %v", err)
		return nil
	}
	baskets, err := readBaskets(ctx, data)
	if err != nil {
		return err
	}
	err = s.measureNDCG(ctx, data, baskets, "", listKind{"buy again, untrained", false, "formula", .224}, listKind{"new products", true, "ease", .019})
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(s.Models, rankerModel)); errors.Is(err, os.ErrNotExist) {
		s.say("  recommend: %s has no model %s", s.Models, rankerModel)
		return nil
	}
	return s.measureNDCG(ctx, data, baskets, rankerModel, listKind{"buy again, trained", false, rankerModel, .229})
}

// readBaskets returns the baskets of each customer, oldest first.
func readBaskets(ctx context.Context, data *datasets.Dataset) (map[string][]basket, error) {
	all, calendar := map[string][]basket{}, behavior.NewCalendar(data.Location)
	for ev, err := range data.Events(ctx) {
		if err != nil {
			return nil, err
		}
		own, day := all[ev.GetCustomerId()], calendar.DayOf(ev.GetTime().AsTime())
		for _, line := range ev.GetPurchase().GetLines() {
			if len(own) == 0 || own[len(own)-1].day != day {
				own = append(own, basket{day, map[string]bool{}})
				all[ev.GetCustomerId()] = own
			}
			own[len(own)-1].products[line.GetProductId()] = true
		}
	}
	return all, nil
}

// measureNDCG replays the data into a new node that serves one model or none, and adds the rows of
// some kinds of lists.
func (s *Suite) measureNDCG(ctx context.Context, data *datasets.Dataset, baskets map[string][]basket, model string, kinds ...listKind) (err error) {
	cutOffs := slices.Sorted(slices.Values(s.CutOffs))
	if s.Quick {
		cutOffs = []int{35}
	}
	if days := int(data.LastDay - data.FirstDay); len(cutOffs) == 0 || cutOffs[0] < 1 || slices.Max(cutOffs) > days {
		return fmt.Errorf("--cut-offs: %v are not days from 1 to %d", cutOffs, days)
	}
	dir, remove, err := s.dir("recommend")
	if err != nil {
		return err
	}
	defer remove()
	node, err := s.startReplayNode(ctx, dir, data, model)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, node.Close()) }()

	results := make([]listResults, len(kinds))
	_, err = replay.Run(ctx, node, replay.History{Location: data.Location, Events: data.Events(ctx)}, replay.Options{
		Until: data.FirstDay + int32(slices.Max(cutOffs)) - 1,
		DayEnded: func(ctx context.Context, day int32) error {
			number := int(day-data.FirstDay) + 1
			if !slices.Contains(cutOffs, number) {
				return nil
			}
			if err := awaitStats(ctx, node, day); err != nil {
				return err
			}
			for i, kind := range kinds {
				earlier := len(results[i].ndcg)
				if err := kind.ask(ctx, node, baskets, day, &results[i]); err != nil {
					return fmt.Errorf("%s, day %d: %w", kind.name, number, err)
				}
				cases := results[i].ndcg[earlier:]
				s.say("  %s, day %d: %.4f in %s cases", kind.name, number, stat.Mean(cases, nil), count(len(cases)))
			}
			return nil
		},
	})
	if err != nil {
		return err
	}
	for i, kind := range kinds {
		r := &results[i]
		row := Row{Group: kind.name, Name: count(len(r.ndcg)) + " next baskets", Value: stat.Mean(r.ndcg, nil), Unit: "NDCG@10"}
		s.add(row.target(row.Value >= kind.target, fmt.Sprint("≥ ", kind.target)))
		row = Row{Group: kind.name, Name: "p50 by gRPC", Value: quantile(r.lists, .5), Unit: "ms", Limit: quantile(r.queries, .5), Against: "ms for a customer query"}
		if model == "" {
			row = row.ratioAtMost(3)
		} else {
			row = row.atMost(6*row.Limit+batchDelay, fmt.Sprintf("6 of it + %d ms", batchDelay))
		}
		s.add(row)
	}
	return nil
}

// startReplayNode starts the built node with a driven clock, and with one of the suite's models
// unless model is empty.
func (s *Suite) startReplayNode(ctx context.Context, dir string, data *datasets.Dataset, model string) (*local.Node, error) {
	program, err := filepath.Abs(filepath.Join(s.Bin, "footfall-node"))
	if err != nil {
		return nil, err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	models := filepath.Join(dir, "models")
	if err = os.Mkdir(models, 0o700); err == nil && model != "" {
		err = os.CopyFS(filepath.Join(models, model), os.DirFS(filepath.Join(s.Models, model)))
	}
	if err != nil {
		return nil, err
	}
	node, err := local.NewNode(local.NodeOptions{
		Name: "n1", Dir: dir, Settings: map[string]string{"models.url": "file:" + models, "clock": "driven", "timezone": data.Location.String()},
		Command: func(file string) local.Command {
			return local.Command{Path: program, Args: []string{"--config", file}, Dir: dir, Env: withoutSettings(os.Environ())}
		},
	})
	if err != nil {
		return nil, err
	}
	if err = node.Start(ctx); err == nil {
		err = node.AwaitReady(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, node.Close())
	}
	return node, nil
}

// awaitStats waits until the node has the statistics of products as of a day.
func awaitStats(ctx context.Context, node *local.Node, day int32) error {
	return local.Await(ctx, func(ctx context.Context) error {
		list, err := node.Recommend(ctx, &footfallv1.RecommendRequest{CustomerId: "nobody"})
		if date := behavior.FormatDate(day); err == nil && list.GetStatsDate() != date {
			err = fmt.Errorf("the statistics of products are of %q, not of %s", list.GetStatsDate(), date)
		}
		return err
	})
}

// ask adds the results of the node's list for each customer who has bought before a cut-off day
// ended, and who comes back in time.
func (k listKind) ask(ctx context.Context, node *local.Node, baskets map[string][]basket, cutOff int32, to *listResults) error {
	for _, id := range slices.Sorted(maps.Keys(baskets)) {
		own := baskets[id]
		next := slices.IndexFunc(own, func(b basket) bool { return b.day > cutOff })
		if next < 1 || own[next].day > cutOff+returnDays {
			continue
		}
		bought := maps.Clone(own[next].products)
		maps.DeleteFunc(bought, func(product string, _ bool) bool {
			return k.new && slices.ContainsFunc(own[:next], func(b basket) bool { return b.products[product] })
		})
		if len(bought) == 0 {
			continue
		}
		began := time.Now()
		list, err := node.Recommend(ctx, &footfallv1.RecommendRequest{CustomerId: id, New: k.new, Limit: listLength})
		if err != nil {
			return err
		}
		listed := time.Now()
		if _, err := node.GetCustomer(ctx, &footfallv1.GetCustomerRequest{CustomerId: id}); err != nil {
			return err
		}
		to.lists, to.queries = append(to.lists, listed.Sub(began)), append(to.queries, time.Since(listed))
		if by := list.GetRankedBy(); by != k.rankedBy && by != "popularity" {
			return fmt.Errorf("the list of customer %s is ranked by %s, not by %s: %q", id, by, k.rankedBy, list.GetNotes())
		}
		var hits []int
		for position, p := range list.GetProducts() {
			if bought[p.GetProductId()] {
				hits = append(hits, position)
			}
		}
		to.ndcg = append(to.ndcg, productstats.NDCG(hits, len(bought), listLength))
	}
	return nil
}
