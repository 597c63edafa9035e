package restore

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the disks of the cuts soon become garbage
	m.Run()
}
