// Package deadletters implements 'footfall deadletters'.
package deadletters

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

// NewCommand returns the command 'footfall deadletters'.
func NewCommand(app *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "deadletters",
		Short: "Inspect and repair events that were rejected after publishing",
		Long: `Inspect and repair dead letters. A dead letter is an event, or a whole message, that was published
to RabbitMQ directly and turned out to be invalid when a node read it. Footfall keeps it, with the
invalid field and the reason, until you do one of three things:

  replay  publish it again unchanged, if the reason no longer applies
  fix     publish a corrected event instead
  drop    delete it

A replayed or fixed event keeps its event_id, so that duplicates are recognized.`,
		Example: `  footfall deadletters list
  footfall deadletters show 3-1041-0
  footfall deadletters fix 3-1041-0 --set purchase.lines[0].amount=1.50
  footfall deadletters replay --all --reason "past the end of the last day"
  footfall deadletters drop 3-1041-0`,
		Args: cli.SubcommandsOnly(),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newListCommand(app), newShowCommand(app), newFixCommand(app), newReplayCommand(app), newDropCommand(app))
	return cmd
}

type listOptions struct {
	limit  uint32
	filter letterFilter
}

func newListCommand(app *cli.App) *cobra.Command {
	var opts listOptions
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List dead letters, oldest first in each log",
		Example: `  footfall deadletters list --limit 20
  footfall deadletters list --reason purchase.lines --output json`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runList(cmd.Context(), app, &opts)
		},
	}
	cmd.Flags().Uint32Var(&opts.limit, "limit", 100, "maximum number of dead letters")
	opts.filter.addFlags(cmd, "only dead letters ")
	return cmd
}

func runList(ctx context.Context, app *cli.App, opts *listOptions) error {
	request := &footfallv1.ListDeadLettersRequest{
		Limit: opts.limit, Reason: opts.filter.reason, CustomerId: opts.filter.customer, Source: opts.filter.source,
	}
	return cli.Call(ctx, app, (*client.Client).ListDeadLetters, request, func(letters *footfallv1.ListDeadLettersResponse) error {
		return printDeadLetters(app, letters, opts.filter)
	})
}

// letterFilter selects dead letters; an empty field matches all.
type letterFilter struct{ reason, customer, source string }

// addFlags adds the flags of the filter. prefix begins their help texts.
func (f *letterFilter) addFlags(cmd *cobra.Command, prefix string) {
	cmd.Flags().StringVar(&f.reason, "reason", "", prefix+"whose field or reason contains this text")
	cmd.Flags().StringVar(&f.customer, "customer", "", prefix+"of this customer")
	cmd.Flags().StringVar(&f.source, "source", "", prefix+"from this stream or queue, such as footfall.events.3")
}

func printDeadLetters(app *cli.App, letters *footfallv1.ListDeadLettersResponse, filter letterFilter) error {
	if len(letters.GetLetters()) == 0 {
		none := "No dead letters."
		if filter != (letterFilter{}) {
			none = "No dead letters match."
		}
		_, err := fmt.Fprintln(app.Out, none)
		return err
	}
	t := format.NewTable("id", "source", "customer", "event", "field", "reason")
	for _, l := range letters.GetLetters() {
		t.AppendRow(table.Row{
			format.Printable(l.GetId()), format.Printable(l.GetSource()), format.Printable(l.GetCustomerId()), format.Printable(l.GetEventId()),
			format.Printable(l.GetField()), format.Printable(format.OneLine(l.GetReason())),
		})
	}
	if err := app.PrintTable(t); err != nil {
		return err
	}
	if letters.GetMore() {
		fmt.Fprintln(app.Out, "There are more; raise --limit to see them.")
	}
	return nil
}

type showOptions struct {
	body bool
}

func newShowCommand(app *cli.App) *cobra.Command {
	var opts showOptions
	cmd := &cobra.Command{
		Use:   "show ID",
		Short: "Show the reason, the source and the content of a dead letter",
		Example: `  footfall deadletters show 3-1041-0
  footfall deadletters show 3-1041-0 --body > event.json`,
		Args: cli.ExactArgs("the dead letter ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runShow(cmd.Context(), app, &opts, args)
		},
	}
	cmd.Flags().BoolVar(&opts.body, "body", false, "print only its events as JSON, one per line; the raw bytes if it cannot be decoded")
	return cmd
}

func runShow(ctx context.Context, app *cli.App, opts *showOptions, args []string) error {
	c, err := app.Dial()
	if err != nil {
		return err
	}
	letter, err := c.GetDeadLetter(ctx, &footfallv1.GetDeadLetterRequest{Id: args[0]})
	switch {
	case err != nil:
		return deadLetterError(args[0], err)
	case opts.body && letter.GetEventsJson() == "":
		_, err := app.Out.Write(letter.GetLetter().GetBody())
		return err
	case opts.body:
		_, err := io.WriteString(app.Out, letter.GetEventsJson())
		return err
	case app.Output == "json":
		return app.PrintJSON(letter)
	}
	return printDeadLetter(app, letter)
}

// maxDump is the maximum number of bytes in the hex dump of an undecodable body.
const maxDump = 1 << 10

func printDeadLetter(app *cli.App, letter *footfallv1.GetDeadLetterResponse) error {
	l := letter.GetLetter()
	reason := messages.FieldError{Field: l.GetField(), Reason: l.GetReason()}
	fmt.Fprintln(app.Out, text.Bold.Sprint("Dead letter "+format.Printable(l.GetId())))
	content := "unknown content type"
	if l.GetContentType() != "" {
		content = format.Printable(strings.TrimSpace(l.GetContentType() + " " + l.GetType()))
	}
	for _, row := range [][2]string{
		{"reason", format.Printable(format.OneLine(reason.Error()))},
		{"source", format.Printable(l.GetSource())},
		{"customer", format.Printable(l.GetCustomerId())},
		{"event", format.Printable(l.GetEventId())},
		{"body", fmt.Sprintf("%s, %s", format.Bytes(uint64(len(l.GetBody()))), content)},
	} {
		if row[1] != "" {
			fmt.Fprintf(app.Out, "%-8s  %s\n", row[0], row[1])
		}
	}
	fmt.Fprintln(app.Out)
	if letter.GetEventsJson() == "" {
		fmt.Fprintf(app.Out, "The body cannot be decoded: %s\n", format.Printable(format.OneLine(letter.GetUnreadable())))
		b := l.GetBody()
		fmt.Fprint(app.Out, hex.Dump(b[:min(len(b), maxDump)]))
		if more := len(b) - maxDump; more > 0 {
			fmt.Fprintf(app.Out, "and %s more; --body prints all of them\n", format.Plural(more, "byte"))
		}
		return nil
	}
	for line := range strings.Lines(letter.GetEventsJson()) {
		var pretty bytes.Buffer
		if err := json.Indent(&pretty, []byte(strings.TrimSuffix(line, "\n")), "", "  "); err != nil {
			return err
		}
		fmt.Fprintln(app.Out, pretty.String())
	}
	return nil
}

// deadLetterError explains an error about one dead letter.
func deadLetterError(id string, err error) error {
	switch s := status.Convert(err); s.Code() {
	case codes.NotFound:
		return fmt.Errorf("no dead letter %s exists; 'footfall deadletters list' lists all", format.Printable(id))
	case codes.InvalidArgument:
		return fmt.Errorf("%s was not published because it is still invalid: %s", format.Printable(id), s.Message())
	default:
		return err
	}
}

// bulkTimeout limits a call that may process all dead letters.
const bulkTimeout = time.Hour

// letterSelection selects dead letters either by ID, or with --all and filters.
type letterSelection struct {
	all    bool
	filter letterFilter
}

func (f *letterSelection) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.all, "all", false, "all dead letters")
	f.filter.addFlags(cmd, "with --all: only dead letters ")
}

func (f *letterSelection) validate(ids []string) error {
	switch {
	case f.all && len(ids) > 0:
		return cli.Usagef("use either IDs or --all, not both")
	case !f.all && f.filter != letterFilter{}:
		return cli.Usagef("--reason, --customer and --source need --all")
	case !f.all && len(ids) == 0:
		return cli.Usagef("the dead letter ID is missing; use IDs or --all")
	}
	return nil
}

func newReplayCommand(app *cli.App) *cobra.Command {
	var opts letterSelection
	cmd := &cobra.Command{
		Use:   "replay ID… | --all",
		Short: "Publish dead letters again, unchanged",
		Long: `Publish dead letters again, unchanged. Use it once their reason no longer applies, for example if
the time of an event was too far in the future. Dead letters that are still invalid are kept and
listed with the reason; the exit code is then 1.`,
		Example: `  footfall deadletters replay 3-1041-0 3-1042-0
  footfall deadletters replay --all --reason "past the end of the last day"`,
		RunE: func(cmd *cobra.Command, ids []string) error {
			return runReplay(cmd.Context(), app, &opts, ids)
		},
	}
	opts.addFlags(cmd)
	return cmd
}

func runReplay(ctx context.Context, app *cli.App, opts *letterSelection, ids []string) error {
	if err := opts.validate(ids); err != nil {
		return err
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, bulkTimeout)
	defer cancel()
	response, err := c.ReplayDeadLetters(ctx, &footfallv1.ReplayDeadLettersRequest{
		Ids: ids, All: opts.all, Reason: opts.filter.reason, CustomerId: opts.filter.customer, Source: opts.filter.source,
	})
	if err != nil {
		return err
	}
	if app.Output == "json" {
		err = app.PrintJSON(response)
	} else {
		printRefusals(app, response)
		_, err = fmt.Fprintf(app.Out, "%s replayed, %s refused\n", format.Count(response.GetReplayed()), format.Count(response.GetRefused()))
	}
	if err == nil && response.GetRefused() > 0 {
		return cli.ErrReported
	}
	return err
}

func printRefusals(app *cli.App, response *footfallv1.ReplayDeadLettersResponse) {
	for _, r := range response.GetRefusals() {
		reason := messages.FieldError{Field: r.GetField(), Reason: r.GetReason()}
		fmt.Fprint(app.Out, format.Printable(r.GetId()))
		if r.GetEventId() != "" {
			fmt.Fprintf(app.Out, " (%s)", format.Printable(r.GetEventId()))
		}
		fmt.Fprintf(app.Out, ": %s\n", format.Printable(format.OneLine(reason.Error())))
	}
	if more := int(response.GetRefused()) - len(response.GetRefusals()); more > 0 {
		fmt.Fprintf(app.Out, "and %s more\n", format.Count(more))
	}
}

type dropOptions struct {
	selection letterSelection
	yes       bool
}

func newDropCommand(app *cli.App) *cobra.Command {
	var opts dropOptions
	cmd := &cobra.Command{
		Use:   "drop ID… | --all --yes",
		Short: "Delete dead letters permanently",
		Example: `  footfall deadletters drop 3-1041-0
  footfall deadletters drop --all --source footfall.unsharded --yes`,
		RunE: func(cmd *cobra.Command, ids []string) error {
			return runDrop(cmd.Context(), app, &opts, ids)
		},
	}
	opts.selection.addFlags(cmd)
	cmd.Flags().BoolVar(&opts.yes, "yes", false, "confirm --all")
	return cmd
}

func runDrop(ctx context.Context, app *cli.App, opts *dropOptions, ids []string) error {
	if err := opts.selection.validate(ids); err != nil {
		return err
	}
	if opts.selection.all && !opts.yes {
		return cli.Usagef("--all deletes all matching dead letters permanently; check them with 'footfall deadletters list', then add --yes")
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, bulkTimeout)
	defer cancel()
	response, err := c.DropDeadLetters(ctx, &footfallv1.DropDeadLettersRequest{
		Ids: ids, All: opts.selection.all, Reason: opts.selection.filter.reason, CustomerId: opts.selection.filter.customer, Source: opts.selection.filter.source,
	})
	if err != nil {
		return err
	}
	if app.Output == "json" {
		err = app.PrintJSON(response)
	} else {
		for _, id := range response.GetMissing() {
			fmt.Fprintf(app.Out, "%s: no such dead letter\n", format.Printable(id))
		}
		_, err = fmt.Fprintf(app.Out, "%s dropped\n", format.Count(response.GetDropped()))
	}
	if err == nil && len(response.GetMissing()) > 0 {
		return cli.ErrReported
	}
	return err
}
