package delivery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"footfall/messages/footfallv1"
)

// target makes the calls of a destination.
type target interface {
	// send returns nil once the destination has the messages, and *refusal if a retry is useless.
	send(ctx context.Context, batch []message) (receipt, error)
}

// receipt has the details of a call, also of a failed one.
type receipt struct {
	// body is the body of the request.
	body []byte
	// retryAfter is the delay that the destination requests.
	retryAfter time.Duration
	// ignored has the addresses that a mail tool has not added to its list.
	ignored []string
}

func (r *receipt) ignores(address string) bool {
	return slices.ContainsFunc(r.ignored, func(other string) bool { return strings.EqualFold(other, address) })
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
type notReceivedError struct {
	reason string
	// throttling: the destination asks for fewer calls, whatever they contain.
	throttling bool
}

func (e *notReceivedError) Error() string { return e.reason }

// mayHaveArrived reports whether the destination may have processed a failed call.
func mayHaveArrived(err error) bool {
	_, certain := errors.AsType[*notReceivedError](err)
	return !certain
}

func isThrottling(err error) bool {
	e, ok := errors.AsType[*notReceivedError](err)
	return ok && e.throttling
}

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

// send implements target for one message.
func (q *queue) send(ctx context.Context, batch []message) (receipt, error) {
	m := batch[0]
	body, err := encodeMessage(m, q.encode)
	if err != nil {
		return receipt{}, &refusal{err.Error()}
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return receipt{body: body}, q.broker.PublishTransition(ctx, m.GetId(), cmp.Or(m.GetAudience(), "all")+"."+m.GetChange(), body)
}
