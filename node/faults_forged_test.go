package node

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// testForgedMessages publishes messages that claim to be from the bridge or from a node, under
// load. Their events count like any publisher's; forged control records and invalid messages become
// dead letters.
func testForgedMessages(t *testing.T, b *local.Broker, vhost string) {
	local.SkipUnlessHeavy(t)
	const times = 5
	seed := rand.Uint64()
	cfg := brokerConfig(t.TempDir(), b.URLIn(vhost, "node"))
	cfg.Shards = faultShards
	n := startNode(t, cfg)
	url := b.URLIn(vhost, publisherUser)
	l := newLoad(t, seed, url, n.GRPCAddr(), cfg.Shards)
	l.start()
	l.awaitBatches(20)
	forger := newExternalPublisher(t, url)
	epochs := n.host.Status()

	customer := customerOfShard(3, cfg.Shards)
	key, wrong := "3", "4"
	event := func(id string) *footfallv1.Event { return view(customer, id, monday) }
	valid := func(key string, msg amqp.Publishing) {
		forger.publish(t, key, msg)
		l.extraEvents++
	}
	invalid := func(key string, msg amqp.Publishing) {
		forger.publish(t, key, msg)
		l.deadLetters++
	}
	control := func(c *footfallv1.Control) amqp.Publishing {
		body, err := c.MarshalVT()
		require.NoError(t, err)
		return amqp.Publishing{ContentType: messages.ContentProtobuf, Type: messages.TypeControl, Body: body}
	}
	with := func(msg amqp.Publishing, header string, value any) amqp.Publishing {
		msg.Headers = amqp.Table{header: value}
		return msg
	}
	for i := range times {
		id := func(what string) string { return fmt.Sprint(what, i) }
		// The wrong shard.
		invalid(wrong, protobufTogether([]*footfallv1.Event{event(id("wrong"))})[0])
		// Message IDs of the bridge. If the node trusted them, the second message of each pair would be a
		// duplicate.
		messageID := []byte("0123456789abcdef")
		valid(key, with(jsonMessage(eventJSON(event(id("messageID")))), "footfall-origin", messageID))
		valid(key, with(jsonMessage(eventJSON(event(id("messageID again")))), "footfall-origin", string(messageID)))
		later := protobufTogether([]*footfallv1.Event{event(id("later"))})[0]
		valid(key, with(jsonMessage(eventJSON(event(id("sooner")))), "footfall-origin", bridgeMessageID(later.Body, 3)))
		valid("any", later)
		// A false log offset.
		valid(key, with(jsonMessage(eventJSON(event(id("offset")))), "x-stream-offset", int64(1<<40)))
		// Control records and the user of a node.
		for _, c := range []*footfallv1.Control{
			{Node: id("node"), Kind: &footfallv1.Control_Tick{Tick: &footfallv1.Tick{Date: "2030-01-01"}}},
			{Node: id("node"), Kind: &footfallv1.Control_Epoch{Epoch: &footfallv1.EpochBegin{Epoch: 1 << 40, Token: 7}}},
			{Node: id("node"), Kind: &footfallv1.Control_Clock{Clock: &footfallv1.ClockChange{Mode: footfallv1.ClockMode_CLOCK_MODE_WALL}}},
		} {
			invalid(key, control(c))
			invalid("any", control(c))
		}
		as := jsonMessage(eventJSON(event(id("as a node"))))
		as.UserId = "node"
		require.Equal(t, amqp.PreconditionFailed, publishRefused(t, url, "footfall.events", key, as))
		require.Equal(t, amqp.AccessRefused, publishRefused(t, url, "", "footfall.events.3", jsonMessage(eventJSON(event(id("by name"))))))
		// Invalid or mislabelled bodies.
		for _, msg := range []amqp.Publishing{
			{ContentType: messages.ContentProtobuf, Type: messages.TypeBatch, Body: []byte(id("\xff\xff no batch"))},
			{ContentType: messages.ContentJSON, ContentEncoding: "gzip", Body: []byte(id("no gzip"))},
			{ContentType: messages.ContentJSON, Body: []byte(strings.Repeat("[", 1000) + id(""))},
			{Body: []byte(id("nothing at all"))},
			// A batch marked as an event, an event marked as a batch, and event IDs that are not UTF-8.
			{ContentType: messages.ContentProtobuf, Type: messages.TypeEvent, Body: protobufTogether([]*footfallv1.Event{event(id("batch"))})[0].Body},
			{ContentType: messages.ContentProtobuf, Type: messages.TypeBatch, Body: encodedEvent(t, event(id("event")))},
			{ContentType: messages.ContentProtobuf, Type: messages.TypeEvent, Body: encodedEvent(t, event(id("\xff\x80")))},
			{ContentType: messages.ContentProtobuf, Type: messages.TypeEvent, Body: encodedEvent(t, event(id(strings.Repeat("\xe9", 200_000))))},
		} {
			invalid(key, msg)
			invalid("any", msg)
		}
	}
	l.awaitBatches(20)
	l.finish()
	l.check(n)
	for shard, st := range n.host.Status() {
		require.Equal(t, messages.ShardActive, st.State)
		require.Equal(t, epochs[shard].Epoch, st.Epoch)
		require.Empty(t, st.LastTick)
		require.Equal(t, footfallv1.ClockMode_CLOCK_MODE_DRIVEN, st.Clock)
	}
	c, err := n.GetCustomer(t.Context(), &footfallv1.GetCustomerRequest{CustomerId: customer})
	require.NoError(t, err)
	require.EqualValues(t, l.extraEvents+1, c.GetLifetime().GetEvents()) // including the one of drainBridge
	t.Logf("%d valid messages and %d invalid ones", l.extraEvents, l.deadLetters)
}

// encodedEvent encodes an event without checking that its strings are UTF-8.
func encodedEvent(t *testing.T, ev *footfallv1.Event) []byte {
	t.Helper()
	b, err := ev.MarshalVT()
	require.NoError(t, err)
	return b
}

// bridgeMessageID returns the ID that the bridge gives to a message with events of a single shard.
func bridgeMessageID(body []byte, shard uint32) []byte {
	sum := sha256.Sum256(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(append([]byte(nil), body...), shard), 0))
	return sum[:16]
}

// publishRefused publishes a message that the broker refuses, and returns the error code.
func publishRefused(t *testing.T, url, exchange, key string, msg amqp.Publishing) int {
	t.Helper()
	ch := newExternalPublisher(t, url).ch
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	require.NoError(t, ch.PublishWithContext(t.Context(), exchange, key, true, false, msg))
	why := <-closed
	require.NotNil(t, why)
	return why.Code
}
