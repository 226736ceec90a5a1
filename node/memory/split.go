// Package memory keeps a node within its memory limit. A [Split] plans the share of each part, and
// a [Governor] corrects the plan by measuring: the resident customers get what the other parts
// leave.
package memory

import (
	"fmt"
	"log/slog"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/dustin/go-humanize"
)

const (
	mib = 1 << 20
	// programBytes is the resident code and data of the program and its libraries, with the shipped
	// models.
	programBytes = 320 * mib
	// minCustomerBytes is what the customers keep while a report and an upload run.
	minCustomerBytes = 32 * mib
)

// Parts names the optional parts of a node that need memory.
type Parts struct {
	// Log and Store are set if they are on Pebble.
	Log, Store       bool
	Reports, Uploads bool
}

// Split is the planned use of a node's memory, in bytes. Margin, Program, Log, Store, Heap and
// Customers add up to Limit.
type Split struct {
	Limit int64
	// Margin stays free, for growth between two measurements.
	Margin  int64
	Program int64
	// Log and Store are for Pebble's caches and memtables.
	Log, Store int64
	// Heap is the Go heap without the customers: requests, connections, buffers, the catalogue and
	// garbage.
	Heap      int64
	Customers int64

	// Report is the maximum for a report's query, and Upload for the process that reads uploaded
	// files. Both borrow from Customers while they run.
	Report, Upload int64
	// Requests is the part of Heap for the bodies of requests.
	Requests int64
}

// NewSplit splits a limit in bytes. The error names the minimum if the limit is below it.
func NewSplit(limit int64, parts Parts) (Split, error) {
	if least := Minimum(parts); limit < least {
		hint := ""
		if parts.Uploads {
			parts.Uploads = false
			hint = fmt.Sprintf(", or %dMiB with limits.max_upload: 0", Minimum(parts)/mib)
		}
		return Split{}, fmt.Errorf("%s is too little: this node needs at least %dMiB%s", formatBytes(limit), least/mib, hint)
	}
	return split(limit, parts), nil
}

// split gives each part a share of the limit. Most shares have a maximum, beyond which more memory
// would not make the part faster.
func split(limit int64, parts Parts) Split {
	share := func(nth, minMiB, maxMiB int64) int64 { return min(max(limit/nth/mib, minMiB), maxMiB) * mib }
	s := Split{
		Limit: limit, Margin: share(16, 64, 1024), Program: programBytes,
		Heap: share(8, 160, 1024), Requests: share(32, 32, 256),
	}
	if parts.Log {
		s.Log = share(48, 24, 64)
	}
	if parts.Store { // a large node has larger indexes and filters
		s.Store = max(share(16, 48, 192), share(128, 0, 2048))
	}
	if parts.Reports {
		s.Report = share(6, 192, 16<<10)
	}
	if parts.Uploads {
		s.Upload = share(5, 256, 1024)
	}
	s.Customers = limit - s.Margin - s.Program - s.Log - s.Store - s.Heap
	return s
}

// Minimum returns the smallest limit that works, in bytes.
func Minimum(parts Parts) int64 {
	for limit := int64(0); ; limit += 64 * mib {
		// A quarter more, for what DuckDB does not count.
		if s := split(limit, parts); s.Customers-s.Report*5/4-s.Upload >= minCustomerBytes {
			return limit
		}
	}
}

// LogValue implements slog.LogValuer.
func (s Split) LogValue() slog.Value {
	var attrs []slog.Attr
	for _, part := range []struct {
		name  string
		bytes int64
	}{
		{"limit", s.Limit},
		{"customers", s.Customers},
		{"program", s.Program},
		{"heap", s.Heap},
		{"store", s.Store},
		{"log", s.Log},
		{"margin", s.Margin},
		{"report", s.Report},
		{"upload", s.Upload},
	} {
		attrs = append(attrs, slog.String(part.name, fmt.Sprint(part.bytes/mib, "MiB")))
	}
	return slog.GroupValue(attrs...)
}

// Machine is the memory that a process may get, in bytes; 0 if it is unknown or unlimited.
type Machine struct{ Container, Total int64 }

// ThisMachine returns the limit of the process's cgroup, and the machine's memory.
func ThisMachine() Machine {
	container, _ := memlimit.FromCgroup() // 0 after an error, such as for no limit
	total, _ := memlimit.FromSystem()
	if container >= total && total > 0 {
		container = 0
	}
	return Machine{Container: int64(container), Total: int64(total)}
}

// Split splits the configured limit. If that is 0, it takes nine tenths of the container's limit,
// which also has to hold the kernel's buffers, or else half of the machine's memory. It fails if
// the limit is too small for the parts, or too large for the container.
func (m Machine) Split(configured int64, parts Parts) (Split, error) {
	switch {
	case m.Container > 0 && configured > m.Container:
		return Split{}, fmt.Errorf("%s is more than the container's limit of %s: lower it, or leave it out", formatBytes(configured), formatBytes(m.Container))
	case configured > 0:
		return NewSplit(configured, parts)
	case m.Container > 0:
		s, err := NewSplit(max(m.Container/10*9, min(m.Container, Minimum(parts))), parts)
		if err != nil {
			return s, fmt.Errorf("the container's limit of %w", err)
		}
		return s, nil
	default:
		return NewSplit(max(m.Total/2, Minimum(parts)), parts)
	}
}

func formatBytes(n int64) string { return humanize.IBytes(uint64(n)) }
