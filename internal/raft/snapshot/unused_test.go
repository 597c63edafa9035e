package snapshot

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

// A receiver has a pin opened and gives up before the answer comes. The pin ends soon. One with a request lasts.
func TestOpenedPinWithoutRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := source(t, ServerOptions{})
		s.SetFinder(func(context.Context, ident.RaftGroupID, ident.Index) (string, ident.ReplicaID, error) {
			return srcDir, testReplica, nil
		})
		testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode)) // offered: its receiver may wait for a slot
		var pins []uint64
		for _, node := range []ident.NodeID{7, 8} {
			b := testkit.Must(s.Handle(t.Context(), MethodOpen,
				openRequest{group: testGroup, index: 1, node: node}.encode()))
			pins = append(pins, testkit.Must(decodeOpenedPin(b[1:])).pin)
		}
		ask(t, s, MethodChunk, request{pin: pins[0], length: 1, name: "a.log"})
		for _, c := range []struct {
			after time.Duration
			pins  int
		}{{firstRequest - time.Second, 3}, {2 * time.Second, 2}, {time.Minute, 2}, {time.Minute, 0}} {
			time.Sleep(c.after)
			synctest.Wait()
			if n := s.Stats().Pins; n != c.pins {
				t.Fatalf("%d pins after %v more, want %d", n, c.after, c.pins)
			}
		}
	})
}

func TestUnpinUnused(t *testing.T) {
	s, _, _ := source(t, ServerOptions{})
	used, unused := testkit.Must(s.Pin(testGroup, testReplica, srcDir, 7)), testkit.Must(s.Pin(testGroup, testReplica,
		srcDir, 8))
	ask(t, s, MethodChunk, request{pin: used.ID, length: 1, name: "a.log"})
	for _, id := range []uint64{used.ID, unused.ID, 0} {
		s.UnpinUnused(id)
	}
	if st, _ := ask(t, s, MethodRenew, request{pin: used.ID}); st != statusOK || s.Stats().Pins != 1 {
		t.Errorf("status %d of the used pin, %d pins", st, s.Stats().Pins)
	}
}
