package testkit

import (
	"os"
	"testing"
)

// Long skips a test that copies or computes too much for 'go test ./...'. Its name begins with TestLong, by which 'make
// verify' finds it.
func Long(tb testing.TB) {
	tb.Helper()
	if os.Getenv("CHRONIK_TEST_LONG") == "" {
		tb.Skip("takes long: set CHRONIK_TEST_LONG=1, or run make verify")
	}
}

// Full skips a test that takes too long for 'make verify'. Its name begins with TestFull_, by which 'make full' finds it.
func Full(tb testing.TB) {
	tb.Helper()
	if os.Getenv("CHRONIK_FULL") == "" {
		tb.Skip("takes very long: set CHRONIK_FULL=1, or run make full")
	}
}

// JudgesTimes reports whether a test may fail because something is slow in real time. Other work on the machine makes
// times vary, so only benchmarks set the variable: 'make bench WHAT=times' and 'make stress'.
var JudgesTimes = os.Getenv("CHRONIK_TEST_TIMES") != ""
