// Package need says what a test needs beyond Go and a few seconds.
//
// A plain "go test" skips such tests, whatever is installed, so its result is the same on every
// machine. With TEST_TIER=all they run, and fail if they lack something.
package need

import (
	"os"
	"os/exec"
	"testing"
)

// All reports whether every test must run.
func All() bool { return os.Getenv("TEST_TIER") == "all" }

// Slow skips a test that takes long, starts processes, or needs more than Go, unless every test must
// run.
func Slow(t testing.TB) {
	t.Helper()
	if !All() {
		t.Skip("set TEST_TIER=all to run this test")
	}
}

// Missing ends a test because the machine lacks something. The arguments say what. It fails the test
// if every test must run.
func Missing(t testing.TB, format string, arguments ...any) {
	t.Helper()
	if All() {
		t.Fatalf(format, arguments...)
	}
	t.Skipf(format, arguments...)
}

// Program is like Slow, and then fails the test unless the program is installed.
func Program(t testing.TB, name string) {
	t.Helper()
	Slow(t)
	if _, err := exec.LookPath(name); err != nil {
		t.Fatalf("%s is missing", name)
	}
}

// ByTier returns full if every test must run, and otherwise quick. It chooses how many seeds or which
// sizes a test tries.
func ByTier[T any](quick, full T) T {
	if All() {
		return full
	}
	return quick
}
