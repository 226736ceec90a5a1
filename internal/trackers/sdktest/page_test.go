package sdktest_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

// script is a comment of a page that says where one of its scripts comes from.
var script = regexp.MustCompile(`<!-- (\S+) is the file (\S+) of the npm package (\S+)\. -->`)

// open opens a web page in Chromium, with the script of a file and, before it, some tags.
func (s *shop) open(t *testing.T, url, dir, file, tags string) {
	t.Helper()
	source := file
	if tags == "" {
		source = filepath.Join(dir, "page.js")
		bundle := exec.CommandContext(t.Context(), filepath.Join(dir, "node_modules", ".bin", "esbuild"), "--bundle", "--log-level=warning", "--outfile="+source, file)
		out, err := bundle.CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	for _, m := range script.FindAllStringSubmatch(tags, -1) {
		require.NoError(t, os.Symlink(filepath.Join(dir, "node_modules", m[3], m[2]), filepath.Join(dir, m[1])))
	}
	page := fmt.Sprintf("<!doctype html><title>Teas</title>\n%s<script src=%s></script>", tags, filepath.Base(source))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "index.html"), []byte(page), 0o600))

	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(chromium(t)), chromedp.NoSandbox)
	ctx, stop := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(ctx)
	t.Cleanup(closeTab)
	load := func() error {
		if err := chromedp.Do(ctx, chromedp.Navigate(url)); err != nil {
			return err
		}
		if _, err := chromedp.Run(ctx, chromedp.Poll[bool](`window.shop && (!window.analytics || 'track' in analytics)`)); err != nil { // a script tag may load later
			return err
		}
		// Customers do nothing in the first milliseconds, in which some SDKs mix up a call and a logout.
		_, err := chromedp.Run(ctx, chromedp.Evaluate[bool](`shop.ready()`, chromedp.EvalAwaitPromise))
		return err
	}
	require.NoError(t, load())
	s.page, s.timeout = true, time.Minute // a page sends its events when it likes
	s.report = func(step step) error {
		if step.Do == "next page" {
			// Customers stay for a moment. Segment's SDK loses a call if the page ends within milliseconds.
			if _, err := chromedp.Run(ctx, chromedp.Evaluate[bool](`new Promise(done => setTimeout(() => done(true), 500))`, chromedp.EvalAwaitPromise)); err != nil {
				return err
			}
			return load()
		}
		text, err := json.Marshal(step)
		if err != nil {
			return err
		}
		_, err = chromedp.Run(ctx, chromedp.Evaluate[bool](fmt.Sprintf("(step => { shop[step.do](step); return true })(%s)", text)))
		return err
	}
	s.end = func() error {
		called, err := chromedp.Run(ctx, chromedp.Evaluate[[]string](`performance.getEntriesByType('resource').map(e => new URL(e.name).origin)`))
		for _, origin := range called {
			if origin != s.link.URL && !strings.HasPrefix(origin, "http://localhost:") {
				err = errors.Join(err, fmt.Errorf("the page has called %s", origin))
			}
		}
		return err
	}
}

func chromium(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"chromium-headless-shell", "chromium", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Fatal("Chromium is missing: make chromium-install installs it")
	return ""
}
