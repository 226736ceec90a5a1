package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/metrics"
	"time"

	"footfall/actors"
	"footfall/behavior"
	"footfall/internal/datasets"
)

// memory measures the heap that resident customers take after garbage collection. It uses the peer
// stream's customers, with twenty events each.
func (s *Suite) memory(ctx context.Context) (err error) {
	p := datasets.PeerStream{N: uint64(s.size(20_000_000)), C: uint64(s.size(1_000_000))}
	before := heap()
	h, done, err := s.memoryHost(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, done()) }()
	feedPeer(h, p)
	awaitCompaction(h)
	var customers, records int
	for shard := range shards {
		err := h.Visit(ctx, shard, func(_ []byte, rec behavior.Record) {
			customers++
			records += len(rec)
		})
		if err != nil {
			return err
		}
	}
	all := float64(heap()-before) / float64(customers)
	record := float64(records) / float64(customers)
	name := fmt.Sprintf("%s customers with 20 events each", count(int(p.C)))
	s.add(Row{Group: "memory", Name: name + ", heap after GC", Value: all, Unit: "bytes each", Limit: 840, Against: "Flink's heap state"}.atMost(650, "650 B"))
	s.add(Row{Group: "memory", Name: "  of that the record", Value: record, Unit: "bytes each"})
	s.add(Row{Group: "memory", Name: "  of that everything else", Value: all - record, Unit: "bytes each"}.atMost(150, "150 B"))
	gc, err := median(3, func() (float64, error) {
		b := gcCPU()
		runtime.GC()
		return gcCPU() - b, nil
	})
	if err != nil {
		return err
	}
	s.add(Row{Group: "memory", Name: "full garbage collection", Value: gc, Unit: "s of CPU"}.atMost(.3, "0.3 s"))
	return nil
}

// awaitCompaction waits until idle shards have compacted their memory.
func awaitCompaction(h *actors.Host) {
	for before := int64(-1); ; {
		<-time.After(time.Second)
		var bytes int64
		for _, st := range h.Status() {
			bytes += st.ResidentBytes
		}
		if bytes == before {
			return
		}
		before = bytes
	}
}

// heap returns the live heap in bytes, after a full collection.
func heap() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// gcCPU returns the seconds of CPU time that garbage collection has taken so far, without idle
// workers.
func gcCPU() float64 {
	sample := []metrics.Sample{{Name: "/cpu/classes/gc/total:cpu-seconds"}, {Name: "/cpu/classes/gc/mark/idle:cpu-seconds"}}
	metrics.Read(sample)
	return sample[0].Value.Float64() - sample[1].Value.Float64()
}
