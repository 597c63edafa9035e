//go:build integration

package integration

import (
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// The node that is asked loses its leadership during the request.
func TestUploadOnRequestFollowsTheLeader(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newBackupSite(r, 3, 1, nil, nil)
		sleepUntil(20)
		s.produce(100)
		leader := testkit.Must(s.Leader("orders", 0))
		network := func(change func(string, ...string)) {
			for _, id := range s.Running() {
				change(s.Host(leader), s.RaftAddr(id))
				change(s.Host(id), s.RaftAddr(leader))
			}
		}
		network(r.Net.Cut)
		time.AfterFunc(10*time.Second, func() { network(r.Net.Heal) })
		var got api.CheckpointList
		testkit.NoErr(r.T, s.Post(leader, "/v1/snapshots?topic=orders&upload=true", &got))
		if row := got.Checkpoints[0]; row.Error != "" || row.Uploaded < row.Index {
			r.T.Fatalf("the partition is not uploaded: %+v", row)
		}
	})
}
