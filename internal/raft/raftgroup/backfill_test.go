package raftgroup

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// sealedMachine is a MemoryStateMachine that also has a file for each key that ends with ".seg".
type sealedMachine struct {
	*MemoryStateMachine
	fs  vfs.FS
	dir atomic.Pointer[string]
	// pretends: it is incomplete although it has all files.
	pretends atomic.Bool
}

func openSealedMachine(fs vfs.FS, dir string, blob []byte, _ []CaptureFile) (StateMachine, error) {
	m := &sealedMachine{MemoryStateMachine: &MemoryStateMachine{}, fs: fs}
	return m, m.Install(dir, blob)
}

func (m *sealedMachine) Install(dir string, blob []byte) error {
	m.dir.Store(&dir)
	return m.load(blob)
}

func (m *sealedMachine) Apply(es []Entry) ([]Result, error) {
	for _, e := range es {
		if key, _, _ := strings.Cut(string(e.Data), "="); path.Ext(key) == ".seg" {
			if err := m.write(key); err != nil {
				return nil, err
			}
		}
	}
	return m.MemoryStateMachine.Apply(es)
}

// write makes a file, whose content is its name.
func (m *sealedMachine) write(name string) error {
	dir := *m.dir.Load()
	return errors.Join(m.fs.MkdirAll(dir, 0o755), vfs.WriteFileSync(m.fs, path.Join(dir, name), []byte(name)))
}

func sealedFiles(m *MemoryStateMachine) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.state.Values)), func(k string) bool {
		return path.Ext(k) != ".seg"
	})
}

func (*sealedMachine) DropFiles([]CaptureFile) bool { return false }

func (m *sealedMachine) MissingFiles() []string {
	return slices.DeleteFunc(sealedFiles(m.MemoryStateMachine), func(name string) bool {
		_, err := m.fs.Stat(path.Join(*m.dir.Load(), name))
		return err == nil
	})
}

func (m *sealedMachine) IsIncomplete() bool { return m.pretends.Load() || len(m.MissingFiles()) > 0 }

func (m *sealedMachine) Capture() (Capture, error) {
	c, err := m.MemoryStateMachine.Capture()
	return sealedCapture{c, sealedFiles(m.MemoryStateMachine)}, err
}

type sealedCapture struct {
	Capture
	names []string
}

func (c sealedCapture) Files() (files []CaptureFile) {
	for _, name := range c.names {
		files = append(files, CaptureFile{Name: name, Size: int64(len(name))})
	}
	return files
}

// Continue implements Continuer. A file that this replica has is written again, because its content is known.
func (m *sealedMachine) Continue(from Capture, to Staged) (Continuation, error) {
	c := &sealedContinuation{fs: m.fs, to: to, omitted: m.MissingFiles()}
	for _, f := range to.Files {
		if !slices.Contains(from.Files(), f) {
			c.lacked = append(c.lacked, f.Name)
		}
	}
	return c, nil
}

type sealedContinuation struct {
	fs              vfs.FS
	to              Staged
	lacked, omitted []string
}

func (c *sealedContinuation) Needs() Needs {
	return Needs{Sealed: int64(len(strings.Join(c.lacked, ""))), Omits: len(c.omitted) > 0}
}

// OmitSealed takes the files that begin with "compacted" for ones that replace others.
func (c *sealedContinuation) OmitSealed(alsoReplacing bool) {
	c.lacked = slices.DeleteFunc(c.lacked, func(name string) bool {
		if !alsoReplacing && strings.HasPrefix(name, "compacted") {
			return false
		}
		c.omitted = append(c.omitted, name)
		return true
	})
}

func (c *sealedContinuation) Build(context.Context, *fetch.Job) (omitted []checkpoint.DataFile, _ error) {
	for _, f := range c.to.Files {
		if slices.Contains(c.omitted, f.Name) {
			omitted = append(omitted, checkpoint.DataFile(f))
		} else if err := vfs.WriteFileSync(c.fs, path.Join(c.to.Dir, f.Name), []byte(f.Name)); err != nil {
			return nil, err
		}
	}
	return omitted, nil
}

func (nd *node) sealed() *sealedMachine { return nd.replica().StateMachine().(*sealedMachine) }

// newcomerID is the replica that may backfill.
const newcomerID = ident.ReplicaID(99)

// marks implements Backfills for all nodes.
type marks struct {
	// commit, if set, gives the result of Mark.
	commit func() error
	// voters: they may backfill, too.
	voters bool
	// witness is the id of that replica, or 0. secured is the result of Secure.
	witness atomic.Uint64
	secured Secured

	mu     sync.Mutex
	marked []ident.ReplicaID
}

func (m *marks) Allows(spec Spec, bytes int64) bool {
	return bytes > 0 && (m.voters || spec.Replica == newcomerID)
}

func (m *marks) Mark(_ context.Context, spec Spec) error {
	if m.commit != nil {
		if err := m.commit(); err != nil {
			return err
		}
	}
	m.add(spec.Replica)
	return nil
}

func (m *marks) add(id ident.ReplicaID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.marked = append(m.marked, id)
}

func (m *marks) Marked(ident.RaftGroupID) []ident.ReplicaID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.marked
}

func (m *marks) Witnesses(ident.RaftGroupID) []ident.ReplicaID {
	if id := ident.ReplicaID(m.witness.Load()); id != 0 {
		return []ident.ReplicaID{id}
	}
	return nil
}

func (m *marks) MayDrop(spec Spec) bool { return uint64(spec.Replica) == m.witness.Load() }

func (m *marks) Secure(_ context.Context, _ Spec, _ ident.Index, members []Member) Secured {
	if len(members) == 0 {
		return NotSecured
	}
	return m.secured
}

func (*marks) Seal(ident.RaftGroupID, func()) {}

// inBackfillCluster runs a test with three voters that have the files a.seg and b.seg, and a trimmed log.
func inBackfillCluster(t *testing.T, m *marks, test func(c *cluster)) {
	t.Helper()
	inCluster(t, 3, func(c *cluster) {
		c.open = openSealedMachine
		c.tune = func(o *Options) { o.Policy, o.Backfills = Policy{ThresholdEntries: 20, KeepEntries: 2}, m }
	}, func(c *cluster) {
		c.create(3)
		c.put("a.seg", "")
		c.put("b.seg", "")
		c.outrun()
		test(c)
	})
}

// outrun writes so much that a follower which is away needs a snapshot.
func (c *cluster) outrun() {
	c.t.Helper()
	from := c.put("k", "").index
	c.fill("k", 0, 100)
	c.trimmedLeader(from + 50)
}

// rejoin gives a follower's node a new directory id and a learner. With keepFiles, only its raftlog is lost.
func (c *cluster) rejoin(keepFiles bool) *node {
	c.t.Helper()
	old := c.follower()
	disk := old.kill(100)
	must(c.t, disk.RemoveAll("/data/raftlog"))
	if !keepFiles {
		disk = vfs.NewCrashableMem()
	}

	fresh := Member{Replica: newcomerID, Node: old.id, DirectoryID: dirIDOf(old.id, 1)}
	nd := c.boot(fresh.Node, fresh.DirectoryID, disk)
	must(c.t, nd.host.Create([]Spec{specFor(fresh, nil)}))
	nd.release(testGroup)
	c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 5, ProposeOptions{}, w) })
	return nd
}

// wantMissing waits for the nth snapshot of a node, and checks what it has omitted.
func (nd *node) wantMissing(snapshots uint64, want ...string) {
	nd.c.t.Helper()
	nd.c.eventually("a snapshot", func() bool {
		st := nd.replica().Status()
		return st.SnapshotsInstalled == snapshots && st.State == StateRunning
	})
	if got := nd.sealed().MissingFiles(); !slices.Equal(got, want) {
		nd.c.t.Errorf("the files %v are missing, want %v", got, want)
	}
}

func TestRuleV1DiskWithBytesOmitsNothing(t *testing.T) {
	m := &marks{}
	inBackfillCluster(t, m, func(c *cluster) {
		f := c.follower()
		c.eventually("a checkpoint", func() bool { return f.replica().Status().CheckpointIndex > 20 })
		f.setFilter(func(transport.PeerInfo, raftwire.Item) bool { return true })
		c.put("c.seg", "")

		c.rejoin(true).wantMissing(1)
		if marked := m.Marked(testGroup); marked != nil {
			t.Errorf("the replicas %v have the mark", marked)
		}
	})
}

func TestRuleV2NothingIsOmittedWithoutTheMark(t *testing.T) {
	for refusal, missing := range map[error][]string{nil: {"a.seg", "b.seg"}, errors.New("no metadata"): nil} {
		m := &marks{}
		inBackfillCluster(t, m, func(c *cluster) {
			committed := make(chan struct{})
			m.commit = func() error { <-committed; return refusal }
			nd := c.rejoin(false)
			time.Sleep(3 * time.Second)
			if nd.replica().Status().SnapshotsInstalled != 0 {
				t.Error("a snapshot is installed before the mark is committed")
			}

			close(committed)
			nd.wantMissing(1, missing...)
		})
	}
}

func TestRuleV5LaterSnapshotOmitsOnlyWhatIsLacking(t *testing.T) {
	inBackfillCluster(t, &marks{}, func(c *cluster) {
		nd := c.rejoin(false)
		nd.wantMissing(1, "a.seg", "b.seg")
		ended := make(chan error, 1)
		go func() {
			ended <- nd.replica().Backfill(c.t.Context(), func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(time.Second) // the snapshot must wait for this last step
				return errors.Join(nd.sealed().write("b.seg"), ctx.Err())
			})
		}()

		// A batch would bring all files.
		nd.setRefuse(func(method string) error {
			if method == snapshot.MethodHave || method == snapshot.MethodBatch {
				return errors.New("no batch")
			}
			return nil
		})
		c.net.Isolate(nd.id)
		time.Sleep(5 * time.Second)
		c.put("c.seg", "")
		c.outrun()
		c.net.HealAll()

		nd.wantMissing(2, "a.seg", "c.seg")
		isErr(t, <-ended, ErrInstalling)
	})
}

// Rule V5: the inputs of a compaction go with the install. So its output is omitted only if a majority has it.
func TestRestartedVoterOmitsWhatItMissed(t *testing.T) {
	for otherIsUp, missing := range map[bool][]string{true: {"c.seg", "compacted.seg"}, false: {"c.seg"}} {
		m := &marks{voters: true}
		inBackfillCluster(t, m, func(c *cluster) {
			away := c.follower()
			time.Sleep(5 * time.Second) // it applies all its entries
			away.replica().TakeCheckpoint(func(ident.Index, error) {})
			synctest.Wait()
			disk := away.kill(0)
			c.put("c.seg", "")
			c.put("compacted.seg", "")
			c.outrun()
			if !otherIsUp {
				c.follower().kill(0)
			}

			back := c.boot(away.id, away.dirID, disk)
			back.wantMissing(1, missing...)
			if marked := m.Marked(testGroup); !slices.Equal(marked, []ident.ReplicaID{back.replica().ID()}) {
				t.Errorf("the replicas %v have the mark", marked)
			}
		})
	}
}

// Rule V5: the replica has stored an entry, and cannot tell whether a majority has counted on that.
func TestRuleV5UnappliedEntriesNeedAMajority(t *testing.T) {
	for otherIsUp, missing := range map[bool][]string{true: {"c.seg"}, false: nil} {
		inBackfillCluster(t, &marks{voters: true}, func(c *cluster) {
			away := c.leader()
			c.net.Isolate(away.id)
			away.proposeAll(1)
			synctest.Wait()
			disk := away.kill(100)
			c.net.HealAll()

			c.put("c.seg", "")
			c.outrun()
			if !otherIsUp {
				c.follower().kill(0)
			}
			c.boot(away.id, away.dirID, disk).wantMissing(1, missing...)
		})
	}
}

// Rule V5: an append that was delayed brings a file, after the replica has chosen to omit it.
func TestRuleV5LateEntriesAreKept(t *testing.T) {
	m := &marks{voters: true}
	inBackfillCluster(t, m, func(c *cluster) {
		slow := c.follower()
		time.Sleep(5 * time.Second) // it applies all its entries
		late := make(chan func() error, 1000)
		slow.setFilter(func(transport.PeerInfo, raftwire.Item) bool { return true })
		slow.setTap(func(from transport.PeerInfo, frame []byte) {
			frame = slices.Clone(frame)
			late <- func() error { return slow.host.HandleFrame(from, frame) }
		})
		c.put("c.seg", "")
		c.put("k", "") // with the commit index of the file
		synctest.Wait()
		c.net.Isolate(slow.id)
		slow.setTap(nil)
		slow.setFilter(nil)
		time.Sleep(5 * time.Second)
		c.put("d.seg", "")
		c.outrun()

		m.commit = func() (err error) {
			for len(late) > 0 {
				err = errors.Join(err, (<-late)())
			}
			time.Sleep(time.Second)
			return err
		}
		c.net.HealAll()
		slow.wantMissing(1, "d.seg")
	})
}

func TestRuleV6IncompleteLeaderHandsOverToACompleteVoter(t *testing.T) {
	m := &marks{}
	inBackfillCluster(t, m, func(c *cluster) {
		first, next := c.leader(), c.follower() // the lowest id: with equal logs it is the first candidate
		term := first.replica().Status().Term
		for _, nd := range []*node{next, first} {
			m.add(nd.replica().ID())
			nd.sealed().pretends.Store(true)
		}
		c.put("k", "")
		time.Sleep(3 * leavePause)

		complete := c.leader()
		if got := complete.replica().Status().Term; complete == first || complete == next || got != term+1 {
			t.Errorf("node %d leads, %d terms later", complete.id, got-term)
		}
		complete.replica().TransferLeadership(next.replica().ID())
		time.Sleep(3 * leavePause)
		if c.leader() != complete {
			t.Error("an incomplete replica keeps the leadership that it was given")
		}
	})
}

func TestRuleV6IncompleteFollowerServesNoReaders(t *testing.T) {
	inBackfillCluster(t, &marks{}, func(c *cluster) {
		f := c.follower()
		c.eventually("the follower serves", f.replica().ServeReaders)
		if f.sealed().pretends.Store(true); f.replica().ServeReaders() {
			t.Error("it serves")
		}
	})
}

func TestRuleV6IncompleteLeaderSendsNoSnapshot(t *testing.T) {
	m := &marks{}
	inBackfillCluster(t, m, func(c *cluster) {
		away := c.follower()
		disk := away.kill(0)
		c.outrun()
		for _, nd := range c.nodes {
			m.add(nd.replica().ID())
			nd.sealed().pretends.Store(true)
		}

		back := c.boot(away.id, away.dirID, disk)
		time.Sleep(10 * time.Second)
		if back.replica().Status().SnapshotsInstalled != 0 {
			t.Error("it has sent one")
		}
		c.leader().sealed().pretends.Store(false)
		back.wantMissing(1)
	})
}

// The checkpoint at the end of a backfill removes the list of missing files, also in a partition without new entries.
func TestRenewCheckpointNeedsNoNewEntry(t *testing.T) {
	inBackfillCluster(t, &marks{}, func(c *cluster) {
		r := c.leader().replica()
		created := func(take func(func(ident.Index, error))) uint64 {
			done := make(chan error, 1)
			take(func(_ ident.Index, err error) { done <- err })
			must(t, <-done)
			return r.Status().CheckpointsCreated
		}
		if before := created(r.TakeCheckpoint); created(r.RenewCheckpoint) != before+1 {
			t.Error("no checkpoint was written")
		}
	})
}
