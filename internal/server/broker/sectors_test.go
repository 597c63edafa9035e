//go:build integration

package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/finding"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/restore"
	"chronik/internal/raft/checkpoint"
	"chronik/test/lib/harness/inproc"
)

// sectorSite is a cluster with a topic t, each of whose records was a write of its own on each node.
type sectorSite struct {
	*trio
	values [][]byte
	// replicas are those of t when the records were written.
	replicas []ident.ReplicaID
}

const (
	smallValue = 100
	// stripeValue fills some blocks of the Raft log, and placedValue is written only to its segment.
	stripeValue, placedValue = 20_000, 300_000
)

func withSectorSite(t *testing.T, nodes, size int, test func(*sectorSite)) {
	t.Helper()
	inVirtualTime(t, nodes, func(_ *testing.T, c *trio) {
		s := &sectorSite{trio: c}
		c.Configure(func(cfg *config.Config) {
			cfg.Node.ScrubInterval, cfg.Raftlog.MaxBytes, cfg.Raftlog.FileBytes = time.Minute, 64<<20, 4<<20
		})
		for id := 1; id <= nodes; id++ {
			c.Start(id)
		}
		c.AwaitReady()
		s.add(1, smallValue)
		time.Sleep(5 * time.Second) // a new leader gives no places
		s.add(5, size)
		s.replicas = s.replicaIDs()
		test(s)
	})
}

func (s *sectorSite) send(topic string, value []byte, limit time.Duration) error {
	cl := s.Client(append(usualOptions(), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	defer cl.Close()
	done := make(chan error, 1)
	cl.Produce(s.t.Context(), &kgo.Record{Topic: topic, Value: value}, func(_ *kgo.Record, err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-time.After(limit):
		return context.DeadlineExceeded
	}
}

func (s *sectorSite) add(records, size int) {
	s.t.Helper()
	for range records {
		value := testkit.Noise(uint64(len(s.values)+1), size)
		testkit.NoErr(s.t, s.send("t", value, 10*time.Second))
		s.values = append(s.values, value)
		time.Sleep(200 * time.Millisecond)
	}
}

func (s *sectorSite) replicaIDs() (ids []ident.ReplicaID) {
	for _, r := range s.parts(s.Running()[0]).meta.Image().TopicPartition("t", 0).Replicas {
		ids = append(ids, r.ID)
	}
	return ids
}

// zero clears n bytes in the file with a suffix that has the middle of a value, from that sector on.
func (s *sectorSite) zero(node int, suffix string, value []byte, n int) {
	s.t.Helper()
	for _, name := range filesBelow(s.Disk(node), inproc.DataDir) {
		b, _ := vfs.ReadFile(s.Disk(node), name, 1<<30)
		if at := bytes.Index(b, value[len(value)/2:][:min(16, len(value)/2)]); at >= 0 && strings.HasSuffix(name, suffix) {
			f := testkit.Must(s.Disk(node).OpenReadWrite(name))
			testkit.Must(f.WriteAt(make([]byte, n), int64(at&^511)))
			testkit.NoErr(s.t, errors.Join(f.Sync(), f.Close()))
			return
		}
	}
	s.t.Fatalf("no file *%s of node %d has the value", suffix, node)
}

// loseRecord spoils a record in a node's Raft log beyond its parity.
func (s *sectorSite) loseRecord(node, record int) {
	s.t.Helper()
	s.zero(node, ".log", s.values[record], 2*vfs.BlockBytes)
}

// takeCheckpoint returns the name of its file.
func (s *sectorSite) takeCheckpoint(node int, g ident.RaftGroupID) string {
	r, taken := s.parts(node).host.Replica(g), make(chan error, 1)
	r.TakeCheckpoint(func(_ ident.Index, err error) { taken <- err })
	testkit.NoErr(s.t, <-taken)
	return path.Join(r.Dir(), "g1", checkpoint.FileName)
}

func (s *sectorSite) problems() []api.Problem {
	all := s.broker(s.Running()[0]).Source().Health(s.t.Context()).Problems
	return slices.DeleteFunc(all, func(p api.Problem) bool { return p.Level == api.LevelNote })
}

func (s *sectorSite) awaitNoProblems() {
	s.t.Helper()
	s.env.Eventually(time.Minute, "the cluster is healthy", func() error {
		if all := s.problems(); len(all) > 0 {
			return fmt.Errorf("%+v", all)
		}
		return nil
	})
}

// wantHealed writes a record within 10 s. Then all nodes must have all records, with so many new replicas.
func (s *sectorSite) wantHealed(replaced int) {
	s.t.Helper()
	s.add(1, smallValue)
	s.awaitNoProblems()

	log := testkit.Must(s.Read("t", 0))
	for i, want := range s.values {
		if len(log.Records) != len(s.values) || string(log.Records[i].Value) != string(want) {
			s.t.Fatalf("record %d of %d differs", i, len(log.Records))
		}
	}
	for _, node := range s.Running() {
		s.records(node, len(s.values))
		_, err := s.partition(node).Digest(context.Background(), -1, -1)
		testkit.NoErr(s.t, err)
	}
	s.wantReplaced(replaced)
}

func (s *sectorSite) wantReplaced(replaced int) {
	s.t.Helper()
	fresh := slices.DeleteFunc(s.replicaIDs(), func(id ident.ReplicaID) bool { return slices.Contains(s.replicas, id) })
	if len(fresh) != replaced {
		s.t.Errorf("%d replicas were replaced, want %d", len(fresh), replaced)
	}
}

func TestBadSectorsOnAllNodes(t *testing.T) {
	for name, c := range map[string]struct {
		nodes, size int
		spoil       func(s *sectorSite, node int)
	}{
		"the last record": {3, smallValue, func(s *sectorSite, node int) { s.zero(node, ".log", s.values[5], 512) }},
		"a single node":   {1, stripeValue, func(s *sectorSite, node int) { s.zero(node, ".log", s.values[2], 512) }},
		"store.id":        {3, smallValue, func(s *sectorSite, node int) { s.zero(node, "store.id", nil, 512) }},
		"large batches":   {3, placedValue, func(s *sectorSite, node int) { s.zero(node, ".seg", s.values[node+1], 512) }},
		"a missing store.id": {3, smallValue, func(s *sectorSite, node int) {
			testkit.NoErr(s.t, s.Disk(node).Remove(path.Join(inproc.DataDir, "store.id")))
		}},
		"one copy of each entry": {3, stripeValue, func(s *sectorSite, node int) {
			s.loseRecord(node, node)
			s.loseRecord(node, node%3+1)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withSectorSite(t, c.nodes, c.size, func(s *sectorSite) {
				all := s.Running()
				s.Crash(all...)
				for _, node := range all {
					c.spoil(s, node)
				}
				s.Start(all...)
				s.wantHealed(0)
			})
		})
	}
}

// Each hole exceeds the parity, so it must not reach the last write. That would look torn, and the guarantees exclude
// its loss on two nodes.
func TestHolesInTheFramesOfLargeBatches(t *testing.T) {
	withSectorSite(t, 3, placedValue, func(s *sectorSite) {
		s.add(3, placedValue)
		s.Crash(1, 2, 3)
		for node := 1; node <= 3; node++ {
			s.zero(node, ".log", s.values[node+1][placedValue-32:], 3*vfs.BlockBytes)
		}
		s.Start(1, 2, 3)
		s.wantHealed(0)
	})
}

// A script for an older release does not know the copy.
func TestCopyOfStoreIDAloneIsAnEmptyDirectory(t *testing.T) {
	withSectorSite(t, 1, smallValue, func(s *sectorSite) {
		s.Stop(1)
		for _, name := range []string{"store.id", "raftlog", "replicas"} {
			testkit.NoErr(s.t, s.Disk(1).RemoveAll(path.Join(inproc.DataDir, name)))
		}
		s.Start(1)
		s.AwaitReady()
	})
}

func TestCorruptCheckpointsOnAllNodes(t *testing.T) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		files := map[int][]string{}
		for node := 1; node <= 3; node++ {
			files[node] = []string{s.takeCheckpoint(node, s.group()), s.takeCheckpoint(node, ident.MetaRaftGroup)}
		}

		s.Stop(1, 2, 3)
		for node, names := range files {
			for _, name := range names {
				s.zero(node, name, nil, 100)
			}
		}
		s.Start(1, 2, 3)
		s.wantHealed(0)
		for node, names := range files {
			if n := corruptionOf(s.t, s.broker(node))["checkpoint"]; n != 2 {
				s.t.Errorf("node %d has counted %v corrupt checkpoints", node, n)
			}
			testkit.NoErr(s.t, testkit.Must(checkpoint.Load(s.Disk(node), path.Dir(names[0]))).Corruption)
		}
	})
}

func TestYoungClusterHasACheckpointOfItsMetadata(t *testing.T) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		s.Crash(1, 2, 3)
		for node := 1; node <= 3; node++ {
			testkit.NoErr(s.t, s.Disk(node).RemoveAll(path.Join(inproc.DataDir, "raftlog")))
			_, err := restore.Recover(s.t.Context(), restore.RecoverOptions{FS: s.Disk(node), Dir: inproc.DataDir, DryRun: true})
			testkit.NoErr(s.t, err)
		}
	})
}

func TestSnapshotHasACopyOfItsCheckpoint(t *testing.T) {
	withSectorSite(t, 3, placedValue, func(s *sectorSite) {
		s.Configure(func(cfg *config.Config) { cfg.Node.ScrubInterval = 0 })
		s.Stop(3)
		testkit.NoErr(s.t, s.Disk(3).RemoveAll(inproc.DataDir))
		s.Start(3)
		s.wantHealed(1)
		for _, g := range []ident.RaftGroupID{s.group(), ident.MetaRaftGroup} {
			gens := testkit.Must(checkpoint.Generations(s.Disk(3), s.parts(3).host.Replica(g).Dir()))
			testkit.NoErr(s.t, checkpoint.CheckCopy(s.Disk(3), gens[len(gens)-1].Dir))
		}
	})
}

// A power loss can remove or tear it.
func TestScrubWritesTheCopyOfACheckpointAfterAStart(t *testing.T) {
	withSectorSite(t, 1, smallValue, func(s *sectorSite) {
		s.Configure(func(cfg *config.Config) { cfg.Node.ScrubInterval = 7 * 24 * time.Hour })
		missing, torn := s.takeCheckpoint(1, ident.MetaRaftGroup), s.takeCheckpoint(1, s.group())
		s.Stop(1)
		testkit.NoErr(s.t, s.Disk(1).Remove(missing+".copy"))
		s.zero(1, torn+".copy", nil, 100)

		s.Start(1)
		time.Sleep(70 * time.Second)
		for _, name := range []string{missing, torn} {
			testkit.NoErr(s.t, checkpoint.CheckCopy(s.Disk(1), path.Dir(name)))
		}
		if n := s.logged("the copy of a checkpoint is corrupt, or a power loss has torn it"); n != 1 {
			s.t.Errorf("%d warnings, want one for the corrupt copy and none for the missing one", n)
		}
	})
}

// The end of the log is lost, and has had all records of the metadata.
func TestNodeWithoutItsMetadataReplicaRejoins(t *testing.T) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		s.Crash(1, 2, 3)
		for _, name := range filesBelow(s.Disk(3), path.Join(inproc.DataDir, "raftlog")) {
			b := testkit.Must(vfs.ReadFile(s.Disk(3), name, 1<<30))
			clear(b[2*vfs.BlockBytes:])
			if strings.HasSuffix(name, "2.log") {
				testkit.NoErr(s.t, vfs.WriteFileSync(s.Disk(3), name, b))
			}
		}
		s.Start(3)
		time.Sleep(time.Second)
		s.Start(1, 2)
		s.wantHealed(1)
		if !strings.Contains(s.env.Logs(), "the metadata replica of this member is lost") {
			s.t.Error("the node has found its metadata replica")
		}
	})
}

// loseMetadataEntry changes the metadata, cuts the power of all nodes, and spoils that entry on some.
func (s *sectorSite) loseMetadataEntry(nodes ...int) {
	name := strings.Repeat("m", 40)
	s.add(1, stripeValue) // so the next stripe has only the change
	_, err := kadm.NewClient(s.Client()).AlterClientQuotas(s.t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &name}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}},
	}})
	testkit.NoErr(s.t, err)
	s.add(2, stripeValue)

	s.Crash(1, 2, 3)
	for _, node := range slices.Repeat(nodes, 2) { // the block and its copy
		s.zero(node, ".log", []byte(name), 1024)
	}
}

func TestLostEntriesOfTheMetadata(t *testing.T) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		s.loseMetadataEntry(1, 2)
		s.Start(1, 2, 3)
		s.wantHealed(0)
		if n := s.logged("repaired replica"); n < 2 {
			s.t.Errorf("%d replicas were repaired", n)
		}
	})
}

// The node's first read of the metadata waits at the old replica, which never applies the entry.
func TestNodeServesAsSoonAsItsMetadataReplicaIsReplaced(t *testing.T) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		s.loseMetadataEntry(3)
		s.Configure(func(cfg *config.Config) { cfg.Snapshot.KeepEntries = 0 })
		s.Start(1, 2)
		s.add(1, smallValue)
		s.takeCheckpoint(1, ident.MetaRaftGroup)
		s.takeCheckpoint(2, ident.MetaRaftGroup)
		time.Sleep(5 * time.Second)

		began := time.Now()
		s.Start(3)
		s.serving(3)
		took := time.Since(began)
		synctest.Wait()
		// The leader's first heartbeat starts both the repair and a snapshot. Rarely the snapshot is installed first,
		// and then the replica needs no replacement.
		healed := s.logged("asked for a replacement") + s.logged("repaired replica")
		if took > 4*time.Second || healed == 0 {
			s.t.Errorf("the node serves after %v, with %d replacements or repairs", took, healed)
		}
	})
}

// The leader may trim the entry before the backoff ends.
func TestLostEntryIsFetchedAsSoonAsThereIsALeader(t *testing.T) {
	withSectorSite(t, 3, stripeValue, func(s *sectorSite) {
		s.Crash(1, 2, 3)
		s.loseRecord(1, 3)
		s.loseRecord(2, 3)
		s.Start(1, 2)
		time.Sleep(45 * time.Second)

		s.Start(3)
		time.Sleep(5 * time.Second)
		if n := s.logged("repaired replica"); n != 2 {
			s.t.Errorf("%d replicas are repaired", n)
		}
	})
}

// Rule X3: the two are a majority, and must not go on without the entry.
func TestEntryWithoutACopyStopsOnlyItsPartition(t *testing.T) {
	withSectorSite(t, 3, stripeValue, func(s *sectorSite) {
		testkit.NoErr(s.t, s.send("other", nil, time.Minute))
		s.Crash(1, 2, 3)
		s.loseRecord(1, 4)
		s.loseRecord(2, 4)
		s.Start(1, 2)

		testkit.NoErr(s.t, s.send("other", nil, 10*time.Second))
		if s.send("t", nil, 5*time.Second) == nil {
			s.t.Error("the partition takes writes")
		}
		all := s.problems()
		at := slices.IndexFunc(all, func(p api.Problem) bool { return p.Kind == finding.CorruptMajority.Name })
		if at < 0 || !slices.Equal(all[at].RaftGroups, []string{"t-0"}) {
			s.t.Fatalf("health has %+v", all)
		}
		testkit.Golden(s.t, "problem", all[at].Text+"\n"+all[at].Advice, testkit.MaskPattern(`entry \d+`, "entry <n>"))
		at = slices.IndexFunc(all, func(p api.Problem) bool { return p.Kind == finding.NoLeader.Name })
		testkit.Golden(s.t, "no leader", all[at].Advice)

		s.Start(3)
		s.wantHealed(0)
	})
}

// Rule X5: the replica with the longest log cannot read its last entry, which nobody else has.
func TestLostEntryThatWasNeverCommitted(t *testing.T) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		(&txnCluster{trio: s.trio}).lead(s.group(), 1)
		cl := s.client(1, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RequiredAcks(kgo.LeaderAck()),
			kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0))
		testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr())
		s.values = append(s.values, []byte("v"))

		s.env.Net.Hang(s.Host(1), s.RaftAddr(2), s.RaftAddr(3))
		value := testkit.Noise(99, stripeValue)
		cl.Produce(s.t.Context(), &kgo.Record{Topic: "t", Value: value}, nil)
		time.Sleep(100 * time.Millisecond)
		cl.Close()
		testkit.NoErr(s.t, s.parts(1).store.memory.Persist()) // a later write shows that it was not torn
		s.Crash(1, 2, 3)
		s.env.Net.Heal(s.Host(1), s.RaftAddr(2), s.RaftAddr(3))
		s.zero(1, ".log", value, 2*vfs.BlockBytes)

		s.Start(1, 2)
		time.Sleep(5 * time.Second)
		s.Start(3)
		s.wantHealed(0)
	})
}

func TestLostEntryThatThePeersHaveTrimmed(t *testing.T) {
	withSectorSite(t, 3, stripeValue, func(s *sectorSite) {
		s.Crash(3)
		s.loseRecord(3, 2)
		s.Crash(1, 2)
		s.Configure(func(cfg *config.Config) { cfg.Snapshot.KeepEntries = 2 })
		s.Start(1, 2)
		s.add(1, smallValue)
		s.takeCheckpoint(1, s.group())
		s.takeCheckpoint(2, s.group())
		time.Sleep(5 * time.Second)
		s.Start(3)
		time.Sleep(5 * time.Second)
		s.wantHealed(1)
	})
}

// The intact replica cannot lead, because its log is the shortest.
func TestLostEntryThatALaggingPeerHasTrimmed(t *testing.T) {
	prepare := func(s *sectorSite) {
		s.Stop(3)
		s.Configure(func(cfg *config.Config) { cfg.Snapshot.KeepEntries = 1 })
		s.Start(3)
		s.add(10, smallValue)
		s.takeCheckpoint(3, s.group())
		time.Sleep(5 * time.Second)
		s.Stop(3)
		s.add(2, smallValue)
		s.Crash(1, 2)
	}

	t.Run("its segment has the blocks", func(t *testing.T) {
		withSectorSite(t, 3, placedValue, func(s *sectorSite) {
			prepare(s)
			s.zero(1, ".seg", s.values[3], 512)
			s.zero(2, ".seg", s.values[3], 512)
			s.Start(1, 2, 3)
			s.wantHealed(0)
		})
	})
	t.Run("the frame is lost", func(t *testing.T) {
		withSectorSite(t, 3, stripeValue, func(s *sectorSite) {
			prepare(s)
			s.loseRecord(1, 3)
			s.loseRecord(2, 3)
			s.Start(1, 2, 3)
			time.Sleep(30 * time.Second)
			isStopped := func(p api.Problem) bool { return p.Kind == finding.CorruptMajority.Name }
			if all := s.problems(); !slices.ContainsFunc(all, isStopped) {
				s.t.Errorf("health has %+v", all)
			}
		})
	})
}

// Both old replicas are voters until their successors have the data, and the leader needs one of them for that.
func TestRestartWhileTwoReplicasAreReplaced(t *testing.T) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		g := s.group()
		s.Crash(1)
		time.Sleep(5 * time.Second)
		for _, node := range []int{2, 3} {
			replace := &metadata.ReplaceReplica{RaftGroup: g, Replica: s.parts(node).host.Replica(g).ID()}
			testkit.Must(s.parts(node).controller.Submit(s.t.Context(), replace))
		}
		hasBoth := func(node int) bool { return len(slices.Collect(s.parts(node).host.ReplicasOf(g))) == 2 }
		for began := time.Now(); !hasBoth(2) || !hasBoth(3); time.Sleep(time.Millisecond) {
			if time.Since(began) > time.Second {
				s.t.Fatal("the nodes never have both replicas at once")
			}
		}

		s.Crash(2, 3)
		s.Start(1, 2, 3)
		s.wantHealed(2)
	})
}

// The only intact replica starts long before the others, and cannot lead, because its log is the shortest.
func TestLastCopyIsNotTrimmedWithoutALeader(t *testing.T) {
	withSectorSite(t, 3, stripeValue, func(s *sectorSite) {
		g := s.group()
		s.Crash(1)
		s.add(2, stripeValue)
		s.Crash(2, 3)
		s.loseRecord(2, 2)
		s.loseRecord(3, 2)

		s.Configure(func(cfg *config.Config) { cfg.Snapshot.KeepEntries = 1 })
		s.Start(1)
		time.Sleep(5 * time.Second)
		s.takeCheckpoint(1, g)
		time.Sleep(5 * time.Second)
		s.Start(2, 3)
		s.wantHealed(0)
	})
}

func TestLogBeyondRepairIsKeptAndTheNodeRejoins(t *testing.T) {
	withSectorSite(t, 3, stripeValue, func(s *sectorSite) {
		old := s.parts(3).dataDir.ID()
		s.Stop(3)
		s.zero(3, ".log", nil, 2*vfs.BlockBytes)
		s.Start(3)
		s.wantHealed(1)

		if len(filesBelow(s.Disk(3), identity.LostLogDir(inproc.DataDir, old))) == 0 {
			s.t.Error("the corrupt log is gone")
		}
		if corruptionOf(s.t, s.broker(3))["log"] != 1 {
			s.t.Error("the corruption is not counted")
		}
	})
}

// The node rejoins without an operator, who thus has had no chance to copy its directory before.
func TestSingleReplicaIsSavedAfterItsLogWasBeyondRepair(t *testing.T) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		testkit.Must(kadm.NewClient(s.Client()).CreateTopic(s.t.Context(), 1, 1, nil, "single"))
		testkit.NoErr(s.t, s.send("single", []byte("v"), time.Minute))
		node := testkit.Must(s.Leader("single", 0))
		s.Stop(node)
		s.zero(node, ".log", nil, 2*vfs.BlockBytes)
		s.Start(node)
		time.Sleep(time.Minute)
		s.Stop(node)

		rep := testkit.Must(restore.Recover(s.t.Context(), restore.RecoverOptions{FS: s.Disk(node), Dir: inproc.DataDir}))
		at := slices.IndexFunc(rep.RaftGroups, func(g restore.RaftGroup) bool { return g.Topic == "single" })
		if g := rep.RaftGroups[at]; g.Outcome != restore.Kept || g.NextOffset != 1 {
			s.t.Errorf("%+v", g)
		}
		if !slices.ContainsFunc(rep.Losses, func(l restore.Loss) bool { return l.RaftGroup == "single-0" }) {
			s.t.Errorf("the report does not say that later records may be lost: %+v", rep.Losses)
		}
	})
}

func TestRecoveryTakesTheCopyOfAMissingStoreID(t *testing.T) {
	withSectorSite(t, 1, smallValue, func(s *sectorSite) {
		s.Crash(1)
		testkit.NoErr(s.t, s.Disk(1).Remove(path.Join(inproc.DataDir, "store.id")))
		testkit.Must(restore.Recover(s.t.Context(), restore.RecoverOptions{FS: s.Disk(1), Dir: inproc.DataDir}))
		s.Start(1)
		s.AwaitReady()
		s.records(1, len(s.values))
	})
}

func TestRecoveryWithoutAnIdentityNamesOtherSources(t *testing.T) {
	withSectorSite(t, 1, smallValue, func(s *sectorSite) {
		s.Stop(1)
		s.zero(1, "store.id", nil, 512)
		s.zero(1, "store.id.copy", nil, 512)

		_, err := restore.Recover(s.t.Context(), restore.RecoverOptions{FS: s.Disk(1), Dir: inproc.DataDir})
		testkit.WantErr(s.t, err, identity.ErrCorrupt)
		testkit.Golden(s.t, "hint", hint.Of(err))
	})
}

func TestCorruptMetadataOnAllNodesNamesTheRunbook(t *testing.T) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		files := map[int]string{}
		for node := 1; node <= 3; node++ {
			files[node] = s.takeCheckpoint(node, ident.MetaRaftGroup)
		}
		s.Stop(1, 2, 3)
		for node, name := range files {
			s.zero(node, name, nil, 100)
			s.zero(node, name+".copy", nil, 100)
		}

		s.Start(1, 2, 3)
		time.Sleep(30 * time.Second)
		testkit.Golden(s.t, "reason", s.parts(1).member.MetadataWait(), testkit.MaskPattern(`\S+/checkpoint`, "<file>"))
	})
}

func TestRecoveryKeepsTheEntriesBeforeALostOne(t *testing.T) {
	withSectorSite(t, 1, stripeValue, func(s *sectorSite) {
		s.Crash(1)
		s.loseRecord(1, 3)

		rep := testkit.Must(restore.Recover(s.t.Context(), restore.RecoverOptions{FS: s.Disk(1), Dir: inproc.DataDir}))
		at := slices.IndexFunc(rep.RaftGroups, func(g restore.RaftGroup) bool { return g.Topic == "t" })
		if g := rep.RaftGroups[at]; g.NextOffset != 3 || len(rep.Losses) != 1 {
			s.t.Errorf("%+v, with the losses %+v", g, rep.Losses)
		}
	})
}

// Without the scrubber, a start would find no copy of the entry, no checkpoint of the metadata, and no identity.
func TestScrubRewritesWhatAStartNeeds(t *testing.T) {
	withSectorSite(t, 3, stripeValue, func(s *sectorSite) {
		for node := 1; node <= 3; node++ {
			s.zero(node, s.takeCheckpoint(node, ident.MetaRaftGroup), nil, 100)
			s.loseRecord(node, 2)
			s.zero(node, "store.id", nil, 100)
			s.zero(node, "store.id.copy", nil, 100)
		}

		time.Sleep(2 * time.Minute)
		if found := corruptionOf(s.t, s.broker(2)); found["log"] != 1 || found["checkpoint"] != 1 || found["files"] != 1 {
			s.t.Errorf("counted corruption: %v", found)
		}
		s.Crash(1, 2, 3)
		s.Start(1, 2, 3)
		s.wantHealed(0)
	})
}
