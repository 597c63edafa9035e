package share

import (
	"testing"

	"chronik/internal/coordinator/share/sharestate"
)

// Rule Q18: one schedule after the other takes what it can get.
func TestSchedulesShareTheirBudget(t *testing.T) {
	const jobBytes = 24
	node := int64(0)
	for i := range 100 {
		var own sharestate.Size
		for room := scanRoom(own, node); room > 0 && node < 2*maxScheduleBytes; room = scanRoom(own, node) {
			own.Jobs, own.Bytes = own.Jobs+room, own.Bytes+room*jobBytes
			node += int64(room * jobBytes)
		}
		if own.Jobs < max(fewJobs, 2_000_000>>(2*i)) || node > maxScheduleBytes+2<<20 {
			t.Fatalf("schedule %d gets %d jobs, and the node has %d bytes", i, own.Jobs, node)
		}
	}
}
