//go:build integration

package broker

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/restore"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/segment"
	"chronik/test/lib/harness/inproc"
)

// These tests leave the last copy of some records where no running replica has it (rules V11 and V12).

const replayDir = inproc.DataDir + "/replay"

// crashedDisk returns the disk of a node after a power cut, so its last records are only in its Raft log.
func (s *backfillSite) crashedDisk(node int) *vfs.MemFS {
	s.t.Helper()
	time.Sleep(time.Second) // the majority may not have needed it for the last entries
	s.Crash(node)
	older := s.copyOfDisk(node)
	s.Start(node)
	s.AwaitReady()
	return older
}

// failChanges makes the changes of some files fail while the result is true, from the next start of a node on.
func (s *backfillSite) failChanges(node int, disk *vfs.MemFS, matches func(path string) bool) *atomic.Bool {
	fails := new(atomic.Bool)
	s.Node(node).FS = testkit.Watch(disk, func(op testkit.Op) error {
		if fails.Load() && op.Writes() && matches(op.Path) {
			return syscall.EIO
		}
		return nil
	})
	return fails
}

func isReplay(name string) bool { return strings.HasPrefix(name, replayDir) }

// wantNoDeletion watches health for two minutes. It must report a problem of a kind, and never advise a deletion.
func (s *backfillSite) wantNoDeletion(kind string) (last api.Problem) {
	s.t.Helper()
	for range 24 {
		time.Sleep(5 * time.Second)
		for _, p := range s.broker(s.Running()[0]).Source().Health(s.t.Context()).Problems {
			if strings.Contains(p.Advice, "delete-records") {
				s.t.Fatalf("while a copy exists: %s: %s", p.Text, p.Advice)
			}
			if p.Kind == kind {
				last = p
			}
		}
	}
	if last.Kind != kind {
		s.t.Fatalf("health has no problem of the kind %s", kind)
	}
	return last
}

// The disk has no checkpoint of the records.
func TestBackfillFromTheLogOfARestoredDisk(t *testing.T) {
	logOutside := func(c *trio) {
		c.Node(2).Config.Raftlog.Dir = logDir
		testkit.NoErr(c.t, vfs.MkdirAllSync(c.Disk(2), logDir))
	}
	for name, prepare := range map[string]func(*trio){"plain": nil, "transactional": nil, "raftlog.dir": logOutside} {
		t.Run(name, func(t *testing.T) {
			withBackfillSite(t, 3, topicKinds[name], prepare, func(s *backfillSite) {
				want, older := s.readAll(), s.crashedDisk(2)
				s.wipeHeld(3)
				s.wipeHeld(1)
				fails := s.failChanges(2, older, isReplay)
				fails.Store(true)
				s.restoreDisk(2, older)
				s.release()
				s.wantNoDeletion(api.JobFails)

				fails.Store(false)
				s.wantAllCopies(want)
				time.Sleep(2 * time.Minute)
				if left := filesBelow(s.Disk(2), replayDir); len(left) > 0 {
					s.t.Errorf("node 2 still has %v", left)
				}
			})
		})
	}
}

// The partition has left the node since the copy of its disk was made.
func TestBackfillFromANodeWithoutAReplica(t *testing.T) {
	withBackfillSite(t, 4, topicKind{}, nil, func(s *backfillSite) {
		want, older := s.readAll(), s.saveDisk(1)
		testkit.Must(kadm.NewClient(s.Client()).AlterPartitionAssignments(s.t.Context(),
			kadm.AlterPartitionAssignmentsReq{"t": {0: {2, 3, 4}}}))
		s.await("the replica has moved", func() error {
			if s.parts(1).host.Replica(s.g) != nil {
				return errors.New("not yet")
			}
			return nil
		})

		s.wipeHeld(2)
		s.wipeHeld(3)
		s.restoreDisk(1, older)
		time.Sleep(time.Minute)
		s.restoreDisk(4, vfs.NewCrashableMem())
		s.release()
		s.awaitEqual(2, 3, 4)
		testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
	})
}

// Node 2 has lost its power before it learned that the last record is committed. The other replicas confirm that.
func TestReplayGivesConfirmedRecords(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		var older atomic.Pointer[vfs.MemFS]
		var view atomic.Pointer[raftlog.View]
		s.Stop(2)
		disk := s.Disk(2)
		last := s.parts(1).host.Replica(s.g).Status().LastIndex + 1
		s.Node(2).FS = testkit.Watch(disk, func(op testkit.Op) error {
			if v := view.Load(); v != nil && op.Writes() && v.LastIndex() == last && older.Load() == nil {
				older.CompareAndSwap(nil, disk.CrashClone(vfs.CrashCloneCfg{}))
			}
			return nil
		})
		s.Start(2)
		s.AwaitReady()
		view.Store(s.parts(2).rlog.Replica(s.parts(2).host.Replica(s.g).ID()))

		s.Stop(3) // so that the commit needs node 2
		s.writeRecords(1)
		s.Start(3)
		s.AwaitReady()
		want := s.readAll()

		s.wipeHeld(3)
		s.wipeHeld(1)
		s.Node(2).FS = nil
		s.restoreDisk(2, older.Load())
		s.wantAllCopies(want)
	})
}

// Rule V8: the restored disk of a leader has a record that was never committed, in the place of another one.
func TestReplayGivesNoUncommittedRecord(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		cl := s.Client(kgo.DefaultProduceTopic("t"), kgo.DisableIdempotentWrite())
		testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), kgo.StringRecord("committed")).FirstErr())
		files := s.state(1).HeldFiles()
		active := files[len(files)-1]

		var mute atomic.Bool
		for _, node := range []int{2, 3} {
			s.Stop(node)
			s.Node(node).FS = testkit.Watch(s.Disk(node), func(op testkit.Op) error {
				if mute.Load() && op.Writes() {
					time.Sleep(time.Second)
				}
				return nil
			})
			s.Start(node)
			s.AwaitReady()
		}
		time.Sleep(10 * time.Second)
		mute.Store(true)
		cl.Produce(s.t.Context(), kgo.StringRecord("never"), nil)
		time.Sleep(100 * time.Millisecond)
		if st := s.parts(1).host.Replica(s.g).Status(); st.LastIndex == st.CommitIndex {
			s.t.Fatal("the leader has no uncommitted entry")
		}

		s.Crash(1, 2, 3)
		mute.Store(false)
		cl.Close()
		older := s.copyOfDisk(1)
		s.Node(2).FS, s.Node(3).FS = nil, nil
		s.Start(2, 3)
		s.writeRecords(1)
		s.Start(1)
		s.AwaitReady()

		s.wipeHeld(2)
		s.wipeHeld(3)
		s.restoreDisk(1, older)
		s.release()
		s.awaitAdvice("delete-records")
		got := testkit.Must(s.parts(1).network.Call(s.t.Context(), transport.PeerInfo{Node: 2}, "repair.read",
			fmt.Appendf(nil, `{"group":%d,"file":%q,"at":%d}`, s.g, active.Name, active.Size)))
		if len(got) > 0 {
			s.t.Errorf("node 1 sends bytes behind the committed ones: %q", got)
		}
		if missing, _ := s.state(2).Missing(); len(missing) != 1 || missing[0].Name() != active.Name {
			s.t.Errorf("node 2 lacks %+v, want only %s", missing, active.Name)
		}
	})
}

// haltable restarts a node, and returns a function that halts its replica with a failed write.
func (s *backfillSite) haltable(node int) (halt func()) {
	dir := s.parts(node).host.Replica(s.g).Dir() + "/"
	s.Stop(node)
	fails := s.failChanges(node, s.Disk(node), func(name string) bool { return strings.HasPrefix(name, dir) })
	s.Start(node)
	s.AwaitReady()

	return func() {
		r := s.parts(node).host.Replica(s.g)
		fails.Store(true)
		s.writeRecords(1)
		s.await("the replica halts", func() error {
			if state := r.Status().State; !state.Ended() {
				return fmt.Errorf("it is %s", state)
			}
			return nil
		})
		fails.Store(false)
	}
}

// corrupt changes a byte of the first record in a segment.
func (s *backfillSite) corrupt(node int, file string) {
	s.t.Helper()
	r := s.parts(node).host.Replica(s.g)
	gens := testkit.Must(checkpoint.Generations(s.Disk(node), r.Dir()))
	f := testkit.Must(s.Disk(node).OpenReadWrite(path.Join(gens[len(gens)-1].Dir, file)))
	testkit.Must(f.WriteAt([]byte{'?'}, 200))
	testkit.NoErr(s.t, f.Close())
}

func TestRepairFromTheLogOfARestoredDisk(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		want, older := s.readAll(), s.crashedDisk(2)
		s.corrupt(1, segment.FileName(0))
		s.corrupt(3, segment.FileName(0))
		s.Stop(2)
		s.parts(1).host.Replica(s.g).Suspect()
		s.parts(3).host.Replica(s.g).Suspect()
		s.wantNoDeletion(finding.CorruptRecords.Name)

		fails := s.failChanges(2, older, isReplay)
		fails.Store(true)
		s.Node(2).Disk = older
		s.Start(2)
		p := s.wantNoDeletion(finding.CorruptRecords.Name)
		if !strings.Contains(p.Text, replicastate.ErrPossibleCopy.Error()) {
			s.t.Errorf("health does not point to the copy: %s", p.Text)
		}

		fails.Store(false)
		s.awaitEqual(1, 2, 3)
		testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
	})
}

// The log of the halted replica has the last intact copy of a record that is younger than its checkpoint.
func TestRepairFromTheLogOfAHaltedReplica(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		halt := s.haltable(2)
		s.writeRecords(30)
		s.awaitEqual(1, 2, 3)
		files := s.state(1).HeldFiles()
		for node := 1; node <= 3; node++ {
			s.corrupt(node, files[len(files)-2].Name)
		}
		halt()

		if got := s.readAll(); len(got.Records) != s.written {
			s.t.Errorf("%d of %d records are readable", len(got.Records), s.written)
		}
		s.awaitEqual(1, 2, 3)
	})
}

// noOutputs sends no output of compaction to node 2.
type noOutputs struct{ transport.Handler }

func (h noOutputs) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	if method == snapshot.MethodNamedChunk && from.Node == 2 {
		return nil, errHeld
	}
	return h.Handler.Call(ctx, from, method, req)
}

// missPasses lets node 2 store the entries of two passes without their outputs. It returns the compacted log.
func (s *backfillSite) missPasses() inproc.Log {
	s.t.Helper()
	for _, node := range []int{3, 1} {
		receive := s.Node(node).Net.Receive
		s.Stop(node)
		s.Node(node).Net.Receive = func(h transport.Handler) transport.Handler { return noOutputs{receive(h)} }
		s.Start(node)
		s.AwaitReady()
		s.Node(node).Net.Receive = receive
	}

	s.leadOn(1)
	s.writeOldRecords()
	s.writeOldRecords()
	return s.readAll()
}

// Rule V12: node 2 has the inputs, and the only complete replica with the outputs is gone.
func TestLostOutputsAreRebuilt(t *testing.T) {
	withBackfillSite(t, 3, topicKinds["compacted"], nil, func(s *backfillSite) {
		s.Stop(2)
		fails := s.failChanges(2, s.Disk(2), func(name string) bool { return strings.HasSuffix(name, ".seg.tmp") })
		s.Start(2)
		s.AwaitReady()
		want, r := s.missPasses(), s.parts(2).host.Replica(s.g)

		fails.Store(true)
		s.hold(allSegments)
		s.restoreDisk(3, vfs.NewCrashableMem())
		time.Sleep(20 * time.Second)
		s.restoreDisk(1, vfs.NewCrashableMem())
		s.release()
		s.wantNoDeletion(api.JobFails)
		if st := r.Status(); st.State != raftgroup.StateRunning || st.AppliedIndex == st.CommitIndex {
			s.t.Fatalf("node 2 does not wait: %+v", st)
		}

		fails.Store(false)
		s.await("node 2 applies its log", func() error {
			if _, next := s.state(2).Offsets(); next != want.End {
				return fmt.Errorf("it ends at offset %d", next)
			}
			return nil
		})
		if replicas := s.parts(2).meta.Image().Partition(s.g); replicas.OnNode(2).ID != r.ID() {
			s.t.Errorf("node 2 has given its replica up: %+v", replicas.Replicas)
		}
		s.awaitSegments(3, want.End)
	})
}

// While others have all records, one snapshot is cheaper than to repeat each pass.
func TestReplacedOutputsAreNotRebuilt(t *testing.T) {
	withBackfillSite(t, 3, topicKinds["compacted"], nil, func(s *backfillSite) {
		want, old := s.missPasses(), s.parts(2).host.Replica(s.g).ID()
		for _, node := range []int{3, 1} {
			s.Stop(node)
			s.Start(node)
			s.AwaitReady()
			time.Sleep(10 * time.Second)
		}

		s.wantAllCopies(want)
		if s.parts(2).host.Replica(s.g).ID() == old {
			s.t.Error("node 2 still has its old replica")
		}
	})
}

// The restored disk has the inputs and the entries of the passes.
func TestReplayRebuildsLostOutputs(t *testing.T) {
	withBackfillSite(t, 3, topicKinds["compacted"], nil, func(s *backfillSite) {
		want, older := s.missPasses(), s.crashedDisk(2)
		s.wipeHeld(2)
		s.wipeHeld(3)
		s.restoreDisk(1, vfs.NewCrashableMem())
		s.restoreDisk(2, older)
		s.release()
		s.awaitSegments(3, want.End)
	})
}

// awaitSegments waits until a node has intact segments up to an offset. It needs no leader.
func (s *backfillSite) awaitSegments(node int, end int64) {
	s.t.Helper()
	s.await("the node has all records", func() error {
		missing, _ := s.state(node).Missing()
		if _, next := s.state(node).Offsets(); len(missing) > 0 || next != end {
			return fmt.Errorf("it ends at offset %d, and lacks %+v", next, missing)
		}
		return nil
	})
	testkit.NoErr(s.t, s.state(node).Verify(s.t.Context()))
}

// Without the entry of the pass, its output cannot be made. The inputs stay, and health points to them.
func TestInputsOnARestoredDiskAreKept(t *testing.T) {
	withBackfillSite(t, 3, topicKinds["compacted"], nil, func(s *backfillSite) {
		s.writeRecords(10)
		applied := s.parts(1).host.Replica(s.g).Status().AppliedIndex
		older := s.crashedDisk(1)
		s.leadOn(1)
		s.writeOldRecords()
		s.wipeHeld(2)
		s.wipeHeld(3)
		s.restoreDisk(1, older)
		s.release()

		testkit.Golden(s.t, "advice", s.wantNoDeletion(api.JobFails).Advice)

		s.Stop(1)
		rep := testkit.Must(restore.Recover(s.t.Context(),
			restore.RecoverOptions{FS: s.copyOfDisk(1), Dir: inproc.DataDir}))
		row := rep.RaftGroups[slices.IndexFunc(rep.RaftGroups, func(g restore.RaftGroup) bool { return g.ID() == s.g })]
		if row.Outcome != restore.Kept || row.ToIndex < uint64(applied) {
			s.t.Errorf("a recovery does not find the entries up to %d: %+v", applied, row)
		}
	})
}
