package raftgroup

import (
	"fmt"
	"testing"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// A node goes back a release, which cannot open its replica, and forward again. The replica is not replaced meanwhile,
// and takes part again with its data.
func TestReplicaOfNewerReleaseIsKept(t *testing.T) {
	for _, copies := range []int{1, 3} {
		t.Run(fmt.Sprint(copies), func(t *testing.T) {
			inCluster(t, copies, nil, func(c *cluster) {
				c.create(copies)
				c.fill("k", 0, 20)
				nd := c.leader()
				id, dirID, replica := nd.id, nd.dirID, nd.replica().ID()
				open := c.open
				c.open = func(vfs.FS, string, []byte, []CaptureFile) (StateMachine, error) {
					return nil, fmt.Errorf("%w: %w", ErrCorrupt, codec.CheckVersion(2, 1))
				}
				old := c.boot(id, dirID, nd.kill(0))
				isErr(t, old.ev.quarantine(replica), codec.ErrNewer)
				if copies > 1 {
					c.put("meanwhile", "1")
				}
				time.Sleep(2 * requestInterval)
				if why := old.ev.replace[replica]; why != "" {
					t.Errorf("asks for a replacement: %s", why)
				}
				c.open = open
				back := c.boot(id, dirID, old.kill(0))
				c.put("after", "1")
				c.eventually("the replica has all entries", func() bool {
					return back.sm().Get("k19") != "" && back.sm().Get("after") == "1"
				})
			})
		})
	}
}

// newerEntry is a state machine that does not know the entries which a newer release writes.
type newerEntry struct{ StateMachine }

func (n newerEntry) Apply(es []Entry) ([]Result, error) {
	for _, e := range es {
		if string(e.Data) == "new=1" {
			return nil, fmt.Errorf("%w: %w", ErrCorrupt, codec.ErrNewer)
		}
	}
	return n.StateMachine.Apply(es)
}

// A replica that stops at an entry of a newer release is kept, too.
func TestReplicaWithNewerEntryIsKept(t *testing.T) {
	for _, copies := range []int{1, 3} {
		t.Run(fmt.Sprint(copies), func(t *testing.T) {
			inCluster(t, copies, func(c *cluster) {
				c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
					sm, err := OpenMemory(fs, dir, blob, files)
					return newerEntry{sm}, err
				}
			}, func(c *cluster) {
				c.create(copies)
				l := c.leader()
				isErr(t, l.propose("new=1", ProposeOptions{}).err, ErrQuarantined)
				time.Sleep(2 * requestInterval)
				for id, nd := range c.nodes {
					r := ident.ReplicaID(10 + id)
					isErr(t, nd.ev.quarantine(r), codec.ErrNewer)
					if why := nd.ev.replace[r]; why != "" {
						t.Errorf("node %d asks for a replacement: %s", id, why)
					}
					nd.ev.wantDamage(t)
				}
			})
		})
	}
}
