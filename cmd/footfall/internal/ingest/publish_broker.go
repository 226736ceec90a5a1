package ingest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/internal/datasets/eventfile"
	"footfall/internal/rabbitmq"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// brokerFlags select a broker and the credentials for it.
type brokerFlags struct {
	url    string
	shards int
	files  rabbitmq.TLSFiles
}

func (f *brokerFlags) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&f.url, "broker", "", "publish to RabbitMQ instead of a node: amqp:// or amqps:// URL, with commas between several brokers; the password may be in FOOTFALL_BROKER_PASSWORD")
	flags.IntVar(&f.shards, "shards", 0, "with --broker: number of shards of the cluster; 0 lets the nodes route the events")
	flags.StringVar(&f.files.CA, "broker-ca", "", "with --broker: CA file for amqps; default: the CAs of this machine")
	flags.StringVar(&f.files.Cert, "broker-cert", "", "with --broker: client certificate file")
	flags.StringVar(&f.files.Key, "broker-key", "", "with --broker: key file of the client certificate")
}

// withPassword adds a password to each URL that has a user but no password.
func withPassword(brokers, password string) string {
	urls, err := rabbitmq.SplitURL(brokers)
	if err != nil || password == "" {
		return brokers // rabbitmq.Open reports an invalid URL
	}
	for i, broker := range urls {
		if u, err := url.Parse(broker); err == nil && u.User != nil {
			if _, has := u.User.Password(); !has {
				u.User = url.UserPassword(u.User.Username(), password)
				urls[i] = u.String()
			}
		}
	}
	return strings.Join(urls, ",")
}

// publishToBroker sends events to a broker without a node.
func publishToBroker(ctx context.Context, app *cli.App, f *brokerFlags, in io.Reader, producer string) (err error) {
	b, err := openBroker(ctx, withPassword(f.url, app.Getenv("FOOTFALL_BROKER_PASSWORD")), f.files, f.shards)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	return publish(ctx, app, in, producer, func(o client.PublisherOptions) (*client.Publisher, error) {
		o.Shards = b.shards
		return client.NewPublisher(ctx, b, o), nil
	})
}

// brokerIngest implements client.Ingest on a broker. It validates events as a node does, except for
// rules that need the node's settings: an event with another currency, or too far in the future,
// later becomes a dead letter.
type brokerIngest struct {
	conn     *rabbitmq.Conn
	topology rabbitmq.Topology
	// shards is 0 if the nodes are to route the events.
	shards int

	mu sync.Mutex // guards publishers
	// publishers has one publisher for each routing key. RabbitMQ before 4.0 may lose confirmed
	// messages if one channel publishes to several streams and the leader of a stream changes.
	publishers map[string]*rabbitmq.Publisher
}

// openBroker connects to a broker. A node must have declared the exchange before.
func openBroker(ctx context.Context, broker string, files rabbitmq.TLSFiles, shards int) (_ *brokerIngest, err error) {
	if shards < 0 || shards > messages.MaxShards {
		return nil, cli.Usagef("--shards %d: use 1 to %d, or 0 to let the nodes route the events", shards, messages.MaxShards)
	}
	b := &brokerIngest{shards: shards, publishers: map[string]*rabbitmq.Publisher{}}
	if b.conn, err = rabbitmq.Open(ctx, rabbitmq.Options{
		URL: broker, Files: files, Name: "publish", Client: "footfall publish", Accept: b.topology.Holds(""),
	}); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, b.conn.Close())
		}
	}()
	ch, err := b.conn.Channel(ctx)
	if err != nil {
		return nil, err
	}
	if err := ch.ExchangeDeclarePassive(b.topology.EventsExchange(), amqp.ExchangeDirect, true, false, false, false, nil); err != nil {
		return nil, fmt.Errorf("the broker has no exchange %s for this user; start a node on it first (log.url), or check the virtual host and the permissions: %w", b.topology.EventsExchange(), err)
	}
	return b, ch.Close()
}

// Close closes the channels and the connection.
func (b *brokerIngest) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var errs []error
	for _, p := range b.publishers {
		errs = append(errs, p.Close())
	}
	return errors.Join(append(errs, b.conn.Close())...)
}

// publisher returns the publisher of a routing key.
func (b *brokerIngest) publisher(ctx context.Context, key string) (*rabbitmq.Publisher, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p := b.publishers[key]; p != nil {
		return p, nil
	}
	p, err := rabbitmq.NewPublisher(ctx, b.conn, rabbitmq.PublisherOptions{Name: "publish"})
	if err == nil {
		b.publishers[key] = p
	}
	return p, err
}

// unsharded is the routing key of events that the nodes route to their shards.
const unsharded = "unsharded"

// Publish returns after the broker has confirmed every valid event.
func (b *brokerIngest) Publish(ctx context.Context, batch *footfallv1.EventBatch, _ ...grpc.CallOption) (*footfallv1.PublishResponse, error) {
	response := &footfallv1.PublishResponse{}
	byKey := map[string]*footfallv1.EventBatch{}
	var keys []string // in order of their first event
	for i, ev := range batch.GetEvents() {
		if invalid := eventfile.Validate(ev); invalid != nil {
			response.Rejected = append(response.Rejected, &footfallv1.Rejection{Index: uint32(i), EventId: ev.GetEventId(), Field: invalid.Field, Reason: invalid.Reason})
			continue
		}
		key := unsharded
		if b.shards > 0 {
			key = strconv.Itoa(messages.ShardOf(ev.GetCustomerId(), b.shards))
		}
		if byKey[key] == nil {
			byKey[key] = &footfallv1.EventBatch{}
			keys = append(keys, key)
		}
		byKey[key].Events = append(byKey[key].Events, ev)
		response.Accepted++
	}
	var sent []*rabbitmq.Confirmation
	for _, key := range keys {
		body, err := byKey[key].MarshalVT()
		if err != nil {
			return nil, err
		}
		p, err := b.publisher(ctx, key)
		if err != nil {
			return nil, grpcError(err)
		}
		c, err := p.Publish(ctx, b.topology.EventsExchange(), key, amqp.Publishing{
			ContentType: messages.ContentProtobuf, Type: messages.TypeBatch, Body: body,
		})
		if err != nil {
			return nil, grpcError(err)
		}
		sent = append(sent, c)
	}
	for _, c := range sent {
		if err := c.Wait(ctx); err != nil {
			return nil, grpcError(err)
		}
	}
	return response, nil
}

// grpcError converts an error to the gRPC status that a node would return, so that client.Retry
// knows whether to try again.
func grpcError(err error) error {
	var returned *rabbitmq.ReturnedError
	switch {
	case errors.As(err, &returned):
		return status.Error(codes.FailedPrecondition, err.Error())
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	default:
		return status.Error(codes.Unavailable, err.Error())
	}
}
