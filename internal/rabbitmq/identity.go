package rabbitmq

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/messages"
)

// The settings of a log are stored on the broker, which compares them when a node declares the
// topology. Each is an exchange that nobody publishes to; the setting is its alternate exchange,
// the only argument of an exchange that the broker compares.
//
// A declaration with another value fails with an error that contains both values. So a declaration
// is a compare-and-set, and also the way to read a value.

// identityField is a setting with its value.
type identityField struct{ field, value string }

// identity returns the stored settings. The store keeps the fold version.
func (t Topology) identity() []identityField {
	return []identityField{
		{"shards", strconv.Itoa(t.Identity.Shards)},
		{"timezone", t.Identity.Timezone},
		{"currency", t.Identity.Currency},
	}
}

func (t Topology) identityName(field string) string { return t.name(".identity." + field) }

// identityValue returns the name of the alternate exchange for a setting. It begins with the
// prefix, since a user may have permissions only for names that do, and the declaration requires
// them for the alternate exchange, too.
func (t Topology) identityValue(value string) string { return t.name("." + value) }

// identityError converts the error of a setting that differs into *messages.IdentityError.
func (t Topology) identityError(err error) error {
	e, ok := errors.AsType[*TopologyError](err)
	if !ok || e.Argument != alternateArg {
		return err
	}
	field, ok := strings.CutPrefix(e.Name, t.identityName(""))
	if !ok {
		return err
	}
	prefix := t.identityValue("")
	return &messages.IdentityError{Field: field, Have: strings.TrimPrefix(e.Have, prefix), Want: strings.TrimPrefix(e.Want, prefix)}
}

// LogName returns the random name of the log on the broker, and creates it on the first call. A
// store keeps it to recognise another log.
func (t Topology) LogName(ctx context.Context, c *Conn) (string, error) {
	if err := t.check(); err != nil {
		return "", err
	}
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	name := hex.EncodeToString(b[:])
	for range 2 {
		err := t.declareLogName(ctx, c, name)
		fixed, ok := errors.AsType[*messages.IdentityError](err)
		if !ok {
			return name, err
		}
		name = fixed.Have
	}
	return "", fmt.Errorf("the name of the log, in the arguments of exchange %s, cannot be read", t.identityName("log"))
}

// errNoLog is the error of [Topology.Holds].
var errNoLog = errors.New("it does not hold the log; all brokers of the URL must be one RabbitMQ cluster (rabbitmqctl join_cluster)")

// Holds returns a check for [Options.Accept]: the broker must have the log of a name, or any log if
// the name is empty. A broker outside the cluster would confirm events that no node reads. The
// check creates nothing.
func (t Topology) Holds(logName string) func(*amqp.Connection) error {
	return func(conn *amqp.Connection) error {
		ch, err := conn.Channel()
		if err != nil {
			return err
		}
		defer ch.Close() //nolint:errcheck // a channel that the broker has closed is closed
		if logName == "" {
			err = ch.ExchangeDeclarePassive(t.EventsExchange(), amqp.ExchangeDirect, true, false, false, false, nil)
		} else if err = ch.ExchangeDeclarePassive(t.identityName("log"), amqp.ExchangeFanout, true, false, true, false, nil); err == nil {
			err = t.compareAndSetLogName(context.Background(), ch, logName)
		}
		_, other := errors.AsType[*messages.IdentityError](err)
		if reply, ok := errors.AsType[*amqp.Error](err); other || ok && reply.Code == amqp.NotFound {
			return errNoLog
		}
		return err
	}
}

func (t Topology) declareLogName(ctx context.Context, c *Conn, name string) error {
	ch, err := c.Channel(ctx)
	if err != nil {
		return err
	}
	return c.await(ctx, func() error {
		defer ch.Close() //nolint:errcheck // a channel that the broker has closed is closed
		return t.compareAndSetLogName(ctx, ch, name)
	}, nil)
}

func (t Topology) compareAndSetLogName(ctx context.Context, ch *amqp.Channel, name string) error {
	d := declarer{ctx: ctx, ch: ch}
	d.exchange(t.identityName("log"), amqp.ExchangeFanout, true, amqp.Table{alternateArg: t.identityValue(name)})
	return t.identityError(d.err)
}
