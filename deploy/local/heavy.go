package local

import (
	"fmt"
	"os"
)

// Heavy reports whether the slow tests should run, too: `make test-all` sets FOOTFALL_HEAVY=1.
func Heavy() bool { return os.Getenv("FOOTFALL_HEAVY") == "1" }

// Size returns a test's number of rounds, seeds or customers: heavy under `make test-all`, and
// quick otherwise.
func Size[T any](quick, heavy T) T {
	if Heavy() {
		return heavy
	}
	return quick
}

// SkipUnlessHeavy skips a test that takes long, or that is a variant of a quick test.
func SkipUnlessHeavy(t TB) {
	if !Heavy() {
		t.Helper()
		t.Skip("a slow test: FOOTFALL_HEAVY=1 or make test-all runs it")
	}
}

// SkipMissing skips a test whose prerequisite is not installed. In CI and under make, which install
// every prerequisite, it fails the test instead, so that no test is skipped unnoticed.
func SkipMissing(tb TB, format string, args ...any) {
	tb.Helper()
	if os.Getenv("CI") != "" || os.Getenv("FOOTFALL_BUILT") == "1" {
		tb.Fatalf(format, args...)
	}
	tb.Skip(fmt.Sprintf(format, args...))
}
