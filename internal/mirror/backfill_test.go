//go:build integration

package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// noBackfills refuses the requests of backfills.
type noBackfills struct{ transport.Handler }

func (h noBackfills) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	if method == snapshot.MethodApplied {
		return nil, errors.New("the test holds the backfill back")
	}
	return h.Handler.Call(ctx, from, method, req)
}

// wipe gives a node an empty disk, and waits until it votes with an incomplete replica.
func (x *pair) wipe(node int) {
	x.t.Helper()
	x.Stop(node)
	x.Node(node).Disk = vfs.NewCrashableMem()
	x.Start(node)
	x.r.Eventually(2*time.Minute, "the wiped node votes", func() error {
		var h api.Health
		err := x.Get(node, healthPath, &h)
		if err != nil || h.Redundancy == nil || !h.Redundancy.AllVote || h.Nodes[node-1].Backfill == nil {
			return fmt.Errorf("%+v, %w", h.Problems, err)
		}
		return nil
	})
}

// Rule M4: a leader that lacks the end of the copy cannot know whether the logs differ there. It waits for one that can.
func TestIncompleteLeaderWaitsWithTheComparison(t *testing.T) {
	for name, diverges := range map[string]bool{"the copy ends with a gap": false, "the source has diverged": true} {
		t.Run(name, func(t *testing.T) {
			inproc.Run(t, testnode.Start, func(r *inproc.Env) {
				nodes := r.NewCluster("site", 3, map[string]string{"snapshot.backfill_above_bytes": "1KiB"})
				for id := 1; id <= 3; id++ {
					nodes.Node(id).Net.Receive = func(h transport.Handler) transport.Handler { return noBackfills{h} }
					nodes.Start(id)
				}
				nodes.AwaitReady()
				x := &pair{t: r.T, old: r.Kafka("old", kafkamodel.Options{}), site: &site{nodes, r}}
				x.p = x.old.CreateTopic("orders", 1, "cleanup.policy=compact").Partition(0)
				x.p.Append("a=" + strings.Repeat("1", 2000))
				x.p.Append("b=1", "c=1")
				x.create(x.old.Addrs())
				x.equal()
				if !diverges {
					x.trailingGap()
				}

				complete := x.leaderNode()
				x.wipe(complete%3 + 1)
				x.wipe((complete+1)%3 + 1)
				x.Crash(complete)
				if diverges {
					x.replaceEnd()
				}
				x.shows("have not been backfilled", statusPath+"?details=true")
				x.neverStopped()

				x.Start(complete)
				if diverges {
					x.stops("diverged", 3)
					return
				}
				x.p.Append("d=1")
				x.equal()
				x.neverStopped()
			})
		})
	}
}
