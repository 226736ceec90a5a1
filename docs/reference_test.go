package docs_test

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"footfall/deploy/local"
	"footfall/node/config"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the pages in reference")

// generatedMarker separates the handwritten introduction of a page from its generated part.
const generatedMarker = "<!-- The rest of this page is generated: go test ./docs -run TestReference -rewrite -->\n"

// TestReference compares the generated pages with the code. With -rewrite it updates them.
func TestReference(t *testing.T) {
	for name, generate := range map[string]func(*testing.T) string{
		"api":           generateAPI,
		"commands":      generateCommands,
		"configuration": generateConfiguration,
		"metrics":       generateMetrics,
	} {
		t.Run(name, func(t *testing.T) {
			page := local.Checkout(t) + "/docs/reference/" + name + ".md"
			introduction, current, ok := strings.Cut(read(t, page), generatedMarker)
			require.True(t, ok, "%s lacks the line %s", page, generatedMarker)
			want := "\n" + strings.TrimSpace(generate(t)) + "\n"
			if *rewrite {
				require.NoError(t, os.WriteFile(page, []byte(introduction+generatedMarker+want), 0o600))
				return
			}
			require.Equal(t, want, current, "run go test ./docs -run TestReference -rewrite")
		})
	}
}

// markdownEscaper protects plain text from being read as HTML, emphasis or a table's border.
var markdownEscaper = strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`)

// inline formats plain text as one line of Markdown.
func inline(text string) string {
	return markdownEscaper.Replace(strings.Join(strings.Fields(text), " "))
}

// codeList formats names as code, separated by commas. It skips empty names.
func codeList(names ...string) string {
	var quoted []string
	for _, name := range names {
		if name != "" {
			quoted = append(quoted, "`"+name+"`")
		}
	}
	return strings.Join(quoted, ", ")
}

// generateConfiguration lists the keys with the defaults that a node prints.
func generateConfiguration(t *testing.T) string {
	var printed strings.Builder
	require.NoError(t, config.Default().WriteYAML(&printed))
	var document yaml.Node
	require.NoError(t, yaml.Unmarshal([]byte(printed.String()), &document))
	defaults := map[string]string{}
	flatten(document.Content[0], "", defaults)

	var out strings.Builder
	out.WriteString("| key | default | meaning |\n|---|---|---|\n")
	for _, k := range config.Keys() {
		value := codeList(defaults[k.Name])
		if k.Name == "node.name" {
			value = "the host name"
		}
		fmt.Fprintf(&out, "| `%s` | %s | %s |\n", k.Name, value, inline(k.Usage))
	}
	return out.String()
}

// flatten collects the scalars of a mapping under their dotted keys.
func flatten(node *yaml.Node, path string, into map[string]string) {
	for i := 0; i+1 < len(node.Content); i += 2 {
		key, value := path+node.Content[i].Value, node.Content[i+1]
		if value.Kind == yaml.MappingNode {
			flatten(value, key+".", into)
			continue
		}
		into[key] = value.Value
	}
}

// generateCommands prints the help of every command. Only the root's help has the global flags.
func generateCommands(t *testing.T) string {
	boilerplate := regexp.MustCompile(`(?m)^Global Flags:\n(?:.+\n)*|^Use ".*\n|^ +-h, --help .*\n`)
	emptyLines := regexp.MustCompile(`\n\n(?:Flags:\n)?\n+`)
	var out strings.Builder
	for _, c := range readHelp(t, "footfall") {
		text := emptyLines.ReplaceAllString(boilerplate.ReplaceAllString(c.text, "")+"\n", "\n\n")
		fmt.Fprintf(&out, "## %s\n```text\n%s\n```\n\n", c.name, strings.TrimSpace(text))
	}
	return out.String()
}

// undocumentedCommands have no section in the reference: footfall-node or cobra prints their help.
var undocumentedCommands = []string{"completion", "help", "node"}

// commandHelp is the output of a command's --help.
type commandHelp struct {
	name        string // with its parents, such as "footfall cluster drain"
	text        string
	subcommands []string
}

// takesArguments reports whether the usage line has a placeholder such as NAME.
func (c commandHelp) takesArguments() bool {
	return regexp.MustCompile(`Usage:\n  ` + c.name + ` .*[A-Z]`).MatchString(c.text)
}

// listedCommand matches a line in a list of subcommands. Examples and flags do not match.
var listedCommand = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*) +[A-Z]`)

// readHelp returns the help of a command, followed by the help of all its subcommands.
func readHelp(t *testing.T, name string) []commandHelp {
	t.Helper()
	for _, variable := range []string{"FOOTFALL_NODE", "FOOTFALL_TOKEN", "FOOTFALL_CA", "FOOTFALL_CACHE", "FOOTFALL_PYTHON"} {
		t.Setenv(variable, "") // the help shows them as defaults
	}
	args := append(strings.Fields(name)[1:], "--help")
	c := commandHelp{name: name, text: output(t, local.Binary(t, "footfall"), args...)}
	_, usage, _ := strings.Cut(c.text, "\nUsage:\n")
	for _, m := range listedCommand.FindAllStringSubmatch(usage, -1) {
		if !slices.Contains(undocumentedCommands, m[1]) {
			c.subcommands = append(c.subcommands, m[1])
		}
	}
	slices.Sort(c.subcommands)
	all := []commandHelp{c}
	for _, subcommand := range c.subcommands {
		all = append(all, readHelp(t, name+" "+subcommand)...)
	}
	return all
}
