package messages

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	pb "footfall/messages/footfallv1"
)

func TestMissingIDs(t *testing.T) {
	for _, text := range append(DefaultRules().MissingIds, "") {
		for _, id := range []string{text, strings.ToUpper(text), " " + text, text + "  ", "\u00a0" + text, GuestPrefix + text, GuestPrefix + " " + text} {
			if id != "" {
				require.NotEmpty(t, defaultRules.checkID(id), "%q", id)
			}
		}
	}
	for _, id := range []string{"900", "nano", "nana", "non", "0", "-1", "(null", "na", "guest", "guest:1", "guests", "nan guest:", "Überall", "undefined1"} {
		require.Empty(t, defaultRules.checkID(id), "%q", id)
	}
}

// The check of the first byte skips no missing ID, whatever the rules.
func TestMissingIDsByFirstByte(t *testing.T) {
	text := rapid.StringN(1, 4, 16)
	rapid.Check(t, func(t *rapid.T) {
		missing := rapid.SliceOfN(text, 0, 4).Draw(t, "missing")
		rules, err := NewRules(&pb.Rules{MissingIds: missing})
		if err != nil {
			t.Fatal(err)
		}
		id := text.Draw(t, "id")
		if len(missing) > 0 && rapid.Bool().Draw(t, "one of them") {
			id = " "[:rapid.IntRange(0, 1).Draw(t, "blanks")] + strings.ToUpper(missing[0])
		}
		if checkName(id) == "" && rules.checkID(id) != rules.checkIDSlow(id) {
			t.Fatalf("%q with %q: %q, not %q", id, missing, rules.checkID(id), rules.checkIDSlow(id))
		}
	})
}

func TestEarliestDate(t *testing.T) {
	new1990 := time.Date(1990, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
	for _, c := range []struct {
		rules *pb.Rules
		want  int64
	}{
		{nil, 0},
		{&pb.Rules{EarliestDate: "1970-01-01", ZoneStarts: []int64{0}, ZoneOffsets: []int32{3600}}, 0},
		{DefaultRules(), new1990},
		{&pb.Rules{EarliestDate: "1990-01-01", ZoneStarts: []int64{0}, ZoneOffsets: []int32{-18_000}}, new1990 + 18_000},
		// The zone changes within the second before, at, and after midnight.
		{&pb.Rules{EarliestDate: "1990-01-01", ZoneStarts: []int64{0, new1990 - 3600}, ZoneOffsets: []int32{3600, 7200}}, new1990 - 7200},
		{&pb.Rules{EarliestDate: "1990-01-01", ZoneStarts: []int64{0, new1990 - 3599}, ZoneOffsets: []int32{3600, 7200}}, new1990 - 3600},
	} {
		rules, err := NewRules(c.rules)
		require.NoError(t, err)
		require.Equal(t, c.want, rules.earliest)
		require.Empty(t, rules.checkTime(c.want))
		require.NotEmpty(t, rules.checkTime(c.want-1))
	}
}

func TestNewRulesErrors(t *testing.T) {
	for _, c := range []struct {
		rules *pb.Rules
		field string
	}{
		{&pb.Rules{EarliestDate: "1.1.1990"}, "earliest_date"},
		{&pb.Rules{EarliestDate: "1969-12-31"}, "earliest_date"},
		{&pb.Rules{EarliestDate: "2201-01-01"}, "earliest_date"},
		{&pb.Rules{MissingIds: []string{"nan", "\xff"}}, "missing_ids[1]"},
		{&pb.Rules{MissingIds: []string{strings.Repeat("x", MaxID+1)}}, "missing_ids[0]"},
	} {
		_, err := NewRules(c.rules)
		fieldErr := new(FieldError)
		require.ErrorAs(t, err, &fieldErr)
		require.Equal(t, c.field, fieldErr.Field)
	}
}

// A validator takes the rules that it is given.
func TestValidatorRules(t *testing.T) {
	rules, err := NewRules(&pb.Rules{EarliestDate: "2017-01-02", MissingIds: []string{"900"}})
	require.NoError(t, err)
	v := testValidator
	v.Rules = rules
	ev := goodPurchase()
	require.Equal(t, "customer_id", v.Validate(ev).Field)
	ev.CustomerId = "nan"
	require.Equal(t, "time", v.Validate(ev).Field)
	ev.Time = at(1_483_400_000)
	require.Nil(t, v.Validate(ev))
	require.True(t, v.ScanPurchase(ShardOf("nan", v.Shards), encode(t, ev), new(ScannedPurchase)))
}
