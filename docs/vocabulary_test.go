package docs_test

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// retired lists words that have a more usual technical term, and that term. The test finds them in
// text and in identifiers, such as "keeper" in seatKeeper. Names on the wire and on disk
// (snake_case) do not match. CONTRIBUTING.md describes the style.
var retired = []struct{ phrases, better string }{
	{"am told|are told|be told|is told|was told|were told", "is notified, or say who reports it"},
	{"arrivals", "incoming hand-overs"},
	{"census", "histogram scan"},
	{"door|doors", "endpoint"},
	{"for good", "permanently"},
	{"former owner|former owners|former process|former term|former terms|former version", "previous"},
	{"in turn|in turns", "interleaved, alternating or one at a time"},
	{"joined ids", "merged IDs"},
	{"keeper|keepers", "supervisor"},
	{"mend|mends|mended|mending", "fix"},
	{"orderly", "graceful"},
	{"outsourced", "remote"},
	{"patience", "timeout"},
	{"picture of a customer|picture of every customer|pictures of customers", "profile"},
	{"refold|refolds|refolded|refolding", "replay"},
	{"seat|seats", "device supervisor"},
	{"stops in order|stopped in order|restarts in order", "shuts down gracefully"},
	{"strangers", "rejected packets"},
	{"strike|strikes", "consecutive failure"},
	{"that of|those of", "the noun"},
	{"those who", "the actor: clients, nodes, customers who"},
	{"whoever", "the actor: client, node, owner"},
}

// allowed reports whether a retired phrase is the established term in a file.
func allowed(file, phrase string) bool {
	return phrase == "patience" && strings.HasPrefix(file, root+"/training/") // Keras' early stopping
}

// TestVocabulary finds retired words in Go, protobuf, Python, Markdown and YAML.
func TestVocabulary(t *testing.T) {
	var found []string
	for _, file := range written(t) {
		text := strings.ToLower(string(splitIdentifiers([]byte(read(t, file)))))
		for _, r := range retired {
			for phrase := range strings.SplitSeq(r.phrases, "|") {
				if allowed(file, phrase) {
					continue
				}
				for _, line := range linesWithPhrase(text, phrase) {
					found = append(found, fmt.Sprintf("%s:%d: %s: write %s", strings.TrimPrefix(file, root+"/"), line, phrase, r.better))
				}
			}
		}
	}
	require.Empty(t, found, "retired words:\n%s", strings.Join(found, "\n"))
	require.Equal(t, []int{1, 3}, linesWithPhrase("mend\ncommend mend_x mends\n(mend)", "mend"))
}

// linesWithPhrase returns the line numbers at which a lower-case text has a phrase as whole words.
// A regular expression over the whole checkout takes seconds.
func linesWithPhrase(text, phrase string) (lines []int) {
	inWord := func(i int) bool {
		return i >= 0 && i < len(text) && strings.IndexByte("abcdefghijklmnopqrstuvwxyz0123456789_", text[i]) >= 0
	}
	for end := 0; ; {
		i := strings.Index(text[end:], phrase)
		if i < 0 {
			return lines
		}
		start := end + i
		end = start + len(phrase)
		if !inWord(start-1) && !inWord(end) {
			lines = append(lines, 1+strings.Count(text[:start], "\n"))
		}
	}
}

// written returns the checkout's Go, protobuf, Python, Markdown and YAML files, without generated
// code.
func written(t *testing.T) []string {
	t.Helper()
	var all []string
	require.NoError(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		name := entry.Name()
		switch {
		case err != nil:
			return err
		case path == root+"/models": // written by the training
			return filepath.SkipDir
		case entry.IsDir() && path != root && (strings.HasPrefix(name, ".") || slices.Contains([]string{"bin", "build", "data", "node_modules"}, name)):
			return filepath.SkipDir
		case name == "vocabulary_test.go" || strings.HasSuffix(name, ".pb.go") || strings.HasSuffix(name, ".pb.gw.go"):
		case slices.Contains([]string{".go", ".proto", ".py", ".md", ".yml", ".yaml"}, filepath.Ext(name)):
			all = append(all, path)
		}
		return nil
	}))
	return all
}

// splitIdentifiers inserts a space between the words of an identifier: seatKeeper becomes "seat
// Keeper".
func splitIdentifiers(text []byte) []byte {
	out := make([]byte, 0, len(text)+len(text)/16)
	var before byte
	for _, c := range text {
		if 'A' <= c && c <= 'Z' && 'a' <= before && before <= 'z' {
			out = append(out, ' ')
		}
		out = append(out, c)
		before = c
	}
	return out
}
