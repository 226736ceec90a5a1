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
	// inCheckout matches paths that start with a top folder of the checkout, and some files at its top.
	inCheckout = regexp.MustCompile(`^(actors|behavior|client|cluster|cmd|deploy|docs|findings|inference|internal|messages|models|node|store|tools|training)/[\w./-]*$|^(Makefile|go\.mod|\.golangci\.yml)$`)
)

// TestLinksAndPaths checks that linked files, anchors and tests exist, and so do paths in backticks.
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
				if !assert.NoError(t, err, "%s links to %s", doc, m[2]) {
					continue
				}
			}
			if anchor != "" {
				assert.Contains(t, anchors(read(t, target)), anchor, "%s links to %s", doc, m[2])
			}
			// A link whose text is the name of a test leads to the file that contains the test.
			if strings.HasPrefix(strings.Trim(m[1], "`"), "Test") {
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
	makefile := read(t, filepath.Join(root, "Makefile"))
	named := regexp.MustCompile("(?m)(?:`(?:[A-Z]+=\\w+ )*|^)make ([a-z-]+)")
	found := 0
	for _, doc := range documents(t) {
		for _, m := range named.FindAllStringSubmatch(read(t, doc), -1) {
			require.Regexp(t, `(?m)^`+m[1]+`:`, makefile, "%s: %s", doc, m[0])
			found++
		}
	}
	require.Greater(t, found, 5)
}

// TestCommands compares every footfall command and flag in the documents with the program's help, and checks that the
// documents mention every command.
func TestCommands(t *testing.T) {
	bin := filepath.Join(build(t), "footfall")
	call := regexp.MustCompile("(?m)(?:[`$ (]|^)(?:bin/)?footfall ([a-z][^`\n|;#)']*)")
	flag := regexp.MustCompile(`(?:^| )(--[a-z][a-z-]*)`)
	help := map[string]string{}
	found := map[string]bool{}
	for _, doc := range documents(t) {
		text := read(t, doc)
		var calls []string
		for _, m := range fence.FindAllStringSubmatch(text, -1) {
			if m[1] == "console" || m[1] == "sh" {
				calls = append(calls, m[2])
			}
		}
		for _, m := range code.FindAllStringSubmatch(prose(text), -1) {
			calls = append(calls, m[1])
		}
		for _, text := range calls {
			for _, m := range call.FindAllStringSubmatch("\n"+text, -1) {
				words := strings.Fields(m[1])
				name := words[0]
				groups := []string{"audiences", "auth", "cluster", "deadletters", "destinations", "models", "report", "warehouse"}
				if len(words) > 1 && (slices.Contains(groups, name) && words[1][0] != '-' || name == "customer" && words[1] == "export") {
					name += " " + words[1]
				}
				if name == "node" { // takes the flags of the configuration
					continue
				}
				if help[name] == "" {
					help[name] = output(t, bin, append(strings.Fields(name), "--help")...)
					require.Contains(t, help[name], "footfall "+name, "%s: footfall %s", doc, m[1])
				}
				for _, f := range flag.FindAllStringSubmatch(m[1], -1) {
					require.Contains(t, help[name], " "+f[1]+" ", "%s: footfall %s", doc, m[1])
				}
				found[words[0]] = true
			}
		}
	}
	for _, m := range regexp.MustCompile(`(?m)^  ([a-z]+) +[A-Z]`).FindAllStringSubmatch(output(t, bin, "--help"), -1) {
		if name := m[1]; name != "node" && name != "help" && name != "completion" {
			require.True(t, found[name], "no document mentions footfall %s", name)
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
