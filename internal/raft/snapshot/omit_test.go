package snapshot

import (
	"testing"
	"testing/synctest"

	"chronik/internal/base/testkit"
	"chronik/internal/raft/fetch"
)

// A transfer that waits for a slot gets it as soon as another one has said that it lacks little.
func TestLacksFreesTheSlotAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newOmitRig(t)
		var pins [3]uint64
		for i := range pins {
			pins[i] = testkit.Must(g.server.Pin(testGroup, testReplica, srcDir, sinkNode)).ID
			g.askForSlot(pins[i])
		}
		if st, _ := ask(t, g.server, MethodLacks, request{pin: 1}); st != statusGone {
			t.Errorf("an unknown pin has the status %d", st)
		}

		ask(t, g.server, MethodLacks, request{pin: pins[0], offset: 10})
		ask(t, g.server, MethodLacks, request{pin: pins[1], offset: 10})
		if taken := g.taken()[0]; taken != 2+fetch.Shares {
			t.Errorf("%d shares are in use", taken)
		}
	})
}
