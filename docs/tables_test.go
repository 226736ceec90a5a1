package docs_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/actors/audiences"
	"footfall/behavior"
	"footfall/behavior/cycle"
	"footfall/inference"
	"footfall/messages/footfallv1"
)

// TestKindsTable compares the kinds of events in events.md with the protobuf.
func TestKindsTable(t *testing.T) {
	fields := (*footfallv1.Event)(nil).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	var kinds []string
	for i := range fields.Len() {
		kinds = append(kinds, string(fields.Get(i).Name()))
	}
	require.Equal(t, kinds, firstColumn(section(t, read(t, "reference/events.md"), "## Kinds of events")))
}

// TestOutcomesTable compares the outcomes in events.md with package behavior. Only endpoints say
// accepted.
func TestOutcomesTable(t *testing.T) {
	outcomes := []string{"accepted"}
	for o := behavior.Applied; o.String() != "unknown"; o++ {
		outcomes = append(outcomes, o.String())
	}
	require.ElementsMatch(t, outcomes, firstColumn(section(t, read(t, "reference/events.md"), "## Outcomes")))
}

// TestFeaturesTable compares the features in models.md with package behavior.
func TestFeaturesTable(t *testing.T) {
	fed := section(t, read(t, "reference/models.md"), "## Features")
	require.Equal(t, slices.Concat(behavior.FeatureNames, behavior.SequenceNames[:]), firstColumn(fed))
}

// TestEvaluationTable compares the figures in models.md with the model.yaml of each version 1.
func TestEvaluationTable(t *testing.T) {
	number := regexp.MustCompile(`\.\d{3}`)
	models := 0
	for line := range strings.Lines(section(t, read(t, "reference/models.md"), "## Quality")) {
		cells := strings.Split(line, "|")
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		models++
		c, err := inference.ReadContract(filepath.Join(root, "models", strings.Trim(cells[1], " `"), "1"))
		require.NoError(t, err)
		var have []string
		for _, v := range c.Evaluation {
			have = append(have, strings.TrimPrefix(strconv.FormatFloat(v, 'f', 3, 64), "0"))
		}
		require.Subset(t, have, number.FindAllString(line, -1), c.Name)
	}
	require.Equal(t, 4, models)
}

// TestShippedAudiencesTable compares the table in build-audiences.md with the shipped audiences.
func TestShippedAudiencesTable(t *testing.T) {
	text := read(t, "guides/build-audiences.md")
	grocer := &cycle.Shop{Horizons: cycle.Default, OrderValue: 28, TopSpend: 3000}
	for _, a := range audiences.Shipped() {
		require.Contains(t, text, "| `"+a.GetName()+"` | "+audiences.Describe(a.GetDescription(), grocer, "USD")+" |\n")
	}
}

// TestVersionsTable compares the tested versions in versions.md with the pins of conda.sh.
func TestVersionsTable(t *testing.T) {
	titles := map[string]string{"rabbitmq-server": "RabbitMQ", "postgresql": "PostgreSQL", "seaweedfs": "SeaweedFS"}
	pins := regexp.MustCompile(`pin=([a-z-]+)=(\S+)`).FindAllStringSubmatch(read(t, "../tools/scripts/conda.sh"), -1)
	require.Len(t, pins, len(titles))
	for _, pin := range pins {
		require.Regexp(t, `\n\| `+titles[pin[1]]+` \|[^|]*\| `+regexp.QuoteMeta(pin[2])+` \|\n`, read(t, "operate/versions.md"))
	}
}
