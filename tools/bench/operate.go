package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"footfall/behavior"
	"footfall/deploy/local"
	"footfall/internal/backup"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store/storage"
)

// operate measures two operations that an operator waits for: draining a node, and restoring a
// backup.
func (s *Suite) operate(ctx context.Context) error {
	err := s.withCluster(ctx, "operate", func(f *clusterBench) error { return f.measureDrain(ctx) })
	if err != nil {
		return err
	}
	for _, purchases := range []int{1, 20} {
		if err := s.restore(ctx, purchases); err != nil {
			return err
		}
	}
	return nil
}

// million is the number of customers: 10,000 in a quick run.
func (s *Suite) million() int {
	if s.Quick {
		return 10_000
	}
	return 1_000_000
}

// measureDrain fills two nodes and drains the second while the first ingests events: once right
// after filling them at full speed, then several times under a steady load.
func (f *clusterBench) measureDrain(ctx context.Context) error {
	const (
		size  = 2 // nodes
		chunk = 500_000
		// eventsEach is the number of events of each customer, which give a record of a few hundred
		// bytes.
		eventsEach = 3
		// steady is how long the load runs before a drain: two checkpoints of each shard.
		steady = 20 * time.Second
	)
	stays, leaves := f.nodes[0], f.nodes[1]
	if err := f.resize(ctx, size); err != nil {
		return err
	}
	f.load.customers = size * f.million()
	events := eventsEach * f.load.customers
	m := newEventGenerator(f.load.customers, events, 60)
	for done := 0; done < events; done += chunk {
		f.say("  %s of %s events", count(done), count(events))
		if err := fill(ctx, &spread{nodes: f.nodes[:size]}, m, done, min(events, done+chunk)); err != nil {
			return err
		}
	}
	if err := f.idle(ctx); err != nil {
		return err
	}
	if err := f.load.make(f.size(200_000)); err != nil {
		return err
	}
	f.load.client = stays
	during, cancel := context.WithCancel(ctx)
	loaded := make(chan error, 1)
	go func() {
		_, err := f.load.run(during, float64(f.size(moveLoad)), time.Hour)
		loaded <- err
	}()
	var (
		all []time.Duration
		err error
	)
	for round := range 1 + f.times(moves) {
		if err = f.resize(ctx, size); err != nil {
			break
		}
		if round > 0 {
			if err = f.wait(ctx, steady); err != nil {
				break
			}
		}
		var (
			took      time.Duration
			customers uint64
		)
		if took, customers, err = f.drain(ctx, stays, leaves); err != nil {
			break
		}
		f.say("  %d customers: drained in %.2f s", customers, took.Seconds())
		all = append(all, took)
	}
	cancel()
	if err := errors.Join(err, <-loaded); err != nil {
		return err
	}
	f.add(Row{
		Group: "operate", Value: slices.Max(all[1:]).Seconds(), Unit: "s",
		Name: fmt.Sprintf("drain of a node with %s customers at %s events/s, until all shards are active on the other node, slowest of %d",
			count(f.million()), count(f.size(moveLoad)), len(all)-1),
	}.atMost(5, "5 s"))
	f.add(Row{
		Group: "operate", Value: all[0].Seconds(), Unit: "s",
		Name: fmt.Sprintf("the same right after ingesting %s events at full speed, which need a checkpoint first", count(events)),
	}.atMost(5, "5 s"))
	return nil
}

// wait waits for d, or a tenth of it in a quick run.
func (f *clusterBench) wait(ctx context.Context, d time.Duration) error {
	if f.Quick {
		d /= 10
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// fill publishes the events from from to until, the same number for each customer.
func fill(ctx context.Context, to footfallv1.IngestServiceClient, m *eventGenerator, from, until int) error {
	var (
		queues [publishers]chan *footfallv1.EventBatch
		open   [publishers]*footfallv1.EventBatch
		errs   [publishers]error
		wg     sync.WaitGroup
	)
	for p := range queues {
		queues[p], open[p] = make(chan *footfallv1.EventBatch, 4), &footfallv1.EventBatch{}
		wg.Go(func() {
			for b := range queues[p] {
				if errs[p] != nil {
					continue
				}
				r, err := to.Publish(ctx, b)
				if err == nil && len(r.GetRejected()) > 0 {
					err = errors.New(r.GetRejected()[0].GetReason())
				}
				errs[p] = err
			}
		})
	}
	for i := from; i < until; i++ {
		ev := m.next()
		ev.CustomerId = "household-" + strconv.Itoa(10_000_000+i%m.customers)
		ev.Producer, ev.Sequence = "", 0
		p := messages.ShardOf(ev.CustomerId, shards) % publishers
		open[p].Events = append(open[p].Events, ev)
		if len(open[p].Events) == 500 {
			queues[p] <- open[p]
			open[p] = &footfallv1.EventBatch{}
		}
	}
	for p, q := range queues {
		if len(open[p].Events) > 0 {
			q <- open[p]
		}
		close(q)
	}
	wg.Wait()
	return errors.Join(errs[:]...)
}

// drain drains a node. It returns the time until the other node serves all shards, and how many
// customers the drained one had.
func (f *clusterBench) drain(ctx context.Context, other, node *local.Node) (took time.Duration, customers uint64, err error) {
	list, err := other.ListShards(ctx, &footfallv1.ListShardsRequest{})
	if err != nil {
		return 0, 0, err
	}
	for _, s := range list.GetShards() {
		if s.GetOwner() == node.Name {
			customers += s.GetCustomers()
		}
	}
	began := time.Now()
	if _, err := other.DrainMembers(ctx, &footfallv1.DrainMembersRequest{Members: []string{node.Name}}); err != nil {
		return 0, 0, err
	}
	poll := time.NewTicker(20 * time.Millisecond)
	defer poll.Stop()
	for moving := true; moving; {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return 0, 0, ctx.Err()
		}
		list, err := other.ListShards(ctx, &footfallv1.ListShardsRequest{})
		if err != nil {
			return 0, 0, err
		}
		moving = slices.ContainsFunc(list.GetShards(), func(s *footfallv1.Shard) bool {
			return s.GetOwner() != other.Name || s.GetState() != "active"
		})
	}
	took = time.Since(began)
	return took, customers, f.admitLater(ctx, other, node)
}

// restore restores a backup into a folder and compares the two, as footfall restore does.
func (s *Suite) restore(ctx context.Context, purchases int) (err error) {
	dir, remove, err := s.dir("restore")
	if err != nil {
		return err
	}
	defer remove()
	source := newCustomerSource(s.million(), purchases)
	path, none := filepath.Join(dir, "backup"), func(int, uint64) {}
	if err := backup.WriteArchive(ctx, source, path, backup.Header{By: "bench"}, none); err != nil {
		return err
	}
	began := time.Now()
	folder, err := backup.OpenFolder(filepath.Join(dir, "restored"), path, source.Identity())
	if err != nil {
		return err
	}
	var got uint64
	for _, pass := range []func(*backup.Archive) error{
		func(a *backup.Archive) error { return backup.Write(ctx, a, folder.Storage, none) },
		func(a *backup.Archive) (err error) {
			got, err = backup.Compare(ctx, a, folder.Storage, none)
			return err
		},
	} {
		archive, err := backup.OpenArchive(path)
		if err == nil {
			err = errors.Join(pass(archive), archive.Close())
		}
		if err != nil {
			return errors.Join(err, folder.Close())
		}
	}
	if err := folder.Finish(); err != nil {
		return err
	}
	took := time.Since(began)
	if got != uint64(s.million()) {
		return fmt.Errorf("restored %d customers, not %d", got, s.million())
	}
	s.add(Row{
		Group: "operate", Value: took.Seconds(), Unit: "s",
		Name: fmt.Sprintf("restore of %s customers with records of %s bytes, written and compared", count(s.million()), count(source.bytes/s.million())),
	}.atMost(60, "60 s"))
	return nil
}

// customerSource implements backup.Source with synthetic customers. Each has the same number of
// purchases, spread evenly over two months.
type customerSource struct {
	purchases int
	ids       [shards][]string
	cal       *behavior.Calendar
	bytes     int // sum of the values that were read
}

func newCustomerSource(customers, purchases int) *customerSource {
	s := &customerSource{purchases: purchases, cal: behavior.NewCalendar(time.UTC)}
	for i := range customers {
		id := "household-" + strconv.Itoa(10_000_000+i)
		shard := messages.ShardOf(id, shards)
		s.ids[shard] = append(s.ids[shard], id) // sorted, since all have the same length
	}
	return s
}

// Identity implements backup.Source.
func (s *customerSource) Identity() messages.Identity {
	return storage.Identity(shards, time.UTC, "USD")
}

// Documents implements backup.Source.
func (*customerSource) Documents(context.Context) ([]messages.Document, error) { return nil, nil }

// Read implements backup.Source.
func (s *customerSource) Read(_ context.Context, shard int, into backup.Sink) error {
	ids := s.ids[shard]
	err := into.Meta(&footfallv1.CheckpointMeta{
		NextOffset: 1, Clock: footfallv1.ClockMode_CLOCK_MODE_DRIVEN, Customers: uint64(len(ids)), Events: uint64(len(ids) * s.purchases),
	})
	if err != nil {
		return err
	}
	for chunk := range slices.Chunk(ids, 1000) {
		records := make([]messages.CustomerRecord, len(chunk))
		for i, id := range chunk {
			records[i] = messages.CustomerRecord{ID: id, Value: s.value(i)}
			s.bytes += len(records[i].Value)
		}
		if err := into.Customers(records); err != nil {
			return err
		}
	}
	return nil
}

// value is a customer's value in the store: four scores and the record.
func (s *customerSource) value(n int) []byte {
	const (
		scores, scoreBytes = 4, 32
		day                = 86_400_000
	)
	var rec behavior.Record
	for i := range s.purchases {
		rec, _ = behavior.Apply(rec, &behavior.Event{
			ID: uint64(n*s.purchases+i) + 1, Time: begin*1000 + int64(n)*60_000 + int64(i)*60*day/int64(s.purchases), Kind: behavior.Purchase,
			Spend: int64(n%90+1) * 10_000, Lines: []behavior.Line{{Department: strconv.Itoa((n + i) % 7)}, {Department: "9"}},
		}, s.cal)
	}
	return slices.Concat([]byte{1, scores}, make([]byte, scores*scoreBytes), rec)
}
