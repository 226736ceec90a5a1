package messages

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"footfall/messages/footfallv1"
)

const viewLine = `{"event_id":%q,"customer_id":"900","time":"2017-01-01T11:53:26Z","page_view":{"url":"/"}}` + "\n"

// Every event is decoded once and keeps its place, however many goroutines decode.
func TestDecodeEventsKeepsOrder(t *testing.T) {
	for _, n := range []int{1, chunkSize, chunkSize + 1, 10*chunkSize + 7} {
		var body strings.Builder
		for i := range n {
			if i%5 == 3 {
				fmt.Fprintf(&body, "{\"event_id\":\"e%d\",\"customer_id\":900}\n", i)
			} else {
				fmt.Fprintf(&body, viewLine, fmt.Sprint("e", i))
			}
		}
		events, err := DecodeEvents(JSONRecord, []byte(body.String()))
		require.NoError(t, err)
		require.Len(t, events, n)
		for i, ev := range events {
			require.Equal(t, fmt.Sprint("e", i), ev.EventID)
			if i%5 == 3 {
				require.Equal(t, "customer_id", ev.FieldError.Field)
			} else {
				require.Equal(t, ev.EventID, ev.Event.GetEventId())
			}
		}
	}
}

// A broken event of a batch does not affect the others, nor does a field that only newer versions
// know.
func TestDecodeBatch(t *testing.T) {
	good, err := proto.Marshal(&footfallv1.EventBatch{Events: []*footfallv1.Event{{EventId: "e", CustomerId: "900"}}})
	require.NoError(t, err)
	body := append([]byte("\x0a\x02\x0a\x7f\x12\x01x"), good...)
	events, err := DecodeEvents(BatchRecord, body)
	require.NoError(t, err)
	require.Len(t, events, 2)
	require.Contains(t, events[0].FieldError.Reason, "is not a protobuf event: ")
	require.Nil(t, events[1].FieldError)
	require.Equal(t, []string{"e", "900"}, []string{events[1].EventID, events[1].CustomerID})
	_, err = DecodeEvents(BatchRecord, body[:len(body)-1])
	require.ErrorContains(t, err, "is not a protobuf batch of events: ")
	_, err = DecodeEvents(BatchRecord, bytes.Repeat([]byte("\x0a\x00"), MaxEvents+1))
	require.EqualError(t, err, "holds more than 131072 events")
	_, err = DecodeEvents(ControlRecord, nil)
	require.Error(t, err)
}

// A panic in a goroutine reaches the caller, who can recover from it.
func TestInParallelRepeatsPanics(t *testing.T) {
	require.PanicsWithValue(t, "a bug", func() {
		ParallelFor(10*chunkSize, func(i int) {
			if i == 5*chunkSize {
				panic("a bug")
			}
		})
	})
}

func BenchmarkDecodeJSONEvents(b *testing.B) {
	line := `{"event_id":"b-1","customer_id":"900","time":"2017-01-01T11:53:26Z","purchase":{"lines":[{"product_id":"1095275","department":"PASTRY","quantity":1,"amount":"0.50"},{"product_id":"1095276","department":"GROCERY","quantity":2,"amount":"10.50","discount":"0.10"}]}}` + "\n"
	const n = 10_000
	body := []byte(strings.Repeat(line, n))
	b.SetBytes(int64(len(body)))
	for b.Loop() {
		if events, err := DecodeEvents(JSONRecord, body); err != nil || len(events) != n {
			b.Fatal(err)
		}
	}
	b.ReportMetric(n*float64(b.N)/b.Elapsed().Seconds(), "events/s")
}
