//go:build integration

package bench

import (
	"io"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestWrongTierFlags(t *testing.T) {
	for _, args := range []string{
		"--partitions 0",
		"--parallel 65",
		"--segment-bytes 1KiB",
		"--bytes 1GB",
		"--bytes much",
		"--store gs://bucket",
	} {
		c := newTier()
		c.SetArgs(strings.Fields(args))
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		testkit.GoldenErr(t, args, c.Execute())
	}
}
