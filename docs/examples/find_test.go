package examples_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/deploy/local"
)

// writtenOn is the day that "today" is in the examples. The test moves their dates along with the
// demo's data.
const writtenOn = "2026-12-25"

// examples holds the examples without repeats. The maps lead to a page that has the example.
type examples struct {
	// expressions are conditions about customers.
	expressions map[string]string
	// commands are in the order of the pages, because some depend on earlier ones.
	commands []command
	// audiencesFile is the example of a file with audiences.
	audiencesFile string
	// routes are the paths of GET calls that the pages name, with placeholders.
	routes map[string]string
}

type command struct {
	page string
	args []string
}

var (
	helpExamples = regexp.MustCompile(`(?s)\nExamples:\n(.*?)(?:\n\n|$)`)
	routeHeading = regexp.MustCompile(`(?m)^#+ GET (/\S+)$`)
	fence        = regexp.MustCompile("(?ms)^ *```([a-z]*)\n(.*?)^ *```$")
	codeSpan     = regexp.MustCompile("`([^`\n]+)`")
	date         = regexp.MustCompile(`\b2026-\d\d-\d\d\b`)
	commandRun   = regexp.MustCompile(`(?m)^ *(?:bin/)?((?:curl|grpcurl|footfall (?:customers?|recommend|audiences|report))\b(?:'[^']*'|\\\n|[^'#\n])*)`)
	ruleField    = regexp.MustCompile(`(?m)^[ -]*(?:where|stay): +(.+)$|"(?:where|stay)": ?"([^"]+)"`)
	condition    = regexp.MustCompile(` (?:[<>]=?|[=!]=|in) |\.(?:startsWith|endsWith|contains)\(|^!?consent\("[a-z]`)
	firstName    = regexp.MustCompile(`^[!("]*(\w+)`)
)

// findExamples collects the examples of the README and all pages of docs.
func findExamples(t *testing.T, today int32) *examples {
	t.Helper()
	root := os.DirFS(local.Checkout(t))
	pages := []string{"README.md"}
	require.NoError(t, fs.WalkDir(root, "docs", func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" {
			pages = append(pages, path)
		}
		return err
	}))
	e := &examples{expressions: map[string]string{}, routes: map[string]string{}}
	shift := today - parseDate(t, writtenOn)
	for _, page := range pages {
		text, err := fs.ReadFile(root, page)
		require.NoError(t, err)
		e.addPage(t, page, date.ReplaceAllStringFunc(string(text), func(s string) string { return behavior.FormatDate(parseDate(t, s) + shift) }))
	}
	// These limits notice a pattern that no longer matches.
	require.GreaterOrEqual(t, len(e.expressions), 20)
	require.GreaterOrEqual(t, len(e.commands), 20)
	require.GreaterOrEqual(t, len(e.routes), 15)
	return e
}

func (e *examples) addPage(t *testing.T, page, text string) {
	t.Helper()
	for _, block := range fence.FindAllStringSubmatch(text, -1) {
		switch language, body := block[1], block[2]; language {
		case "cel":
			for line := range strings.Lines(body) {
				line, _, _ = strings.Cut(line, "//")
				e.addExpression(page, line)
			}
		case "sh":
			e.addCommands(t, page, body)
		default:
			e.addRuleFields(page, body)
			if m := helpExamples.FindStringSubmatch(body); m != nil {
				e.addCommands(t, page, m[1])
			}
			if language == "yaml" && strings.HasPrefix(body, "audiences:\n  - name:") {
				e.audiencesFile = body
			}
		}
	}
	for _, m := range routeHeading.FindAllStringSubmatch(text, -1) {
		e.routes[m[1]] = page
	}
	for _, m := range codeSpan.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
		span := strings.ReplaceAll(m[1], `\|`, "|")
		if path, ok := strings.CutPrefix(span, "GET "); ok && strings.HasPrefix(path, "/") {
			e.routes[path] = page
		} else if !e.addRuleFields(page, span) && isCondition(span) {
			e.addExpression(page, span)
		}
	}
}

// addRuleFields adds the rules of audiences in YAML or JSON, and reports whether there are any.
func (e *examples) addRuleFields(page, text string) bool {
	fields := ruleField.FindAllStringSubmatch(text, -1)
	for _, m := range fields {
		e.addExpression(page, m[1]+m[2])
	}
	return len(fields) > 0
}

// isCondition tells conditions about customers from other code, such as SQL and PromQL.
func isCondition(code string) bool {
	first := firstName.FindStringSubmatch(code)
	if first == nil || !condition.MatchString(code) {
		return false
	}
	return first[1] == "has" || strings.HasSuffix(code, " in audiences") || slices.Contains(demoModels, first[1]) ||
		slices.ContainsFunc(expression.Names(), func(n expression.Name) bool { return firstName.FindStringSubmatch(n.Name)[1] == first[1] })
}

var demoModels = []string{"churn_risk", "next_order_value", "purchase_prediction", "purchase_sequence", "redemption"}

func (e *examples) addExpression(page, text string) {
	if text = strings.TrimSpace(text); text != "" {
		e.expressions[strings.ReplaceAll(text, `"NAME" in`, `"about_to_leave" in`)] = page
	}
}

func (e *examples) addCommands(t *testing.T, page, script string) {
	t.Helper()
	for _, m := range commandRun.FindAllStringSubmatch(script, -1) {
		e.addCommand(t, page, m[1])
	}
}

// addCommand lets the shell split a command into its arguments, and adds the expressions among
// them.
func (e *examples) addCommand(t *testing.T, page, line string) {
	t.Helper()
	// File descriptor 3 bypasses the pipes and redirections of the example.
	const stubs = `exec 3>&1; for name in curl grpcurl footfall; do eval "$name() { printf '%s\\0' $name \"\$@\" >&3; }"; done; `
	cmd := exec.CommandContext(t.Context(), "bash", "-c", stubs+line+"\ntrue")
	cmd.Dir = t.TempDir()
	out, err := cmd.Output()
	require.NoError(t, err, "%s: %s", page, line)
	args := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00")
	if !slices.ContainsFunc(e.commands, func(c command) bool { return slices.Equal(c.args, args) }) {
		e.commands = append(e.commands, command{page, args})
	}
	for i, arg := range args[:len(args)-1] {
		if arg == "-d" {
			e.addRuleFields(page, args[i+1])
		}
		if arg == "--where" || arg == "--stay" || arg == "test" {
			e.addExpression(page, args[i+1])
		}
	}
}
