//go:build long

// Package objstore tests real clusters that have an object store.
//
//	backup         uploads, and new replicas that take their bytes from the store
//	clone_rewrite  clones of compacted topics, whose records are written again
//	recovery_point 'chronik backup restore --at', after transactions, dead nodes and a failing store
//	tier           a tiered topic while the store, the nodes and the disks fail
//	clone          the commands that clone and restore topics
//	s3             all this against an S3 server program, which 'make compat WHAT=s3' builds (versitygw)
//	zones          nine nodes lose each zone in turn, also after a restore
//	manual         the commands of the manual, word for word
package objstore

import (
	"flag"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the clusters mostly wait, for elections and timeouts
	goleak.VerifyTestMain(m)
}
