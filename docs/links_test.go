package docs_test

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	link    = regexp.MustCompile(`\[([^\]]*)\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.+)$`)
	// inCheckout matches paths that start with a top folder of the checkout, and some files at its
	// top.
	inCheckout = regexp.MustCompile(`^(actors|behavior|client|cluster|cmd|deploy|docs|findings|inference|internal|messages|models|node|store|tools|training)/[\w./-]*$|^(Makefile|go\.mod|\.golangci\.yml)$`)
)

// TestLinksAndPaths checks that linked files, anchors and tests exist, and so do paths in
// backticks.
func TestLinksAndPaths(t *testing.T) {
	for _, doc := range documents(t) {
		text := read(t, doc)
		for _, m := range link.FindAllStringSubmatch(prose(text), -1) {
			if strings.Contains(m[2], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[2], "#")
			target := doc
			if file != "" {
				target = filepath.Join(filepath.Dir(doc), file)
				_, err := os.Stat(target)
				if err != nil {
					t.Errorf("%s links to %s: %v", doc, m[2], err)
					continue
				}
			}
			if anchor != "" {
				assert.Contains(t, anchors(read(t, target)), anchor, "%s links to %s", doc, m[2])
			}
			// A link whose text is the name of a test leads to the file that contains the test.
			if file != "" && strings.HasPrefix(strings.Trim(m[1], "`"), "Test") {
				if !strings.Contains(read(t, target), "\nfunc "+strings.Trim(m[1], "`")+"(") {
					t.Errorf("%s: the file does not contain the test: %s", doc, m[0])
				}
			}
		}
		for _, m := range code.FindAllStringSubmatch(prose(text), -1) {
			if inCheckout.MatchString(m[1]) {
				_, err := os.Stat(filepath.Join(root, m[1]))
				assert.NoError(t, err, "%s names %s", doc, m[1])
			}
		}
	}
}

// anchors returns the anchors that GitHub gives to the headings of a document.
func anchors(text string) []string {
	var all []string
	for _, m := range heading.FindAllStringSubmatch(prose(text), -1) {
		all = append(all, strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, m[1]))
	}
	return all
}

// TestMakeTargets checks that every "make TARGET" in the documents exists.
func TestMakeTargets(t *testing.T) {
	var targets []string
	for _, m := range regexp.MustCompile(`(?m)^([a-z][a-z -]*):`).FindAllStringSubmatch(read(t, filepath.Join(root, "Makefile")), -1) {
		targets = append(targets, strings.Fields(m[1])...)
	}
	named := regexp.MustCompile("(?m)(?:`(?:[A-Z]+=\\w+ )*|^)make ([a-z-]+)")
	found := 0
	for _, doc := range documents(t) {
		for _, m := range named.FindAllStringSubmatch(read(t, doc), -1) {
			assert.Contains(t, targets, m[1], doc)
			found++
		}
	}
	require.Greater(t, found, 5)
}

// TestCommands checks every footfall command and flag in the documents against the program's help.
func TestCommands(t *testing.T) {
	help := map[string]commandHelp{}
	for _, c := range readHelp(t, "footfall") {
		help[c.name] = c
	}
	call := regexp.MustCompile("(?m)(?:[`$ (]|^)(?:bin/)?footfall ([a-z][^`\n|;#)']*)")
	flag := regexp.MustCompile(`(?:^| )(--[a-z][a-z-]*)`)
	word := regexp.MustCompile(`^[a-z][a-z-]*$`)
	for _, doc := range documents(t) {
		text := read(t, doc)
		calls := slices.Concat(blocks(text, "console"), blocks(text, "sh"))
		for _, m := range code.FindAllStringSubmatch(prose(text), -1) {
			calls = append(calls, m[1])
		}
		for _, m := range call.FindAllStringSubmatch(strings.Join(calls, "\n"), -1) {
			c, args := help["footfall"], strings.Fields(m[1])
			if slices.Contains(undocumentedCommands, args[0]) {
				continue
			}
			for len(args) > 0 && slices.Contains(c.subcommands, args[0]) {
				c, args = help[c.name+" "+args[0]], args[1:]
			}
			if len(args) > 0 && len(c.subcommands) > 0 && !c.takesArguments() {
				assert.NotRegexp(t, word, args[0], "%s: footfall %s: unknown command", doc, m[1])
			}
			for _, f := range flag.FindAllStringSubmatch(m[1], -1) {
				assert.Regexp(t, " "+f[1]+`[ \[]`, c.text, "%s: footfall %s", doc, m[1])
			}
		}
	}
}

// TestDashboardTitles checks that the dashboards, rows and panels named in the runbooks exist.
func TestDashboardTitles(t *testing.T) {
	titles := map[string]bool{}
	for _, file := range glob(t, filepath.Join(root, "deploy", "grafana", "dashboards", "*.json")) {
		for _, m := range regexp.MustCompile(`"title": "(?:Footfall / )?([^"]+)"`).FindAllStringSubmatch(read(t, file), -1) {
			titles[m[1]] = true
		}
	}
	named := regexp.MustCompile(`(?:^|[\s(])\*([A-Z][^*]+)\*`)
	for _, page := range glob(t, "operate/runbooks/Footfall*.md") {
		for _, m := range named.FindAllStringSubmatch(prose(read(t, page)), -1) {
			require.True(t, titles[strings.Join(strings.Fields(m[1]), " ")], "%s names %q", page, m[1])
		}
	}
}

// TestQuotedMessages checks that the log lines and errors quoted in the runbooks and in troubleshoot.md exist in the code.
func TestQuotedMessages(t *testing.T) {
	var quoted []string
	for _, page := range glob(t, "operate/runbooks/Footfall*.md") {
		for _, m := range regexp.MustCompile("Find\\s+`([^`]+)`").FindAllStringSubmatch(read(t, page), -1) {
			quoted = append(quoted, m[1])
		}
	}
	for _, m := range code.FindAllStringSubmatch(prose(read(t, "operate/troubleshoot.md")), -1) {
		if strings.Contains(m[1], " ") && !strings.HasPrefix(m[1], "footfall ") {
			quoted = append(quoted, m[1])
		}
	}
	require.Greater(t, len(quoted), 10)
	var source strings.Builder
	for _, file := range written(t) {
		if strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go") {
			source.WriteString(read(t, file))
		}
	}
	for _, message := range quoted {
		for part := range strings.SplitSeq(message, "…") { // stands for a value
			part = strings.Join(strings.Fields(strings.Trim(part, " ,")), " ")
			assert.True(t, strings.Contains(source.String(), part), "no Go file contains %q, which the documents quote", part) //nolint:testifylint // Contains would print all sources
		}
	}
}

// TestGuidesAreShort checks that each guide stays within the size of one task.
func TestGuidesAreShort(t *testing.T) {
	const maxWords = 1200
	for _, page := range glob(t, "guides/*.md") {
		assert.LessOrEqual(t, len(strings.Fields(read(t, page))), maxWords, "%s has too many words: split it", page)
	}
}

// TestIndex checks that README.md links to every page. Runbooks and decisions have their own index.
func TestIndex(t *testing.T) {
	index := read(t, "README.md")
	for _, page := range glob(t, "*/*.md") {
		assert.True(t, strings.Contains(index, "]("+page+")"), "README.md does not link to %s", page) //nolint:testifylint // Contains would print the index
	}
	decisions := read(t, "design/decisions/README.md")
	for _, page := range glob(t, "design/decisions/[a-z]*.md") {
		assert.Contains(t, decisions, "]("+filepath.Base(page)+")")
	}
}

// TestNoAbsolutePaths finds paths that exist on one machine only.
func TestNoAbsolutePaths(t *testing.T) {
	home := regexp.MustCompile(`(^|[\s"(=])/(work|tmp|home|root|usr)/`)
	for _, doc := range documents(t) {
		require.NotRegexp(t, home, read(t, doc), path.Base(doc))
	}
}
