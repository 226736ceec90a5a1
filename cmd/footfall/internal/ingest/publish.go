// Package ingest implements the commands that send events: import, publish and replay.
package ingest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"footfall/behavior"
	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/internal/datasets/eventfile"
	"footfall/messages"
)

// maxShown is the maximum number of events that the output lists.
const maxShown = 1_000

type publishOptions struct {
	broker brokerFlags
	wait   bool
}

// NewPublishCommand returns the command 'footfall publish'.
func NewPublishCommand(app *cli.App) *cobra.Command {
	var opts publishOptions
	cmd := &cobra.Command{
		Use:   "publish FILE|-",
		Short: "Publish events from a file or standard input",
		Long: `Publish events to a node. The input is JSON: one event per line (NDJSON), a sequence of objects, an
array, or {"events": […]}; it may be compressed with gzip or zstd. The command lists invalid events
with their line and exits with 1; valid events are published anyway.

Publishing the same file again changes nothing: events without a producer get one from the content
of the file, and their row as sequence number. If the events are sorted by time, 'footfall replay'
of the same file also changes nothing. Events from standard input or a pipe are sent immediately;
there, the event IDs protect against duplicates.

With --wait the node responds once it has applied the events, and the command lists every other
outcome: repeated (a duplicate), corrected (it replaces an earlier version), held (its order has not
come yet), early (its day has not come yet), refused, or
accepted (the result was not known in time). The guide has all outcomes: docs/reference/events.md.

With --broker the command publishes to RabbitMQ, without a node. Set --shards to write to the stream
of each event's shard; otherwise the nodes route the events. Errors that only a node can find, such
as the wrong currency, then become dead letters (see 'footfall deadletters').`,
		Example: `  footfall publish events.ndjson
  footfall publish corrections.ndjson --wait
  tail -f events.ndjson | footfall publish -
  FOOTFALL_BROKER_PASSWORD=… footfall publish events.ndjson --broker amqp://shop@rabbit:5672/ --shards 64`,
		Args: cli.ExactArgs("the file, or - for standard input,"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runPublish(cmd.Context(), app, &opts, args)
		},
	}
	cmd.Flags().BoolVar(&opts.wait, "wait", false, "wait until the events are applied, and show their outcomes")
	opts.broker.addFlags(cmd.Flags())
	return cmd
}

func runPublish(ctx context.Context, app *cli.App, opts *publishOptions, args []string) error {
	if opts.wait && opts.broker.url != "" {
		return cli.Usagef("--wait needs a node: it cannot be combined with --broker")
	}
	in, producer := app.In, ""
	if args[0] != "-" {
		f, err := os.Open(args[0])
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		if in = f; isRegular(f) {
			if producer, err = eventfile.Producer(f); err != nil {
				return err
			}
		}
	}
	if opts.broker.url != "" {
		return publishToBroker(ctx, app, &opts.broker, in, producer)
	}
	return publishToNode(ctx, app, in, producer, opts.wait)
}

// publishToNode sends events to a node.
func publishToNode(ctx context.Context, app *cli.App, in io.Reader, producer string, wait bool) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	return publish(ctx, app, in, producer, func(o client.PublisherOptions) (*client.Publisher, error) {
		if !wait {
			o.OnResult = nil
		}
		return c.NewPublisher(ctx, o)
	})
}

// isRegular reports whether f can be read twice, unlike a pipe.
func isRegular(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}

// PublishResult is the output of 'footfall publish'.
type PublishResult struct {
	Accepted uint64      `json:"accepted"`
	Rejected []Rejection `json:"rejected"`
	// Omitted counts the rejected events beyond maxShown.
	Omitted int `json:"omitted,omitempty"`
	// Outcomes counts the events by outcome, and Others lists the first accepted events that were
	// not applied. Both need --wait.
	Outcomes map[string]int `json:"outcomes,omitempty"`
	Others   []otherOutcome `json:"others,omitempty"`
}

// otherOutcome is an accepted event whose outcome is not "applied".
type otherOutcome struct {
	Rejection
	Outcome string `json:"outcome"`
}

// Rejection is an invalid event of the input.
type Rejection struct {
	Line    int    `json:"line"`
	EventID string `json:"event_id"`
	Field   string `json:"field"`
	Reason  string `json:"reason"`
}

func (p *PublishResult) reject(r Rejection) {
	if len(p.Rejected) == maxShown {
		p.Omitted++
		return
	}
	p.Rejected = append(p.Rejected, r)
}

func publish(ctx context.Context, app *cli.App, in io.Reader, producer string, newPublisher func(client.PublisherOptions) (*client.Publisher, error)) error {
	result := PublishResult{Rejected: []Rejection{}}
	var refused []client.Rejection // by the node; complete after p.Close
	var others []client.Result     // also complete after p.Close
	outcomes := map[string]int{}
	p, err := newPublisher(client.PublisherOptions{
		OnRejected: func(r client.Rejection) { refused = append(refused, r) },
		OnResult: func(r client.Result) {
			outcomes[r.GetOutcome()]++
			if r.GetOutcome() != behavior.Applied.String() && len(others) < maxShown {
				others = append(others, r)
			}
		},
	})
	if err != nil {
		return err
	}
	var lineOf []int // of each event added to p
	var row uint64   // counts the valid events
	err = func() error {
		for part, err := range eventfile.Rows(eventfile.NotifyIdle(ctx, in, p.Send)) {
			if err != nil {
				return err
			}
			ev, invalid := part.Decode()
			if invalid != nil {
				id, _ := messages.PeekJSONEvent(part.JSON)
				result.reject(Rejection{part.Line, id, invalid.Field, invalid.Reason})
				continue
			}
			lineOf = append(lineOf, part.Line)
			if producer != "" && eventfile.Validate(ev) == nil {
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
		result.reject(Rejection{lineOf[r.Row-1], r.EventID, r.Field, r.Reason})
	}
	if len(outcomes) > 0 {
		result.Outcomes = outcomes
	}
	for _, r := range others {
		if !slices.ContainsFunc(refused, func(f client.Rejection) bool { return f.Row == r.Row }) {
			result.Others = append(result.Others, otherOutcome{Rejection{lineOf[r.Row-1], r.GetEventId(), r.GetField(), r.GetReason()}, r.GetOutcome()})
		}
	}
	result.Accepted = p.Counts().Accepted
	if err != nil && result.Accepted > 0 {
		return fmt.Errorf("%w (%s accepted before; run the command again)", err, format.Plural(int(result.Accepted), "event"))
	}
	if err != nil {
		return err
	}
	return printPublishResult(app, &result)
}

func printPublishResult(app *cli.App, p *PublishResult) error {
	slices.SortStableFunc(p.Rejected, func(a, b Rejection) int { return cmp.Compare(a.Line, b.Line) })
	slices.SortStableFunc(p.Others, func(a, b otherOutcome) int { return cmp.Compare(a.Line, b.Line) })
	if app.Output == "json" {
		if err := app.PrintJSON(p); err != nil {
			return err
		}
	} else {
		for _, r := range p.Rejected {
			reason := messages.FieldError{Field: r.Field, Reason: r.Reason}
			fmt.Fprintf(app.Out, "line %d", r.Line)
			if r.EventID != "" {
				fmt.Fprintf(app.Out, " (%s)", r.EventID)
			}
			fmt.Fprintf(app.Out, ": %s\n", reason.Error())
		}
		if p.Omitted > 0 {
			fmt.Fprintf(app.Out, "and %s more\n", format.Count(p.Omitted))
		}
		for _, o := range p.Others {
			fmt.Fprintf(app.Out, "line %d (%s): %s", o.Line, o.EventID, o.Outcome)
			if reason := (messages.FieldError{Field: o.Field, Reason: o.Reason}); o.Reason != "" {
				fmt.Fprintf(app.Out, ": %s", reason.Error())
			}
			fmt.Fprintln(app.Out)
		}
		fmt.Fprintf(app.Out, "%s accepted, %s rejected\n", format.Count(p.Accepted), format.Count(len(p.Rejected)+p.Omitted))
		if len(p.Outcomes) > 0 {
			var parts []string
			for _, outcome := range slices.Sorted(maps.Keys(p.Outcomes)) {
				parts = append(parts, format.Count(p.Outcomes[outcome])+" "+outcome)
			}
			fmt.Fprintln(app.Out, strings.Join(parts, ", "))
		}
	}
	if len(p.Rejected) > 0 || p.Outcomes[behavior.Refused.String()] > 0 {
		return cli.ErrReported
	}
	return nil
}
