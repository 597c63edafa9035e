package cleaner

import (
	"testing"
	"time"

	"chronik/internal/base/ident"
)

// TestScrubTurns: a replica has one turn in each interval, after every restart the same, and the turns of many are
// spread evenly.
func TestScrubTurns(t *testing.T) {
	const every, replicas = 168 * time.Hour, 500
	var hours [168]int
	for id := range ident.ReplicaID(replicas) {
		turns := 0
		for h := range hours {
			at := noon.Add(time.Duration(h) * time.Hour)
			if scrubTurn(id, every, at) != scrubTurn(id, every, at.Add(time.Hour)) {
				turns++
				hours[h]++
			}
		}
		if turns != 1 {
			t.Errorf("replica %d is read %d times", id, turns)
		}
	}
	for h, n := range hours {
		if n < replicas/168-1 || n > replicas/168+3 {
			t.Errorf("hour %d has %d replicas", h, n)
		}
	}
}
