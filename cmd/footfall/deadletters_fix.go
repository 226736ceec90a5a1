package main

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
	"footfall/messages"
	"footfall/messages/footfallv1"
)

func (a *app) deadLettersFixCommand() *cobra.Command {
	var file string
	var sets, unsets []string
	cmd := &cobra.Command{
		Use:   "fix ID --set FIELD=VALUE | --file FILE|-",
		Short: "Publish a corrected event instead of a dead letter",
		Long: `Publish a corrected event instead of a dead letter, and delete the dead letter.

For a small correction use --set and --unset. FIELD is the path that the reason names, such as
purchase.lines[0].amount; missing fields and lines are added. VALUE is text, a number, or JSON for an object
or array.

For larger corrections, or if the dead letter is a whole message, save its events to a file
('footfall deadletters show ID --body'), edit them, and use --file.`,
		Example: `  footfall deadletters fix 3-1041-0 --set purchase.lines[0].amount=1.50 --unset purchase.currency
  footfall deadletters show 3-1041-0 --body > event.json && vi event.json
  footfall deadletters fix 3-1041-0 --file event.json`,
		Args: exactArgs("the dead letter ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (file == "") == (len(sets)+len(unsets) == 0) {
				return usagef("set the correction: either --set FIELD=VALUE and --unset FIELD, or --file FILE")
			}
			edits, err := parseEdits(sets, unsets)
			if err != nil {
				return err
			}
			c, err := a.dial()
			if err != nil {
				return err
			}
			var events []*footfallv1.Event
			if file != "" {
				events, err = a.readEvents(file)
			} else {
				events, err = editDeadLetter(cmd.Context(), c, args[0], edits)
			}
			if err != nil {
				return err
			}
			answer, err := c.FixDeadLetter(cmd.Context(), &footfallv1.FixDeadLetterRequest{Id: args[0], Events: events})
			if err != nil {
				return deadLetterError(args[0], err)
			}
			if a.output == "json" {
				return a.printJSON(answer)
			}
			_, err = fmt.Fprintf(a.out, "fixed %s: published %s\n", printable(args[0]), plural(int(answer.GetAccepted()), "event"))
			return err
		},
	}
	cmd.Flags().StringVar(&file, "file", "", "file with the corrected events as JSON: one event, an array, or one per line; - reads standard input")
	cmd.Flags().StringArrayVar(&sets, "set", nil, "set a field of the event; repeat the flag for several fields")
	cmd.Flags().StringArrayVar(&unsets, "unset", nil, "remove a field of the event; repeat the flag for several fields")
	return cmd
}

// readEvents reads all events of a file, or of standard input for "-". It fails at the first invalid one.
func (a *app) readEvents(name string) ([]*footfallv1.Event, error) {
	in := a.in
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
		return nil, fmt.Errorf("%s is larger than %s; publish the events with 'footfall publish' and drop the dead letter", name, size(maxFixFile))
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
		ev, fault := messages.DecodeJSONEvent(raw)
		if fault != nil && len(parts) > 1 {
			return nil, fmt.Errorf("%s: event %d: %w", name, i+1, fault)
		}
		if fault != nil {
			return nil, fmt.Errorf("%s: %w", name, fault)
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
		return nil, fmt.Errorf("%s contains no event to correct (%s); write a new event to a file and use --file", printable(id), letter.GetUnreadable())
	case len(lines) > 1:
		return nil, fmt.Errorf("%s contains %d events; save them with 'footfall deadletters show %s --body > FILE', correct them, and use --file FILE",
			printable(id), len(lines), printable(id))
	}
	raw, err := applyEdits([]byte(lines[0]), edits)
	if err != nil {
		return nil, err
	}
	ev, fault := messages.DecodeJSONEvent(raw)
	if fault != nil {
		return nil, deadLetterError(id, status.Error(codes.InvalidArgument, fault.Error()))
	}
	return []*footfallv1.Event{ev}, nil
}

// maxFixFile bounds the size of a file with corrected events, which is read into memory.
const maxFixFile = 16 << 20
