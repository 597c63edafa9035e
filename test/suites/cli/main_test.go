//go:build long

// Package cli tests the commands of chronik as real processes on a real cluster.
package cli

import (
	"flag"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the clusters mostly wait, for elections and timeouts
	goleak.VerifyTestMain(m)
}
