package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/actors"
	"footfall/deploy/local"
	"footfall/internal/rabbitmq"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/store/storage"
)

// The raw client uses the defaults of the log's readers for connections, prefetch and acks: see
// rabbitmq.LogOptions.
const (
	rawConnections = 2
	rawPrefetch    = 200
	rawAckEvery    = rawPrefetch / 2
	// rawWindow is the number of unconfirmed messages of a publisher, rawPublishers the number of
	// publishers.
	rawWindow     = 1000
	rawPublishers = 4
	// brokerRounds is how often each side of a comparison runs, interleaved.
	brokerRounds = 3
)

// rabbitMQ compares the log on RabbitMQ streams with a raw client, interleaved, with the same
// broker, streams and messages.
func (s *Suite) rabbitMQ(ctx context.Context) (err error) {
	dir, remove, err := s.dir("rabbitmq")
	if err != nil {
		return err
	}
	defer remove()
	b, err := local.StartBroker(ctx, local.BrokerOptions{Dir: filepath.Join(dir, "broker")})
	if errors.Is(err, local.ErrNoRabbitMQ) {
		s.say("skipped: %v", err)
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Stop(context.WithoutCancel(ctx))) }()

	for _, c := range []struct{ streams, events, each int }{
		{16, 200_000, 1}, {64, 200_000, 1}, {64, 4_000_000, batchEvents},
	} {
		f := &brokerBench{Suite: s, url: b.URL(), streams: c.streams, each: c.each, name: fmt.Sprintf("drain.%d.%d", c.streams, c.each)}
		if err := f.drain(ctx, s.size(c.events)); err != nil {
			return err
		}
	}
	for _, streams := range []int{16, 64} {
		f := &brokerBench{Suite: s, url: b.URL(), streams: streams, each: 1}
		if err := f.publishAndRead(ctx, s.size(200_000)); err != nil {
			return err
		}
	}
	return nil
}

// brokerBench is one comparison.
type brokerBench struct {
	*Suite
	url     string
	name    string
	streams int
	// each is the number of events in a message.
	each int
}

func (f *brokerBench) topology() rabbitmq.Topology {
	return rabbitmq.Topology{Prefix: "bench." + f.name, Identity: storage.Identity(f.streams, time.UTC, "USD")}
}

func (f *brokerBench) openLog(ctx context.Context) (*rabbitmq.Log, error) {
	return rabbitmq.OpenLog(ctx, rabbitmq.LogOptions{Connection: rabbitmq.Options{URL: f.url, Logger: f.Logger}, Topology: f.topology()})
}

// messages makes n events in messages for one shard each.
func (f *brokerBench) messages(n int) ([]shardMessage, error) {
	m := newEventGenerator(f.size(100_000), n, 365)
	var out []shardMessage
	open := make([]shardMessage, f.streams)
	for range n {
		ev := m.next()
		shard := messages.ShardOf(ev.CustomerId, f.streams)
		b := &open[shard]
		b.shard = shard
		if err := b.add(ev); err != nil {
			return nil, err
		}
		if b.events == f.each {
			out = append(out, *b)
			*b = shardMessage{}
		}
	}
	for _, b := range open {
		if b.events > 0 {
			out = append(out, b)
		}
	}
	return out, nil
}

// drain compares reading streams that hold n events.
func (f *brokerBench) drain(ctx context.Context, n int) error {
	msgs, err := f.messages(n)
	if err != nil {
		return err
	}
	log, err := f.openLog(ctx)
	if err != nil {
		return err
	}
	err = f.publish(ctx, msgs)
	if err = errors.Join(err, log.Close()); err != nil {
		return err
	}
	raw, ours, err := f.alternate(
		func() (time.Duration, error) { return f.rawDrain(ctx, len(msgs), rawConnections) },
		func() (time.Duration, error) { return f.nodeDrain(ctx, n) },
	)
	if err != nil {
		return err
	}
	row := Row{
		Group: "rabbitmq", Value: perSecond(n, ours), Unit: "events/s", Limit: perSecond(n, raw), Against: "raw client that ignores the messages",
		Name: fmt.Sprintf("%d streams drained to the checkpoint, %s a message", f.streams, plural(f.each, "event")),
	}
	if f.each == 1 {
		f.add(row.ratioAtLeast(.9))
	} else {
		f.add(row.ratioAtLeast(.5).atLeast(400_000, "400k"))
	}
	return nil
}

// publishAndRead compares publishing and reading at the same time.
func (f *brokerBench) publishAndRead(ctx context.Context, n int) error {
	msgs, err := f.messages(n)
	if err != nil {
		return err
	}
	round := 0
	newStreams := func(kind string) error {
		round++
		f.name = fmt.Sprintf("both.%d.%s.%d", f.streams, kind, round)
		log, err := f.openLog(ctx) // which declares the streams
		if err != nil {
			return err
		}
		return log.Close()
	}
	raw, ours, err := f.alternate(
		func() (time.Duration, error) {
			if err := newStreams("raw"); err != nil {
				return 0, err
			}
			return f.concurrently(func() error { return f.rawPublish(ctx, msgs) }, func() error {
				_, err := f.rawDrain(ctx, len(msgs), 1)
				return err
			})
		},
		func() (time.Duration, error) {
			if err := newStreams("node"); err != nil {
				return 0, err
			}
			return f.nodePublishAndRead(ctx, msgs, n)
		},
	)
	if err != nil {
		return err
	}
	row := Row{
		Group: "rabbitmq", Value: perSecond(n, ours), Unit: "events/s", Limit: perSecond(n, raw), Against: "raw client, one connection for all readers",
		Name: fmt.Sprintf("%d streams, published and folded at the same time, 1 event a message", f.streams),
	}
	if f.streams == 16 {
		f.add(row.ratioAtLeast(.9))
		return f.latency(ctx, msgs, perSecond(n, ours)/2)
	}
	f.add(row.ratioAtLeast(1))
	return nil
}

// alternate runs two functions alternately and returns the median time of each.
func (f *brokerBench) alternate(a, b func() (time.Duration, error)) (raw, ours time.Duration, err error) {
	var times [2][]time.Duration
	for range brokerRounds {
		for i, side := range []func() (time.Duration, error){a, b} {
			runtime.GC()
			d, err := side()
			if err != nil {
				return 0, 0, err
			}
			times[i] = append(times[i], d)
		}
	}
	for _, t := range times {
		slices.Sort(t)
	}
	return times[0][brokerRounds/2], times[1][brokerRounds/2], nil
}

// concurrently runs a and b at the same time and returns how long b takes.
func (f *brokerBench) concurrently(a, b func() error) (time.Duration, error) {
	began := time.Now()
	failed := make(chan error, 1)
	go func() { failed <- a() }()
	err := b()
	return time.Since(began), errors.Join(err, <-failed)
}

// publish sends messages with the publishers of the package rabbitmq.
func (f *brokerBench) publish(ctx context.Context, msgs []shardMessage) (err error) {
	conn, err := rabbitmq.Open(ctx, rabbitmq.Options{URL: f.url})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	topology := f.topology()
	return f.spread(msgs, func(msgs []shardMessage) error {
		p, err := rabbitmq.NewPublisher(ctx, conn, rabbitmq.PublisherOptions{Window: rawWindow})
		if err != nil {
			return err
		}
		confirms := make([]*rabbitmq.Confirmation, 0, len(msgs))
		for _, m := range msgs {
			c, err := p.Publish(ctx, "", topology.StreamName(m.shard), publishing(&m))
			if err != nil {
				return errors.Join(err, p.Close())
			}
			confirms = append(confirms, c)
		}
		for _, c := range confirms {
			err = errors.Join(err, c.Wait(ctx))
		}
		return errors.Join(err, p.Close())
	})
}

// rawPublish sends messages with the raw client.
func (f *brokerBench) rawPublish(ctx context.Context, msgs []shardMessage) (err error) {
	conn, err := amqp.Dial(f.url)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	topology := f.topology()
	return f.spread(msgs, func(msgs []shardMessage) error {
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		if err := ch.Confirm(false); err != nil {
			return err
		}
		window := make([]*amqp.DeferredConfirmation, 0, rawWindow)
		settle := func() error {
			for _, c := range window {
				if ok, err := c.WaitContext(ctx); err != nil || !ok {
					return fmt.Errorf("not confirmed: %w", err)
				}
			}
			window = window[:0]
			return nil
		}
		for i := range msgs {
			if len(window) == cap(window) {
				if err := settle(); err != nil {
					return err
				}
			}
			c, err := ch.PublishWithDeferredConfirmWithContext(ctx, "", topology.StreamName(msgs[i].shard), true, false, publishing(&msgs[i]))
			if err != nil {
				return err
			}
			window = append(window, c)
		}
		return settle()
	})
}

func publishing(m *shardMessage) amqp.Publishing {
	return amqp.Publishing{ContentType: messages.ContentProtobuf, Type: messages.TypeBatch, DeliveryMode: amqp.Persistent, Body: m.body}
}

// spread calls do concurrently for each publisher, with the messages of its shards.
func (f *brokerBench) spread(msgs []shardMessage, do func([]shardMessage) error) error {
	var (
		wg    sync.WaitGroup
		parts [rawPublishers][]shardMessage
		errs  [rawPublishers]error
	)
	for _, m := range msgs {
		parts[m.shard%rawPublishers] = append(parts[m.shard%rawPublishers], m)
	}
	for i, part := range parts {
		wg.Go(func() { errs[i] = do(part) })
	}
	wg.Wait()
	return errors.Join(errs[:]...)
}

// rawDrain reads n messages with the raw client and ignores them.
func (f *brokerBench) rawDrain(ctx context.Context, n, connections int) (_ time.Duration, err error) {
	began := time.Now()
	var (
		conns []*amqp.Connection
		wg    sync.WaitGroup
		got   atomic.Int64
		all   = make(chan struct{})
	)
	defer func() {
		for _, c := range conns {
			err = errors.Join(err, c.Close())
		}
		wg.Wait()
	}()
	for range connections {
		c, err := amqp.Dial(f.url)
		if err != nil {
			return 0, err
		}
		conns = append(conns, c)
	}
	for shard := range f.streams {
		ch, err := conns[shard%connections].Channel()
		if err != nil {
			return 0, err
		}
		if err := ch.Qos(rawPrefetch, 0, false); err != nil {
			return 0, err
		}
		deliveries, err := ch.Consume(f.topology().StreamName(shard), "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
		if err != nil {
			return 0, err
		}
		wg.Go(func() {
			unacked := 0
			for d := range deliveries {
				if unacked++; unacked == rawAckEvery {
					unacked = 0
					_ = ch.Ack(d.DeliveryTag, true) // a lost channel ends the deliveries
				}
				if got.Add(1) == int64(n) {
					close(all)
				}
			}
		})
	}
	select {
	case <-all:
		return time.Since(began), nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// openEngine opens shards over the streams and a new store.
func (f *brokerBench) openEngine(ctx context.Context) (r *engine, closeAll func() error, err error) {
	dir, remove, err := f.dir("streams")
	if err != nil {
		return nil, nil, err
	}
	log, err := f.openLog(ctx)
	if err != nil {
		return nil, nil, err
	}
	r = &engine{}
	if r.storage, err = storage.Open(storage.Options{Log: log, StoreDir: filepath.Join(dir, "store"), Identity: f.topology().Identity, Logger: f.Logger}); err != nil {
		return nil, nil, err
	}
	cfg := f.hostConfig()
	cfg.Shards = f.streams
	if r.host, err = actors.NewHost(cfg, r.storage.Log, r.storage.Store, nil); err != nil {
		return nil, nil, errors.Join(err, r.storage.Close())
	}
	return r, func() error {
		err := r.close(context.WithoutCancel(ctx))
		remove()
		return err
	}, nil
}

// nodeDrain folds the n events of the streams and writes their checkpoint.
func (f *brokerBench) nodeDrain(ctx context.Context, n int) (d time.Duration, err error) {
	r, closeAll, err := f.openEngine(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, closeAll()) }()
	began := time.Now()
	if err := errors.Join(r.host.Start(ctx), r.awaitCheckpoint(ctx, n)); err != nil {
		return 0, err
	}
	return time.Since(began), nil
}

// awaitCheckpoint waits until n events are folded and in a checkpoint.
func (r *engine) awaitCheckpoint(ctx context.Context, n int) error {
	if err := r.host.WaitIdle(ctx, false); err != nil {
		return err
	}
	if err := r.host.Checkpoint(ctx); err != nil {
		return err
	}
	if events := applied(r.host); events != uint64(n) {
		return fmt.Errorf("the shards applied %d events, not %d", events, n)
	}
	return nil
}

// nodePublishAndRead folds messages while they are published.
func (f *brokerBench) nodePublishAndRead(ctx context.Context, msgs []shardMessage, n int) (d time.Duration, err error) {
	r, closeAll, err := f.openEngine(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, closeAll()) }()
	if err := r.host.Start(ctx); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := errors.Join(f.publish(ctx, msgs), r.awaitCheckpoint(ctx, n)); err != nil {
		return 0, err
	}
	return time.Since(began), nil
}

// latency measures the time from an event's confirm until queries include it, while other
// publishers send at a rate.
func (f *brokerBench) latency(ctx context.Context, msgs []shardMessage, rate float64) (err error) {
	f.name = "latency"
	r, closeAll, err := f.openEngine(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeAll()) }()
	if err := r.host.Start(ctx); err != nil {
		return err
	}
	during, stop := context.WithCancel(ctx)
	defer stop()
	loaded := make(chan error, 1)
	go func() { loaded <- f.publishAtRate(during, msgs, rate) }()
	var (
		took []time.Duration
		pace = time.NewTicker(5 * time.Millisecond)
	)
	defer pace.Stop()
	for i := range f.size(2_000) {
		<-pace.C
		id := "probe-" + strconv.Itoa(i)
		ev := newEventGenerator(1, 1, 1).next()
		ev.EventId, ev.CustomerId, ev.Producer, ev.Sequence = id, "probe-"+strconv.Itoa(i%64), "", 0
		if err := r.host.Append(ctx, messages.ShardOf(ev.CustomerId, f.streams), []*footfallv1.Event{ev}); err != nil {
			return err
		}
		began := time.Now()
		if err := r.host.WaitFor(ctx, ev.CustomerId, id); err != nil {
			return err
		}
		took = append(took, time.Since(began))
	}
	stop()
	if err := <-loaded; err != nil {
		return err
	}
	slices.Sort(took)
	for _, q := range []struct {
		name string
		at   float64
	}{{"p50", .5}, {"p99", .99}} {
		row := Row{
			Group: "rabbitmq", Value: took[int(q.at*float64(len(took)-1))].Seconds() * 1e3, Unit: "ms",
			Name: fmt.Sprintf("from an event's confirm until queries include it, at %.0f events/s, %s", rate, q.name),
		}
		if q.at > .5 {
			row = row.atMost(50, "50 ms")
		}
		f.add(row)
	}
	return nil
}

// publishAtRate publishes the same messages repeatedly, at rate messages per second, until ctx
// ends.
func (f *brokerBench) publishAtRate(ctx context.Context, msgs []shardMessage, rate float64) error {
	const slices = 100 // per second
	part := max(int(rate)/slices, 1)
	pace := time.NewTicker(time.Second / slices)
	defer pace.Stop()
	conn, err := rabbitmq.Open(ctx, rabbitmq.Options{URL: f.url})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // unconfirmed messages do not matter
	p, err := rabbitmq.NewPublisher(ctx, conn, rabbitmq.PublisherOptions{Window: rawWindow})
	if err != nil {
		return err
	}
	topology := f.topology()
	for i := 0; ; {
		select {
		case <-pace.C:
		case <-ctx.Done():
			return p.Close()
		}
		for range part {
			m := &msgs[i%len(msgs)]
			i++
			if _, err := p.Publish(ctx, "", topology.StreamName(m.shard), publishing(m)); err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
}

func plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return strconv.Itoa(n) + " " + what + "s"
}
