package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors"
	"footfall/behavior"
	"footfall/internal/datasets"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store"
)

// peerChecks holds the known checksums by number of events and customers.
var peerChecks = map[[2]uint64]uint64{
	{1_000_000, 100_000}:    0xb2e8122606b84eea,
	{2_000_000, 100_000}:    0xbb48231b7ea6bdd0,
	{20_000_000, 1_000_000}: 0x39a631667295156f,
}

// peerStream folds the stream interleaved with the other programs.
func (s *Suite) peerStream(ctx context.Context) error {
	programs, err := s.buildPrograms(ctx)
	if err != nil {
		return err
	}
	rates := map[int]float64{}
	for _, c := range []struct{ customers, events int }{{2_500, 2_000_000}, {100_000, 2_000_000}, {1_000_000, 20_000_000}} {
		p := datasets.PeerStream{N: uint64(c.events), C: uint64(c.customers)}
		if s.Quick {
			p.N = min(p.N, 1_000_000)
		}
		runs := 3
		if c.events > 10_000_000 || s.Quick {
			runs = 1
		}
		var against string
		limits := make([]float64, 0, runs)
		rate, err := median(runs, func() (float64, error) {
			limit, name, err := limitProgram.rate(ctx, programs, p)
			if err != nil {
				return 0, err
			}
			limits, against = append(limits, limit), name
			return s.peerOnce(ctx, p)
		})
		if err != nil {
			return err
		}
		slices.Sort(limits)
		rates[c.customers] = rate
		name := fmt.Sprintf("C = %s, ", count(c.customers))
		row := Row{Group: "peer stream", Name: name + "ten features after every event", Value: rate, Unit: "events/s", Limit: limits[len(limits)/2], Against: against}
		if c.customers >= 100_000 {
			row = row.ratioAtLeast(.5)
		}
		s.add(row)
		for _, other := range otherPrograms {
			rate, title, err := other.rate(ctx, programs, p)
			if err != nil {
				return err
			}
			s.add(Row{Group: "peer stream", Name: name + title, Value: rate, Unit: "events/s"})
		}
	}
	rate, err := s.peerDurable(ctx, datasets.PeerStream{N: uint64(s.size(2_000_000)), C: 100_000})
	if err != nil {
		return err
	}
	s.add(Row{
		Group: "peer stream", Name: "C = 100k, the same through the durable log", Value: rate, Unit: "events/s", Limit: rates[100_000], Against: "without the log",
	}.ratioAtLeast(.6))
	return nil
}

// feedEvents is the number of events in a batch for a shard, feedAhead the number of batches for
// each shard at a time.
const (
	feedEvents = 128
	feedAhead  = 2
)

// withoutCheckpoints is a store that drops checkpoints: the events of feedPeer have no position in
// a log.
type withoutCheckpoints struct{ store.CheckpointStore }

func (withoutCheckpoints) Checkpoint(context.Context, *messages.Checkpoint) error { return nil }

// memoryHost starts a host whose shards get events from feedPeer, not from a log.
func (s *Suite) memoryHost(ctx context.Context) (*actors.Host, func() error, error) {
	dir, remove, err := s.dir("fed")
	if err != nil {
		return nil, nil, err
	}
	st, err := s.openStorage(dir)
	if err != nil {
		remove()
		return nil, nil, err
	}
	cfg := s.hostConfig()
	cfg.CheckpointInterval, cfg.CheckpointBytes = 24*time.Hour, 1<<40
	cfg.FeaturesAlways = true
	h, err := actors.NewHost(cfg, st.Log, withoutCheckpoints{st.Store}, nil)
	if err == nil {
		err = h.Start(ctx)
	}
	return h, func() error {
		defer remove()
		return errors.Join(h.Stop(ctx), st.Close())
	}, err
}

// feedPeer sends the peer stream to the shards and returns when they have folded all events.
func feedPeer(h *actors.Host, p datasets.PeerStream) {
	free := make([]chan []actors.FeedEvent, shards)
	open := make([][]actors.FeedEvent, shards)
	for i := range free {
		free[i] = make(chan []actors.FeedEvent, feedAhead)
		for range feedAhead - 1 {
			free[i] <- make([]actors.FeedEvent, 0, feedEvents)
		}
		open[i] = make([]actors.FeedEvent, 0, feedEvents)
	}
	names := peerDepartments()
	var e datasets.PeerEvent
	for i := range p.N {
		p.At(i, &e)
		id := e.CustomerID()
		shard := messages.ShardOf(id, shards)
		batch := append(open[shard], actors.FeedEvent{
			ID: e.ID, Time: e.Time, Spend: int64(e.Cents) * 100, Discount: int64(e.Discount) * 100,
			Departments: [3]string{names[e.Departments[0]], names[e.Departments[1]], names[e.Departments[2]]},
		})
		copy(batch[len(batch)-1].Customer[:], id)
		open[shard] = batch
		if len(batch) == feedEvents {
			h.Feed(shard, batch, free[shard])
			open[shard] = (<-free[shard])[:0]
		}
	}
	for shard := range shards {
		h.Feed(shard, open[shard], free[shard])
		for range feedAhead {
			<-free[shard]
		}
	}
}

func peerDepartments() (names [32]string) {
	for i := range names {
		names[i] = "D" + strconv.Itoa(i)
	}
	return names
}

func (s *Suite) peerOnce(ctx context.Context, p datasets.PeerStream) (rate float64, err error) {
	h, done, err := s.memoryHost(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, done()) }()
	u := measure()
	feedPeer(h, p)
	wall, _ := u.since()
	return perSecond(int(p.N), wall), checkPeer(ctx, h, p)
}

// checkPeer compares the checksum of the customers' event counts with the known one.
func checkPeer(ctx context.Context, h *actors.Host, p datasets.PeerStream) error {
	counts := make([]uint64, p.C)
	for shard := range shards {
		err := h.Visit(ctx, shard, func(id []byte, rec behavior.Record) {
			if c, err := strconv.Atoi(string(id[1:])); err == nil && c < len(counts) {
				counts[c] = rec.Lifetime().Events
			}
		})
		if err != nil {
			return err
		}
	}
	got := p.Check(func(c uint32) uint64 { return counts[c] })
	if want, known := peerChecks[[2]uint64{p.N, p.C}]; known && got != want {
		return fmt.Errorf("the event counts of N = %d, C = %d have the checksum %016x, not %016x", p.N, p.C, got, want)
	}
	return nil
}

// peerDurable sends the peer stream as protobuf through the durable log.
func (s *Suite) peerDurable(ctx context.Context, p datasets.PeerStream) (rate float64, err error) {
	dir, remove, err := s.dir("durable")
	if err != nil {
		return 0, err
	}
	defer remove()
	cfg := s.hostConfig()
	cfg.FeaturesAlways = true
	r, err := s.openWith(ctx, dir, cfg)
	if err != nil {
		return 0, err
	}
	u := measure()
	if err := appendPeer(ctx, r, p); err != nil {
		return 0, err
	}
	if err := r.host.WaitIdle(ctx, false); err != nil {
		return 0, err
	}
	if err := r.host.Checkpoint(ctx); err != nil {
		return 0, err
	}
	wall, _ := u.since()
	if err := checkPeer(ctx, r.host, p); err != nil {
		return 0, err
	}
	return perSecond(int(p.N), wall), r.close(ctx)
}

// peerBatchEvents is the number of events in a message of the peer stream.
const peerBatchEvents = 500

// appendPeer encodes the peer stream and appends it to the log.
func appendPeer(ctx context.Context, r *engine, p datasets.PeerStream) error {
	var failed error
	err := publish(ctx, r.storage.Log, func(yield func(shardMessage) bool) {
		failed = encodePeer(p, func(m shardMessage) bool { return yield(m) })
	})
	return errors.Join(failed, err)
}

// encodePeer encodes the peer stream into messages, until emit returns false. It reuses one event
// for all, and encodes it into its shard's message at once.
func encodePeer(p datasets.PeerStream, emit func(shardMessage) bool) error {
	var names [32]string
	for i := range names {
		names[i] = "D" + strconv.Itoa(i)
	}
	var (
		open  [shards]shardMessage
		e     datasets.PeerEvent
		at    timestamppb.Timestamp
		lines [3]footfallv1.Line
		text  [64]byte
	)
	purchase := &footfallv1.Purchase{Lines: []*footfallv1.Line{&lines[0], &lines[1], &lines[2]}}
	ev := &footfallv1.Event{Time: &at, Kind: &footfallv1.Event_Purchase{Purchase: purchase}}
	for i := range p.N {
		p.At(i, &e)
		used := text[:0]
		// str makes a string that is valid until the next event.
		str := func(put func([]byte) []byte) string {
			n := len(used)
			used = put(used)
			return unsafe.String(&used[n], len(used)-n)
		}
		ev.EventId = str(func(t []byte) []byte { return strconv.AppendUint(t, e.ID, 36) })
		ev.CustomerId = e.CustomerID()
		at.Seconds, at.Nanos = e.Time/1000, int32(e.Time%1000)*1e6
		for j := range lines {
			lines[j].Department, lines[j].Amount = names[e.Departments[j]], "0"
		}
		// The first line has the spend of all three.
		lines[0].Amount = str(func(t []byte) []byte { return messages.AppendMoney(t, int64(e.Cents)*100) })
		lines[0].Discount = str(func(t []byte) []byte { return messages.AppendMoney(t, int64(e.Discount)*100) })
		lines[0].Quantity = uint32(e.Items)

		m := &open[messages.ShardOf(ev.CustomerId, shards)]
		if m.body == nil {
			m.shard, m.body = messages.ShardOf(ev.CustomerId, shards), make([]byte, 0, peerBatchEvents*96)
		}
		if err := m.add(ev); err != nil {
			return err
		}
		if m.events == peerBatchEvents {
			if !emit(*m) {
				return context.Canceled
			}
			*m = shardMessage{}
		}
	}
	for _, m := range open {
		if m.events > 0 && !emit(m) {
			return context.Canceled
		}
	}
	return nil
}

// add appends an event to the encoded batch: a footfall.v1.EventBatch is the tag, length and
// encoding of each event.
func (m *shardMessage) add(ev *footfallv1.Event) error {
	size := ev.SizeVT()
	m.body = protowire.AppendVarint(protowire.AppendTag(m.body, 1, protowire.BytesType), uint64(size))
	at := len(m.body)
	m.body = slices.Grow(m.body, size)[:at+size]
	m.events++
	_, err := ev.MarshalToSizedBufferVT(m.body[at:])
	return err
}
