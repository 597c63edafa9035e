//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// TestStagingCluster makes two nodes from the copy of a node with remote segments. The second one joins empty, and
// serves them. The original is stopped, so each write to the store would be theirs.
func TestStagingCluster(t *testing.T) {
	t.Parallel()
	r, store := inproc.Real(t, testnode.Start), buckettest.NewMem()
	original := r.ClusterWithStore("original", 1, store, nil)
	disk, want := copyWithRemoteSegments(r, original)
	original.Stop(1)
	store.Fault(func(op buckettest.Op, name string) error {
		if op != buckettest.OpRead && op != buckettest.OpList {
			t.Errorf("the staging cluster has sent %s %s", op, name)
		}
		return nil
	})

	// An ordinary recovery of a staging cluster gives a staging cluster.
	for _, staging := range []bool{true, false} {
		rep := testkit.Must(restore.Recover(t.Context(),
			restore.RecoverOptions{FS: disk, Dir: inproc.DataDir, Staging: staging}))
		if !ident.IsStaging(rep.NewCluster) || len(rep.Ancestors) != 1 ||
			!slices.Contains(rep.OriginalAddresses, original.Addr(1)) {
			t.Fatalf("%+v", rep)
		}
	}

	c := r.NewCluster("staging", 2, map[string]string{"object_store.url": "file:///store"})
	c.Store, c.Node(1).Disk = store, disk
	wrongPeer := config.Peer{ID: 3, Addr: original.RaftAddr(1)}
	wantRefusal(t, c, 1, wrongPeer)
	c.Start(1)
	wantRefusal(t, c, 2, wrongPeer)
	c.Start(2)
	c.AwaitReady()

	client := c.Client(kgo.DefaultProduceTopic("t"))
	moves := kadm.AlterPartitionAssignmentsReq{"t": {0: {2}}}
	testkit.NoErr(t, testkit.Must(kadm.NewClient(client).AlterPartitionAssignments(t.Context(), moves)).Error())
	r.Eventually(time.Minute, "node 2 serves the records", func() error {
		if leader, err := c.Leader("t", 0); leader != 2 {
			return fmt.Errorf("node %d leads: %w", leader, err)
		}
		got, err := c.Read("t", 0)
		return errors.Join(err, inproc.Compare(want, got))
	})
	testkit.NoErr(t, client.ProduceSync(t.Context(), kgo.StringRecord("new")).FirstErr())
	r.Eventually(time.Minute, "the cluster is healthy", func() error { return wantProblems(c) })
	testkit.GoldenErr(t, "backup", c.Post(1, "/v1/snapshots?upload=true", nil))

	for _, name := range store.Names("") {
		if strings.Contains(name, "/segments/") {
			store.Lose(name)
		}
	}
	c.Stop(2) // for its cache
	c.Start(2)
	c.Client(kgo.ConsumeTopics("t"))
	r.Eventually(time.Minute, "the loss is reported", func() error { return wantProblems(c, finding.RemoteLost.Name) })
}

// TestStagingWithAnUnfinishedClone: the staging cluster cannot finish it, says so, and gets it from the original.
func TestStagingWithAnUnfinishedClone(t *testing.T) {
	t.Parallel()
	r, store := inproc.Real(t, testnode.Start), buckettest.NewMem()
	original := r.ClusterWithStore("original", 1, store, nil)
	_, want := copyWithRemoteSegments(r, original)
	store.Fault(func(op buckettest.Op, _ string) error {
		if op == buckettest.OpCopy {
			return buckettest.ErrReadOnly
		}
		return nil
	})
	testkit.NoErr(t, original.Post(1, "/v1/topics/t/clone?as=clone", nil))

	c := r.NewCluster("staging", 1, map[string]string{"object_store.url": "file:///store"})
	c.Store, c.Node(1).Disk = store, snapshotOf(original)
	rep := testkit.Must(restore.Recover(t.Context(),
		restore.RecoverOptions{FS: c.Disk(1), Dir: inproc.DataDir, Staging: true}))
	c.Start(1)
	r.Eventually(time.Minute, "the clone is reported", func() error { return wantProblems(c, finding.Cloning.Name) })

	store.Fault(nil)
	r.Eventually(time.Minute, "the clone is whole", func() error { return wantProblems(c) })
	testkit.NoErr(t, inproc.Compare(want, testkit.Must(c.Read("clone", 0))))
	if names := store.Names(rep.NewCluster); len(names) > 0 {
		t.Errorf("the staging cluster has written %v", names)
	}
}

// snapshotOf returns a copy of the disk of node 1, which runs.
func snapshotOf(c *inproc.Cluster) *vfs.MemFS {
	return c.Disk(1).CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
}

// copyWithRemoteSegments fills the tiered topic "t", and returns a snapshot of the running node with the records.
func copyWithRemoteSegments(r *inproc.Env, c *inproc.Cluster) (*vfs.MemFS, inproc.Log) {
	client := c.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	testkit.Must(kadm.NewClient(client).CreateTopic(r.T.Context(), 1, 1, map[string]*string{
		"remote.storage.enable": new("true"), "segment.bytes": new("1500"), "local.retention.bytes": new("1"),
	}, "t"))
	r.Eventually(time.Minute, "a segment is remote", func() error {
		var s api.TopicStorage
		err := errors.Join(client.ProduceSync(r.T.Context(), &kgo.Record{Value: make([]byte, 1000)}).FirstErr(),
			c.Get(1, "/v1/topics/t/storage", &s))
		if err == nil && s.RemoteBytes == 0 {
			return errors.New("all are local")
		}
		return err
	})

	want := testkit.Must(c.Read("t", 0))
	return snapshotOf(c), want
}

// wantRefusal starts a node with a further peer.
func wantRefusal(t *testing.T, c *inproc.Cluster, node int, peer config.Peer) {
	t.Helper()
	right := c.Node(node).Config
	wrong := *right
	wrong.Cluster.Peers = append(slices.Clone(right.Cluster.Peers), peer)
	c.Node(node).Config = &wrong
	c.Start(node)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := c.Wait(ctx, node); !errors.Is(err, metadata.ErrOriginalAddress) {
		t.Fatalf("node %d has ended with %v", node, err)
	}
	c.Node(node).Config = right
}

// wantProblems compares the kinds of the warnings and errors. It also refuses a note about a copy that never ends.
func wantProblems(c *inproc.Cluster, want ...string) error {
	var h api.Health
	if err := c.Get(1, "/v1/health", &h); err != nil {
		return err
	}
	var got []string
	for _, p := range h.Problems {
		if p.Level != api.LevelNote || p.Kind == finding.Cloning.Name {
			got = append(got, p.Kind)
		}
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("the problems are %+v", h.Problems)
	}
	return nil
}
