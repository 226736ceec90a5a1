package broker

import (
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"footfall/deploy/local"
	"footfall/messages"
)

// A transition is published once the queue has it. Without a queue nobody wants it.
func TestPublishTransition(t *testing.T) {
	server := local.TestBroker(t, local.BrokerOptions{})
	b, err := Open(t.Context(), Options{
		URL: server.URL(), Node: "n1", Identity: messages.Identity{Shards: 1, Timezone: "UTC", Currency: "USD"}, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()); require.NoError(t, b.Log().Close()) })
	require.NoError(t, b.PublishTransition(t.Context(), "t0", "about_to_leave.entered", []byte("{}")))

	conn, err := amqp.Dial(server.URL())
	require.NoError(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	require.NoError(t, err)
	_, err = ch.QueueDeclare("crm", true, false, false, false, amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum})
	require.NoError(t, err)
	require.NoError(t, ch.QueueBind("crm", "*.entered", "footfall.transitions", false, nil))
	require.NoError(t, b.PublishTransition(t.Context(), "t1", "about_to_leave.entered", []byte(`{"id":"t1"}`)))
	require.NoError(t, b.PublishTransition(t.Context(), "t2", "about_to_leave.left", []byte(`{"id":"t2"}`)))
	d, ok, err := ch.Get("crm", true)
	require.NoError(t, err)
	require.True(t, ok)
	require.Equal(t, "t1", d.MessageId)
	require.Equal(t, "about_to_leave.entered", d.RoutingKey)
	require.JSONEq(t, `{"id":"t1"}`, string(d.Body))
	_, ok, err = ch.Get("crm", true)
	require.NoError(t, err)
	require.False(t, ok)
}
