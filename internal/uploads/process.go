package uploads

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"
)

const (
	// maxReplyBytes bounds a reply of the worker, and so the node's memory for an upload.
	maxReplyBytes = 8 << 20
	// maxStderrBytes bounds the logged output of a worker that crashed.
	maxStderrBytes = 8 << 10
	// watchInterval is how often the node checks the worker's memory and the free disk space.
	watchInterval = 50 * time.Millisecond
)

// worker is the node's handle of a worker process. It serves one upload.
type worker struct {
	upload *upload
	// used is the time of the last reply.
	used     time.Time
	pid      int
	memory   int64 // the limit, in bytes
	kill     context.CancelFunc
	requests io.Writer
	replies  chan reply
	// exited is closed when the process has ended, and its temporary files are deleted. err and
	// stderr say why it has ended.
	exited chan struct{}
	err    error
	stderr prefixBuffer
}

// startWorker starts a worker, which ends at the latest when the upload is removed. The caller
// counts in u.busy.
func (s *Service) startWorker(u *upload) (*worker, error) {
	socket, err := s.listener.connect(u.ctx)
	if err != nil {
		return nil, err
	}
	defer socket.Close() //nolint:errcheck // the worker has a copy
	ctx, kill := context.WithCancel(u.ctx)
	w := &worker{upload: u, memory: min(cmp.Or(s.Memory, maxWorkerMemory), maxWorkerMemory), kill: kill, replies: make(chan reply), exited: make(chan struct{})}
	// This path names the running binary even after an upgrade has replaced its file.
	cmd := exec.CommandContext(ctx, "/proc/self/exe", workerFlag)
	cmd.Args[0] = os.Args[0]
	// The node's other variables may hold passwords.
	cmd.Env = []string{fmt.Sprint("GOMEMLIMIT=", w.memory/4*3)}
	for _, name := range []string{"LD_LIBRARY_PATH", "ZONEINFO"} {
		cmd.Env = append(cmd.Env, name+"="+os.Getenv(name))
	}
	cmd.ExtraFiles, cmd.Stderr = []*os.File{socket}, &w.stderr
	release := func() {}
	if s.Borrow != nil {
		release = s.Borrow(ctx, w.memory)
	}
	var stdout io.Reader
	if w.requests, err = cmd.StdinPipe(); err == nil {
		stdout, err = cmd.StdoutPipe()
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		kill()
		release()
		return nil, err
	}
	w.pid = cmd.Process.Pid
	u.busy.Go(func() {
		defer close(w.exited)
		defer release()
		err := w.readReplies(ctx, stdout)
		kill()
		if w.err = cmd.Wait(); err != nil {
			w.err = err
		}
		if u.dir != "" {
			s.removeFolder(filepath.Join(u.dir, temporaryDir))
		}
	})
	return w, nil
}

func (w *worker) readReplies(ctx context.Context, stdout io.Reader) error {
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, maxReplyBytes)
	for lines.Scan() {
		var r reply
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			return err
		}
		select {
		case w.replies <- r:
		case <-ctx.Done():
			return nil
		}
	}
	return lines.Err()
}

// call sends a request to a worker, and waits for its last reply. After an error the caller must
// stop the worker.
func (s *Service) call(ctx context.Context, w *worker, r request) (*reply, error) {
	u := w.upload
	r.Dir, r.Files, r.Token, r.MaxUnpacked = u.dir, u.Files, u.token, unpackFactor*s.MaxBytes
	_ = json.NewEncoder(w.requests).Encode(r) // it fails if the worker has exited
	watch := time.NewTicker(watchInterval)
	defer watch.Stop()
	for {
		select {
		case reply := <-w.replies:
			switch {
			case reply.Progress != nil:
				s.mu.Lock()
				u.Progress = reply.Progress
				s.mu.Unlock()
			case reply.Error != "":
				return nil, errors.New(reply.Error)
			case reply.Outcome.Preview != nil: // the worker stays
				return &reply, w.checkMemory()
			default:
				return &reply, nil
			}
		case <-watch.C:
			if err := w.checkMemory(); err != nil {
				return nil, err
			}
			if r.Undo == "" {
				if err := s.checkDisk(0); err != nil {
					return nil, err
				}
			}
		case <-w.exited:
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			if errors.Is(w.err, bufio.ErrTooLong) {
				return nil, fmt.Errorf("the preview of the files has more than %s, which is the limit: %s", formatBytes(maxReplyBytes), useCommand)
			}
			s.Logger.Error("the worker of an upload crashed", "error", w.err, "output", string(w.stderr))
			return nil, errors.New("the process that reads the files crashed, and the node's log says why. If a file is damaged, export it again; otherwise " + useCommand)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// checkMemory returns an error if the worker has too much resident memory. The libraries that it
// shares with the node do not count.
func (w *worker) checkMemory() error {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/statm", w.pid)) // it fails if the worker has exited
	var size, resident, shared int64
	_, _ = fmt.Sscan(string(text), &size, &resident, &shared) // then the numbers stay 0
	if (resident-shared)*int64(os.Getpagesize()) > w.memory {
		return fmt.Errorf("reading the files needs more than %s of memory, which is the limit: %s", formatBytes(w.memory), useCommand)
	}
	return nil
}

// stop kills the worker, and waits until it has exited.
func (w *worker) stop() {
	w.kill()
	<-w.exited
}

func (w *worker) hasExited() bool {
	select {
	case <-w.exited:
		return true
	default:
		return false
	}
}

func formatBytes(n int64) string { return humanize.IBytes(uint64(n)) }

// prefixBuffer keeps the first maxStderrBytes that are written to it.
type prefixBuffer []byte

func (b *prefixBuffer) Write(p []byte) (int, error) {
	*b = append(*b, p[:min(len(p), maxStderrBytes-len(*b))]...)
	return len(p), nil
}

// listener accepts the node's ends of socket pairs. Unlike a port or a socket file, no other
// process can connect to it.
type listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newListener() *listener {
	return &listener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// connect returns the client's end of a new connection.
func (l *listener) connect(ctx context.Context) (*os.File, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	server, client := os.NewFile(uintptr(fds[0]), "node"), os.NewFile(uintptr(fds[1]), "worker")
	defer server.Close() //nolint:errcheck // conn has a copy
	conn, err := net.FileConn(server)
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}
	select {
	case l.conns <- conn:
		return client, nil
	case <-l.closed:
		err = net.ErrClosed
	case <-ctx.Done():
		err = ctx.Err()
	}
	return nil, errors.Join(err, conn.Close(), client.Close())
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (*listener) Addr() net.Addr { return &net.UnixAddr{Net: "unix"} }
