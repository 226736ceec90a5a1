package memory

import (
	"fmt"
	"os"
	"runtime/metrics"
	"strings"

	"golang.org/x/sys/unix"
)

// usage is a measurement of the process's memory, in bytes.
type usage struct {
	// resident is the resident set of the process, with the mapped files of the program.
	resident int64
	// goBytes is the part that Go holds, and goOverhead its part for stacks and bookkeeping.
	goBytes, goOverhead int64
	// live is the heap that the last collection has marked. collections counts them.
	live, collections int64
	customers         int64
}

func measure(customers Customers) usage {
	samples := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/cycles/total:gc-cycles"},
	}
	metrics.Read(samples)
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	u := usage{goBytes: value(0) - value(1), live: value(4), collections: value(5), customers: customers.ResidentBytes()}
	u.goOverhead = u.goBytes - value(2) - value(3)
	text, _ := os.ReadFile("/proc/self/statm") // without it, the plan applies
	var size, pages int64
	_, _ = fmt.Sscan(string(text), &size, &pages) // then the numbers stay 0
	u.resident = pages * int64(os.Getpagesize())
	return u
}

// unmapStartupCode removes the unchanged pages of the program and its libraries from the resident
// set. Starting TensorFlow and loading models touches far more code than running them does. A page
// that is needed again comes back from the page cache.
func unmapStartupCode() {
	text, _ := os.ReadFile("/proc/self/smaps") // without it, the pages stay
	var (
		start, end uintptr
		readOnly   bool
	)
	for line := range strings.Lines(string(text)) {
		switch f := strings.Fields(line); {
		case len(f) >= 5 && !strings.HasSuffix(f[0], ":"): // address, permissions, offset, device, inode, path
			_, err := fmt.Sscanf(f[0], "%x-%x", &start, &end)
			readOnly = err == nil && (f[1] == "r--p" || f[1] == "r-xp") && f[4] != "0" && !strings.Contains(line, " /dev/")
		case len(f) > 1 && (f[0] == "Anonymous:" || f[0] == "Swap:") && f[1] != "0": // relocated pages would be lost
			readOnly = false
		case readOnly && len(f) > 1 && f[0] == "Swap:": // it follows Anonymous
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, start, end-start, unix.MADV_DONTNEED) // after an error, they stay
		}
	}
}
