package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"footfall/messages"
)

const (
	// MaxBody is the largest body of a record, in bytes.
	MaxBody = 16 << 20
	// maxChannels is how many channels the broker allows per connection.
	maxChannels = 2000
	// publishWindow bounds the unconfirmed messages of a shard.
	publishWindow = 256
	// declareBackoff is the backoff after a failed attempt to declare the topology again.
	declareBackoff = time.Second
	// endRefreshInterval is how often the log asks for the ends of streams whose readers lag.
	endRefreshInterval = 2 * time.Second
)

// LogOptions configures a [Log].
type LogOptions struct {
	// Connection configures each connection of the log. Its Name and Accept are ignored.
	Connection Options
	Topology   Topology
	// Existing opens a log that is only read. Its topology is not declared, so its retention does not
	// matter.
	Existing bool

	// For tests and benchmarks; 0 is the default.

	// consumers is the number of connections for reading, over which the shards are spread: 2.
	consumers int
	// prefetch is how many messages the broker may send before a reader acks: 200. It is less for
	// large messages.
	prefetch int
	// readAhead is how many bytes of prefetched messages a reader may hold, roughly: 4 MiB.
	readAhead int
	// lagTimeout is how long a reader retries before it reports that the log is shorter than its
	// position, since a replica may lag behind: 10 s.
	lagTimeout time.Duration
}

func (o *LogOptions) setDefaults() {
	if o.consumers == 0 {
		o.consumers = 2
	}
	if o.prefetch == 0 {
		o.prefetch = 200
	}
	if o.readAhead == 0 {
		o.readAhead = 4 << 20
	}
	if o.lagTimeout == 0 {
		o.lagTimeout = 10 * time.Second
	}
}

// Log keeps the log of every shard in a RabbitMQ stream. All methods may be called from any
// goroutine.
//
//	Append ─► channel of the shard ─► default exchange ─► stream of the shard
//	             (one connection)                              │
//	                             (connections for reading)     ▼
//	Next ◄─ check of each offset ◄─────────────────────── consumer at an offset
//
// The broker does not report messages that a stream has lost. A consumer that asks for a missing
// offset gets the next message that exists; one that asks for an offset past the end gets nothing.
// Therefore:
//
//  1. A reader attaches at the message before its position, and returns nothing until it has
//     received that message with the checksum of the position. If a later message comes first, the
//     log has a gap or is another log. Silence proves nothing, see [Log.fetch].
//  2. Offsets must follow each other. If one is missing, the reader checks that the message before
//     it still exists. The broker trims streams from the beginning only, so the missing offset
//     never held a message, and the reader returns an empty control record for it. If the message
//     before it is gone, the log has a gap.
//  3. After a lost connection, a reader attaches again at its own position, as in 1.
//  4. An append succeeds once the broker has confirmed every message and returned none. Messages
//     that were unconfirmed when a connection was lost may be in the log or not.
//  5. Only the nodes' user can publish with its own name as the user of a message: the broker
//     checks that. So a record with this name is from a node.
//  6. Of several brokers, only those that hold the log's name are used.
type Log struct {
	o    LogOptions
	log  *slog.Logger
	name string
	user string

	publish *Conn
	consume []*Conn

	shards []shardStream

	// declaredGen is the generation of consume[0] on which the topology was declared last;
	// declareErr is why the last attempt failed.
	declaredGen atomic.Uint64
	declareErr  atomic.Pointer[error]
	// attached counts the attached readers. stalled is set while appends are not confirmed.
	attached atomic.Int64
	stalled  atomic.Pointer[messages.UnavailableError]

	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup
}

// shardStream holds the known state of one shard's stream.
type shardStream struct {
	// end is the offset after the highest one that was seen.
	end atomic.Uint64
	// lagging is set by a reader that had more messages to read than it was sent.
	lagging atomic.Bool
	// meanSize is the mean size of the bodies that the last reader received.
	meanSize atomic.Int64
	// refused is why the broker refused the last consumer; nil if it accepted it.
	refused atomic.Pointer[error]

	// publisher is opened by the first append; opening is a lock for that. Each shard has a
	// publisher of its own: brokers before 4.0 may lose confirmed messages of a channel that
	// publishes to several streams.
	publisher atomic.Pointer[Publisher]
	opening   chan struct{}
}

// OpenLog connects to the broker and declares the topology.
func OpenLog(ctx context.Context, o LogOptions) (_ *Log, err error) {
	if n := o.Topology.Identity.Shards; n > maxChannels {
		return nil, fmt.Errorf("log: %d shards need a channel each, and a connection has at most %d", n, maxChannels)
	}
	o.setDefaults()
	l := &Log{o: o, log: logger(o.Connection.Logger), shards: make([]shardStream, max(o.Topology.Identity.Shards, 0))}
	for i := range l.shards {
		l.shards[i].opening = make(chan struct{}, 1)
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Close())
		}
	}()
	if l.name, err = declareLog(ctx, o); err != nil {
		return nil, err
	}
	for i := range o.consumers {
		c, err := l.connect(ctx, "consume-"+strconv.Itoa(i))
		if err != nil {
			return nil, err
		}
		l.consume = append(l.consume, c)
	}
	l.declaredGen.Store(1)
	if l.publish, err = l.connect(ctx, "publish"); err != nil {
		return nil, err
	}
	l.user = l.publish.User()
	if !o.Existing {
		l.work.Go(l.redeclareLoop)
	}
	l.work.Go(l.refreshEndsLoop)
	l.work.Go(l.watchConfirmsLoop)
	for i, c := range l.consume[:min(len(l.consume), len(l.shards))] {
		_ = l.probe(ctx, i) // so that a node knows before it takes shards whether it can read them
		l.work.Go(func() { l.retryRefusedLoop(c) })
	}
	return l, nil
}

// declareLog declares the topology and returns the log's name. It prefers a broker that has a log,
// so that an empty broker outside the cluster does not get a second one.
func declareLog(ctx context.Context, o LogOptions) (name string, err error) {
	options := o.Connection
	options.Name, options.Metrics, options.Accept = "declare", nil, o.Topology.Holds("")
	c, err := Open(ctx, options)
	if errors.Is(err, errNoLog) && !o.Existing {
		options.Accept = nil
		c, err = Open(ctx, options)
	}
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if !o.Existing {
		if err := o.Topology.Declare(ctx, c); err != nil {
			return "", err
		}
	}
	return o.Topology.LogName(ctx, c)
}

func (l *Log) connect(ctx context.Context, name string) (*Conn, error) {
	o := l.o.Connection
	o.Name, o.Accept = name, l.o.Topology.Holds(l.name)
	return Open(ctx, o)
}

// UUID returns the random name that the log got when it was created. A store keeps it to recognise
// another log.
func (l *Log) UUID() string { return l.name }

// CheckIdentity returns a *messages.IdentityError if the log was created for other settings. The
// broker has compared the log's own settings when it was opened.
func (l *Log) CheckIdentity(want messages.Identity) error {
	other := l.o.Topology
	other.Identity = want
	for i, have := range l.o.Topology.identity() {
		if w := other.identity()[i]; w != have {
			return &messages.IdentityError{Field: have.field, Have: have.value, Want: w.value}
		}
	}
	return nil
}

// Err returns nil while the log works: all connections are up, the broker accepts messages, and the
// topology was declared on the current connection. Otherwise it returns *messages.BlockedError or
// *messages.UnavailableError.
func (l *Log) Err() error {
	if err := l.ctx.Err(); err != nil {
		return errLogClosed()
	}
	if err := l.disconnected(); err != nil {
		return err
	}
	if err := l.writable(); err != nil {
		return err
	}
	if err := l.stalled.Load(); err != nil {
		return err
	}
	if l.declaredGen.Load() != l.consume[0].Generation() {
		err := &messages.UnavailableError{What: "log", Reason: "the streams have not been checked since the last reconnect"}
		if f := l.declareErr.Load(); f != nil {
			err.Err = *f
		}
		return err
	}
	return nil
}

// writable returns nil if the broker accepts messages now.
func (l *Log) writable() error {
	if err := l.publish.Err(); err != nil {
		return errNoConnection(err)
	}
	if reason, blocked := l.publish.Blocked(); blocked {
		return blockedError(reason)
	}
	return nil
}

// publisher returns the publisher of a shard, and opens it for the first append.
func (l *Log) publisher(ctx context.Context, shard int) (*Publisher, error) {
	s := &l.shards[shard]
	if p := s.publisher.Load(); p != nil {
		return p, nil
	}
	select {
	case s.opening <- struct{}{}:
		defer func() { <-s.opening }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if p := s.publisher.Load(); p != nil {
		return p, nil
	}
	if l.ctx.Err() != nil {
		return nil, errLogClosed()
	}
	if err := l.writable(); err != nil {
		return nil, err
	}
	opening, done := l.publish.untilBlocked(ctx)
	defer done()
	p, err := NewPublisher(opening, l.publish, PublisherOptions{
		Name: "log", Window: publishWindow, Logger: l.o.Connection.Logger, Metrics: l.o.Connection.Metrics,
	})
	if _, blocked := errors.AsType[*messages.BlockedError](err); blocked {
		return nil, err
	}
	if err != nil {
		return nil, l.readError(ctx, err)
	}
	s.publisher.Store(p)
	return p, nil
}

// Prepare opens the channel for appends to a shard, so that the first append does not have to.
func (l *Log) Prepare(ctx context.Context, shard int) error {
	if err := l.check(ctx, shard); err != nil {
		return err
	}
	_, err := l.publisher(ctx, shard)
	return err
}

// Close ends the log's connections. Waiting appends and readers get *messages.UnavailableError. It
// is idempotent.
func (l *Log) Close() error {
	l.cancel()
	var errs []error
	for _, c := range append([]*Conn{l.publish}, l.consume...) {
		if c != nil {
			errs = append(errs, c.Close())
		}
	}
	l.work.Wait()
	return errors.Join(errs...)
}

func errLogClosed() error { return &messages.UnavailableError{What: "log", Reason: "it is closed"} }

// check returns an error if ctx has ended, the shard does not exist, or the log is closed.
func (l *Log) check(ctx context.Context, shard int) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if shard < 0 || shard >= len(l.shards) {
		return fmt.Errorf("log shard %d: shards are 0 to %d", shard, len(l.shards)-1)
	}
	if l.ctx.Err() != nil {
		return errLogClosed()
	}
	return nil
}

// Append adds records to a shard's log, in order and without a gap between them, and returns once
// the broker has confirmed all of them. It returns *messages.BlockedError while the broker blocks
// publishers, and *messages.UnavailableError if the broker is unreachable or refuses. After an
// error some records may be in the log, and the caller may append all of them again. Without
// records, Append reports whether the log is writable.
func (l *Log) Append(ctx context.Context, shard int, records []messages.Record) error {
	if err := l.check(ctx, shard); err != nil {
		return err
	}
	for i := range records {
		if n := len(records[i].Body); n > MaxBody {
			return fmt.Errorf("log shard %d: record %d of the append has %d bytes, more than %d", shard, i, n, MaxBody)
		}
	}
	if len(records) == 0 {
		return l.writable()
	}
	p, err := l.publisher(ctx, shard)
	if err != nil {
		return err
	}
	// Each record waits for the confirm of the one before. A broker that starts may return one
	// message and store the next. The log would then hold an event without its predecessors, and if
	// its producer numbers events, the fold would refuse the missing ones as duplicates
	// permanently.
	for i := range records {
		if err := l.appendOne(ctx, shard, p, &records[i]); err != nil {
			return appendError(err)
		}
	}
	return nil
}

// AppendShards appends to the streams of several shards at the same time. errs[i] is the error of
// appends[i]; errs is nil where none failed.
func (l *Log) AppendShards(ctx context.Context, appends []messages.ShardRecords) (errs []error) {
	errs = make([]error, len(appends))
	var all sync.WaitGroup
	for i, a := range appends {
		all.Go(func() { errs[i] = l.Append(ctx, a.Shard, a.Records) })
	}
	all.Wait()
	if errors.Join(errs...) == nil {
		return nil
	}
	return errs
}

// appendOne returns once the broker has confirmed the record.
func (l *Log) appendOne(ctx context.Context, shard int, p *Publisher, record *messages.Record) error {
	conf, err := p.Publish(ctx, "", l.o.Topology.StreamName(shard), publishing(record, l.user))
	if err == nil {
		err = conf.Wait(ctx)
	}
	if returned := (*ReturnedError)(nil); errors.As(err, &returned) {
		l.discardPublisher(shard, p)
	}
	return err
}

// discardPublisher closes a shard's channel after the broker has returned a message. The channel
// has counted that message and the stream has not. The stream recognises duplicates by these
// numbers, so it could drop later messages of the channel.
func (l *Log) discardPublisher(shard int, p *Publisher) {
	if l.shards[shard].publisher.CompareAndSwap(p, nil) {
		_ = p.Close() // other appends get the error of their own message
	}
}

// appendError converts the errors of a publisher into errors of a log.
func appendError(err error) error {
	var (
		lost     *LostError
		returned *ReturnedError
		nacked   *NackedError
	)
	switch {
	case errors.As(err, &lost) && lost.Sent:
		return &messages.UnavailableError{What: "log", Reason: "the connection was lost before the broker confirmed; send the events again", Err: err}
	case errors.As(err, &lost):
		return errNoConnection(err)
	case errors.As(err, &returned):
		return &messages.UnavailableError{What: "log", Reason: "the stream is missing on the broker", Err: err}
	case errors.As(err, &nacked):
		return &messages.UnavailableError{What: "log", Reason: "the broker could not store the events; send them again", Err: err}
	}
	return err
}

// readConn returns the connection for reading a shard.
func (l *Log) readConn(shard int) *Conn { return l.consume[shard%len(l.consume)] }

// Seen returns the end of a shard's log as far as this process knows it: the offset after the last
// message that a reader received or, for readers that lag, the end that the broker reported within
// the last seconds.
func (l *Log) Seen(shard int) uint64 {
	if shard < 0 || shard >= len(l.shards) {
		return 0
	}
	return l.shards[shard].end.Load()
}

// raiseEnd raises the known end of the stream.
func (s *shardStream) raiseEnd(next uint64) {
	for {
		old := s.end.Load()
		if next <= old || s.end.CompareAndSwap(old, next) {
			return
		}
	}
}

// redeclareLoop declares the topology again on each new connection. That finds streams that were
// deleted meanwhile, and creates all of them on a broker that has lost its disk.
func (l *Log) redeclareLoop() {
	c := l.consume[0]
	for {
		changed := c.Changed()
		gen := c.Generation()
		if c.Err() == nil && l.declaredGen.Load() != gen {
			err := l.o.Topology.Declare(l.ctx, c)
			if err == nil {
				l.declareErr.Store(nil)
				l.declaredGen.Store(gen)
				continue
			}
			if l.ctx.Err() != nil {
				return
			}
			l.declareErr.Store(&err)
			l.log.Error("cannot declare the streams", "reason", err)
			if !l.sleep(declareBackoff) {
				return
			}
			continue
		}
		select {
		case <-changed:
		case <-l.ctx.Done():
			return
		}
	}
}

// refreshEndsLoop asks the broker for the ends of streams whose readers lag. The other readers have
// reached the end, so they know it.
func (l *Log) refreshEndsLoop() {
	for l.sleep(endRefreshInterval) {
		for i := range l.shards {
			if l.shards[i].lagging.Swap(false) {
				// The beginning of the last chunk is close enough.
				got, err := l.fetch(l.ctx, i, "last", 1)
				if err != nil {
					break
				}
				for j := range got {
					l.shards[i].raiseEnd(got[j].offset + 1)
				}
			}
		}
	}
}
