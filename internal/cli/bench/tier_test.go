//go:build integration

package bench

import (
	"io"
	"strings"
	"testing"
)

func TestWrongTierFlags(t *testing.T) {
	for args, want := range map[string]string{
		"--partitions 0":       "--partitions 0: want 1 to 1000",
		"--parallel 65":        "--parallel 65: want 1 to 64",
		"--segment-bytes 1KiB": "want a size from 1MiB to 1GiB",
		"--bytes 1GB":          "at least 1536 MiB, four segments for each partition",
		"--bytes much":         `--bytes "much"`,
		"--store gs://bucket":  "want file:///directory, s3://bucket/prefix or azure://",
	} {
		c := newTier()
		c.SetArgs(strings.Fields(args))
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		if err := c.Execute(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
}
