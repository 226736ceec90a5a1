package docs_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// retired lists words that have a more usual technical term, and that term. The test finds them in
// text and in identifiers, such as "keeper" in seatKeeper. Names on the wire and on disk
// (snake_case) do not match. CONTRIBUTING.md describes the style.
var retired = []struct{ word, better string }{
	{`(?:am|are|be|is|was|were) told`, "is notified, or say who reports it"},
	{`arrivals`, "incoming hand-overs"},
	{`census`, "histogram scan"},
	{`doors?`, "endpoint"},
	{`for good`, "permanently"},
	{`former (?:owner|process|term|version)s?`, "previous"},
	{`in turns?`, "interleaved, alternating or one at a time"},
	{`joined IDs`, "merged IDs"},
	{`keepers?`, "supervisor"},
	{`mend(?:s|ed|ing)?`, "fix"},
	{`orderly`, "graceful"},
	{`outsourced`, "remote"},
	{`patience`, "timeout"},
	{`pictures? of (?:a |the |every )?customers?`, "profile"},
	{`refold\w*`, "replay"},
	{`seats?`, "device supervisor"},
	{`(?:stops|stopped|restarts) in order`, "shuts down gracefully"},
	{`strangers`, "rejected packets"},
	{`strikes?`, "consecutive failure"},
	{`that of|those of`, "the noun"},
	{`those who`, "the actor: clients, nodes, customers who"},
	{`whoever`, "the actor: client, node, owner"},
}

// allowed reports whether a retired word is the established term in a file.
func allowed(file, word string) bool {
	return word == "patience" && strings.HasPrefix(file, root+"/training/") // Keras' early stopping
}

// TestVocabulary finds retired words in Go, protobuf, Python, Markdown and YAML.
func TestVocabulary(t *testing.T) {
	words := make([]string, len(retired))
	for i, r := range retired {
		words[i] = "(" + r.word + ")"
	}
	find := regexp.MustCompile(`(?i)\b(?:` + strings.Join(words, "|") + `)\b`)
	var found []string
	for _, file := range written(t) {
		text := splitIdentifiers([]byte(read(t, file)))
		for _, m := range find.FindAllSubmatchIndex(text, -1) {
			line := 1 + bytes.Count(text[:m[0]], []byte("\n"))
			for i, r := range retired {
				if m[2+2*i] >= 0 && !allowed(file, r.word) {
					found = append(found, fmt.Sprintf("%s:%d: %s: write %s", strings.TrimPrefix(file, root+"/"), line, text[m[0]:m[1]], r.better))
				}
			}
		}
	}
	require.Empty(t, found, "retired words:\n%s", strings.Join(found, "\n"))
}

// written returns the checkout's Go, protobuf, Python, Markdown and YAML files, without generated code.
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

// splitIdentifiers inserts a space between the words of an identifier: seatKeeper becomes "seat Keeper".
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
