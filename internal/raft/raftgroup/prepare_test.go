package raftgroup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
)

// fileUser is a state machine that needs a prepared file for the entry "use:NAME=any". It takes their hash into its
// state.
type fileUser struct {
	MemoryStateMachine
	fs    vfs.FS
	dir   string
	known PreparedFile
	runs  [][]Entry
	// held: Apply takes its time.
	held atomic.Bool
}

// FileOf names none, so the log keeps the entries whose files are gone, as it does for a connected follower.
func (*fileUser) FileOf([]byte) string { return "" }

func (u *fileUser) Alone(data []byte) bool { return strings.HasPrefix(string(data), "use:") }

func (u *fileUser) Apply(es []Entry) ([]Result, error) {
	for u.held.Load() {
		time.Sleep(time.Millisecond)
	}
	u.runs = append(u.runs, es)
	if !u.Alone(es[0].Data) {
		return u.MemoryStateMachine.Apply(es)
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(string(es[0].Data), "use:"), "=")
	b, err := vfs.ReadFile(u.fs, path.Join(checkpoint.PreparedDir(path.Dir(u.dir)), name), 1<<30)
	if err != nil {
		return nil, &MissingFile{File: u.known}
	}
	return u.MemoryStateMachine.Apply([]Entry{
		{Index: es[0].Index, Term: es[0].Term, Data: fmt.Appendf(nil, "use:%s=%x", name, sha256.Sum256(b))},
	})
}

func (u *fileUser) Install(dir string, blob []byte) error {
	u.dir = dir
	return u.load(blob)
}

const fileName = "0-1.1.seg"

// inFileCluster runs a test with three nodes. The leader has a file of 2.5 MiB in its prepared directory. sum is the
// value of a replica that has used the file.
func inFileCluster(
	t *testing.T, tune func(*Options), test func(c *cluster, l *node, f PreparedFile, b []byte, sum string),
) {
	b := testkit.Noise(3, 5<<19)
	f := PreparedFile{Name: fileName, Size: int64(len(b))}
	for rest := b; len(rest) > 0; rest = rest[min(len(rest), 1<<20):] {
		f.Chunks = append(f.Chunks, sha256.Sum256(rest[:min(len(rest), 1<<20)]))
	}
	inCluster(t, 3, func(c *cluster) {
		c.tune = tune
		c.open = func(fs vfs.FS, dir string, blob []byte, _ []CaptureFile) (StateMachine, error) {
			u := &fileUser{fs: fs, dir: dir, known: f}
			return u, u.load(blob)
		}
	}, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		l := c.leader()
		must(t, vfs.MkdirAllSync(l.fs, checkpoint.PreparedDir(l.replica().dir.Path())))
		must(t, vfs.WriteFileSync(l.fs, l.prepared(fileName), b))
		test(c, l, f, b, fmt.Sprintf("%x", sha256.Sum256(b)))
	})
}

func (nd *node) prepared(name string) string {
	return path.Join(checkpoint.PreparedDir(nd.replica().dir.Path()), name)
}

// has reports whether a power cut would leave a node the file.
func (nd *node) has(b []byte) bool {
	got, err := vfs.ReadFile(nd.fs.CrashClone(vfs.CrashCloneCfg{}), nd.prepared(fileName), 1<<30)
	return err == nil && bytes.Equal(got, b)
}

// allHave waits until every node has the file. Prepare waits only for a majority.
func (c *cluster) allHave(b []byte) {
	c.t.Helper()
	c.eventually("all have the file", func() bool {
		for _, nd := range c.nodes {
			if !nd.has(b) {
				return false
			}
		}
		return true
	})
}

// used reports whether every node has applied the entry that uses the file.
func (c *cluster) used(sum string) bool {
	for _, nd := range c.nodes {
		if nd.replica().StateMachine().(*fileUser).Get("use:"+fileName) != sum {
			return false
		}
	}
	return true
}

func TestPrepareBringsTheFileToAMajority(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, b []byte, sum string) {
		slow := c.follower()
		slow.setRefuse(func(method string) error {
			if method == snapshot.MethodPrepare {
				return errors.New("not now")
			}
			return nil
		})
		must(t, l.replica().Prepare(c.t.Context(), f))
		n := 0
		for _, nd := range c.nodes {
			if nd.has(b) {
				n++
			}
		}
		if n != 2 || slow.has(b) {
			t.Fatalf("%d nodes have the file on disk, want 2", n)
		}
		slow.setRefuse(nil)
		began := time.Now()
		must(t, l.replica().Prepare(c.t.Context(), f))
		if took := time.Since(began); took > prepareRetry/2 {
			t.Errorf("a file that a majority has is prepared in %v", took)
		}
		c.put("use:"+fileName, "")
		c.eventually("the file is used everywhere", func() bool { return c.used(sum) })
	})
}

// Nodes of older releases do not know the call. The leader ends soon, and names the reason.
func TestPrepareFailsWithoutAMajority(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, _ []byte, _ string) {
		for _, nd := range c.nodes {
			nd.setRefuse(func(method string) error { return errors.New("unknown method " + method) })
		}
		err := l.replica().Prepare(c.t.Context(), f)
		if err == nil || !strings.Contains(err.Error(), "unknown method") {
			t.Fatalf("error %v", err)
		}
		isErr(t, c.follower().replica().Prepare(c.t.Context(), f), os.ErrNotExist)
		f.Size++
		isErr(t, l.replica().Prepare(c.t.Context(), f), ErrCorrupt)
	})
}

// A replica without the file pauses, reports it, and continues with the file of any peer. Others go on.
func TestApplyWaitsForAMissingFile(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, b []byte, sum string) {
		must(t, l.replica().Prepare(c.t.Context(), f))
		late := c.follower()
		c.allHave(b)
		must(t, late.fs.Remove(late.prepared(fileName)))
		for _, nd := range c.nodes {
			nd.setRefuse(func(method string) error {
				if method == snapshot.MethodNamedChunk {
					return errors.New("not now")
				}
				return nil
			})
		}
		c.put("use:"+fileName, "")
		c.fill("k", 5, 10)
		c.eventually("the leader knows", func() bool {
			for _, fo := range l.replica().Status().Followers {
				if fo.Node == late.id {
					return fo.Waits && fo.Halted
				}
			}
			return false
		})
		if u := late.replica().StateMachine().(*fileUser); u.Get("k9") != "" {
			t.Fatal("a later entry was applied before")
		}
		for _, nd := range c.nodes {
			nd.setRefuse(nil)
		}
		c.eventually("the file is used everywhere", func() bool { return c.used(sum) })
		c.fill("k", 10, 12)
		c.converge2(13)
		for _, run := range late.replica().StateMachine().(*fileUser).runs {
			for i := range run {
				if len(run) > 1 && strings.HasPrefix(string(run[i].Data), "use:") {
					t.Fatal("an entry that must be alone was applied with others")
				}
			}
		}
		c.eventually("the follower counts again", func() bool {
			for _, fo := range l.replica().Status().Followers {
				if fo.Halted {
					return false
				}
			}
			return true
		})
	})
}

// A learner does not count as caught up while its log has an entry for which it may lack the file (rule S2). Every
// leader knows that as soon as the learner has acknowledged the entry.
func TestLearnerMayLackAFile(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, _ []byte, sum string) {
		fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
		learner := c.boot(4, dirIDOf(4, 0), vfs.NewCrashableMem())
		must(t, learner.host.Create([]Spec{specFor(fresh, nil)}))
		learner.release(testGroup)
		learner.setRefuse(func(method string) error {
			if method == snapshot.MethodPrepare {
				return errors.New("not now")
			}
			return nil
		})
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 1, ProposeOptions{}, w) })
		// acked returns the leader's view of the learner, once it has acknowledged index.
		acked := func(index ident.Index) (fo Follower) {
			c.eventually(fmt.Sprintf("the learner has entry %d", index), func() bool {
				if l := c.leads(); l != nil {
					for _, fo = range l.replica().Status().Followers {
						if fo.Replica == fresh.Replica && fo.Match >= index {
							return true
						}
					}
				}
				return false
			})
			return fo
		}
		if fo := acked(c.put("before", "").index); fo.Halted {
			t.Fatalf("without a file: %+v", fo)
		}
		sm := learner.replica().StateMachine().(*fileUser)
		sm.held.Store(true)
		defer sm.held.Store(false) // a node does not stop before
		must(t, l.replica().Prepare(c.t.Context(), f))
		used := c.put("use:"+fileName, "").index
		for range 100 {
			if fo := acked(used); !fo.Halted || !fo.Waits {
				t.Fatalf("%+v", fo)
			}
			time.Sleep(100 * time.Millisecond)
		}
		old := c.leader()
		old.replica().TransferLeadership(0)
		c.eventually("another leader", func() bool { o := c.leads(); return o != nil && o != old })
		if fo := acked(used); !fo.Halted {
			t.Fatalf("after a change of the leader: %+v", fo)
		}
		sm.held.Store(false)
		c.eventually("the file is used everywhere", func() bool { return c.used(sum) })
		c.within(time.Second, "the learner has caught up", func() bool { return !acked(used).Halted })
	})
}

// The leader of an idle group does not remember that a follower waited.
func TestIdleGroupForgetsTheWait(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, b []byte, sum string) {
		must(t, l.replica().Prepare(c.t.Context(), f))
		late := c.follower()
		c.allHave(b)
		must(t, late.fs.Remove(late.prepared(fileName)))
		c.put("use:"+fileName, "")
		c.eventually("the file is used everywhere", func() bool { return c.used(sum) })
		c.waitIdle()
		for _, fo := range l.replica().Status().Followers {
			if fo.Halted {
				t.Errorf("%+v", fo)
			}
		}
	})
}

// A later pass may have replaced a missing file on all nodes. The replica halts then, so that it is replaced. Its
// disk is not blamed.
func TestMissingFileThatWasReplaced(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, b []byte, sum string) {
		must(t, l.replica().Prepare(c.t.Context(), f))
		late := c.follower()
		c.allHave(b)
		must(t, late.fs.Remove(late.prepared(fileName)))
		for _, nd := range c.nodes {
			nd.setRefuse(func(string) error { return errors.New("not now") })
		}
		c.put("use:"+fileName, "")
		c.eventually("the others have used it", func() bool {
			for _, nd := range c.nodes {
				if nd != late && nd.replica().StateMachine().(*fileUser).Get("use:"+fileName) != sum {
					return false
				}
			}
			return true
		})
		for _, nd := range c.nodes {
			if nd != late {
				must(t, nd.fs.Remove(nd.prepared(fileName)))
			}
			nd.setRefuse(nil)
		}
		c.eventually("the late one halts", func() bool { return late.replica().Status().State == StateHalted })
		late.ev.wantCorruption(t)
	})
}

// converge2 is converge for fileUser.
func (c *cluster) converge2(keys int) {
	c.t.Helper()
	c.eventually("all keys everywhere", func() bool {
		for _, nd := range c.nodes {
			if nd.replica().StateMachine().(*fileUser).Len() != keys {
				return false
			}
		}
		return true
	})
}

func TestLeaderWithoutTheFileHandsOver(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, b []byte, sum string) {
		must(t, l.replica().Prepare(c.t.Context(), f))
		c.allHave(b)
		must(t, l.fs.Remove(l.prepared(fileName)))
		for _, nd := range c.nodes {
			nd.setRefuse(func(string) error { return errors.New("not now") })
		}
		l.replica().Propose([]byte("use:"+fileName+"="), ProposeOptions{}, make(waiter, 1))
		c.eventually("another leader", func() bool { o := c.leads(); return o != nil && o != l })
		for _, nd := range c.nodes {
			nd.setRefuse(nil)
		}
		c.eventually("the file is used everywhere", func() bool { return c.used(sum) })
	})
}

// S6: a start keeps prepared files and hashes them before an entry uses them.
func TestPreparedFilesAreHashedAfterARestart(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, b []byte, sum string) {
		must(t, l.replica().Prepare(c.t.Context(), f))
		late := c.follower()
		c.allHave(b)
		name := late.prepared(fileName)
		disk := late.kill(0)
		must(t, vfs.WriteFileSync(disk, name, testkit.Flip(b, 1<<20+5)))
		c.put("use:"+fileName, "")
		late = c.boot(late.id, late.dirID, disk)
		c.eventually("the file is used everywhere", func() bool { return c.used(sum) })
		if got := late.rcv.Stats().BytesReceived; got != 1<<20 {
			t.Fatalf("fetched %d bytes, want the corrupt chunk alone", got)
		}
	})
}

// If the raftlog runs short of space, the waiting replica takes no more entries, and a snapshot brings the file.
func TestASnapshotBringsTheMissingFile(t *testing.T) {
	tune := func(o *Options) { o.Policy = Policy{ThresholdEntries: 20, KeepEntries: 2, HoldBytes: 1} }
	inFileCluster(t, tune, func(c *cluster, l *node, f PreparedFile, b []byte, sum string) {
		must(t, l.replica().Prepare(c.t.Context(), f))
		late := c.follower()
		c.allHave(b)
		must(t, late.fs.Remove(late.prepared(fileName)))
		for _, nd := range c.nodes {
			nd.setRefuse(func(method string) error {
				if method == snapshot.MethodNamedChunk {
					return errors.New("not now")
				}
				return nil
			})
		}
		c.put("use:"+fileName, "")
		c.eventually("the follower waits", func() bool { return late.replica().waitsForFile.Load() })
		stop := make(chan struct{})
		defer close(stop)
		go func() {
			for {
				select {
				case <-stop:
					return
				case <-time.After(time.Second):
					late.host.onLogPressure([]raftlog.Holder{{Replica: late.replica().ID()}}, false)
				}
			}
		}()
		time.Sleep(2 * time.Second)
		last := late.replica().Status().LastIndex
		c.put("large", strings.Repeat("x", 1000))
		if got := late.replica().Status().LastIndex; got != last {
			t.Fatalf("the log grew from %d to %d", last, got)
		}
		for i := range 60 {
			c.put("large", strings.Repeat("x", 1000+i))
		}
		c.eventually("a snapshot", func() bool { return late.replica().Status().SnapshotsInstalled == 1 })
		c.eventually("the file is used everywhere", func() bool { return c.used(sum) })
	})
}

func TestReleasePrepared(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, _ []byte, _ string) {
		must(t, l.replica().Prepare(c.t.Context(), f))
		l.replica().ReleasePrepared(f.Name)
		c.eventually("no node has the file", func() bool {
			for _, nd := range c.nodes {
				if names, err := checkpoint.Prepared(nd.fs, nd.replica().dir.Path()); err != nil || len(names) > 0 {
					return false
				}
			}
			return true
		})
	})
}

// A request to fetch a file may arrive after the one to remove it. Then the follower does not fetch it. A later pass
// can use the same name.
func TestPrepareAfterRelease(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, _ []byte, _ string) {
		follower := c.follower().replica()
		req := snapshot.PrepareRequest{Group: follower.Group(), Node: l.id, File: f.manifest()}
		follower.dropFile(f.Name)
		if ready, err := follower.prepareFor(c.t.Context(), req); ready || err == nil {
			t.Errorf("the follower has fetched a removed file: %v, %v", ready, err)
		}
		time.Sleep(prepareRetry)
		if ready, err := follower.prepareFor(c.t.Context(), req); !ready || err != nil {
			t.Errorf("the follower does not fetch the file of the next pass: %v, %v", ready, err)
		}
	})
}

// Prepare ends with its context and with the leadership.
func TestPrepareEnds(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, _ []byte, _ string) {
		c.net.Isolate(l.id)
		ctx, cancel := context.WithTimeout(c.t.Context(), 100*time.Millisecond)
		defer cancel()
		isErr(t, l.replica().Prepare(ctx, f), context.DeadlineExceeded)
		isErr(t, l.replica().Prepare(c.t.Context(), f), ErrNotLeader)
		c.net.HealAll()
	})
}

// A voter that has missed an entry with a file is no copy from the moment at which it has the log.
func TestReturningVoterReportsBeforeItApplies(t *testing.T) {
	inFileCluster(t, nil, func(c *cluster, l *node, f PreparedFile, _ []byte, sum string) {
		away := c.follower()
		disk := away.kill(100)
		must(t, l.replica().Prepare(c.t.Context(), f))
		c.put("use:"+fileName, "")

		c.net.Isolate(away.id)
		back := c.boot(away.id, away.dirID, disk).replica()
		held := &back.StateMachine().(*fileUser).held
		held.Store(true)
		defer held.Store(false)
		c.net.HealAll()

		seen := func() *Follower {
			fs := l.replica().Status().Followers
			return &fs[slices.IndexFunc(fs, func(f Follower) bool { return f.Node == away.id })]
		}
		c.eventually("it has the log", func() bool { return seen().Lag == 0 && seen().Alive })
		if both := seen().Flaws() & back.Status().Flaws; !both.Any(replicastate.ApplyWaits) {
			t.Errorf("its leader sees %b, and itself %b", seen().Flaws(), back.Status().Flaws)
		}

		held.Store(false)
		c.eventually("a copy", func() bool { return c.used(sum) && (seen().Flaws() | back.Status().Flaws).IsCopy() })
	})
}
