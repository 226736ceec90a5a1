package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/behavior"
	"footfall/internal/datasets/replay"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// maxShown bounds the list of rejected events.
const maxShown = 1_000

func (a *app) publishCommand() *cobra.Command {
	var to brokerFlags
	var wait bool
	cmd := &cobra.Command{
		Use:   "publish FILE|-",
		Short: "Publish events from a file or standard input",
		Long: `Publish events to a node. The input is JSON: one event per line (NDJSON), an array, or {"events": […]}.
The command lists invalid events with their line and exits with 1; valid events are published anyway.

Publishing the same file again changes nothing: events without a producer get one from the content of the
file, and their row as sequence number. If the events are sorted by time, 'footfall replay' of the same file
also changes nothing. Events from standard input or a pipe are sent immediately; there, the event IDs protect
against duplicates.

With --wait the node answers once it has counted the events, and the command lists all that are not simply
applied: repeated (it was there), corrected (it replaces an earlier version), held (its order has not come
yet), too_late (its order is too old to change), early (its day has not come yet), refused, or accepted (the
result was not known in time). The guide has all outcomes: docs/events.md.

With --broker the command publishes to RabbitMQ, without a node. Set --shards to write to the stream of each
event's shard; otherwise the nodes route the events. Errors that only a node can find, such as the wrong
currency, then become dead letters (see 'footfall deadletters').`,
		Example: `  footfall publish events.ndjson
  footfall publish corrections.ndjson --wait
  tail -f events.ndjson | footfall publish -
  FOOTFALL_BROKER_PASSWORD=… footfall publish events.ndjson --broker amqp://shop@rabbit:5672/ --shards 64`,
		Args: exactArgs("the file, or - for standard input,"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if wait && to.url != "" {
				return usagef("--wait needs a node: it cannot be combined with --broker")
			}
			in, producer := a.in, ""
			if args[0] != "-" {
				f, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer func() { _ = f.Close() }()
				if in = f; isRegular(f) {
					if producer, err = fileProducer(cmd.Context(), f); err != nil {
						return err
					}
				}
			}
			if to.url != "" {
				return a.publishToBroker(cmd.Context(), &to, in, producer)
			}
			return a.publishToNode(cmd.Context(), in, producer, wait)
		},
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until the events are counted, and show what became of them")
	to.add(cmd.Flags())
	return cmd
}

// publishToNode sends events to a node.
func (a *app) publishToNode(ctx context.Context, in io.Reader, producer string, wait bool) error {
	c, err := a.dial()
	if err != nil {
		return err
	}
	var cluster *footfallv1.Cluster
	err = replay.Retry(ctx, replay.DefaultRetryTimeout, func(ctx context.Context) (err error) {
		cluster, err = c.GetCluster(ctx, &footfallv1.GetClusterRequest{})
		return err
	})
	// A token for ingest alone may not query the number of shards. Publishing works without it, only slower.
	if err != nil && status.Code(err) != codes.PermissionDenied {
		return err
	}
	if wait {
		return a.publish(ctx, replay.Applying{IngestServiceClient: c}, int(cluster.GetShards()), in, producer)
	}
	return a.publish(ctx, c, int(cluster.GetShards()), in, producer)
}

// isRegular reports whether f can be read twice, unlike a pipe.
func isRegular(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}

// fileProducer returns the producer for the events of a file, and rewinds the file. If the events are sorted by
// time, it is the producer that 'footfall replay' uses, because both commands then number the events equally.
// Otherwise it is another one: a replay sorts the events first, and the same producer and sequence would make
// different events look like duplicates.
func fileProducer(ctx context.Context, f *os.File) (string, error) {
	const digits = 12
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	producer := "file-" + hex.EncodeToString(h.Sum(nil))[:digits]
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return "", err
	}
	if !sortedByTime(ctx, f) {
		producer += "-rows"
	}
	_, err := f.Seek(0, io.SeekStart)
	return producer, err
}

// sortedByTime reports whether the events are sorted by time. It ignores events that cannot be decoded.
func sortedByTime(ctx context.Context, in io.Reader) bool {
	var latest time.Time
	for part, err := range splitEvents(ctx, in, func() {}) {
		if err != nil {
			break // publish reads the file again and reports the error
		}
		var ev struct{ Time string }
		if json.Unmarshal(part.raw, &ev) != nil {
			continue // not an event
		}
		at, err := time.Parse(time.RFC3339Nano, ev.Time) // as lenient as the decoder of events
		if err != nil {
			continue
		}
		if at.Before(latest) {
			return false
		}
		latest = at
	}
	return true
}

// validateIgnoringCurrency checks everything but the currency, which only the node knows. A replay numbers the
// events that pass this check, so publish does the same.
func validateIgnoringCurrency(ev *footfallv1.Event) *messages.FieldError {
	currency := ev.GetRefund().GetCurrency()
	if p := ev.GetPurchase(); p != nil {
		currency = p.GetCurrency()
	}
	return messages.Validator{Currency: currency}.Validate(ev)
}

// published is the output of the command.
type published struct {
	Accepted uint64     `json:"accepted"`
	Rejected []rejected `json:"rejected"`
	// Omitted counts the rejected events that the list does not have.
	Omitted int `json:"omitted,omitempty"`
	// Outcomes counts the events by what became of them, Others lists the first that are accepted, but not simply applied. Only with --wait.
	Outcomes map[string]int `json:"outcomes,omitempty"`
	Others   []other        `json:"others,omitempty"`
}

// other is an accepted event that is not simply applied.
type other struct {
	rejected
	Outcome string `json:"outcome"`
}

type rejected struct {
	Line    int    `json:"line"`
	EventID string `json:"event_id"`
	Field   string `json:"field"`
	Reason  string `json:"reason"`
}

func (p *published) reject(r rejected) {
	if len(p.Rejected) == maxShown {
		p.Omitted++
		return
	}
	p.Rejected = append(p.Rejected, r)
}

func (a *app) publish(ctx context.Context, to replay.Ingest, shards int, in io.Reader, producer string) error {
	result := published{Rejected: []rejected{}}
	var refused []replay.Rejection // by the node; complete after p.Close
	var others []replay.Result     // the same
	outcomes := map[string]int{}
	p := replay.NewPublisher(ctx, to, replay.PublisherOptions{
		Shards:   shards,
		Rejected: func(r replay.Rejection) { refused = append(refused, r) },
		Result: func(r replay.Result) {
			outcomes[r.GetOutcome()]++
			if r.GetOutcome() != behavior.Applied.String() && len(others) < maxShown {
				others = append(others, r)
			}
		},
	})
	var lineOf []int // of each event added to p
	var row uint64   // counts the valid events
	err := func() error {
		for part, err := range splitEvents(ctx, in, p.Send) {
			if err != nil {
				return err
			}
			ev, fault := messages.DecodeJSONEvent(part.raw)
			if fault != nil {
				id, _ := messages.PeekJSONEvent(part.raw)
				result.reject(rejected{part.line, id, fault.Field, fault.Reason})
				continue
			}
			lineOf = append(lineOf, part.line)
			if producer != "" && validateIgnoringCurrency(ev) == nil {
				row++
				if ev.GetProducer() == "" && ev.GetSequence() == 0 {
					ev.Producer, ev.Sequence = producer, row
				}
			}
			if err := p.Add(ev); err != nil {
				return err
			}
		}
		return p.Flush()
	}()
	p.Close()
	if unreadable := len(result.Rejected) + result.Omitted; len(outcomes) > 0 && unreadable > 0 {
		outcomes[behavior.Refused.String()] += unreadable
	}
	for _, r := range refused {
		result.reject(rejected{lineOf[r.Row-1], r.EventID, r.Field, r.Reason})
	}
	if len(outcomes) > 0 {
		result.Outcomes = outcomes
	}
	for _, r := range others {
		if !slices.ContainsFunc(refused, func(f replay.Rejection) bool { return f.Row == r.Row }) {
			result.Others = append(result.Others, other{rejected{lineOf[r.Row-1], r.GetEventId(), r.GetField(), r.GetReason()}, r.GetOutcome()})
		}
	}
	result.Accepted = p.Counts().Accepted
	if err != nil && result.Accepted > 0 {
		return fmt.Errorf("%w (%s accepted before; run the command again)", err, plural(int(result.Accepted), "event"))
	}
	if err != nil {
		return err
	}
	return a.printPublished(&result)
}

func (a *app) printPublished(p *published) error {
	slices.SortStableFunc(p.Rejected, func(a, b rejected) int { return cmp.Compare(a.Line, b.Line) })
	slices.SortStableFunc(p.Others, func(a, b other) int { return cmp.Compare(a.Line, b.Line) })
	if a.output == "json" {
		if err := a.printJSON(p); err != nil {
			return err
		}
	} else {
		for _, r := range p.Rejected {
			fault := messages.FieldError{Field: r.Field, Reason: r.Reason}
			fmt.Fprintf(a.out, "line %d", r.Line)
			if r.EventID != "" {
				fmt.Fprintf(a.out, " (%s)", r.EventID)
			}
			fmt.Fprintf(a.out, ": %s\n", fault.Error())
		}
		if p.Omitted > 0 {
			fmt.Fprintf(a.out, "and %s more\n", count(p.Omitted))
		}
		for _, o := range p.Others {
			fmt.Fprintf(a.out, "line %d (%s): %s", o.Line, o.EventID, o.Outcome)
			if fault := (messages.FieldError{Field: o.Field, Reason: o.Reason}); o.Reason != "" {
				fmt.Fprintf(a.out, ": %s", fault.Error())
			}
			fmt.Fprintln(a.out)
		}
		fmt.Fprintf(a.out, "%s accepted, %s rejected\n", count(p.Accepted), count(len(p.Rejected)+p.Omitted))
		if len(p.Outcomes) > 0 {
			var parts []string
			for _, outcome := range slices.Sorted(maps.Keys(p.Outcomes)) {
				parts = append(parts, count(p.Outcomes[outcome])+" "+outcome)
			}
			fmt.Fprintln(a.out, strings.Join(parts, ", "))
		}
	}
	if len(p.Rejected) > 0 || p.Outcomes[behavior.Refused.String()] > 0 {
		return errReported
	}
	return nil
}

// rawEvent is the JSON of one event and the line on which it begins.
type rawEvent struct {
	raw  []byte
	line int
}

// Limits for what is read into memory at once.
const (
	maxLine = 16 << 20
	maxBody = 256 << 20
)

// splitEvents splits the input into events. If the first line is complete JSON, it reads line by line, so the
// input may have any size; otherwise it reads everything into memory. It calls idle whenever it has to wait for
// input. It yields a malformed line unchanged, and the decoder reports the error.
func splitEvents(ctx context.Context, in io.Reader, idle func()) iter.Seq2[rawEvent, error] {
	return func(yield func(rawEvent, error) bool) {
		r := bufio.NewReaderSize(in, 1<<20)
		first, n, err := firstLine(r)
		if err != nil {
			yield(rawEvent{}, err)
			return
		}
		if !json.Valid(first) {
			splitBody(io.MultiReader(bytes.NewReader(first), r), n, yield)
			return
		}
		for l := range lines(ctx, r, first, n, idle) {
			if l.err != nil {
				yield(rawEvent{}, l.err)
				return
			}
			raw := bytes.TrimSpace(l.text)
			if len(raw) == 0 {
				continue
			}
			events, err := messages.SplitJSONEvents(raw)
			if err != nil {
				events = [][]byte{raw}
			}
			for _, ev := range events {
				if !yield(rawEvent{ev, l.n}, nil) {
					return
				}
			}
		}
	}
}

// splitBody splits a JSON value that spans several lines and begins on the given line.
func splitBody(r io.Reader, line int, yield func(rawEvent, error) bool) {
	body, err := io.ReadAll(io.LimitReader(r, maxBody+1))
	if err == nil && len(body) > maxBody {
		err = fmt.Errorf("the JSON array is larger than %s; write one event per line instead (NDJSON)", size(maxBody))
	}
	var events [][]byte
	if err == nil {
		events, err = messages.SplitJSONEvents(body)
		if framing := (*messages.FramingError)(nil); errors.As(err, &framing) {
			framing.Line += line - 1
		}
	}
	if err != nil {
		yield(rawEvent{}, err)
		return
	}
	rest := body
	for _, ev := range events {
		// Only spaces and commas separate events, so the next occurrence is this event.
		i := bytes.Index(rest, ev)
		line += bytes.Count(rest[:i], []byte{'\n'})
		if !yield(rawEvent{ev, line}, nil) {
			return
		}
		line += bytes.Count(ev, []byte{'\n'})
		rest = rest[i+len(ev):]
	}
}

// firstLine returns the first line that is not blank, and its number.
func firstLine(r *bufio.Reader) (text []byte, n int, err error) {
	for {
		n++
		text, err = readLine(r)
		if text = bytes.TrimPrefix(text, []byte("\xef\xbb\xbf")); len(bytes.TrimSpace(text)) > 0 {
			return text, n, nil
		}
		if errors.Is(err, io.EOF) {
			return nil, n, errors.New("the input contains no events")
		}
		if err != nil {
			return nil, n, err
		}
	}
}

func readLine(r *bufio.Reader) ([]byte, error) {
	var line []byte
	for {
		piece, err := r.ReadSlice('\n')
		line = append(line, piece...)
		if len(line) > maxLine {
			return nil, fmt.Errorf("a line is longer than %s", size(maxLine))
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line, err
		}
	}
}

type line struct {
	text []byte
	n    int
	err  error
}

// lines yields first, which is line n, and all lines after it. It reads ahead in a goroutine and calls idle
// whenever it has to wait for input, so that the caller can send what it has.
func lines(ctx context.Context, r *bufio.Reader, first []byte, n int, idle func()) iter.Seq[line] {
	return func(yield func(line) bool) {
		if !yield(line{first, n, nil}) {
			return
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		next := make(chan line, 1024)
		go func() { // ends with the input, or with the first line after ctx has ended
			defer close(next)
			for n := n + 1; ; n++ {
				text, err := readLine(r)
				l := line{text, n, err}
				if errors.Is(err, io.EOF) {
					l.err = nil
				}
				select {
				case next <- l:
				case <-ctx.Done():
					return
				}
				if err != nil {
					return
				}
			}
		}()
		for {
			var l line
			var ok bool
			select {
			case l, ok = <-next:
			default:
				idle()
				select {
				case l, ok = <-next:
				case <-ctx.Done():
					l, ok = line{err: context.Cause(ctx)}, true
				}
			}
			if !ok || !yield(l) {
				return
			}
		}
	}
}
