package deadletters

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages"
	"footfall/messages/footfallv1"
)

type fixOptions struct {
	file   string
	sets   []string
	unsets []string
}

func newFixCommand(app *cli.App) *cobra.Command {
	var opts fixOptions
	cmd := &cobra.Command{
		Use:   "fix ID --set FIELD=VALUE | --file FILE|-",
		Short: "Publish a corrected event instead of a dead letter",
		Long: `Publish a corrected event instead of a dead letter, and delete the dead letter.

For a small correction use --set and --unset. FIELD is the path that the reason names, such as
purchase.lines[0].amount; missing fields and lines are added. VALUE is text, a number, or JSON for
an object or array.

For larger corrections, or if the dead letter is a whole message, save its events to a file
('footfall deadletters show ID --body'), edit them, and use --file.`,
		Example: `  footfall deadletters fix 3-1041-0 --set purchase.lines[0].amount=1.50 --unset purchase.currency
  footfall deadletters show 3-1041-0 --body > event.json && vi event.json
  footfall deadletters fix 3-1041-0 --file event.json`,
		Args: cli.ExactArgs("the dead letter ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return runFix(cmd.Context(), app, &opts, args)
		},
	}
	cmd.Flags().StringVar(&opts.file, "file", "", "file with the corrected events as JSON: one event, an array, or one per line; - reads standard input")
	cmd.Flags().StringArrayVar(&opts.sets, "set", nil, "set a field of the event; repeat the flag for several fields")
	cmd.Flags().StringArrayVar(&opts.unsets, "unset", nil, "remove a field of the event; repeat the flag for several fields")
	return cmd
}

func runFix(ctx context.Context, app *cli.App, opts *fixOptions, args []string) error {
	if (opts.file == "") == (len(opts.sets)+len(opts.unsets) == 0) {
		return cli.Usagef("set the correction: either --set FIELD=VALUE and --unset FIELD, or --file FILE")
	}
	edits, err := parseEdits(opts.sets, opts.unsets)
	if err != nil {
		return err
	}
	c, err := app.Dial()
	if err != nil {
		return err
	}
	var events []*footfallv1.Event
	if opts.file != "" {
		events, err = readEvents(app, opts.file)
	} else {
		events, err = editDeadLetter(ctx, c, args[0], edits)
	}
	if err != nil {
		return err
	}
	response, err := c.FixDeadLetter(ctx, &footfallv1.FixDeadLetterRequest{Id: args[0], Events: events})
	if err != nil {
		return deadLetterError(args[0], err)
	}
	if app.Output == "json" {
		return app.PrintJSON(response)
	}
	_, err = fmt.Fprintf(app.Out, "fixed %s: published %s\n", format.Printable(args[0]), format.Plural(int(response.GetAccepted()), "event"))
	return err
}

// readEvents reads all events of a file, or of standard input for "-". It fails at the first
// invalid one.
func readEvents(app *cli.App, name string) ([]*footfallv1.Event, error) {
	in := app.In
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }() // it was only read
		in = f
	}
	body, err := io.ReadAll(io.LimitReader(in, maxFixFile+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	case len(body) > maxFixFile:
		return nil, fmt.Errorf("%s is larger than %s; publish the events with 'footfall publish' and drop the dead letter", name, format.Bytes(maxFixFile))
	}
	parts, err := messages.SplitJSONEvents(body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if len(parts) == 0 {
		return nil, fmt.Errorf("%s contains no events", name)
	}
	events := make([]*footfallv1.Event, len(parts))
	for i, raw := range parts {
		ev, invalid := messages.DecodeJSONEvent(raw)
		if invalid != nil && len(parts) > 1 {
			return nil, fmt.Errorf("%s: event %d: %w", name, i+1, invalid)
		}
		if invalid != nil {
			return nil, fmt.Errorf("%s: %w", name, invalid)
		}
		events[i] = ev
	}
	return events, nil
}

// editDeadLetter returns the event of a dead letter with the corrections applied.
func editDeadLetter(ctx context.Context, c *client.Client, id string, edits []edit) ([]*footfallv1.Event, error) {
	letter, err := c.GetDeadLetter(ctx, &footfallv1.GetDeadLetterRequest{Id: id})
	if err != nil {
		return nil, deadLetterError(id, err)
	}
	lines := strings.Split(strings.TrimSpace(letter.GetEventsJson()), "\n")
	switch {
	case letter.GetEventsJson() == "":
		return nil, fmt.Errorf("%s contains no event to correct (%s); write a new event to a file and use --file", format.Printable(id), letter.GetUnreadable())
	case len(lines) > 1:
		return nil, fmt.Errorf("%s contains %d events; save them with 'footfall deadletters show %s --body > FILE', correct them, and use --file FILE",
			format.Printable(id), len(lines), format.Printable(id))
	}
	raw, err := applyEdits([]byte(lines[0]), edits)
	if err != nil {
		return nil, err
	}
	ev, invalid := messages.DecodeJSONEvent(raw)
	if invalid != nil {
		return nil, deadLetterError(id, status.Error(codes.InvalidArgument, invalid.Error()))
	}
	return []*footfallv1.Event{ev}, nil
}

// maxFixFile bounds the size of a file with corrected events, which is read into memory.
const maxFixFile = 16 << 20
