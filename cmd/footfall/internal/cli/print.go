package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
	"golang.org/x/term"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/cmd/footfall/internal/format"
)

// terminalWidth returns the width of w; ok is false if w is not a terminal.
func terminalWidth(w io.Writer) (width int, ok bool) {
	f, isFile := w.(*os.File)
	if !isFile || !term.IsTerminal(int(f.Fd())) {
		return 0, false
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil || width <= 0 {
		width = 80
	}
	return width, true
}

// Width returns the number of characters that fit in a line of the output: COLUMNS if it is set, or
// the width of the terminal. It returns 0 if there is no limit, as for a file.
func (a *App) Width() int {
	if width, err := strconv.Atoi(a.Getenv("COLUMNS")); err == nil && width > 0 {
		return width
	}
	width, _ := terminalWidth(a.Out)
	return width
}

// UseColors reports whether to write colours to w.
func (a *App) UseColors(w io.Writer) bool {
	_, ok := terminalWidth(w)
	return ok && a.Getenv("NO_COLOR") == "" && a.Getenv("TERM") != "dumb"
}

// PrintHeading prints a title above a section.
func (a *App) PrintHeading(title string) { fmt.Fprintf(a.Out, "\n%s\n", text.Bold.Sprint(title)) }

// PrintParagraph prints a text in lines that fit the output, and are short enough to read.
func (a *App) PrintParagraph(paragraph string) {
	const maxWidth = 100
	for line := range strings.Lines(text.WrapSoft(paragraph, min(maxWidth, cmp.Or(a.Width(), maxWidth)))) {
		fmt.Fprintln(a.Out, strings.TrimSpace(line))
	}
}

// PrintJSON prints v as indented JSON.
func (a *App) PrintJSON(v any) error {
	if m, ok := v.(proto.Message); ok {
		raw, err := format.JSON(m)
		if err != nil {
			return err
		}
		v = raw
	}
	enc := json.NewEncoder(a.Out)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// PrintTable prints a table to standard output.
func (a *App) PrintTable(t table.Writer) error {
	_, err := fmt.Fprintln(a.Out, t.Render())
	return err
}

// Ago formats the time since t, such as "3 min ago".
func (a *App) Ago(t *timestamppb.Timestamp) string {
	return format.Duration(max(a.Now().Sub(t.AsTime()), 0)) + " ago"
}
