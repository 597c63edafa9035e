package raftgroup

import (
	"fmt"
	"syscall"
	"testing"
)

// TestSourceWithoutCheckpoint: a follower is asked for the bytes of a snapshot before it has written its first
// checkpoint. It gives none, and does not take the missing file for damage.
func TestSourceWithoutCheckpoint(t *testing.T) {
	inCluster(t, 1, nil, func(c *cluster) {
		c.create(1)
		c.fill("k", 0, 1)
		nd := c.nodes[1]
		dir, id, err := nd.host.findCheckpoint(c.t.Context(), testGroup, nd.replica().Status().AppliedIndex+1)
		if err == nil { // as the snapshot server goes on
			_, err = nd.srv.Pin(testGroup, id, dir, 2)
		}
		if err == nil {
			t.Error("it has a checkpoint")
		}
		nd.ev.wantDamage(t)
	})
}

// TestShortageIsNoDamage: a replica that stops for lack of room, descriptors or memory does not blame its disk.
func TestShortageIsNoDamage(t *testing.T) {
	var ev recorder
	r := &shared{h: &engine{opt: Options{OnDamage: ev.damaged}}}
	for _, err := range []error{syscall.ENOSPC, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM} {
		r.noticed(DamagedFiles, fmt.Errorf("open 0.log: %w", err))
	}
	ev.wantDamage(t)
	r.noticed(DamagedFiles, fmt.Errorf("sync 0.log: %w", syscall.EIO))
	ev.wantDamage(t, DamagedFiles)
}
