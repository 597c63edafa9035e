//go:build integration

package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/restore"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftlog"
	"chronik/test/lib/harness/inproc"
)

// missedRecords fill about four segments, and more entries than a leader keeps.
const missedRecords = 30

// withShortLogs is withBackfillSite with nodes that soon need a snapshot.
func withShortLogs(t *testing.T, nodes int, kind topicKind, change func(*config.Config), test func(*backfillSite)) {
	t.Helper()
	withBackfillSite(t, nodes, kind, func(c *trio) {
		c.Configure(func(cfg *config.Config) {
			cfg.Snapshot.ThresholdEntries, cfg.Snapshot.KeepEntries = 10, 2
			if change != nil {
				change(cfg)
			}
		})
	}, test)
}

// missRecords stops node 3 within a segment, and writes so many records meanwhile. It returns its size before.
func (s *backfillSite) missRecords(n int) int64 {
	s.t.Helper()
	s.awaitEqual(1, 2, 3)
	had := s.partition(3).Size()
	s.Stop(3)
	s.writePastTheLog(n)
	return had
}

// writePastTheLog returns when the checkpoints for the records have ended, and so have trimmed the logs.
func (s *backfillSite) writePastTheLog(n int) {
	s.t.Helper()
	s.writeRecords(n)
	synctest.Wait()
}

// awaitSnapshot waits until node 3 has installed one, and follows its leader's log.
func (s *backfillSite) awaitSnapshot() {
	s.t.Helper()
	s.await("node 3 has caught up through a snapshot", func() error {
		r := s.parts(3).host.Replica(s.g)
		if r == nil || r.Status().SnapshotsInstalled == 0 {
			return errors.New("it has installed none")
		}
		if own, leader := r.Status(), s.parts(1).host.Replica(s.g).Status(); own.AppliedIndex < leader.LastIndex {
			return fmt.Errorf("it is at %d of %d", own.AppliedIndex, leader.LastIndex)
		}
		return nil
	})
}

// A node that has missed much votes without these records, so writes survive the stop of another node.
func TestRestartedNodeVotesBeforeItsBackfill(t *testing.T) {
	for name, kind := range topicKinds {
		t.Run(name, func(t *testing.T) {
			withShortLogs(t, 3, kind, nil, func(s *backfillSite) {
				had := s.missRecords(missedRecords)
				// The scheduler decides where the last checkpoint ends, and the log would bring the records after it.
				s.parts(1).host.Replica(s.g).TakeCheckpoint(nil)
				synctest.Wait()
				s.hold(allSegments)
				s.Start(3)
				s.awaitSnapshot()
				missing, bytes := s.state(3).Missing()
				if len(s.marks()) != 1 || bytes == 0 {
					s.t.Fatalf("the marks are %v, and %d bytes are missing", s.marks(), bytes)
				}
				if grown := s.partition(1).Size() - had; name == "plain" && bytes != grown {
					s.t.Errorf("it has missed %d bytes, and backfills %d of %v", grown, bytes, missing)
				}

				s.Stop(2)
				s.writeRecords(10)
				want := s.readAll()
				s.Start(2)
				s.release()
				s.awaitComplete()
				s.awaitEqual(1, 2, 3)
				s.leadOn(3)
				testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
				s.wantNoCorruption()
			})
		})
	}
}

// Rule V1: without a mark, or without a majority for the seal, a node fetches more before it votes.
func TestRestartWithoutABackfill(t *testing.T) {
	off := func(cfg *config.Config) { inproc.SetClusterValue(cfg, "snapshot.backfill", false) }
	withShortLogs(t, 3, topicKind{}, off, func(s *backfillSite) {
		had := s.missRecords(missedRecords)
		segments := len(s.partition(1).Segments())
		s.Start(3)
		s.awaitSnapshot()

		st := s.parts(3).host.Replica(s.g).Status()
		if s.state(3).IsIncomplete() || st.SnapshotBytesReused != uint64(had) || len(s.state(3).Segments()) != segments {
			s.t.Errorf("it had %d bytes, and has reused %d in %v", had, st.SnapshotBytesReused, s.state(3).Segments())
		}
		s.awaitEqual(1, 2, 3)
	})
}

// The third node is down, so the partition waits for this one.
func TestRestartRestoresTheMajority(t *testing.T) {
	withShortLogs(t, 3, topicKind{}, nil, func(s *backfillSite) {
		s.missRecords(missedRecords)
		s.Stop(2)
		s.Start(3)
		s.writeRecords(10)
		s.awaitComplete()
		s.awaitEqual(1, 3)
	})
}

// Rule V5: the node gives up the inputs of a compaction that it has missed, because two others have its output.
func TestRestartAfterACompaction(t *testing.T) {
	withShortLogs(t, 3, topicKinds["compacted"], nil, func(s *backfillSite) {
		s.missRecords(oldRecords)
		testkit.NoErr(s.t, s.Post(1, "/v1/topics/t/compact?wait=true", &api.Compactions{}))
		s.writePastTheLog(missedRecords)
		want := s.readAll()

		s.hold(allSegments)
		s.Start(3)
		s.awaitSnapshot()
		if missing, _ := s.state(3).Missing(); len(missing) == 0 || missing[0].Term == 0 {
			s.t.Errorf("it has fetched the output before its vote: only %v are missing", missing)
		}
		s.release()
		s.awaitComplete()
		s.leadOn(3)
		testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
	})
}

// The log would still reach back, but the output that an entry names is gone. The replica keeps its id and its files.
func TestRestartAfterTwoCompactions(t *testing.T) {
	longLog := func(cfg *config.Config) { cfg.Snapshot.ThresholdEntries, cfg.Snapshot.KeepEntries = 10_000, 1000 }
	withShortLogs(t, 3, topicKinds["compacted"], longLog, func(s *backfillSite) {
		id := s.parts(3).host.Replica(s.g).Spec().Replica
		s.missRecords(0)
		for range 2 {
			s.writeRecords(oldRecords)
			testkit.NoErr(s.t, s.Post(1, "/v1/topics/t/compact?wait=true", &api.Compactions{}))
		}
		time.Sleep(time.Minute) // the replaced files are removed

		s.Start(3)
		s.awaitSnapshot()
		s.awaitComplete()
		s.awaitEqual(1, 2, 3)
		if now := s.parts(3).host.Replica(s.g).Spec().Replica; now != id {
			s.t.Errorf("replica %d was replaced by %d", id, now)
		}
	})
}

// Each node restarts before the one before it is complete, so each has a gap of its own.
func TestRestartsOfIncompleteNodes(t *testing.T) {
	withShortLogs(t, 3, topicKinds["transactional"], nil, func(s *backfillSite) {
		s.hold(allSegments)
		for range 2 {
			s.Crash(3)
			s.writePastTheLog(missedRecords)
			s.Start(3)
			s.awaitSnapshot()
		}
		time.Sleep(5 * time.Second) // with an unapplied entry, node 2 would omit nothing
		s.Stop(2)
		s.writePastTheLog(missedRecords)
		s.Start(2)
		s.await("node 2 is incomplete, too", func() error {
			if len(s.marks()) < 2 {
				return errors.New("it has no mark")
			}
			return nil
		})
		want := s.readAll()

		s.release()
		s.awaitComplete()
		s.awaitEqual(1, 2, 3)
		testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
		s.wantNoCorruption()
	})
}

// Rule V13: only the disk of the restarted node survives. The recovery keeps the larger side of its gap.
func TestRecoverFromARestartedReplica(t *testing.T) {
	for after, keepsOld := range map[int]bool{10: true, 2 * oldRecords: false} {
		withShortLogs(t, 3, topicKinds["transactional"], nil, func(s *backfillSite) {
			old := s.readAll()
			s.missRecords(missedRecords)
			s.hold(allSegments)
			s.Start(3)
			s.awaitSnapshot()
			missing, _ := s.state(3).Missing()
			s.writeRecords(after)
			want := s.readAll()
			want.Start = missing[len(missing)-1].NextOffset
			if keepsOld {
				want = old
			}
			s.awaitSnapshot()
			s.Crash(1, 2, 3)

			rep := testkit.Must(restore.Recover(s.t.Context(), restore.RecoverOptions{FS: s.Disk(3), Dir: inproc.DataDir}))
			if len(rep.Losses) != 1 || (rep.Losses[0].FromOffset == old.End) != keepsOld {
				s.t.Errorf("the losses are %v", rep.Losses)
			}
			s.Start(3)
			s.AwaitReady()
			testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
			s.wantNoCorruption()
		})
	}
}

// Rule J3: a deposed leader has blocks of uncommitted batches behind the end of its segment. Its log must stay readable
// while a snapshot appends other batches there.
func TestSnapshotAppendsOnlyWhereTheLogRefersToNothing(t *testing.T) {
	kind := topicKind{configs: map[string]string{"segment.bytes": "10000000"}}
	off := func(cfg *config.Config) { inproc.SetClusterValue(cfg, "snapshot.backfill", false) }
	withShortLogs(t, 3, kind, off, func(s *backfillSite) {
		var look atomic.Pointer[func()]
		s.Stop(3)
		s.watchDisk(3, func(op testkit.Op) {
			if f := look.Load(); f != nil && op.Writes() && strings.Contains(op.Path, ".staging/"+checkpoint.FileName) {
				(*f)()
			}
		})
		s.Start(3)
		s.AwaitReady()
		s.leadOn(3)
		time.Sleep(10 * time.Second) // a new leader gives no places

		log := s.parts(3).rlog.Replica(s.parts(3).host.Replica(s.g).ID())
		s.leaveUncommitted(3)
		uncommitted := func() []raftlog.Place {
			return log.Places(s.parts(3).host.Replica(s.g).Status().AppliedIndex+1, log.LastIndex()+1)
		}
		if len(uncommitted()) == 0 {
			s.t.Fatal("the uncommitted batch has no place")
		}
		s.leadOn(1)
		s.writeLarge(1, missedRecords)

		var looked atomic.Bool
		look.Store(new(func() {
			looked.Store(true)
			if places := uncommitted(); len(places) > 0 { // a read would still find the entry in the log's cache
				s.t.Errorf("the log refers to %+v", places)
			}
			if _, err := log.Entries(log.LastIndex(), log.LastIndex()+1, 1<<20); err != nil {
				s.t.Errorf("the last entry of its log: %v", err)
			}
		}))
		s.linksOf(3, s.env.Net.Heal)
		s.awaitSnapshot()
		s.awaitEqual(1, 2, 3)
		if s.wantNoCorruption(); !looked.Load() {
			s.t.Error("the log was not read")
		}
	})
}

func (s *backfillSite) linksOf(node int, change func(string, ...string)) {
	for _, other := range slices.DeleteFunc(s.Running(), func(id int) bool { return id == node }) {
		change(s.Host(node), s.RaftAddr(other))
		change(s.Host(other), s.RaftAddr(node))
	}
}

// leaveUncommitted cuts a leader off, and gives it a large batch.
func (s *backfillSite) leaveUncommitted(node int) {
	cl := s.client(node, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), kgo.SliceRecord(testkit.Noise(0, 300_000))).FirstErr())

	s.linksOf(node, s.env.Net.Hang)
	cl.Produce(s.t.Context(), kgo.SliceRecord(testkit.Noise(1, 300_000)), nil)
	time.Sleep(time.Second)
}

func (s *backfillSite) writeLarge(node, n int) {
	cl := s.client(node, kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	for i := range n {
		testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), kgo.SliceRecord(testkit.Noise(uint64(2+i), 50_000))).FirstErr())
	}
}

// Rule J5: a move beside a producer takes several snapshots, and fetches no byte twice.
func TestMoveUnderLoadEnds(t *testing.T) {
	const rate = 256 << 10
	slow := func(cfg *config.Config) { cfg.Snapshot.MaxBytesPerSecond, cfg.Snapshot.HoldBytes = rate, 0 }
	kind := topicKind{configs: map[string]string{"segment.bytes": "1000000"}}
	withShortLogs(t, 4, kind, slow, func(s *backfillSite) {
		s.writeLarge(1, 100)
		ctx, stop := context.WithCancel(s.t.Context())
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			for ctx.Err() == nil {
				s.writeLarge(1, 2)
				time.Sleep(time.Second)
			}
		}()
		s.move(1, 2, 4)
		s.moved(1, 2, 4)
		stop()
		<-stopped

		s.awaitEqual(1, 2, 4)
		if got, size := s.parts(4).receiver.Stats().BytesReceived, s.partition(4).Size(); got > size*11/10 {
			s.t.Errorf("it has fetched %d bytes of %d", got, size)
		}
	})
}
