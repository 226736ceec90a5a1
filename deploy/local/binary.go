package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// programs maps the name of each program that tests run to its package and its output file.
var programs = map[string]struct{ pkg, file string }{
	"footfall":      {"./cmd/footfall", "bin/footfall"},
	"footfall-node": {"./cmd/footfall-node", "bin/footfall-node"},
	"cluster":       {"./deploy/local/cluster", "build/cluster"},
}

// startDir is the initial working directory, which tests may leave later.
var startDir, _ = os.Getwd()

// Checkout returns the absolute path of the repository's root directory.
func Checkout(tb TB) string {
	tb.Helper()
	for dir := startDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if text, err := os.ReadFile(filepath.Join(dir, "go.mod")); err == nil && strings.HasPrefix(string(text), "module footfall\n") {
			return dir
		}
	}
	tb.Fatalf("%s is not inside a checkout of Footfall", startDir)
	return ""
}

// builds caches the result of each program's build for this process.
var builds sync.Map // program name → func() error

// Binary returns the absolute path of an up-to-date build of "footfall", "footfall-node" or
// "cluster". All tests share one build: make builds the programs first and sets FOOTFALL_BUILT=1;
// under a plain go test, the first caller builds the program.
func Binary(tb TB, name string) string {
	tb.Helper()
	program, ok := programs[name]
	if !ok {
		tb.Fatalf("unknown program %q: use footfall, footfall-node or cluster", name)
	}
	root := Checkout(tb)
	file := filepath.Join(root, program.file)
	if os.Getenv("FOOTFALL_BUILT") != "1" {
		build, _ := builds.LoadOrStore(name, sync.OnceValue(func() error { return buildProgram(root, program.pkg, file) }))
		if err := build.(func() error)(); err != nil {
			tb.Fatalf("%v", err)
		}
	}
	// The stat also makes go test discard its cached result when the binary changes.
	if _, err := os.Stat(file); err != nil {
		tb.Fatalf("%v", err)
	}
	return file
}

// BuiltNode returns the value of [NodeOptions.Command] that runs the program footfall-node, with
// further environment variables.
func BuiltNode(tb TB, env ...string) func(configFile string) Command {
	tb.Helper()
	program := Binary(tb, "footfall-node")
	return func(configFile string) Command {
		return Command{Path: program, Args: []string{"--config", configFile}, Env: append(os.Environ(), env...)}
	}
}

// buildProgram runs go build, which does nothing if file is up to date. A lock on the output
// directory keeps concurrent test binaries from linking the same program.
func buildProgram(root, pkg, file string) (err error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	lock, err := os.Open(filepath.Dir(file))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	cmd := exec.CommandContext(context.Background(), "go", "build", "-o", file, pkg)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go build %s: %w; if TensorFlow is missing, run eval \"$(make -s env)\"\n%s", pkg, err, out)
	}
	return nil
}
