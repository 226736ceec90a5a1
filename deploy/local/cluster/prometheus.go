package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/google/renameio/v2"

	"footfall/deploy/local"
)

// prometheus is a Prometheus server with the configuration and rules of the checkout, which scrapes
// this cluster.
type prometheus struct {
	command local.Command
	process *local.Process
	url     string
	log     io.Writer
	// targetsFile is the file with the targets. Prometheus reads it again after each change.
	targetsFile string

	mu      sync.Mutex // guards targets and the file
	targets []target
}

// target is a server to scrape, with the labels by which dashboards and alerts identify it.
type target struct{ address, labels string }

func nodeTarget(n *local.Node) target {
	return target{n.HTTP, "cluster: footfall, instance: " + n.Name}
}

// startPrometheus starts the program at path with a copy of the deployed configuration. Only its
// targets differ.
func (c *cluster) startPrometheus(ctx context.Context, path string) (*prometheus, error) {
	dir := filepath.Join(c.dir, "prometheus")
	if err := os.MkdirAll(filepath.Join(dir, "rules"), 0o700); err != nil {
		return nil, err
	}
	files, err := filepath.Glob(filepath.Join(c.rules, "rules", "*.yml"))
	if err != nil {
		return nil, err
	}
	for _, from := range append(files, filepath.Join(c.rules, "prometheus.yml")) {
		name, err := filepath.Rel(c.rules, from)
		if err != nil {
			return nil, err
		}
		text, err := os.ReadFile(from)
		if err != nil {
			return nil, err
		}
		if c.secrets != nil && name == "prometheus.yml" {
			secured, err := c.secrets.secureScrapes(string(text))
			if err != nil {
				return nil, err
			}
			text = []byte(secured)
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			return nil, err
		}
	}
	ports, err := local.ReservePorts(1)
	if err != nil {
		return nil, err
	}
	address := local.Address(ports.Next())
	p := &prometheus{url: "http://" + address, log: c.log, targetsFile: filepath.Join(dir, "targets.yml")}
	if u := c.servers.Broker.PrometheusURL(); u != "" {
		broker, _, _ := strings.Cut(strings.TrimPrefix(u, "http://"), "/")
		p.targets = append(p.targets, target{broker, "job: rabbitmq, cluster: footfall, instance: rabbitmq, __scheme__: http"})
	}
	for _, n := range c.started() {
		p.targets = append(p.targets, nodeTarget(n))
	}
	if err := p.writeTargets(); err != nil {
		return nil, err
	}
	p.command = local.Command{
		Title: "Prometheus", Path: path, Env: os.Environ(), Dir: dir, Log: filepath.Join(c.dir, "prometheus.log"),
		Args: []string{"--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address=" + address},
	}
	if err := p.start(ctx); err != nil {
		return nil, err
	}
	return p, nil
}

// start starts the server and returns once it is ready.
func (p *prometheus) start(ctx context.Context) (err error) {
	if p.process, err = local.StartProcess(p.command); err != nil {
		return err
	}
	ctx, stop := p.process.Watch(ctx)
	defer stop(nil)
	if err := local.Await(ctx, p.ready); err != nil {
		_ = p.process.Kill() // the error of the start is the one to report
		return err
	}
	return nil
}

func (p *prometheus) ready(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+"/-/ready", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	_ = resp.Body.Close() // only the status matters
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s is not ready: %s", p.url, resp.Status)
	}
	return nil
}

// scrapeOnceUp adds a node to the targets once it listens. Before that, an alert would report it as
// down.
func (p *prometheus) scrapeOnceUp(ctx context.Context, n *local.Node) {
	const interval = time.Second
	t := time.NewTicker(interval)
	defer t.Stop()
	for {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", n.HTTP)
		if err == nil {
			_ = conn.Close() // that it was accepted is enough
			break
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.targets = append(p.targets, nodeTarget(n))
	if err := p.writeTargets(); err != nil {
		fmt.Fprintf(p.log, "footfall: Prometheus does not scrape %s: %v\n", n.Name, err)
	}
}

// writeTargets replaces the file of the targets in one step.
func (p *prometheus) writeTargets() error {
	var b strings.Builder
	for _, t := range p.targets {
		fmt.Fprintf(&b, "- {targets: [%q], labels: {%s}}\n", t.address, t.labels)
	}
	return renameio.WriteFile(p.targetsFile, []byte(b.String()), 0o600)
}
