package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"footfall/cmd/footfall/internal/cli"
	"footfall/cmd/footfall/internal/clitest"
	"footfall/cmd/footfall/root"
	"footfall/messages/footfallv1"
)

// terminal opens a terminal: what a person types is written to keyboard, and the program has the
// screen.
func terminal(t *testing.T) (keyboard, screen *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = keyboard.Close() })
	require.NoError(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	screen, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", n), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = screen.Close() })
	return keyboard, screen
}

// typeAnswer types an answer while do runs with a terminal, and returns what the terminal has
// shown.
func typeAnswer(t *testing.T, answer string, do func(screen *os.File)) string {
	t.Helper()
	keyboard, screen := terminal(t)
	read := make(chan []byte)
	go func() { // the screen is full after a few kilobytes
		var all []byte
		buf := make([]byte, 4096)
		for {
			n, err := keyboard.Read(buf)
			all = append(all, buf[:n]...)
			if err != nil {
				read <- all
				return
			}
		}
	}()
	_, err := keyboard.WriteString(answer)
	require.NoError(t, err)
	do(screen)
	require.NoError(t, screen.Close())
	return string(<-read)
}

// In a terminal, the command asks.
func TestImportAsks(t *testing.T) {
	addr, _ := clitest.StartNode(t, t.TempDir(), footfallv1.ClockMode_CLOCK_MODE_WALL)
	for _, tt := range []struct{ answer, printed, customer string }{
		{"n\n", "nothing was imported", "there is no customer"},
		{"\n", "nothing was imported", "there is no customer"},
		{"y\n", "", ""},
	} {
		var errs bytes.Buffer
		shown := typeAnswer(t, tt.answer, func(screen *os.File) {
			a := cli.New(screen, screen, &errs, func(string) string { return "" })
			root.Run(t.Context(), a, []string{"import", filepath.Join("testdata", "orders.csv"), "--node", addr, "--skipped", filepath.Join(t.TempDir(), "skipped.csv")})
		})
		require.Contains(t, shown, "Import 4 orders? [y/N]")
		require.Contains(t, errs.String(), tt.printed)
		require.Contains(t, footfall(t, "", "customer", "k-1", "--node", addr).err, tt.customer)
	}
}

// In a terminal, a doubt is a numbered question, and the answer is saved for the next export.
func TestImportAsksAboutDoubts(t *testing.T) {
	t.Chdir(t.TempDir())
	s := &shopSession{t: t, dir: "."}
	s.ok(s.export("2025.csv", "1,ann,2025-03-01,10"))
	s.export("2026.csv", "1,ann,2026-03-01,40")
	shown := typeAnswer(t, "7\n2\ny\n", func(screen *os.File) {
		a := cli.New(screen, screen, screen, func(string) string { return "" })
		require.Equal(t, cli.ExitOK, root.Run(t.Context(), a, []string{"import", "2026.csv", "--map", "books.yaml", "--node", s.addr}))
	})
	require.Regexp(t, `(?s)Question: .* 40\.00 .*(Which is right\? \[1-2.*){2}--map 2026-mapping.yaml.*Import 1 order\?`, shown)
	s.hasOrders("ann 2026-03-01 40.00")
	s.ok("import 2026.csv --map 2026-mapping.yaml --yes", "nothing has changed")
}

// What cannot be undone needs a yes in a terminal, but not in scripts. The question names the
// cluster.
func TestEraseAsks(t *testing.T) {
	addr := clitest.Serve(t, clusterToDrain()) // it does not know the call, so that its error shows that the command has gone on
	for _, tt := range []struct {
		answer, flag string
		asks, goesOn bool
	}{
		{"n\n", "--reason=x", true, false},
		{"y\n", "--reason=x", true, true},
		{"", "--yes", false, true},
	} {
		shown := typeAnswer(t, tt.answer, func(screen *os.File) {
			root.Run(t.Context(), cli.New(screen, screen, screen, func(string) string { return "" }), []string{"erase", "900", tt.flag, "--node", addr})
		})
		require.Equal(t, tt.asks, strings.Contains(shown, "Cluster shop: erase customer 900, under all IDs of the person? This cannot be undone. [y/N]"), shown)
		require.Equal(t, tt.goesOn, strings.Contains(shown, "does not support"), shown)
	}
	require.Contains(t, footfall(t, "", "erase", "900", "--node", addr).err, "does not support")
}
