package rabbitmq

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	amqp10 "github.com/Azure/go-amqp"
)

// management asks a broker for the members of queues. RabbitMQ 4.0 and newer answer such requests
// over AMQP 1.0, on the usual port and without a plugin.
type management struct {
	// node is the broker's name in its cluster: "rabbit@host".
	node     string
	conn     *amqp10.Conn
	requests *amqp10.Sender
	answers  *amqp10.Receiver
}

const managementAddress = "/management"

// openManagement connects to a broker with the credentials of its other connections.
func openManagement(ctx context.Context, broker endpoint, o Options) (_ *management, err error) {
	uri := broker.uri
	options := &amqp10.ConnOptions{
		HostName: "vhost:" + uri.Vhost, SASLType: amqp10.SASLTypePlain(uri.Username, uri.Password),
		Properties: map[string]any{"connection_name": o.Client + " " + o.Name},
	}
	if slices.ContainsFunc(uri.AuthMechanism, func(m string) bool { return strings.EqualFold(m, "external") }) {
		options.SASLType = amqp10.SASLTypeExternal("")
	}
	if uri.Scheme == "amqps" {
		files := cmp.Or(o.Files, TLSFiles{CA: uri.CACertFile, Cert: uri.CertFile, Key: uri.KeyFile})
		if options.TLSConfig, err = files.Config(); err != nil {
			return nil, err
		}
		options.TLSConfig.ServerName = cmp.Or(uri.ServerName, uri.Host)
	}
	m := &management{}
	if m.conn, err = amqp10.Dial(ctx, uri.Scheme+"://"+broker.addr, options); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			m.close()
		}
	}()
	if m.node, _ = m.conn.Properties()["node"].(string); m.node == "" {
		return nil, errors.New("the broker does not tell its name")
	}
	session, err := m.conn.NewSession(ctx, nil)
	if err != nil {
		return nil, err
	}
	// The broker requires two links with the same name and exactly these settings.
	const name = "management"
	paired := map[string]any{"paired": true}
	settled, first := amqp10.SenderSettleModeSettled.Ptr(), amqp10.ReceiverSettleModeFirst.Ptr()
	// It also ends the session if a request arrives before the credit for its answer. So the
	// receiver comes first, and has credit for all answers.
	if m.answers, err = session.NewReceiver(ctx, managementAddress, &amqp10.ReceiverOptions{
		Name: name, Properties: paired, TargetAddress: managementAddress, SettlementMode: first, RequestedSenderSettleMode: settled,
		Credit: 4 * maxChannels,
	}); err != nil {
		return nil, err
	}
	m.requests, err = session.NewSender(ctx, managementAddress, &amqp10.SenderOptions{
		Name: name, Properties: paired, SourceAddress: managementAddress, SettlementMode: settled, RequestedReceiverSettleMode: first,
	})
	return m, err
}

// members returns the names of the brokers that have a replica of a stream or a quorum queue.
func (m *management) members(ctx context.Context, queue string) ([]string, error) {
	request := &amqp10.Message{
		Properties: &amqp10.MessageProperties{MessageID: queue, Subject: new("GET"), To: new("/queues/" + url.PathEscape(queue)), ReplyTo: new("$me")},
		Value:      amqp10.Null{},
	}
	if err := m.requests.Send(ctx, request, nil); err != nil {
		return nil, err
	}
	answer, err := m.answers.Receive(ctx, nil)
	if err != nil {
		return nil, err
	}
	fields, _ := answer.Value.(map[string]any)
	members, ok := fields["replicas"].([]string)
	if !ok {
		return nil, fmt.Errorf("queue %s: %v", queue, answer.Value)
	}
	return members, nil
}

func (m *management) close() { _ = m.conn.Close() } // read-only
