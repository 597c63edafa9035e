//go:build integration

package testnode

import (
	"errors"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/test/lib/harness/inproc"
)

// HoldAt proposes the entry with which an earlier release has held a cluster at a version. No command of this release
// begins such a hold. One of the nodes must lead the metadata.
func HoldAt(c *inproc.Cluster, v feature.Version, nodes ...int) error {
	held := metadata.HeldAt(&feature.Hold{Version: v, Since: time.Now()})
	entry := testkit.Must(metadata.Encode(&metadata.SetClusterVersion{ClusterVersion: held}))
	for _, id := range nodes {
		host, _ := Broker(c, id).RaftGroups()
		if r := host.Replica(ident.MetaRaftGroup); r != nil && r.IsLeader() {
			done := make(outcome, 1)
			r.Propose(entry, raftgroup.ProposeOptions{Deadline: time.Now().Add(time.Minute)}, done)
			return <-done
		}
	}
	return errors.New("no node leads the metadata")
}

// outcome gets the error of a proposal, or the refusal of its entry.
type outcome chan error

func (o outcome) Applied(_ ident.Index, _ ident.Term, res raftgroup.Result, err error) {
	if reply, ok := res.(*metadata.Reply); ok && reply.Err != nil {
		err = reply.Err
	}
	o <- err
}
