package sharerpc

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/share"
)

// For one second, 2,000 new members are woken each millisecond.
func TestWakeupsForANodeAreBounded(t *testing.T) {
	for _, c := range []struct {
		useful      bool
		err         error
		least, most int
	}{{true, nil, 300, 501}, {false, nil, 4, 5}, {true, peers.ErrOldRelease, 4, 5}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			w, messages := newWakeups(), 0
			var sender sync.WaitGroup
			sender.Go(func() {
				w.send(ctx, func(members []share.MemberHash) (bool, error) {
					messages++
					if len(members) > maxWakeups {
						t.Errorf("a message has %d members", len(members))
					}
					return c.useful, c.err
				})
			})

			members := make([]share.MemberHash, 2000)
			for round := range 1000 {
				for i := range members {
					members[i] = share.MemberHash(round*len(members) + i)
				}
				w.add(members...)
				time.Sleep(time.Millisecond)
			}
			synctest.Wait()
			cancel()
			sender.Wait()
			if messages < c.least || messages > c.most {
				t.Errorf("%+v: %d messages", c, messages)
			}
		})
	}
}
