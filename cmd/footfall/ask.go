package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"footfall/client"
	"footfall/messages/footfallv1"
)

// asks reports whether somebody can answer a question that is written to w.
func (a *app) asks(w io.Writer) bool {
	in, ok := a.in.(*os.File)
	if ok {
		_, ok = terminalWidth(in)
	}
	_, shown := terminalWidth(w)
	return ok && shown
}

// ask asks a question on a terminal, and reports whether the answer is yes.
func (a *app) ask(ctx context.Context, w io.Writer, question string) (bool, error) {
	fmt.Fprintf(w, "%s [y/N] ", question)
	answer := make(chan string, 1)
	go func() { // ends with the line, or with the process
		line, _ := bufio.NewReader(a.in).ReadString('\n')
		answer <- line
	}()
	select {
	case line := <-answer:
		line = strings.ToLower(strings.TrimSpace(line))
		return line == "y" || line == "yes", nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

// confirmation asks people before a command does what cannot be undone. Scripts are not asked.
type confirmation struct {
	app *app
	yes bool
}

func (a *app) confirmation(cmd *cobra.Command) *confirmation {
	c := &confirmation{app: a}
	cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "do not ask")
	return c
}

// confirm returns nil if the command may go on.
func (c *confirmation) confirm(ctx context.Context, question string) error {
	if c.yes || !c.app.asks(c.app.err) {
		return nil
	}
	yes, err := c.app.ask(ctx, c.app.err, question)
	if err == nil && !yes {
		fmt.Fprintln(c.app.err, "footfall: nothing was changed")
		err = errReported
	}
	return err
}

// confirmIn adds the name of the cluster to the question, since people may have chosen the wrong one.
func (c *confirmation) confirmIn(ctx context.Context, node *client.Client, question string) error {
	if c.yes || !c.app.asks(c.app.err) {
		return nil
	}
	cluster, err := node.GetCluster(ctx, &footfallv1.GetClusterRequest{})
	if err != nil {
		return err
	}
	return c.confirm(ctx, fmt.Sprintf("Cluster %s: %s", cluster.GetName(), question))
}
