package restore

import (
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the disks of the cuts soon become garbage
	goleak.VerifyTestMain(m)
}
