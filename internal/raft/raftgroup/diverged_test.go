package raftgroup

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// Two nodes elect a leader that lacks committed entries, because one of them has an older copy of its disk. Then the
// third returns.
func TestDivergedReplicaIsQuarantinedAfterItsNote(t *testing.T) {
	for name, tc := range map[string]struct {
		lost, later              int
		trimsIntact, trimsOthers bool
	}{
		"the leader's log is shorter": {lost: 20, later: 1},
		"the leader's log is longer":  {lost: 3, later: 20},
		"the replica has trimmed":     {lost: 20, later: 1, trimsIntact: true},
		"the leader has trimmed":      {lost: 20, later: 5, trimsOthers: true},
	} {
		t.Run(name, func(t *testing.T) {
			var notes atomic.Int32
			var isNoted atomic.Bool
			inCluster(t, 3, func(c *cluster) {
				c.tune = func(o *Options) {
					o.Policy.KeepEntries = -1
					o.OnDiverged = func(_ Spec, noted func()) {
						if notes.Add(1); isNoted.Load() {
							noted()
						}
					}
				}
			}, func(c *cluster) {
				c.create(3)
				c.put("early", "1")
				intact, stale := c.leader(), c.follower()
				restored := c.nodes[6-intact.id-stale.id]
				staleDisk, older := stale.crash(), restored.fs.CrashClone(vfs.CrashCloneCfg{})
				c.fill("lost", 0, tc.lost)
				if tc.trimsIntact {
					intact.trimAll()
				}
				intact.fs = intact.crash() // a hand-over would use up the term of the next leader
				restored.crash()

				stale, restored = c.bootAgain(stale, staleDisk), c.bootAgain(restored, older)
				c.fill("later", 0, tc.later)
				if tc.trimsOthers {
					stale.trimAll()
					restored.trimAll()
				}

				intact = c.bootAgain(intact, intact.fs)
				r := intact.replica()
				last := r.Status().LastIndex
				c.eventually("a note", func() bool { return notes.Load() > 0 })
				time.Sleep(5 * time.Second)
				if r.Status().State.Ended() {
					t.Fatal("it has ended before its note is durable")
				}
				isNoted.Store(true)
				c.eventually("the quarantine", func() bool { return errors.Is(intact.ev.quarantine(r.ID()), errDiverged) })
				if got := r.Status().LastIndex; got != last {
					t.Errorf("its log ends at %d, not at %d", got, last)
				}
				c.put("last", "1")
			})
		})
	}
}

func (nd *node) trimAll() {
	time.Sleep(time.Second)
	r, taken := nd.replica(), make(chan error, 1)
	r.TakeCheckpoint(func(_ ident.Index, err error) { taken <- err })
	testkit.NoErr(nd.c.t, <-taken)
	nd.c.eventually("a trimmed log", func() bool { return r.Status().FirstIndex > r.Status().CheckpointIndex })
}
