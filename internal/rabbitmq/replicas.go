package rabbitmq

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	// quorumSize is the number of members that a quorum queue needs to survive the loss of one.
	quorumSize = 3
	// inspectTimeout bounds the inspection of one broker.
	inspectTimeout = 30 * time.Second
)

// BrokerReport says which replicas one broker of the log lacks.
type BrokerReport struct {
	// Addr is host and port of the broker.
	Addr string
	// Err says why the broker could not be inspected. The fields below are empty then.
	Err error
	// Streams are the shards whose streams have no replica on the broker.
	Streams []int
	// Queues are the quorum queues that have fewer than three members, none of them on the broker.
	Queues []string
	// Fix is the shell command that adds the missing replicas, to be run on the broker's machine.
	Fix string
}

// Problem describes what is wrong with the broker and how to fix it; "" if nothing is.
func (r BrokerReport) Problem() string {
	if r.Err != nil {
		return "a broker of log.url is not available: " + r.Err.Error()
	}
	var missing []string
	if n := len(r.Streams); n > 0 {
		missing = append(missing, fmt.Sprintf("%d of the streams", n))
	}
	if missing = append(missing, r.Queues...); len(missing) == 0 {
		return ""
	}
	return fmt.Sprintf("too few replicas: the broker at %s has no replica of %s; on that broker, run: %s", r.Addr, strings.Join(missing, ", "), r.Fix)
}

// InspectBrokers connects to each broker of the log's URL and reports the replicas that it lacks.
// RabbitMQ adds none to a broker that joins a cluster. It changes nothing, and takes at most 30 s.
// Brokers before RabbitMQ 4.0 cannot list their replicas, so only their availability is reported.
func (l *Log) InspectBrokers(ctx context.Context) []BrokerReport {
	ctx, cancel := context.WithTimeoutCause(ctx, inspectTimeout, errNoAnswer)
	defer cancel()
	reports := make([]BrokerReport, len(l.publish.brokers))
	var all sync.WaitGroup
	for i, b := range l.publish.brokers {
		all.Go(func() {
			r, err := l.inspect(ctx, i)
			if _, named := errors.AsType[*ConnectError](err); err != nil && !named {
				err = &ConnectError{Addr: b.addr, Reason: "its replicas cannot be listed", Err: err}
			}
			r.Addr, r.Err = b.addr, err
			reports[i] = r
		})
	}
	all.Wait()
	return reports
}

// inspect inspects one broker on a connection of its own.
func (l *Log) inspect(ctx context.Context, broker int) (r BrokerReport, err error) {
	c := &Conn{o: l.publish.o, brokers: l.publish.brokers}
	c.o.Name = "replicas"
	link, err := c.dial(ctx, broker, failOverTimeout)
	if err != nil {
		return r, err
	}
	defer link.close()
	defer context.AfterFunc(ctx, link.drop)()

	if version, _ := link.conn.Properties["version"].(string); strings.HasPrefix(version, "3.") {
		return r, nil
	}
	node, r, err := l.o.Topology.missingMembers(ctx, c.brokers[broker], c.o)
	if err != nil { // as during an alarm, which has its own alert
		l.log.Debug("the members of the queues cannot be listed", "broker", c.brokers[broker].addr, "reason", err)
		return BrokerReport{}, nil
	}
	r.Fix = l.o.Topology.addReplicasCommand(r, c.brokers[broker].uri.Vhost, node)
	return r, nil
}

// hasNoReplica reports whether a broker refused a consumer because it has no replica of the stream.
func hasNoReplica(err error) bool {
	reply, ok := errors.AsType[*amqp.Error](err)
	return ok && reply.Code == amqp.PreconditionFailed && strings.Contains(reply.Reason, "replica on the local node")
}

// missingMembers returns the name of a broker in its cluster, and the streams and queues that lack
// it as a member.
func (t Topology) missingMembers(ctx context.Context, broker endpoint, o Options) (node string, r BrokerReport, err error) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout/2)
	defer cancel()
	m, err := openManagement(ctx, broker, o)
	if err != nil {
		return "", r, err
	}
	defer m.close()
	for shard := range t.Identity.Shards {
		members, err := m.members(ctx, t.StreamName(shard))
		if err != nil {
			return "", r, err
		}
		if !slices.Contains(members, m.node) {
			r.Streams = append(r.Streams, shard)
		}
	}
	queues := []string{t.UnshardedName(), t.DeadLetterName(), t.TrainingQueue()}
	if t.CopyDeadLetters {
		queues = append(queues, t.DeadLetterCopyName())
	}
	for _, queue := range queues {
		members, err := m.members(ctx, queue)
		if err != nil {
			return "", r, err
		}
		if len(members) < quorumSize && !slices.Contains(members, m.node) {
			r.Queues = append(r.Queues, queue)
		}
	}
	return m.node, r, nil
}

// addReplicasCommand returns the shell command that adds the replicas of a report to a broker.
func (t Topology) addReplicasCommand(r BrokerReport, vhost, node string) string {
	var commands []string
	node = shellWord(node)
	if n := len(r.Streams); n > 0 {
		shards := strings.Trim(fmt.Sprint(r.Streams), "[]")
		if first, last := r.Streams[0], r.Streams[n-1]; n > 2 && last-first == n-1 {
			shards = "$(seq " + strconv.Itoa(first) + " " + strconv.Itoa(last) + ")"
		}
		commands = append(commands, fmt.Sprintf("for s in %s; do rabbitmq-streams add_replica --vhost %s %s.$s %s; done", shards, shellWord(vhost), t.EventsExchange(), node))
	}
	if len(r.Queues) > 0 {
		commands = append(commands, fmt.Sprintf("rabbitmq-queues grow %s all --vhost-pattern %s --queue-pattern %s",
			node, shellWord("^"+regexp.QuoteMeta(vhost)+"$"), shellWord("^"+t.name("[.]"))))
	}
	return strings.Join(commands, "; ")
}

var plainWord = regexp.MustCompile(`^[\w@./-]+$`)

// shellWord quotes a word for a POSIX shell if it needs that.
func shellWord(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
