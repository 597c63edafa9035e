//go:build long

package upgrade

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// mixedCluster has two nodes of one program. Node 3 has the other one, and lacks bytes in each way.
type mixedCluster struct {
	operator
	cl      *kgo.Client
	records int64
}

// TestEachRejoinBesideTheLastRelease: each program gets its missing bytes from the other one.
func TestEachRejoinBesideTheLastRelease(t *testing.T) {
	older, newer := programOf(t, lastRelease().version), harness.Binary(t)
	for name, exes := range map[string][2]string{"this build receives": {older, newer}, "it sends": {newer, older}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.Start(t, harness.Options{Exe: older, Threshold: 10, Set: []string{"snapshot.keep_entries=2"}})
			c.CreateTopic(rolled, 1, "segment.bytes=1048576")
			m := &mixedCluster{operator: newOperator(t, c, newer), cl: c.Client(kgo.ProducerLinger(0))}
			for id, exe := range []string{exes[0], exes[0], exes[1]} {
				swapStopped(c, exe, id+1)
				m.awaitHealthy()
			}

			little := m.rejoin("a batch of small snapshots", 100, func() {})
			much := m.rejoin("a restart", 100_000, func() {})
			if wiped := m.rejoin("an empty disk", 100_000, func() { c.Wipe(3) }); little || !much || !wiped {
				t.Errorf("backfills after few records: %v, after many: %v, of an empty disk: %v", little, much, wiped)
			}
			m.restoreDisk()
			m.corruptBatch()
			m.compact()
			checkNoQuarantine(t, c)
		})
	}
}

// rejoin has node 3 miss records of a size, and calls change before it returns. It needs a snapshot then.
func (m *mixedCluster) rejoin(kind string, recordBytes int, change func()) (backfills bool) {
	m.t.Helper()
	const missed, backfilled = 40, "backfilled replica"
	had := testkit.Must(m.c.Replica(3, rolled+"-0")).LastIndex
	m.c.Stop(3)
	m.c.ProduceEach(m.cl, rolled, missed, recordBytes)
	m.records += missed
	eventually(m.t, "the logs are trimmed", func() error {
		for id := 1; id <= 2; id++ {
			if r, err := m.c.Replica(id, rolled+"-0"); err != nil || r.FirstIndex < had+missed/4 {
				return fmt.Errorf("that of node %d begins at %d: %w", id, r.FirstIndex, err)
			}
		}
		return nil
	})

	before := strings.Count(m.c.NodeLog(3), backfilled)
	change()
	m.c.Restart(3)
	m.awaitEqual(kind)
	if testkit.Must(m.c.Replica(3, rolled+"-0")).SnapshotsInstalled == 0 {
		m.t.Errorf("%s: node 3 has installed no snapshot", kind)
	}
	return strings.Count(m.c.NodeLog(3), backfilled) > before
}

func (m *mixedCluster) awaitEqual(after string) {
	m.t.Helper()
	eventually(m.t, "all are equal after "+after, func() error { return m.c.DigestsEqual(rolled, 0, m.records) })
	m.awaitHealthy()
}

// restoreDisk gives node 3 an older copy of its disk, whose files are compared by hashes.
func (m *mixedCluster) restoreDisk() {
	dir, copied := m.c.Node(3).Dir, filepath.Join(m.t.TempDir(), "copy")
	m.rejoin("the copy of its disk", 100_000, func() { harness.CopyDir(m.t, dir, copied) })
	m.rejoin("a restored disk", 100_000, func() { harness.CopyDir(m.t, copied, dir) })
	if reused := testkit.Must(harness.Metric(m.c.Node(3).Admin, "chronik_snapshot_reused_bytes_total")); reused < 8e6 {
		m.t.Errorf("the restored disk has given only %.0f bytes", reused)
	}
}

// corruptBatch overwrites bytes in the oldest segment of node 3. A digest reads them.
func (m *mixedCluster) corruptBatch() {
	var files []string
	eventually(m.t, "only the live replica has the first segment", func() (err error) {
		pattern := filepath.Join(m.c.Node(3).Dir, "replicas", "*-0.*", "g*", "00000000000000000000.seg")
		if files, err = filepath.Glob(pattern); len(files) != 1 {
			return fmt.Errorf("%v: %w", files, err)
		}
		return nil
	})
	f := testkit.Must(os.OpenFile(files[0], os.O_RDWR, 0))
	_, err := f.WriteAt([]byte("not the record"), 50_000)
	testkit.NoErr(m.t, errors.Join(err, f.Close()))

	replica := testkit.Must(m.c.Replica(3, rolled+"-0")).ReplicaID
	m.awaitEqual("a corrupt batch")
	isReplaced := testkit.Must(m.c.Replica(3, rolled+"-0")).ReplicaID != replica
	if isReplaced || !strings.Contains(m.c.NodeLog(3), "found corruption") {
		m.t.Error("node 3 has not repaired its replica")
	}
}

// compact has each node write an output of compaction, which the others fetch.
func (m *mixedCluster) compact() {
	const topic, partitions, records = "table", 3, 60
	m.c.CreateTopic(topic, partitions, "cleanup.policy=compact")
	cl := m.c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	value := testkit.Noise(1, 999)
	for n := range partitions * records {
		r := &kgo.Record{Topic: topic, Partition: int32(n % partitions), Key: fmt.Append(nil, n%10), Value: value}
		testkit.NoErr(m.t, cl.ProduceSync(m.t.Context(), r).FirstErr())
	}
	m.do("topic compact --wait " + topic)

	var leaders []int
	for p := range partitions {
		eventually(m.t, "the compacted replicas are equal", func() error { return m.c.DigestsEqual(topic, p, records) })
		leader, _, err := m.c.Leader(fmt.Sprint(topic, "-", p))
		testkit.NoErr(m.t, err)
		leaders = append(leaders, leader)
	}
	if slices.Sort(leaders); !slices.Equal(leaders, []int{1, 2, 3}) {
		m.t.Errorf("only the nodes %v have written outputs", leaders)
	}
}
