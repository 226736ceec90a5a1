package access

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"footfall/messages/health"
)

// Config configures how a node authenticates its callers.
type Config struct {
	// TokensFile holds the tokens of callers; if it is empty, callers need none.
	TokensFile string
	// CertFile and KeyFile are the node's certificate; without them there is no TLS.
	CertFile, KeyFile string
	// CAFile holds the CAs that sign the nodes of the trust domain. Without it no caller can
	// authenticate as a node.
	CAFile string
	// TrustDomain is the domain in the certificates of nodes.
	TrustDomain string
	// Node is the name that the node's certificate must have, since other nodes check it; empty
	// outside of a cluster.
	Node   string
	Limits Limits
	// TrustedProxies are the networks of the proxies whose X-Forwarded-For header is trusted.
	TrustedProxies []netip.Prefix

	// Now is the clock, by default time.Now. ReloadInterval is how often the files are checked for
	// changes, by default every 2 s; only tests set it.
	Now            func() time.Time
	ReloadInterval time.Duration
	Logger         *slog.Logger
	// Health gets the results of background work; it may be nil.
	Health     *health.Monitor
	Registerer prometheus.Registerer
}

// Limits bound calls and connections. 0 means no limit.
type Limits struct {
	// RequestsPerSecond and RequestBurst apply to each caller: a token's name, or an address.
	RequestsPerSecond, RequestBurst int
	// Connections applies to each listener, ConnectionsPerAddress to each address of a listener's
	// clients, but not to trusted proxies.
	Connections, ConnectionsPerAddress int
}

// Access authenticates and authorizes callers. It is safe for concurrent use.
//
// Invariants:
//  1. Reloading replaces tokens and trust as a whole, and only by valid values.
//  2. New decides permanently whether there are tokens, TLS and a trust domain.
type Access struct {
	cfg     Config
	now     func() time.Time
	logger  *slog.Logger
	log     *limitedLogger
	metrics *metrics
	callers *callerLimits

	tokens atomic.Pointer[[]Token] // nil if callers need no token
	trust  atomic.Pointer[trust]   // nil without TLS
	reload chan struct{}
	// onRenewal is called after trust was replaced.
	onRenewal atomic.Pointer[func()]

	mu    sync.Mutex // guards the files and their state
	files map[string]*watchedFiles
}

// New reads the files and fails if one is invalid. On a later reload, an invalid file leaves the
// previous content in use.
func New(c Config) (*Access, error) {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.ReloadInterval == 0 {
		c.ReloadInterval = 2 * time.Second
	}
	a := &Access{
		cfg: c, now: c.Now, logger: c.Logger, log: newLimitedLogger(c.Logger, c.Now), metrics: newMetrics(c.Registerer),
		callers: newCallerLimits(), reload: make(chan struct{}, 1),
		files: map[string]*watchedFiles{},
	}
	if c.TokensFile != "" {
		a.files[fileTokens] = &watchedFiles{paths: []string{c.TokensFile}, apply: a.setTokens}
	}
	if c.CertFile != "" {
		paths := []string{c.CertFile, c.KeyFile}
		if c.CAFile != "" {
			paths = append(paths, c.CAFile)
		}
		a.files[fileTLS] = &watchedFiles{paths: paths, apply: a.setTrust}
	}
	for _, f := range a.files {
		if _, err := f.read(); err != nil {
			return nil, err
		}
	}
	return a, nil
}

func (a *Access) setTokens(content [][]byte) error {
	tokens, err := DecodeTokens(content[0])
	if err != nil {
		return fmt.Errorf("auth.tokens_file %s: %w", a.cfg.TokensFile, err)
	}
	a.tokens.Store(&tokens)
	a.metrics.tokens.Set(float64(len(tokens)))
	return nil
}

func (a *Access) setTrust(content [][]byte) error {
	var ca []byte
	if len(content) > 2 {
		ca = content[2]
	}
	t, err := readTrust(content[0], content[1], ca, a.cfg.TrustDomain, a.cfg.Node, a.now())
	if err != nil {
		return err
	}
	a.trust.Store(t)
	if f := a.onRenewal.Load(); f != nil {
		(*f)()
	}
	a.metrics.expiry.Set(float64(t.cert.Leaf.NotAfter.Unix()))
	return nil
}

// OnRenewal sets the function that is called after each change of the certificate or the CAs.
func (a *Access) OnRenewal(f func()) { a.onRenewal.Store(&f) }

// Reload makes Run check the files now. It returns at once.
func (a *Access) Reload() {
	select {
	case a.reload <- struct{}{}:
	default: // a check is pending
	}
}

// Run reloads changed files until ctx ends.
func (a *Access) Run(ctx context.Context) error {
	tick := time.NewTicker(a.cfg.ReloadInterval)
	defer tick.Stop()
	var recheck <-chan time.Time
	for {
		select {
		case <-tick.C:
		case <-a.reload:
		case <-recheck:
		case <-ctx.Done():
			return nil
		}
		recheck = nil
		if a.checkFiles() {
			recheck = time.After(recheckDelay)
		}
		a.reportFiles(ctx)
	}
}

// recheckDelay is how long certificate and key may mismatch while they are being replaced.
const recheckDelay = time.Second

// checkFiles reloads files that changed. It reports an invalid file only if the next check finds it
// unchanged, and returns true if there is one to check again.
func (a *Access) checkFiles() (pending bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, f := range a.files {
		changed, err := f.read()
		before := f.pending
		f.pending = nil
		switch {
		case err != nil && changed:
			f.pending, pending = err, true
		case before != nil && !changed:
			f.invalid = before
			a.metrics.failed.WithLabelValues(name).Inc()
			a.logger.Error("cannot use a changed file: the previous one stays in use", "file", name, "error", before)
		case changed:
			f.invalid = nil
			a.logger.Info("reloaded a changed file", "file", name)
		}
	}
	if t := a.trust.Load(); t != nil && a.now().After(t.cert.Leaf.NotAfter) {
		a.log.Warn("the node's certificate has expired: replace tls.cert_file and tls.key_file", "expired", t.cert.Leaf.NotAfter)
	}
	return pending
}

// reportFiles reports the files whose current content is not in use.
func (a *Access) reportFiles(ctx context.Context) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for name, f := range a.files {
		a.cfg.Health.Report(ctx, health.Secrets, "the changed "+name+" file is not in use", f.invalid)
	}
}

// Notes returns problems for /readyz that do not make the node unready.
func (a *Access) Notes() []string {
	if t := a.trust.Load(); t != nil && a.now().After(t.cert.Leaf.NotAfter) {
		return []string{"the node's certificate expired on " + t.cert.Leaf.NotAfter.UTC().Format(time.RFC3339) + ": clients refuse it"}
	}
	return nil
}

// watchedFiles are files that are only valid together.
type watchedFiles struct {
	paths []string
	apply func(content [][]byte) error
	// seen is the digest of the content that was read last, valid or not, or of the error.
	seen [sha256.Size]byte
	// pending is an error of the last check. It may disappear: a certificate may have been read
	// before its key was replaced.
	pending error
	// invalid is why the current content is not in use; nil if it is.
	invalid error
}

// maxFileBytes bounds the size of a file.
const maxFileBytes = 4 << 20

// read applies the files if they have changed. A repeated identical error counts as unchanged.
func (f *watchedFiles) read() (changed bool, err error) {
	var content [][]byte
	sum := sha256.New()
	for _, path := range f.paths {
		b, err := readFile(path)
		if err != nil {
			return f.update(sha256.Sum256([]byte(err.Error()))), err
		}
		_, _ = fmt.Fprintf(sum, "%d ", len(b)) // a hash never fails
		_, _ = sum.Write(b)
		content = append(content, b)
	}
	if !f.update([sha256.Size]byte(sum.Sum(nil))) {
		return false, nil
	}
	return true, f.apply(content)
}

// update stores a digest and reports whether it differs from the last.
func (f *watchedFiles) update(sum [sha256.Size]byte) bool {
	changed := f.seen != sum
	f.seen = sum
	return changed
}

func readFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", path)
	case info.Size() > maxFileBytes:
		return nil, fmt.Errorf("%s has %d bytes, at most %d", path, info.Size(), maxFileBytes)
	}
	return os.ReadFile(path)
}
