package uploads

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"footfall/client"
	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/tables"
	"footfall/internal/imports"
)

// workerFlag is the only argument of a worker. A binary that does not call [WorkerMain] refuses it.
const workerFlag = "--upload-worker"

// request is a line on the worker's stdin. It has everything that a new worker needs.
type request struct {
	Dir         string
	Files       []string
	Token       string
	MaxUnpacked int64
	Settings    settings
	// Base is the mapping in the last reply, and Question its preview's doubt that Change answers.
	Base, Question string

	// Change applies first. Then Run imports the files.
	Change Change
	Run    bool
	// Undo is the ID of an import to take back instead.
	Undo string
}

// settings are the user's choices so far.
type settings struct {
	Kind string
	// Mapping is YAML or the name of a ready mapping; empty proposes one.
	Mapping string
	AsOf    string
	// WithdrawMissing applies only to the request that asks for it.
	WithdrawMissing bool
}

// reply is a line on the worker's stdout. Replies with Progress precede the last one.
type reply struct {
	Progress *imports.Progress `json:",omitempty"`
	Error    string
	Settings settings
	// Base is the mapping in YAML to which changes of columns apply.
	Base    string
	Outcome Outcome
}

// WorkerMain serves the node's requests and exits, if a node has started this process as a worker.
// Otherwise it does nothing. A binary whose node accepts uploads must call it first.
func WorkerMain() {
	if len(os.Args) != 2 || os.Args[1] != workerFlag {
		return
	}
	// If the machine runs out of memory, the kernel should kill this process and not the node.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // the node also watches it
	requests := make(chan request)
	go func() {
		for d := json.NewDecoder(os.Stdin); ; {
			var r request
			if d.Decode(&r) != nil {
				os.Exit(0) // the node is gone
			}
			requests <- r
		}
	}()
	j := &job{out: json.NewEncoder(os.Stdout)}
	for r := range requests {
		outcome, err := j.handle(context.Background(), r)
		last := reply{Settings: j.settings, Outcome: outcome}
		if err != nil {
			last = reply{Error: explain(err)}
		} else if j.open != nil {
			last.Base = string(j.open.BaseMapping().YAML())
		}
		j.send(last)
	}
}

// explain returns the text of an error for the user.
func explain(err error) string {
	if isDiskFull(err) {
		return errDiskFull.Error()
	}
	if errors.Is(err, tables.ErrTooLarge) {
		return fmt.Sprintf("%v. The limit of uploads is %d times limits.max_upload; you can also %s", err, unpackFactor, useCommand)
	}
	if call, ok := errors.AsType[interface {
		error
		GRPCStatus() *status.Status
	}](err); ok {
		return strings.Replace(err.Error(), call.Error(), call.GRPCStatus().Message(), 1)
	}
	return err.Error()
}

// job is the state of a worker process.
type job struct {
	out    *json.Encoder
	client *client.Client
	// open is nil, or the files as settings reads them.
	open     *imports.Import
	settings settings
}

func (j *job) send(r reply) {
	if err := j.out.Encode(r); err != nil {
		panic(err) // the node is gone, or the reply has no JSON form
	}
}

func (j *job) progress(p imports.Progress) { j.send(reply{Progress: &p}) }

// dial connects to the node through the socket that it has passed as the first extra file.
func (j *job) dial(token string) error {
	conn, err := net.FileConn(os.NewFile(3, "node"))
	if err != nil {
		return err
	}
	j.client, err = client.Dial("127.0.0.1:0", client.Options{Token: token, DialOptions: []grpc.DialOption{
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return conn, nil }),
		grpc.WithIdleTimeout(0), // there is no second connection
	}})
	return err
}

func (j *job) handle(ctx context.Context, r request) (Outcome, error) {
	if j.client == nil {
		if err := j.dial(r.Token); err != nil {
			return Outcome{}, err
		}
	}
	if r.Undo != "" {
		undone, err := imports.Undo(ctx, j.client, r.Undo, j.progress)
		return Outcome{Undone: undone}, err
	}
	next, err := r.nextSettings()
	if err != nil {
		return Outcome{}, err
	}
	if j.open == nil || next != j.settings {
		if err := j.reopen(ctx, r, next); err != nil {
			return Outcome{}, err
		}
	}
	if c := r.Change; c.Doubt > 0 {
		if doubts := j.open.Preview().Doubts; c.Doubt > len(doubts) || r.Question != doubts[c.Doubt-1].Question {
			return j.preview(), nil // the cluster has changed, and with it the questions
		}
		if err := j.open.Answer(ctx, c.Doubt-1, c.Reading-1); err != nil {
			return Outcome{}, err
		}
		j.settings.Mapping = string(j.open.BaseMapping().YAML())
	}
	outcome := j.preview()
	if !r.Run || outcome.Preview.Problem != "" || len(outcome.Preview.Doubts) > 0 {
		return outcome, nil
	}
	result, err := j.open.Run(ctx)
	if errors.Is(err, imports.ErrDoubts) { // the cluster has changed since the preview
		return j.preview(), nil
	}
	if err != nil {
		return Outcome{}, err
	}
	outcome = Outcome{Mapping: outcome.Mapping, Result: result}
	if c := result.Comparison; c != nil {
		if c.Newer.Count > 0 {
			outcome.Offers = append(outcome.Offers, "newer")
		}
		if c.Missing.Count > 0 {
			outcome.Offers = append(outcome.Offers, "missing")
		}
	}
	j.writeDownloads(ctx, r.Dir, &outcome)
	return outcome, nil
}

// nextSettings returns the settings after the request's change, apart from an answer to a doubt.
func (r *request) nextSettings() (settings, error) {
	s, c := r.Settings, r.Change
	s.AsOf, s.WithdrawMissing = cmp.Or(c.AsOf, s.AsOf), c.WithdrawMissing
	if c.Kind != "" || c.Mapping != "" {
		s.Kind, s.Mapping = c.Kind, c.Mapping
	}
	if len(c.Columns) == 0 {
		return s, nil
	}
	m, err := parseMapping(cmp.Or(c.Mapping, r.Base))
	if err != nil {
		return s, err
	}
	if m == nil {
		return s, errors.New("columns: the upload has no mapping to change")
	}
	for _, a := range c.Columns {
		if err := a.apply(m); err != nil {
			return s, err
		}
	}
	s.Mapping = string(m.YAML())
	return s, nil
}

// parseMapping reads YAML or the name of a ready mapping, but never a file. It returns nil for "".
func parseMapping(text string) (*orders.Mapping, error) {
	switch name := strings.TrimSpace(text); {
	case name == "":
		return nil, nil
	case slices.Contains(orders.Ready(), name):
		return orders.Load(name)
	case !strings.Contains(name, ":"):
		return nil, fmt.Errorf("mapping: %.60q is neither YAML nor one of %s; send the content of your mapping", name, strings.Join(orders.Ready(), ", "))
	}
	m, err := orders.Parse([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("mapping: %w", err)
	}
	return m, nil
}

// reopen reads the files with other settings.
func (j *job) reopen(ctx context.Context, r request, s settings) (err error) {
	if j.open != nil {
		if err := j.open.Close(); err != nil {
			return err
		}
	}
	o := imports.Options{
		Files: r.Files, Kind: imports.Kind(s.Kind), WithdrawMissing: s.WithdrawMissing,
		Dir: filepath.Join(r.Dir, temporaryDir), MaxUnpacked: r.MaxUnpacked, Progress: j.progress,
	}
	if o.Mapping, err = parseMapping(s.Mapping); err != nil {
		return err
	}
	if s.AsOf != "" {
		if o.AsOf, err = time.Parse(time.RFC3339, s.AsOf); err != nil {
			return err
		}
	}
	// The files have relative paths, so that messages do not show the node's folders.
	if err := errors.Join(os.MkdirAll(o.Dir, 0o700), os.Setenv("TMPDIR", o.Dir), os.Chdir(filepath.Join(r.Dir, filesDir))); err != nil {
		return err
	}
	j.settings = s
	j.open, err = imports.Open(ctx, j.client, o)
	return err
}

func (j *job) preview() Outcome {
	p, m := *j.open.Preview(), j.open.Mapping()
	p.Columns = j.open.Columns()
	return Outcome{Preview: &p, Mapping: string(m.YAML()), Meanings: meanings(m, p.Kind)}
}

// writeDownloads writes the tables about a finished import. An error does not fail the import.
func (j *job) writeDownloads(ctx context.Context, dir string, o *Outcome) {
	write := func(name string, content func(context.Context, io.Writer) error) {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		if err == nil {
			err = errors.Join(content(ctx, f), f.Close())
		}
		if err != nil {
			o.Result.Warnings = append(o.Result.Warnings, fmt.Sprintf("The download %s is missing: %s.", name, explain(err)))
			return
		}
		o.Downloads = append(o.Downloads, name)
	}
	if len(o.Result.Skipped) > 0 && o.Result.Kind != imports.Products {
		write("skipped.csv", j.open.WriteSkipped)
	}
	var differences int64
	if c := o.Result.Comparison; c != nil {
		differences = c.Changed.Count + c.Moved.Count + c.Withdrawn.Count + c.Newer.Count + c.Missing.Count
	}
	if c := o.Result.Closing; c != nil {
		differences += c.Held.Count + c.Unexplained.Count
	}
	if differences > 0 {
		write("differences.csv", j.open.WriteDifferences)
	}
}
