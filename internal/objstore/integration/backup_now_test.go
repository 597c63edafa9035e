//go:build integration

package integration

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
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

// A backup of the cluster begins at each step of a topic's deletion.
func TestBackupOnRequestBesideADeletion(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		store := buckettest.NewMem()
		c := r.ClusterWithStore("site", 3, store, nil)
		admin := kadm.NewClient(c.Client())
		const step = 50 * time.Millisecond
		store.Fault(func(buckettest.Op, string) error {
			time.Sleep(step)
			return nil
		})

		for delay, hasEnded := time.Duration(0), false; !hasEnded; delay += 4 * step {
			testkit.Must(admin.CreateTopic(r.T.Context(), 9, 3, nil, "brief"))
			time.Sleep(5 * time.Second)
			deleted := make(chan error, 1)
			go func() {
				_, err := admin.DeleteTopic(r.T.Context(), "brief")
				deleted <- err
			}()
			time.Sleep(delay)
			hasEnded = len(deleted) > 0

			var got api.TakenCheckpoints
			testkit.NoErr(r.T, c.Post(1, "/v1/snapshots?upload=true&nodes=all", &got))
			for _, row := range got.Checkpoints {
				if row.Error != "" {
					r.T.Errorf("%v after the deletion has begun: %+v", delay, row)
				}
			}
			testkit.NoErr(r.T, <-deleted)
		}
	})
}
