package warehouse

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Scan gives the rows that Read gives, over several pages, with and without the entries of a map.
func TestScanEqualsRead(t *testing.T) {
	w, err := Open(t.Context(), t.TempDir())
	require.NoError(t, err)
	at := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for number, count := range []int{3000, 10} {
		rows := make([]Event, count)
		for i := range rows {
			r := &rows[i]
			*r = Event{CustomerID: fmt.Sprint("c", i/3), EventID: fmt.Sprintf("%0200d", i), Time: at, Written: at.Add(time.Duration(i) * time.Millisecond), LogOffset: int64(i), FromNode: i%2 == 0}
			if i%3 == 0 {
				r.URL, r.Amount, r.Lines, r.Granted, r.Value, r.AsOf = new(fmt.Sprint("/", i)), new(int64(-i)), new(int32(i)), new(i%2 == 0), new(float64(i)/4), new(at)
				r.Raw, r.RawType = fmt.Append(nil, i), new(int32(1))
			}
			if number == 1 && i == 5 {
				r.Attributes = map[string]string{"a": "b"}
			}
		}
		files, err := Events.Write(t.Context(), w, File{Log: "test", Number: number}, rows)
		require.NoError(t, err)
		var want []Event
		require.NoError(t, Read(t.Context(), w, files[0], nil, func(rows []Event) error {
			want = append(want, rows...)
			clear(rows)
			return nil
		}))
		require.NoError(t, Scan(t.Context(), w, files[0], func(rows []Event) error {
			for i := range rows {
				if len(rows[i].Attributes)+len(want[i].Attributes) == 0 {
					want[i].Attributes = rows[i].Attributes // nil or empty
				}
			}
			require.Equal(t, want[:len(rows)], rows)
			want = want[len(rows):]
			return nil
		}))
		require.Empty(t, want)
	}
}
