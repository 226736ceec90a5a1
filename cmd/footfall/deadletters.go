package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/messages"
	"footfall/messages/footfallv1"
)

func (a *app) deadlettersCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "deadletters",
		Short: "Inspect and repair events that were rejected after publishing",
		Long: `Inspect and repair dead letters. A dead letter is an event, or a whole message, that was published to
RabbitMQ directly and turned out to be invalid when a node read it. Footfall keeps it, with the invalid
field and the reason, until you do one of three things:

  replay  publish it again unchanged, if the reason no longer applies
  fix     publish a corrected event instead
  drop    delete it

A replayed or fixed event keeps its event_id, so that duplicates are recognized.`,
		Example: `  footfall deadletters list
  footfall deadletters show 3-1041-0
  footfall deadletters fix 3-1041-0 --set purchase.lines[0].amount=1.50
  footfall deadletters replay --all --reason "past the end of the last day"
  footfall deadletters drop 3-1041-0`,
		Args: subcommands(),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.deadLettersListCommand(), a.deadLettersShowCommand(), a.deadLettersFixCommand(), a.deadLettersReplayCommand(), a.deadLettersDropCommand())
	return cmd
}

func (a *app) deadLettersListCommand() *cobra.Command {
	var limit uint32
	var filter deadLetterFilter
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List dead letters, oldest first in each log",
		Example: `  footfall deadletters list --limit 20
  footfall deadletters list --reason purchase.lines --output json`,
		Args: exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			letters, err := c.ListDeadLetters(cmd.Context(), &footfallv1.ListDeadLettersRequest{
				Limit: limit, Reason: filter.reason, CustomerId: filter.customer, Source: filter.source,
			})
			if err != nil {
				return err
			}
			if a.output == "json" {
				return a.printJSON(letters)
			}
			return a.printDeadLetters(letters, filter)
		},
	}
	cmd.Flags().Uint32Var(&limit, "limit", 100, "maximum number of dead letters")
	filter.flags(cmd, "only dead letters ")
	return cmd
}

// deadLetterFilter selects dead letters; an empty field matches all.
type deadLetterFilter struct{ reason, customer, source string }

// flags adds the flags of the filter. prefix begins their help texts.
func (f *deadLetterFilter) flags(cmd *cobra.Command, prefix string) {
	cmd.Flags().StringVar(&f.reason, "reason", "", prefix+"whose field or reason contains this text")
	cmd.Flags().StringVar(&f.customer, "customer", "", prefix+"of this customer")
	cmd.Flags().StringVar(&f.source, "source", "", prefix+"from this stream or queue, such as footfall.events.3")
}

func (a *app) printDeadLetters(letters *footfallv1.ListDeadLettersResponse, filter deadLetterFilter) error {
	if len(letters.GetLetters()) == 0 {
		none := "No dead letters."
		if filter != (deadLetterFilter{}) {
			none = "No dead letters match."
		}
		_, err := fmt.Fprintln(a.out, none)
		return err
	}
	t := newTable("id", "source", "customer", "event", "field", "reason")
	for _, l := range letters.GetLetters() {
		t.AppendRow(table.Row{
			printable(l.GetId()), printable(l.GetSource()), printable(l.GetCustomerId()), printable(l.GetEventId()),
			printable(l.GetField()), printable(oneLine(l.GetReason())),
		})
	}
	if err := a.printTable(t); err != nil {
		return err
	}
	if letters.GetMore() {
		fmt.Fprintln(a.out, "There are more; raise --limit to see them.")
	}
	return nil
}

// printable quotes text with control characters: it comes from publishers, and a terminal would execute it.
func printable(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }) {
		return strconv.Quote(s)
	}
	return s
}

func (a *app) deadLettersShowCommand() *cobra.Command {
	var body bool
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "Show the reason, the source and the content of a dead letter",
		Example: `  footfall deadletters show 3-1041-0
  footfall deadletters show 3-1041-0 --body > event.json`,
		Args: exactArgs("the dead letter ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := a.dial()
			if err != nil {
				return err
			}
			letter, err := c.GetDeadLetter(cmd.Context(), &footfallv1.GetDeadLetterRequest{Id: args[0]})
			switch {
			case err != nil:
				return deadLetterError(args[0], err)
			case body && letter.GetEventsJson() == "":
				_, err := a.out.Write(letter.GetLetter().GetBody())
				return err
			case body:
				_, err := io.WriteString(a.out, letter.GetEventsJson())
				return err
			case a.output == "json":
				return a.printJSON(letter)
			}
			return a.printDeadLetter(letter)
		},
	}
	cmd.Flags().BoolVar(&body, "body", false, "print only its events as JSON, one per line; the raw bytes if it cannot be decoded")
	return cmd
}

// maxDump bounds the hex dump of a body that cannot be decoded.
const maxDump = 1 << 10

func (a *app) printDeadLetter(letter *footfallv1.GetDeadLetterResponse) error {
	l := letter.GetLetter()
	fault := messages.FieldError{Field: l.GetField(), Reason: l.GetReason()}
	fmt.Fprintln(a.out, text.Bold.Sprint("Dead letter "+printable(l.GetId())))
	content := "unknown content type"
	if l.GetContentType() != "" {
		content = printable(strings.TrimSpace(l.GetContentType() + " " + l.GetType()))
	}
	for _, row := range [][2]string{
		{"reason", printable(oneLine(fault.Error()))},
		{"source", printable(l.GetSource())},
		{"customer", printable(l.GetCustomerId())},
		{"event", printable(l.GetEventId())},
		{"body", fmt.Sprintf("%s, %s", size(uint64(len(l.GetBody()))), content)},
	} {
		if row[1] != "" {
			fmt.Fprintf(a.out, "%-8s  %s\n", row[0], row[1])
		}
	}
	fmt.Fprintln(a.out)
	if letter.GetEventsJson() == "" {
		fmt.Fprintf(a.out, "The body cannot be decoded: %s\n", printable(oneLine(letter.GetUnreadable())))
		b := l.GetBody()
		fmt.Fprint(a.out, hex.Dump(b[:min(len(b), maxDump)]))
		if more := len(b) - maxDump; more > 0 {
			fmt.Fprintf(a.out, "and %s more; --body prints all of them\n", plural(more, "byte"))
		}
		return nil
	}
	for line := range strings.Lines(letter.GetEventsJson()) {
		var pretty bytes.Buffer
		if err := json.Indent(&pretty, []byte(strings.TrimSuffix(line, "\n")), "", "  "); err != nil {
			return err
		}
		fmt.Fprintln(a.out, pretty.String())
	}
	return nil
}

// deadLetterError explains an error about one dead letter.
func deadLetterError(id string, err error) error {
	switch s := status.Convert(err); s.Code() {
	case codes.NotFound:
		return fmt.Errorf("no dead letter %s exists; 'footfall deadletters list' lists all", printable(id))
	case codes.InvalidArgument:
		return fmt.Errorf("%s was not published because it is still invalid: %s", printable(id), s.Message())
	default:
		return err
	}
}

// bulkTimeout bounds a call that may process all dead letters.
const bulkTimeout = time.Hour

// deadLetterSelection is the choice between IDs as arguments, and --all with filters.
type deadLetterSelection struct {
	all    bool
	filter deadLetterFilter
}

func (f *deadLetterSelection) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.all, "all", false, "all dead letters")
	f.filter.flags(cmd, "with --all: only dead letters ")
}

func (f *deadLetterSelection) check(ids []string) error {
	switch {
	case f.all && len(ids) > 0:
		return usagef("use either IDs or --all, not both")
	case !f.all && f.filter != deadLetterFilter{}:
		return usagef("--reason, --customer and --source need --all")
	case !f.all && len(ids) == 0:
		return usagef("the dead letter ID is missing; use IDs or --all")
	}
	return nil
}

func (a *app) deadLettersReplayCommand() *cobra.Command {
	var which deadLetterSelection
	cmd := &cobra.Command{
		Use:   "replay ID… | --all",
		Short: "Publish dead letters again, unchanged",
		Long: `Publish dead letters again, unchanged. Use it once their reason no longer applies, for example if the time
of an event was too far in the future. Dead letters that are still invalid are kept and listed with the
reason; the exit code is then 1.`,
		Example: `  footfall deadletters replay 3-1041-0 3-1042-0
  footfall deadletters replay --all --reason "past the end of the last day"`,
		RunE: func(cmd *cobra.Command, ids []string) error {
			if err := which.check(ids); err != nil {
				return err
			}
			c, err := a.dial()
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), bulkTimeout)
			defer cancel()
			answer, err := c.ReplayDeadLetters(ctx, &footfallv1.ReplayDeadLettersRequest{
				Ids: ids, All: which.all, Reason: which.filter.reason, CustomerId: which.filter.customer, Source: which.filter.source,
			})
			if err != nil {
				return err
			}
			if a.output == "json" {
				err = a.printJSON(answer)
			} else {
				a.printRefusals(answer)
				_, err = fmt.Fprintf(a.out, "%s replayed, %s refused\n", count(answer.GetReplayed()), count(answer.GetRefused()))
			}
			if err == nil && answer.GetRefused() > 0 {
				return errReported
			}
			return err
		},
	}
	which.flags(cmd)
	return cmd
}

func (a *app) printRefusals(answer *footfallv1.ReplayDeadLettersResponse) {
	for _, r := range answer.GetRefusals() {
		fault := messages.FieldError{Field: r.GetField(), Reason: r.GetReason()}
		fmt.Fprint(a.out, printable(r.GetId()))
		if r.GetEventId() != "" {
			fmt.Fprintf(a.out, " (%s)", printable(r.GetEventId()))
		}
		fmt.Fprintf(a.out, ": %s\n", printable(oneLine(fault.Error())))
	}
	if more := int(answer.GetRefused()) - len(answer.GetRefusals()); more > 0 {
		fmt.Fprintf(a.out, "and %s more\n", count(more))
	}
}

func (a *app) deadLettersDropCommand() *cobra.Command {
	var which deadLetterSelection
	var yes bool
	cmd := &cobra.Command{
		Use:   "drop ID… | --all --yes",
		Short: "Delete dead letters permanently",
		Example: `  footfall deadletters drop 3-1041-0
  footfall deadletters drop --all --source footfall.unsharded --yes`,
		RunE: func(cmd *cobra.Command, ids []string) error {
			if err := which.check(ids); err != nil {
				return err
			}
			if which.all && !yes {
				return usagef("--all deletes all matching dead letters permanently; check them with 'footfall deadletters list', then add --yes")
			}
			c, err := a.dial()
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), bulkTimeout)
			defer cancel()
			answer, err := c.DropDeadLetters(ctx, &footfallv1.DropDeadLettersRequest{
				Ids: ids, All: which.all, Reason: which.filter.reason, CustomerId: which.filter.customer, Source: which.filter.source,
			})
			if err != nil {
				return err
			}
			if a.output == "json" {
				err = a.printJSON(answer)
			} else {
				for _, id := range answer.GetMissing() {
					fmt.Fprintf(a.out, "%s: no such dead letter\n", printable(id))
				}
				_, err = fmt.Fprintf(a.out, "%s dropped\n", count(answer.GetDropped()))
			}
			if err == nil && len(answer.GetMissing()) > 0 {
				return errReported
			}
			return err
		},
	}
	which.flags(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm --all")
	return cmd
}
