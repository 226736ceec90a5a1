// Package uploads imports files that a browser sends to a node: the API under /v1/uploads.
//
//	browser ──HTTP──► [Service] ──stdin, stdout──► worker: package imports ──gRPC──► the node's API
//
// The node only stores the files. A worker parses them: a child process of the node's own binary,
// see [WorkerMain]. A damaged or hostile file can therefore cause a panic, a stack overflow or a huge
// allocation without harming the node. The worker calls the API with the caller's token, like the
// command line, and so has the caller's rights.
//
// Invariants:
//  1. A node has at most one worker. Other uploads wait for it.
//  2. The node has the [settings] of each upload, so a new worker can continue where another ended.
//  3. An upload's folder is removed only after its worker has exited.
package uploads

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"footfall/internal/imports"
)

const (
	// maxUploads bounds the uploads of a node, and maxFiles the files of one.
	maxUploads = 4
	maxFiles   = 100
	// unpackFactor is how many times [Options].MaxBytes compressed files may unpack to.
	unpackFactor = 4
	// lifetime is how long an upload is kept after its last change. It also bounds the time for
	// receiving the files, and for reading them once.
	lifetime = time.Hour
	// workerIdleTimeout is how long a worker keeps converted files for the next request.
	workerIdleTimeout = 5 * time.Minute

	// useCommand ends the errors about limits, which the command line does not have.
	useCommand = "import the files with the command line: footfall import FILE"
)

// maxWorkerMemory caps [Options].Memory. Only tests change it.
var maxWorkerMemory int64 = 1 << 30

// Options configure [New].
type Options struct {
	// Node is the node's name.
	Node string
	// Dir is the absolute path of an existing folder for the files. The caller removes it after Run,
	// or after a crash. It may be empty if MaxBytes is 0.
	Dir string
	// MaxBytes bounds the files of an upload; 0 refuses all files.
	MaxBytes int64
	// Reserve is the free disk space that uploads must leave, in bytes.
	Reserve int64
	// Memory bounds the memory of the worker, in bytes; 0 means 1 GiB. Borrow, if set, makes room for
	// it until release is called.
	Memory int64
	Borrow func(ctx context.Context, bytes int64) (release func())
	Now    func() time.Time
	Logger *slog.Logger
}

// Service keeps the uploads of a node, and serves their API.
type Service struct {
	Options
	listener *listener
	// slot is held by the job that uses the worker.
	slot chan struct{}

	mu      sync.Mutex // guards the following fields, and the uploads' fields
	uploads []*upload  // oldest first
	worker  *worker    // nil if there is none
	stopped bool
}

// State is the state of an upload.
type State string

// The states. An upload accepts changes while it is ready, done or failed.
const (
	receiving State = "receiving" // not visible
	Waiting   State = "waiting"   // for the worker
	Reading   State = "reading"
	Ready     State = "ready" // it has a preview
	Importing State = "importing"
	Undoing   State = "undoing"
	Done      State = "done"
	Failed    State = "failed"
)

func (s State) atRest() bool { return s == Ready || s == Done || s == Failed }

// Upload is an upload as the API shows it. An undo is an upload without files.
type Upload struct {
	ID    string `json:"id"`
	State State  `json:"state"`
	// Revision counts the requests that changed the upload.
	Revision int      `json:"revision"`
	Files    []string `json:"files"`
	// FilesKept is false once the files are deleted.
	FilesKept bool `json:"files_kept"`
	// Undo is the ID of the import that is taken back.
	Undo    string    `json:"undo,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
	// Error says why the last request failed.
	Error    string            `json:"error,omitempty"`
	Progress *imports.Progress `json:"progress,omitempty"`
	Outcome
}

// Outcome is what the worker has found out or done.
type Outcome struct {
	Preview *imports.Preview `json:"preview,omitempty"`
	// Mapping is the current mapping in YAML, and Meanings are the meanings that a column can get.
	Mapping  string          `json:"mapping,omitempty"`
	Meanings []Meaning       `json:"meanings,omitempty"`
	Result   *imports.Result `json:"result,omitempty"`
	// Offers names the lists of the result's comparison that another start can settle: newer with
	// [Change].AsOf, and missing with [Change].WithdrawMissing. The files are kept for that.
	Offers []string `json:"offers,omitempty"`
	// Downloads names the tables that the import has written, such as skipped.csv.
	Downloads []string        `json:"downloads,omitempty"`
	Undone    *imports.Undone `json:"undone,omitempty"`
}

type upload struct {
	Upload
	// token is the secret of the caller, and empty on a node without tokens.
	token    string
	dir      string
	settings settings
	base     string
	// ctx ends when the upload is removed. busy counts the goroutines that use its folder.
	ctx    context.Context
	cancel context.CancelFunc
	busy   sync.WaitGroup
}

// The subfolders of an upload.
const (
	filesDir     = "files"
	temporaryDir = "tmp"
)

// New returns a service without uploads. The caller must call Run, and serve gRPC on Listener.
func New(o Options) *Service {
	return &Service{Options: o, listener: newListener(), slot: make(chan struct{}, 1)}
}

// Listener returns the connections of workers. They are not encrypted, and have no address.
func (s *Service) Listener() net.Listener { return s.listener }

// Run removes expired uploads until ctx ends. Then it stops the worker and removes all uploads.
func (s *Service) Run(ctx context.Context) error {
	tick := time.NewTicker(10 * time.Second)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.expire()
		case <-ctx.Done():
			s.mu.Lock()
			s.stopped = true
			s.mu.Unlock()
			s.remove(func(*upload) bool { return true })
			return nil
		}
	}
}

// expire removes expired uploads, and stops an idle worker.
func (s *Service) expire() {
	now := s.Now()
	s.remove(func(u *upload) bool { return u.State.atRest() && !now.Before(u.Expires) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.worker; w != nil && w.upload.State.atRest() && now.Sub(w.used) > workerIdleTimeout {
		w.stop()
		s.worker = nil
	}
}

// remove cancels the matching uploads and deletes their files. matches runs under the lock.
func (s *Service) remove(matches func(*upload) bool) {
	var removed []*upload
	s.mu.Lock()
	s.uploads = slices.DeleteFunc(s.uploads, func(u *upload) bool {
		if !matches(u) {
			return false
		}
		u.cancel()
		if s.worker != nil && s.worker.upload == u {
			s.worker = nil
		}
		removed = append(removed, u)
		return true
	})
	s.mu.Unlock()
	for _, u := range removed {
		u.busy.Wait()
		s.removeFolder(u.dir)
	}
}

func (s *Service) removeFolder(dir string) {
	if err := os.RemoveAll(dir); err != nil {
		s.Logger.Error("cannot delete uploaded files; they stay until the node restarts", "error", err)
	}
}

// add creates an upload in the state receiving. The caller must call busy.Done. If the node has too
// many uploads, the oldest finished one makes room.
func (s *Service) add(token string) (*upload, error) {
	found := false
	s.remove(func(u *upload) bool {
		if found || len(s.uploads) < maxUploads {
			return false
		}
		found = u.State == Done || u.State == Failed
		return found
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		return nil, errStopping
	}
	if len(s.uploads) >= maxUploads {
		return nil, refuse(http.StatusTooManyRequests, "resource_exhausted",
			"the node has %d unfinished uploads, which is its limit: import or discard one, wait an hour until it expires, or %s", maxUploads, useCommand)
	}
	name := rand.Text()
	u := &upload{Upload: Upload{ID: name + "." + s.Node, State: receiving, Files: []string{}}, token: token}
	if s.Dir != "" {
		u.dir = filepath.Join(s.Dir, "upload-"+name)
	}
	u.ctx, u.cancel = context.WithCancel(context.Background())
	u.busy.Add(1)
	s.uploads = append(s.uploads, u)
	return u, nil
}

var errStopping = refuse(http.StatusServiceUnavailable, "unavailable", "the node is stopping: send the files again when it is back")

// launch runs a request in the background. The caller holds the lock.
func (s *Service) launch(u *upload, r request) {
	u.State, u.Error, u.Progress, u.Expires = Waiting, "", nil, time.Time{}
	u.Revision++
	r.Settings, r.Base = u.settings, u.base
	u.busy.Go(func() {
		select {
		case s.slot <- struct{}{}:
			defer func() { <-s.slot }()
		case <-u.ctx.Done():
			return
		}
		reply, err := s.work(u, r)
		s.finish(u, r, reply, err)
	})
}

// work has the worker of an upload run a request. The caller holds the slot.
func (s *Service) work(u *upload, r request) (*reply, error) {
	ctx := u.ctx
	s.mu.Lock()
	switch {
	case r.Undo != "":
		u.State = Undoing
	case r.Run:
		u.State = Importing
	default:
		u.State = Reading
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, lifetime, errors.New("reading the files takes more than an hour, which is the limit: "+useCommand))
		defer cancel()
	}
	w := s.worker
	s.worker = nil
	s.mu.Unlock()

	if w != nil && (w.upload != u || w.hasExited()) {
		w.stop()
		w = nil
	}
	if w == nil {
		var err error
		if w, err = s.startWorker(u); err != nil {
			return nil, fmt.Errorf("the node cannot start the process that reads the files (%w): %s", err, useCommand)
		}
	}
	reply, err := s.call(ctx, w, r)
	if err != nil || reply.Outcome.Preview == nil {
		w.stop()
		return reply, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.worker, w.used = w, s.Now()
	return reply, nil
}

// finish stores the outcome of a request.
func (s *Service) finish(u *upload, r request, reply *reply, err error) {
	finished := err == nil && reply.Outcome.Result != nil && len(reply.Outcome.Offers) == 0
	if finished {
		s.removeFolder(filepath.Join(u.dir, filesDir))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	u.Progress, u.Expires = nil, s.Now().Add(lifetime)
	switch {
	case err != nil && u.Preview != nil && !r.Run: // the previous preview still applies
		u.State, u.Error = Ready, err.Error()
	case err != nil:
		u.State, u.Error = Failed, err.Error()
	case reply.Outcome.Preview != nil:
		u.State, u.Outcome, u.settings, u.base = Ready, reply.Outcome, reply.Settings, reply.Base
		if r.Run {
			u.Error = "nothing was imported, because the preview has a question or a problem"
		}
	default:
		u.State, u.Outcome, u.settings = Done, reply.Outcome, reply.Settings
		u.FilesKept = u.FilesKept && !finished
	}
}

// checkDisk returns an error if the disk cannot take more bytes without touching the reserve, below
// which the node would stop accepting events.
func (s *Service) checkDisk(more int64) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(s.Dir, &fs); err != nil {
		return err
	}
	if int64(fs.Bavail)*int64(fs.Bsize)-more < s.Reserve {
		return errDiskFull
	}
	return nil
}

var errDiskFull = refuse(http.StatusInsufficientStorage, "disk_full",
	"the node's disk is too full for these files: free some space in reports.dir, where twice disk.reserve must stay free, or %s", useCommand)
