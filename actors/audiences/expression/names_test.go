package expression_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"footfall/actors/audiences/expression"
	"footfall/behavior"
	"footfall/messages/footfallv1"
)

// A long name is not compared with short ones. The edit distance would allocate its runes.
func TestLengthRulesOutSuggestions(t *testing.T) {
	long := strings.Repeat("x", 10_000)
	require.Zero(t, testing.AllocsPerRun(1, func() { expression.SuggestNames(long, []string{"spend"}) }))
	require.Equal(t, "did you mean spend or spend_28?", expression.SuggestNames("spen", []string{"spend_28", "spend", "s"}))
}

// A huge order gets a bounded number of edit distances, but all its names are found.
func TestOneCustomerHasABudget(t *testing.T) {
	id := func(i int) string { return fmt.Sprintf("%0100d", i) }
	order := &footfallv1.Purchase{}
	for i := range 200 {
		order.Lines = append(order.Lines, &footfallv1.Line{ProductId: id(i), Amount: "1"})
	}
	var flat behavior.Event
	require.NoError(t, behavior.Flatten(&footfallv1.Event{EventId: "1", Time: timestamppb.Now(), Kind: &footfallv1.Event_Purchase{Purchase: order}}, &flat))
	record, _ := behavior.Apply(nil, &flat, calendar(t))

	f := expression.NewNameFinder([]expression.RuleName{{Kind: "product", Name: id(199)}, {Kind: "product", Name: id(198) + "x"}})
	f.OfferCustomer(behavior.History{Record: record})
	require.Equal(t, id(199), f.Nearest()[0])
	require.NotEqual(t, id(198), f.Nearest()[1])
	for range 20 {
		f.OfferCustomer(behavior.History{Record: record})
	}
	require.Equal(t, id(198), f.Nearest()[1], "further customers continue")
}
