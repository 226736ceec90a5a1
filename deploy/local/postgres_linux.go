package local

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// removeInterlock removes the shared memory segment by which PostgreSQL recognizes that a server
// uses its data. A killed server leaves it behind until the next start.
func removeInterlock(data string) {
	b, err := os.ReadFile(filepath.Join(data, "postmaster.pid"))
	if err != nil {
		return // the server shut down gracefully
	}
	const line = 6 // holds the segment's key and ID
	lines := strings.Split(string(b), "\n")
	if len(lines) <= line {
		return
	}
	if fields := strings.Fields(lines[line]); len(fields) == 2 {
		if id, err := strconv.Atoi(fields[1]); err == nil {
			_, _, _ = syscall.Syscall(syscall.SYS_SHMCTL, uintptr(id), 0 /* IPC_RMID */, 0)
		}
	}
}
