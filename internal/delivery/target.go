package delivery

import (
	"cmp"
	"context"
	"errors"
	"time"

	"footfall/messages/footfallv1"
)

// target makes the calls of a destination.
type target interface {
	// send returns nil once the destination has the transition, and *refusal if a retry is useless.
	// retryAfter is the delay that the destination requests.
	send(ctx context.Context, t *footfallv1.Transition) (retryAfter time.Duration, err error)
}

// refusal is a permanent failure of a call.
type refusal struct{ reason string }

func (e *refusal) Error() string { return e.reason }

func isRefusal(err error) bool {
	_, ok := errors.AsType[*refusal](err)
	return ok
}

// notReceivedError is a temporary failure after which the destination certainly does not have the
// transition. After other failures, such as a timeout, it may.
type notReceivedError struct{ reason string }

func (e *notReceivedError) Error() string { return e.reason }

// Broker publishes transitions on RabbitMQ.
type Broker interface {
	// PublishTransition returns nil once the broker has stored the message, or has no queue for it.
	PublishTransition(ctx context.Context, id, key string, body []byte) error
}

// queue sends transitions to the broker of the log.
type queue struct {
	broker Broker
	encode func(*footfallv1.Transition) ([]byte, error)
}

func (q *queue) send(ctx context.Context, t *footfallv1.Transition) (time.Duration, error) {
	body, err := q.encode(t)
	if err != nil {
		return 0, &refusal{err.Error()}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return 0, q.broker.PublishTransition(ctx, t.GetId(), cmp.Or(t.GetAudience(), "all")+"."+t.GetChange(), body)
}
