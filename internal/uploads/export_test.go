package uploads

import "testing"

// LimitMemory changes the memory limit of workers for one test.
func LimitMemory(t *testing.T, bytes int64) {
	previous := maxWorkerMemory
	maxWorkerMemory = bytes
	t.Cleanup(func() { maxWorkerMemory = previous })
}
