//go:build integration

package integration

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

const repairRecords = 30

// repairSite is a cluster with the partition t-0, which has a replica on each node. Each record is a batch of its own.
type repairSite struct {
	*inproc.Cluster
	env     *inproc.Env
	written int
}

func withRepairSite(t *testing.T, nodes int, store bucket.Bucket, test func(*testing.T, *repairSite)) {
	t.Helper()
	inproc.Run(t, testnode.Start, func(env *inproc.Env) {
		s := &repairSite{Cluster: env.ClusterWithStore("site", nodes, store, nil), env: env}
		s.write(repairRecords)
		time.Sleep(5 * time.Second)
		testkit.NoErr(env.T, s.Post(1, fmt.Sprintf("/v1/snapshots?nodes=all&upload=%v", store != nil), nil))
		test(env.T, s)
	})
}

func repairValue(offset int) []byte {
	return fmt.Appendf(nil, "record %d:%s", offset, strings.Repeat("x", 500))
}

func (s *repairSite) write(n int) {
	s.env.T.Helper()
	cl := s.Client(kgo.AllowAutoTopicCreation(), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(time.Minute))
	defer cl.Close()
	for range n {
		r := &kgo.Record{Topic: "t", Value: repairValue(s.written)}
		testkit.NoErr(s.env.T, cl.ProduceSync(s.env.T.Context(), r).FirstErr())
		s.written++
	}
}

// flip changes a bit of a record on the disk of a node.
func (s *repairSite) flip(node, offset int) { s.flipBefore(node, offset, 0) }

// lengthBeforeValue is the distance from the last byte of a batch's length to the value of its record.
const lengthBeforeValue = 58

// flipBefore changes a bit at a distance before the value of a record.
func (s *repairSite) flipBefore(node, offset, distance int) {
	s.env.T.Helper()
	fs := s.Disk(node)
	dir := path.Join(inproc.DataDir, "replicas")
	for _, replica := range testkit.Must(fs.List(dir)) {
		name := path.Join(dir, replica, "g1", "00000000000000000000.seg")
		b, err := vfs.ReadFile(fs, name, 1<<30)
		if at := bytes.Index(b, repairValue(offset)); err == nil && at >= 0 {
			at -= distance
			f := testkit.Must(fs.OpenReadWrite(name))
			_, err = f.WriteAt([]byte{b[at] ^ 1}, int64(at))
			testkit.NoErr(s.env.T, errors.Join(err, f.Sync(), f.Close()))
			return
		}
	}
	s.env.T.Fatalf("node %d does not have record %d", node, offset)
}

// readReplicas lets each node read its replica.
func (s *repairSite) readReplicas() (err error) {
	for _, node := range s.Running() {
		var d api.Digest
		err = errors.Join(err, s.Get(node, "/v1/digest?topic=t", &d))
		if err == nil && d.To != int64(s.written) {
			err = fmt.Errorf("the replica of node %d ends at %d", node, d.To)
		}
	}
	return err
}

func (s *repairSite) health() (h api.Health) {
	s.env.T.Helper()
	testkit.NoErr(s.env.T, s.Get(s.Running()[0], "/v1/health", &h))
	return h
}

func (s *repairSite) term() uint64 {
	s.env.T.Helper()
	var all struct{ Replicas []api.Replica }
	testkit.NoErr(s.env.T, s.Get(s.Running()[0], "/v1/replicas", &all))
	return all.Replicas[slices.IndexFunc(all.Replicas, func(r api.Replica) bool { return r.RaftGroup == "t-0" })].Term
}

// awaitRepair waits until a consumer gets all records from an offset on, and all replicas are intact.
func (s *repairSite) awaitRepair(from int) {
	s.env.T.Helper()
	s.env.Eventually(90*time.Second, "the partition is repaired", func() error {
		time.Sleep(time.Second)
		if err := s.readReplicas(); err != nil {
			return err
		}
		log, err := s.Read("t", 0)
		if err != nil || len(log.Records) != s.written-from {
			return errors.Join(err, fmt.Errorf("%d records", len(log.Records)))
		}
		for i, r := range log.Records {
			if !bytes.Equal(r.Value, repairValue(from+i)) {
				s.env.T.Fatalf("offset %d has %q", from+i, r.Value)
			}
		}
		if h := s.health(); !h.Healthy {
			return fmt.Errorf("%+v", h.Problems)
		}
		return nil
	})
}

// awaitError waits until the health has an error of this kind, and compares it with the golden file.
func (s *repairSite) awaitError(kind string) {
	s.env.T.Helper()
	s.env.Eventually(30*time.Second, "health has an error", func() error {
		time.Sleep(time.Second)
		h := s.health()
		for _, p := range h.Problems {
			if p.Level == api.LevelError && p.Kind == kind {
				testkit.Golden(s.env.T, "error", p.Text+"\n"+p.Advice, testkit.MaskPattern(`/data/\S+`, "<file>"),
					testkit.MaskPattern(`(on|:) nodes? \d(, \d)*`, "${1} <nodes>")) // they find the corruption in any order
				return nil
			}
		}
		return fmt.Errorf("%+v", h.Problems)
	})
}

// fetch returns the number of records that one fetch from an offset gets.
func (s *repairSite) fetch(offset int64) int {
	s.env.T.Helper()
	part := kmsg.NewFetchRequestTopicPartition()
	part.FetchOffset, part.PartitionMaxBytes = offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Version = 12
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	resp := testkit.Must(s.Request(testkit.Must(s.Leader("t", 0)), req)).(*kmsg.FetchResponse)
	return bytes.Count(resp.Topics[0].Partitions[0].RecordBatches, []byte("record "))
}

func (s *repairSite) deleteBefore(offset int64) {
	s.env.T.Helper()
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics = []kmsg.DeleteRecordsRequestTopic{
		{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}},
	}
	testkit.Must(s.Request(testkit.Must(s.Leader("t", 0)), req))
}

// replaceDisk starts a node with an empty disk, and waits for its records. It reads no other replica.
func (s *repairSite) replaceDisk(node int) {
	s.env.T.Helper()
	s.Stop(node)
	s.Node(node).Disk = vfs.NewCrashableMem()
	s.Start(node)
	s.env.Eventually(90*time.Second, "the new disk has the records", func() error {
		time.Sleep(time.Second)
		var d api.Digest
		if err := s.Get(node, "/v1/digest?topic=t", &d); err != nil || d.To != int64(s.written) {
			return errors.Join(err, fmt.Errorf("it has %d", d.To))
		}
		if h := s.health(); !h.Healthy {
			return fmt.Errorf("%+v", h.Problems)
		}
		return nil
	})
}

// Both sources of a snapshot are corrupt in the same chunk. A node remembers the hashes of whole chunks: in the first
// round those of the corrupt bytes, and in the second those of the intact ones.
func TestSnapshotFromCorruptSources(t *testing.T) { replaceBesideCorruption(t, false) }

// Both sources of a backfill are corrupt in the same segment.
func TestBackfillFromCorruptSources(t *testing.T) { replaceBesideCorruption(t, true) }

func replaceBesideCorruption(t *testing.T, backfill bool) {
	withRepairSite(t, 3, nil, func(t *testing.T, s *repairSite) {
		s.SetClusterValue("snapshot.backfill", backfill)
		for node := 1; node <= 3; node++ {
			s.Stop(node)
			s.Start(node)
			s.AwaitReady()
		}
		cl := s.Client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DefaultProduceTopic("t"))
		for range 2 {
			testkit.NoErr(t, cl.ProduceSync(t.Context(), kgo.SliceRecord(make([]byte, 600<<10))).FirstErr())
			s.written++
		}
		time.Sleep(5 * time.Second)
		testkit.NoErr(t, s.Post(1, "/v1/snapshots?nodes=all", nil))
		leader := testkit.Must(s.Leader("t", 0))
		for round := range 2 {
			s.flip(leader, 5+round)
			s.flip(leader%3+1, 20+round)
			s.replaceDisk((leader+1)%3 + 1)
		}
	})
}

// Rule 34: one intact copy of each batch is enough. All corruption lies in one chunk of one segment.
func TestOneIntactCopyIsEnough(t *testing.T) {
	for name, corrupt := range map[string][][]int{ // by replica, the leader first
		"two replicas":           {{5}, {20}},
		"the other two":          {{5}, {}, {20}},
		"all replicas":           {{5}, {6}, {20}},
		"two copies of each one": {{5, 6}, {6, 7}, {7, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			withRepairSite(t, 3, nil, func(t *testing.T, s *repairSite) {
				leader, term := testkit.Must(s.Leader("t", 0)), s.term()
				for i, offsets := range corrupt {
					for _, offset := range offsets {
						s.flip((leader-1+i)%3+1, offset)
					}
				}
				s.awaitRepair(0)
				if elections := s.term() - term; elections > 4 {
					t.Errorf("%d elections", elections)
				}
				s.write(1)
			})
		})
	}
}

func TestRepairFromTheBackup(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			withRepairSite(t, nodes, buckettest.NewMem(), func(_ *testing.T, s *repairSite) {
				for _, node := range s.Running() {
					s.flip(node, 5)
				}
				s.awaitRepair(0)
			})
		})
	}
}

// At its start, a node reads the last batch of each replica, and the headers before it.
func TestCorruptionAtTheStart(t *testing.T) {
	for name, corruption := range map[string]func(s *repairSite, node int){
		"the last batch": func(s *repairSite, node int) { s.flip(node, repairRecords-1) },
		"a header":       func(s *repairSite, node int) { s.flipBefore(node, 10*node, lengthBeforeValue) },
	} {
		t.Run(name, func(t *testing.T) {
			withRepairSite(t, 3, nil, func(_ *testing.T, s *repairSite) {
				s.Stop(1, 2, 3)
				corruption(s, 1)
				corruption(s, 2)
				s.Start(1, 2, 3)
				s.AwaitReady()
				s.write(10)
				s.awaitRepair(0)
			})
		})
	}
}

// Otherwise the cluster would be healthy, and the disk with the last copy could be destroyed.
func TestRepairContinuesAfterARestart(t *testing.T) {
	withRepairSite(t, 3, nil, func(t *testing.T, s *repairSite) {
		s.Stop(3)
		s.flip(1, 5)
		s.flip(2, 5)
		if s.readReplicas() == nil {
			t.Fatal("no node has found corruption")
		}
		time.Sleep(5 * time.Second)

		s.Crash(1, 2)
		s.Start(1, 2, 3)
		time.Sleep(time.Minute)
		s.Stop(1, 2, 3) // a power loss could bring a mark back, because its removal is not synced
		s.Start(1, 2, 3)
		time.Sleep(time.Minute)
		testkit.NoErr(t, s.readReplicas())
		if n := strings.Count(s.env.Logs(), "repaired replica"); n != 2 {
			t.Errorf("%d repairs, want two after the first restart", n)
		}
	})
}

func TestIntactCopyIsAway(t *testing.T) {
	withRepairSite(t, 3, nil, func(t *testing.T, s *repairSite) {
		s.Stop(3)
		s.flip(1, 5)
		s.flip(2, 5)
		if s.readReplicas() == nil {
			t.Fatal("no node has found corruption")
		}
		s.awaitError(finding.CorruptRecords.Name)
		s.write(1)
		s.Start(3)
		s.awaitRepair(0)
	})
}

func TestNoIntactCopy(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			withRepairSite(t, nodes, nil, func(t *testing.T, s *repairSite) {
				for _, node := range s.Running() {
					s.flip(node, 5)
					s.flip(node, 6)
				}
				term := s.term()
				for range 60 { // a consumer stands at the corruption
					_, _ = s.Read("t", 0)
					time.Sleep(time.Second)
				}
				s.awaitError(finding.CorruptRecords.Name)
				if elections := s.term() - term; elections > 3 {
					t.Errorf("%d elections", elections)
				}
				s.write(1)
				if before, after := s.fetch(0), s.fetch(7); before != 5 || after != s.written-7 {
					t.Errorf("%d records before the corruption, and %d after it", before, after)
				}
				s.deleteBefore(7)
				s.awaitRepair(7)
				if nodes > 1 { // the segment is fit for a snapshot
					s.replaceDisk(3)
					s.awaitRepair(7)
				}
			})
		})
	}
}

// A replica with a corrupt checkpoint cannot be opened, and no other one can take its place.
func TestOnlyReplicaIsQuarantined(t *testing.T) {
	withRepairSite(t, 1, nil, func(t *testing.T, s *repairSite) {
		s.Stop(1)
		dir := path.Join(inproc.DataDir, "replicas")
		for _, replica := range testkit.Must(s.Disk(1).List(dir)) {
			if _, err := s.Disk(1).Stat(path.Join(dir, replica, "g1", "00000000000000000000.seg")); err == nil {
				testkit.Tree{"checkpoint": {1}, "checkpoint.copy": {1}}.Write(t, s.Disk(1), path.Join(dir, replica, "g1"))
			}
		}
		s.Start(1)
		s.awaitError(finding.CorruptMajority.Name)
	})
}
