package eventfile

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"footfall/messages"
)

func TestRows(t *testing.T) {
	huge := `{"a":"` + strings.Repeat("x", messages.MaxJSONEvent) + `"}`
	for name, tt := range map[string]struct{ body, want string }{
		"lines":                {"\ufeff\n{\"a\":1}\r\n\n {\"b\":2}", `2:{"a":1} 4:{"b":2}`},
		"malformed lines":      {"{\"a\":{\"b}\n{\"c\n[1,\n{}", `1:{"a":{"b} 2:{"c 3:[1, 4:{}`},
		"lists in lines":       {"{}\n[{},{}]\n[]\n{\"events\":[{}]}", "1:{} 2:{} 2:{} 4:{}"},
		"array":                {"[\n{\"a\":\"]\\\"}\"},\n\n7 ]", `2:{"a":"]\"}"} 4:7 `},
		"arrays":               {"[{}]\n[]\n[{}]", "1:{} 3:{}"},
		"batch":                {"{\n \"events\" : [\n{},\n{}]\n}\n", "3:{} 4:{}"},
		"batches":              {"{\"events\":[{}]}\n{\"events\":[{}]}", "1:{} 2:{}"},
		"indented objects":     {"{\n\"a\":{}\n}{\n\"b\":[]}\n", "1:{\n\"a\":{}\n} 3:{\n\"b\":[]}"},
		"too long":             {huge + "\n" + huge + "\n{}", "1: 2: 3:{}"},
		"too long in an array": {"[" + huge + ",{}]", "1: 1:{}"},
		"empty":                {" \n", ErrEmpty.Error()},
		"truncated":            {"[{},\n{", "1:{} line 2, byte 6: the file is truncated"},
		"missing comma":        {"[{} {}]", "1:{} line 1, byte 4: expected , or ] after an event, not '{'"},
		"trailing comma":       {"[{},]", "1:{} line 1, byte 4: expected an event, not ']'"},
		"more in a batch":      {`{"events":[],"a":1}`, "line 1, byte 12: expected } after the events, not ','"},
	} {
		t.Run(name, func(t *testing.T) {
			var compressed bytes.Buffer
			z, err := gzip.NewWriterLevel(&compressed, gzip.BestSpeed)
			require.NoError(t, err)
			_, _ = io.WriteString(z, tt.body)
			require.NoError(t, z.Close())
			for _, in := range []io.Reader{strings.NewReader(tt.body), iotest.OneByteReader(&compressed)} {
				var got []string
				for row, err := range Rows(in) {
					if err != nil {
						got = append(got, err.Error())
					} else {
						got = append(got, fmt.Sprintf("%d:%s", row.Line, row.JSON))
					}
				}
				require.Equal(t, tt.want, strings.Join(got, " "))
			}
		})
	}
}

// Events from a pipe are yielded without waiting for more input, and the wait can be cancelled.
func TestRowsFromPipe(t *testing.T) {
	r, w := io.Pipe()
	defer w.Close()
	go func() { _, _ = io.WriteString(w, "{\"a\":1}\n{\"b\":2}\n") }()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	rows := 0
	var last error
	for _, err := range Rows(NotifyIdle(ctx, r, func() {
		if rows == 2 {
			cancel()
		}
	})) {
		if last = err; err == nil {
			rows++
		}
	}
	require.Equal(t, 2, rows)
	require.ErrorIs(t, last, context.Canceled)
}

// A file's events are valid with an e-mail address in any case, and with any custom name.
func TestValidateAcceptsWhatNodesAccept(t *testing.T) {
	ev, f := Row{JSON: []byte(`{"event_id":"e","customer_id":"Ann@Shop.Example","time":"2017-01-01T12:00:00Z","custom":{"name":"Liked"}}`)}.Decode()
	require.Nil(t, f)
	require.Equal(t, "ann@shop.example", ev.GetCustomerId())
	require.Nil(t, Validate(ev))
}
