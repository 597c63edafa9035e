package crash

import (
	"flag"
	"runtime/debug"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// The tests mostly wait for elections, not for the processor.
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	debug.SetGCPercent(200) // the disks of the cuts soon become garbage
	goleak.VerifyTestMain(m)
}

const (
	dataDir    = "data"
	topic      = "load"
	partitions = 3
	fileBytes  = 64 << 10 // size of a raftlog file: small, so that files are sealed, freed and reused
	logBytes   = 1 << 20
	smallBytes = 8 << 10 // size of a segment, if segments should roll
	threshold  = 40      // number of entries between two checkpoints
)

// settle is how long a cluster may take to finish its current work.
const settle = 3 * time.Minute
