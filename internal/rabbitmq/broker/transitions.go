package broker

import (
	"context"
	"errors"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"footfall/internal/rabbitmq"
)

// PublishTransition publishes a transition and returns nil once the broker has stored it, or has no
// queue bound for its key. After an error it may or may not be stored, and the caller should retry
// with the same ID.
func (b *Broker) PublishTransition(ctx context.Context, id, key string, body []byte) error {
	return b.publish(ctx, b.topology.TransitionsExchange(), "transition", id, key, body)
}

// PublishModelNews publishes a message about models, as PublishTransition publishes a transition.
func (b *Broker) PublishModelNews(ctx context.Context, id, key string, body []byte) error {
	return b.publish(ctx, b.topology.ModelsExchange(), key, id, key, body)
}

func (b *Broker) publish(ctx context.Context, exchange, kind, id, key string, body []byte) error {
	c, err := b.transitions.Publish(ctx, exchange, key, amqp.Publishing{
		MessageId: id, Type: kind, ContentType: "application/json", Timestamp: time.Now(), Body: body,
	})
	if err != nil {
		return err
	}
	err = c.Wait(ctx)
	if _, returned := errors.AsType[*rabbitmq.ReturnedError](err); returned {
		return nil
	}
	return err
}
