// Package cluster has the tests of real clusters that 'go test ./...' runs. A node rejoins with an intact, an older and
// an empty disk. No acknowledged record is lost, and the node fetches only the bytes that it lacks.
//
// The folders below have the other tests of real clusters, by subject. They need the build tag long:
//
//	go test -tags long -run TestWipeEachNode ./test/suites/cluster/nodes
package cluster

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	topic = "orders"
	group = topic + "-0"

	// The number of records in the older copy of node 3's disk, when the node is killed, and when it returns.
	atCopy, atKill, atReturn = 50, 150, 250

	recordBytes = 64 << 10
)

func TestRejoinIntactDisk(t *testing.T) {
	r := leave(t)
	after := r.rejoin(atKill)
	if after.ReplicaID != r.before.ReplicaID {
		t.Errorf("the replica id has changed from %d to %d", r.before.ReplicaID, after.ReplicaID)
	}
}

func TestRejoinOlderDisk(t *testing.T) {
	r := leave(t)
	r.Wipe(3)
	harness.CopyDir(t, r.olderDisk, r.Node(3).Dir)
	r.wantNewReplica(r.rejoin(atCopy))
}

func TestRejoinEmptyDisk(t *testing.T) {
	r := leave(t)
	r.Wipe(3)
	r.wantNewReplica(r.rejoin(0))
}

// TestLongFollowerSendsTheSnapshot checks that a rejoin spares the leader.
func TestLongFollowerSendsTheSnapshot(t *testing.T) {
	testkit.Long(t)
	r := leave(t)
	leader, _, err := r.Leader(group)
	testkit.NoErr(t, err)
	r.rejoin(atKill)

	if fromLeader, fromFollower := r.receivedFrom(leader), r.receivedFrom(3-leader); fromLeader*20 >= fromFollower {
		t.Errorf("%d bytes came from the leader, %d from the follower: want less than 5 %%", fromLeader, fromFollower)
	}
}

// absence is a cluster whose node 3 is dead.
type absence struct {
	*harness.Cluster
	olderDisk string
	before    api.Replica // of node 3
}

// leave follows docs/internals/architecture.md, "Rejoin", until only a snapshot can bring node 3 back.
func leave(t *testing.T) absence {
	t.Parallel()
	a := absence{Cluster: harness.Start(t, harness.Options{Threshold: 100}), olderDisk: t.TempDir() + "/older"}
	a.CreateTopic(topic, 1)
	cl := a.Client(kgo.ProducerLinger(0))

	// The copy is taken from a stopped node, as an operator's backup is.
	a.ProduceEach(cl, topic, atCopy, recordBytes)
	a.await(atCopy)
	a.Stop(3)
	harness.CopyDir(t, a.Node(3).Dir, a.olderDisk)
	a.Restart(3)

	a.ProduceEach(cl, topic, atKill-atCopy, recordBytes)
	a.before = a.await(atKill)
	a.Kill(3)

	a.ProduceEach(cl, topic, atReturn-atKill, recordBytes)
	a.Eventually(10*time.Second, "the leader trims its log past node 3", func() error {
		_, l, err := a.Leader(group)
		if err == nil && l.FirstIndex <= a.before.LastIndex+1 {
			err = fmt.Errorf("the leader's first index is %d, and node 3's last %d", l.FirstIndex, a.before.LastIndex)
		}
		return err
	})
	return a
}

// await waits until node 3 runs with the same records as the others, and returns its replica.
func (a absence) await(records int64) (r api.Replica) {
	a.Eventually(15*time.Second, "node 3 equals the others", func() (err error) {
		if err := a.DigestsEqual(topic, 0, records); err != nil {
			return err
		}

		// The records are readable a moment before an install ends.
		if r, err = a.Replica(3, group); err == nil && r.State != "running" {
			err = fmt.Errorf("its state is %s", r.State)
		}
		return err
	})
	return r
}

// receivedFrom returns the bytes of snapshots and backfills that node 3 has got from another node.
func (a absence) receivedFrom(node int) uint64 {
	series := fmt.Sprintf(`chronik_snapshot_received_from_bytes_total{source="node %d"}`, node)
	n, err := harness.Metric(a.Node(3).Admin, series)
	if !errors.Is(err, harness.ErrNoMetric) {
		testkit.NoErr(a.TB, err)
	}
	return uint64(n)
}

// rejoin starts node 3, whose disk has some of the records, and checks what it fetches.
func (a absence) rejoin(has uint64) api.Replica {
	a.Restart(3)
	r := a.await(atReturn)

	if r.SnapshotsInstalled < 1 || r.EntriesReplayed > 110 {
		a.TB.Errorf("node 3 has installed %d snapshots and replayed %d entries, want one and at most 110",
			r.SnapshotsInstalled, r.EntriesReplayed)
	}

	// A batch has a header, and a transfer has whole chunks.
	const header, chunk = 200, 1 << 20
	received := a.receivedFrom(1) + a.receivedFrom(2)
	if limit := (atReturn-has)*(recordBytes+header) + chunk; received == 0 || received > limit {
		a.TB.Errorf("node 3 has received %d bytes, want at most %d", received, limit)
	}
	if reused := r.SnapshotBytesReused; (reused > 0) != (has > 0) {
		a.TB.Errorf("node 3 had %d records, and has reused %d bytes", has, reused)
	}
	return r
}

// wantNewReplica checks that a disk which has forgotten votes and entries does not return under its old id.
func (a absence) wantNewReplica(r api.Replica) {
	if r.ReplicaID == a.before.ReplicaID {
		a.TB.Errorf("replica id %d was used again on another disk", r.ReplicaID)
	}
}
