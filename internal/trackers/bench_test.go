package trackers

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"footfall/messages"
)

// BenchmarkDecode compares 100 purchases of Segment's Python SDK with the same as POST /v1/events
// takes them.
func BenchmarkDecode(b *testing.B) {
	var batch, events bytes.Buffer
	batch.WriteString(`{"batch": [`)
	for i := range 100 {
		if i > 0 {
			batch.WriteString(", ")
		}
		fmt.Fprintf(&batch, `{"integrations": {}, "anonymousId": null, "properties": {"order_id": "%d", "subtotal": 22.0, "currency": "USD", "products": [{"product_id": "p-%d", "price": 19, "quantity": 1, "category": "Games"}, {"product_id": "p-2", "price": 1.5, "quantity": 2, "category": "Games"}]}, "timestamp": "2026-12-24T12:00:00.123456+00:00", "context": {"library": {"name": "analytics-python", "version": "2.4.0"}}, "type": "track", "event": "Order Completed", "userId": "customer-%d", "messageId": "8a2c56c8-0000-4000-8000-%012d"}`, 1000000+i, i, i, i)
		fmt.Fprintf(&events, `{"event_id":"%d","customer_id":"customer-%d","time":"2026-12-24T12:00:00.123456Z","purchase":{"currency":"USD","lines":[{"product_id":"p-%d","department":"Games","quantity":1,"amount":"19.00"},{"product_id":"p-2","department":"Games","quantity":2,"amount":"3.00"}]}}`+"\n", 1000000+i, i, i)
	}
	batch.WriteString(`], "sentAt": "2026-12-24T12:00:00Z"}`)
	b.Run("segment", func(b *testing.B) {
		b.ReportAllocs()
		b.SetBytes(int64(batch.Len()))
		for b.Loop() {
			if _, err := Decode(&Request{Path: "/v1/batch", Body: batch.Bytes(), Received: time.Now()}); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("events", func(b *testing.B) {
		b.ReportAllocs()
		b.SetBytes(int64(events.Len()))
		for b.Loop() {
			if _, err := messages.DecodeEvents(messages.JSONRecord, events.Bytes()); err != nil {
				b.Fatal(err)
			}
		}
	})
}
