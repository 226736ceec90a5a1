package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/grpc"

	footfall "footfall/client"
	"footfall/deploy/local"
)

// A running cluster listens on a Unix socket in the system's temporary folder. Commands in other
// terminals find it there and call it, so it alone acts on its processes.

// socket is the path of the socket for the cluster in a folder.
func socket(dir string) string {
	return filepath.Join(os.TempDir(), fmt.Sprintf("footfall-cluster-%x.sock", xxhash.Sum64String(dir)))
}

// control serves the commands until ctx ends.
func (c *cluster) control(ctx context.Context) (stop func() error, err error) {
	path := socket(c.dir)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) { // a killed one leaves it behind
		return nil, err
	}
	before := syscall.Umask(0o077) // only this user may connect
	l, err := (&net.ListenConfig{}).Listen(ctx, "unix", path)
	syscall.Umask(before)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /dir", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, c.dir) })
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) { c.printStatus(w) })
	mux.HandleFunc("GET /alerts", func(w http.ResponseWriter, r *http.Request) {
		if c.prometheus == nil {
			http.Error(w, "the cluster runs without Prometheus: run make prometheus-install, and start it again", http.StatusNotFound)
			return
		}
		_, _ = io.WriteString(w, c.prometheus.alerts(r.Context())) // the client has gone
	})
	mux.HandleFunc("GET /nodes", func(w http.ResponseWriter, _ *http.Request) {
		var found loadTargets
		for _, n := range c.started() {
			found.Addresses = append(found.Addresses, n.GRPC)
		}
		if c.secrets != nil {
			found.Secrets = c.secrets.dir
		}
		_ = json.NewEncoder(w).Encode(found) // the client has gone
	})
	for _, a := range actions {
		mux.HandleFunc("POST /"+a.name, func(w http.ResponseWriter, r *http.Request) {
			parts, err := c.find(r.URL.Query()["part"])
			if err != nil {
				http.Error(w, err.Error(), http.StatusNotFound)
				return
			}
			lines, errs := make([]string, len(parts)), make([]error, len(parts))
			var wg sync.WaitGroup
			for i, p := range parts {
				wg.Go(func() {
					began := time.Now()
					done, err := a.do(p, r.Context())
					lines[i], errs[i] = fmt.Sprintf("%s %s (%s)\n", p.name, done, time.Since(began).Round(time.Millisecond)), err
					if err != nil {
						first, _, _ := strings.Cut(err.Error(), " ends with:\n")
						lines[i] = first + "\n"
					}
				})
			}
			wg.Wait()
			if errors.Join(errs...) != nil {
				w.WriteHeader(http.StatusConflict)
			}
			_, _ = io.WriteString(w, strings.Join(lines, ""))
		})
	}
	s := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute, BaseContext: func(net.Listener) context.Context { return ctx }}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) }) // Close ends it
	return func() error {
		err := s.Close()
		serving.Wait()
		return err
	}, nil
}

// find returns the parts with these names; "nodes" stands for all nodes that have been started.
func (c *cluster) find(names []string) (found []*part, err error) {
	for _, name := range names {
		before := len(found)
		for _, p := range c.parts {
			if p.name == name || name == "nodes" && p.node && p.running.Load() != nil {
				found = append(found, p)
			}
		}
		if len(found) == before {
			var known []string
			for _, p := range c.parts {
				known = append(known, p.name)
			}
			return nil, fmt.Errorf("%q is no part of the cluster: use %s, or nodes", name, strings.Join(known, ", "))
		}
	}
	return found, nil
}

// printStatus lists the parts.
func (c *cluster) printStatus(out io.Writer) {
	t := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, p := range c.parts {
		pid := ""
		if p.alive() {
			pid = fmt.Sprintf("pid %d", p.running.Load().Pid())
		}
		log, _ := filepath.Rel(c.dir, p.log) // both are absolute
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\n", p.name, *p.state.Load(), pid, log, p.about)
	}
	_ = t.Flush() // the client has gone
	fmt.Fprintf(out, "\nThe logs are in %s\n", c.dir)
}

// client calls a running cluster.
type client struct{ socket string }

// findCluster returns the running cluster, or the one in dir if that is set.
func findCluster(ctx context.Context, dir string) (client, error) {
	if dir != "" {
		dir, err := filepath.Abs(dir)
		if err != nil {
			return client{}, err
		}
		c := client{socket(dir)}
		if _, err := c.call(ctx, http.MethodGet, "dir", nil); err != nil {
			return client{}, fmt.Errorf("no cluster runs in %s: make cluster CLUSTER_DIR=%[1]s", dir)
		}
		return c, nil
	}
	running := runningClusters(ctx)
	switch len(running) {
	case 0:
		return client{}, errors.New("no cluster runs: start one with make cluster, in another terminal")
	case 1:
		for _, c := range running {
			return c, nil
		}
	}
	var dirs []string
	for dir := range running {
		dirs = append(dirs, dir)
	}
	return client{}, fmt.Errorf("%d clusters run; choose one with --dir: %s", len(running), strings.Join(dirs, ", "))
}

// runningClusters returns the running clusters of this user, by folder.
func runningClusters(ctx context.Context) map[string]client {
	found := map[string]client{}
	paths, _ := filepath.Glob(filepath.Join(os.TempDir(), "footfall-cluster-*.sock")) // the pattern is valid
	for _, path := range paths {
		if dir, err := (client{path}).call(ctx, http.MethodGet, "dir", nil); err == nil {
			found[dir] = client{path}
		}
	}
	return found
}

// call returns the answer; if the cluster refuses the command, the answer is the error.
func (c client) call(ctx context.Context, method, command string, parts []string) (string, error) {
	t := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", c.socket)
	}}
	u := url.URL{Scheme: "http", Host: "cluster", Path: "/" + command, RawQuery: url.Values{"part": parts}.Encode()}
	req, err := http.NewRequestWithContext(ctx, method, u.String(), nil)
	if err != nil {
		return "", err
	}
	resp, err := t.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(strings.TrimSpace(string(text)))
	}
	return string(text), err
}

// loadTargets are the gRPC addresses of the nodes, and the folder with the secrets of a secure
// cluster.
type loadTargets struct {
	Addresses []string
	Secrets   string
}

// load runs the load in this process.
func (c client) load(ctx context.Context, out io.Writer) error {
	text, err := c.call(ctx, http.MethodGet, "nodes", nil)
	if err != nil {
		return err
	}
	var found loadTargets
	if err := json.Unmarshal([]byte(text), &found); err != nil {
		return err
	}
	var options []grpc.DialOption
	if found.Secrets != "" {
		if options, err = (&secrets{found.Secrets}).callerOptions(); err != nil {
			return err
		}
	}
	var nodes []*footfall.Client
	for _, address := range found.Addresses {
		n, err := local.Dial(address, options...)
		if err != nil {
			return err
		}
		defer func() { _ = n.Conn.Close() }()
		nodes = append(nodes, n)
	}
	return newLoad(out, nodes).generate(ctx)
}
