//go:build integration

package mirror_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// drawReplicas returns the settings of the nodes and of the topic for a seed of a random test. A third of the seeds
// have two replicas, and segments so small that the witness drops some.
func drawReplicas(seed int) (nodes map[string]string, topic []string) {
	if seed%3 != 1 {
		return nil, nil
	}
	return map[string]string{"cluster.replication_factor": "2", "snapshot.backfill_above_bytes": "1KiB"},
		[]string{"segment.bytes=1024"}
}

// A copy with two replicas goes on without each node, and survives each disk, after its witness has dropped files.
func TestMirrorWithAWitness(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		settings := map[string]string{"cluster.replication_factor": "2", "snapshot.backfill_above_bytes": "1KiB"}
		x := &pair{t: r.T, old: r.Kafka("old", kafkamodel.Options{}), site: newSite(r, 3, settings)}
		x.p = x.old.CreateTopic("orders", 1, "segment.bytes=4096").Partition(0)
		for _, s := range x.plan(x.old.Addrs(), "dry_run=true").Settings {
			if s.Name == api.ReplicationFactor && s.Here != "2" {
				r.T.Errorf("the plan counts the witness: %+v", s)
			}
		}
		x.create(x.old.Addrs())
		copyMore := func() {
			for range 10 {
				x.p.Append("a=" + strings.Repeat("1", 2000))
			}
			x.equal()
		}
		copyMore()
		copyMore()
		r.Eventually(time.Minute, "the witness has dropped its files", func() error {
			var all []api.Replica
			for node := 1; node <= 3; node++ {
				var got api.Replicas
				must(r.T, x.Get(node, "/v1/replicas", &got))
				all = append(all, got.Replicas...)
			}
			if !slices.ContainsFunc(all, func(r api.Replica) bool { return r.Witness && r.SizeBytes < 10_000 }) {
				return fmt.Errorf("%+v", all)
			}
			return nil
		})

		for node := 1; node <= 3; node++ {
			x.Crash(node)
			copyMore()
			x.Node(node).Disk = vfs.NewCrashableMem()
			x.Start(node)
			r.Eventually(2*time.Minute, "the node has its records again", func() error {
				var h api.Health
				if err := x.Get(node, healthPath, &h); err != nil || !h.Healthy {
					return fmt.Errorf("%+v, %w", h.Problems, err)
				}
				return nil
			})
		}
		copyMore()
		x.neverStopped()
	})
}

func TestCheckNeedsNoDiskSpaceForAWitness(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		settings := map[string]string{"cluster.replication_factor": "2"}
		x := &pair{t: r.T, old: r.Kafka("old", kafkamodel.Options{}), site: newSite(r, 3, settings)}
		x.p = x.old.CreateTopic("orders", 1).Partition(0)
		x.create(x.old.Addrs())
		x.equal()
		x.do("pause", "topic=orders")
		time.Sleep(2 * time.Second)
		x.p.Append("a=1")
		x.old.Hook(func(kafkamodel.Call) kafkamodel.Action {
			return kafkamodel.Action{Edit: func(r kmsg.Response) {
				if dirs, ok := r.(*kmsg.DescribeLogDirsResponse); ok {
					dirs.Dirs[0].Topics[0].Partitions[0].Size = 150e9
				}
			}}
		})
		for node := 1; node <= 3; node++ {
			x.Disk(node).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 200e9, AvailBytes: 100e9})
		}
		time.Sleep(20 * time.Second)
		if got := fmt.Sprint(x.check().Steps); strings.Count(got, "has yet to copy") != 2 {
			r.T.Errorf("two nodes need the space: %s", got)
		}
	})
}
