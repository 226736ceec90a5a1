package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/cmd/footfall/internal/format"
	"footfall/messages/footfallv1"
)

// IsInteractive reports whether both standard input and w are terminals.
func (a *App) IsInteractive(w io.Writer) bool {
	in, ok := a.In.(*os.File)
	if ok {
		_, ok = terminalWidth(in)
	}
	_, shown := terminalWidth(w)
	return ok && shown
}

// Ask asks a question on a terminal, and reports whether the answer is yes.
func (a *App) Ask(ctx context.Context, w io.Writer, question string) (bool, error) {
	line, err := a.Prompt(ctx, w, question+" [y/N]")
	line = strings.ToLower(line)
	return line == "y" || line == "yes", err
}

// Prompt asks a question on a terminal, and returns the line that the user types, without spaces
// around it.
func (a *App) Prompt(ctx context.Context, w io.Writer, question string) (string, error) {
	fmt.Fprintf(w, "%s ", question)
	answer := make(chan string, 1)
	go func() { // ends with the line, or with the process
		line, _ := bufio.NewReader(a.In).ReadString('\n')
		answer <- line
	}()
	select {
	case line := <-answer:
		return strings.TrimSpace(line), nil
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

// ConfirmImport asks whether to import some orders, customers or products, after their preview. It
// returns nil if the command may proceed. Without a terminal it never does.
func (a *App) ConfirmImport(ctx context.Context, n int, noun string) error {
	if a.Output == "json" || !a.IsInteractive(a.Out) {
		fmt.Fprintf(a.Err, "footfall: nothing was imported yet; to import these %ss, run the command again with --yes\n", noun)
		return ErrReported
	}
	yes, err := a.Ask(ctx, a.Out, fmt.Sprintf("\nImport %s?", format.Plural(n, noun)))
	if err == nil && !yes {
		fmt.Fprintln(a.Err, "footfall: nothing was imported")
		err = ErrReported
	}
	return err
}

// Confirmation prompts the user before an irreversible action, unless --yes is set or there is no
// terminal.
type Confirmation struct {
	app *App
	yes bool
}

// AddConfirmFlag adds --yes to a command.
func (a *App) AddConfirmFlag(cmd *cobra.Command) *Confirmation {
	c := &Confirmation{app: a}
	cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "do not prompt for confirmation")
	return c
}

// confirm returns nil if the command may proceed.
func (c *Confirmation) confirm(ctx context.Context, question string) error {
	if c.yes || !c.app.IsInteractive(c.app.Err) {
		return nil
	}
	yes, err := c.app.Ask(ctx, c.app.Err, question)
	if err == nil && !yes {
		fmt.Fprintln(c.app.Err, "footfall: nothing was changed")
		err = ErrReported
	}
	return err
}

// ConfirmInCluster prompts the user, and returns nil if the command may proceed. The prompt names
// the cluster, in case the user has chosen the wrong one.
func (c *Confirmation) ConfirmInCluster(ctx context.Context, node *client.Client, question string) error {
	if c.yes || !c.app.IsInteractive(c.app.Err) {
		return nil
	}
	cluster, err := node.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	return c.confirm(ctx, fmt.Sprintf("Cluster %s: %s", cluster.GetName(), question))
}
