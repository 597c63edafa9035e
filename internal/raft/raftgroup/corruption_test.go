package raftgroup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/repairstate"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// TestCorruptReplicaIsReplaced: it hands its leadership over, asks to be replaced, and goes on voting, because the
// group may need its vote.
func TestCorruptReplicaIsReplaced(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		hurt := c.leader()
		hurt.replica().ReportCorruption(errors.New("a flipped bit"))
		c.eventually("another node leads", func() bool { l := c.leads(); return l != nil && l != hurt })
		hurt.ev.mu.Lock()
		if why := hurt.ev.replace[hurt.replica().ID()]; why != "a flipped bit" {
			t.Errorf("asked for a replacement because of %q", why)
		}
		hurt.ev.mu.Unlock()
		hurt.ev.wantCorruption(t, CorruptRead)
		for _, nd := range c.nodes {
			if nd != hurt && nd != c.leads() {
				nd.kill(0)
				break
			}
		}
		c.leader()
		c.fill("k", 10, 20) // a majority needs the corrupt replica
		if st := hurt.replica().Status(); st.State != StateRunning || st.Reason == "" {
			t.Errorf("status: %+v", st)
		}
	})
}

// TestLostCheckpointLeavesTheFiles: a replica whose log was trimmed and whose checkpoint is gone is halted
// before its state machine is opened: that would remove all files, because no checkpoint names them.
func TestLostCheckpointLeavesTheFiles(t *testing.T) {
	var opened atomic.Int64
	inCluster(t, 1, func(c *cluster) {
		smallSteps(c)
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			opened.Add(1)
			return OpenMemory(fs, dir, blob, files)
		}
	}, func(c *cluster) {
		c.create(1)
		c.fill("k", 0, 60)
		nd := c.trimmedLeader(20)
		c.fill("k", 60, 62) // durable, and so is the trim of the log
		id, dir := nd.replica().ID(), nd.replica().dir.Path()
		disk := nd.kill(0)
		must(c.t, disk.Remove(checkpoint.GenDir(dir, firstGeneration)+"/checkpoint"))
		before := opened.Load()
		nd = c.boot(nd.id, nd.dirID, disk)
		isErr(c.t, nd.ev.quarantine(id), ErrCorrupt)
		nd.ev.wantCorruption(t, CorruptCheckpoint)
		if n := opened.Load() - before; n != 0 {
			t.Errorf("opened %d times", n)
		}
	})
}

// TestCorruptSoleVoterStays: no other replica could take its place.
func TestCorruptSoleVoterStays(t *testing.T) {
	inCluster(t, 1, nil, func(c *cluster) {
		c.create(1)
		nd := c.leader()
		nd.replica().ReportCorruption(errors.New("a flipped bit"))
		<-time.After(3 * slowInterval)
		c.fill("k", 0, 3)
		nd.ev.mu.Lock()
		defer nd.ev.mu.Unlock()
		if len(nd.ev.replace) != 0 {
			t.Errorf("asked for replacements %v", nd.ev.replace)
		}
	})
}

// rotten finds its state corrupt on one disk.
type rotten struct {
	StateMachine
	fs  vfs.FS
	bad *atomic.Pointer[vfs.FS]
}

func (s rotten) Verify(context.Context) error {
	if bad := s.bad.Load(); bad != nil && *bad == s.fs {
		return ErrCorrupt
	}
	return nil
}

// TestCorruptSnapshotIsNotInstalled: a receiver refuses corrupt files, and the sender then checks its own files and
// asks to be replaced.
func TestCorruptSnapshotIsNotInstalled(t *testing.T) {
	var bad atomic.Pointer[vfs.FS] // the disk whose files are corrupt, and so are their copies
	var served atomic.Bool         // by another node than the corrupt one
	inCluster(t, 3, func(c *cluster) {
		smallSteps(c)
		tune := c.tune
		c.tune = func(o *Options) {
			if tune != nil {
				tune(o)
			}
			o.Verify = func(context.Context, vfs.FS, Spec, Staged) error {
				if bad.Load() != nil && !served.Load() {
					return ErrCorrupt
				}
				return nil
			}
		}
		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			return rotten{sm, fs, &bad}, err
		}
	}, func(c *cluster) {
		c.create(3)
		away := c.follower()
		last := away.replica().Status().LastIndex
		disk := away.kill(100)
		c.fill("k", 0, 50)
		hurt := c.trimmedLeader(last + 1)
		fs := vfs.FS(hurt.fs)
		bad.Store(&fs)
		back := c.boot(away.id, away.dirID, disk)
		c.eventually("the corrupt one stands back", func() bool {
			l := c.leads()
			return hurt.replica().Status().Reason != "" && l != nil && l != hurt
		})
		served.Store(true)
		c.eventually("the follower follows another leader", func() bool {
			st := back.replica().Status()
			return st.AppliedIndex >= hurt.replica().Status().CommitIndex
		})
		hurt.ev.wantCorruption(t, CorruptTransfer)
		back.ev.wantCorruption(t)
	})
}

// lyingFS fails the first sync of one file and accepts later ones, like a kernel that has dropped the data it could
// not write.
type lyingFS struct {
	vfs.FS
	target string
	failed atomic.Bool
}

func (o *lyingFS) wrap(name string, f vfs.File, err error) (vfs.File, error) {
	if err != nil || name != o.target {
		return f, err
	}
	return &lyingFile{f, o}, nil
}

func (o *lyingFS) OpenReadWrite(name string) (vfs.File, error) {
	f, err := o.FS.OpenReadWrite(name)
	return o.wrap(name, f, err)
}

func (o *lyingFS) Open(name string) (vfs.File, error) {
	f, err := o.FS.Open(name)
	return o.wrap(name, f, err)
}

type lyingFile struct {
	vfs.File
	o *lyingFS
}

func (f *lyingFile) Sync() error { return f.SyncData() }

func (f *lyingFile) SyncData() error {
	if !f.o.failed.Swap(true) {
		return syscall.EIO
	}
	return nil
}

// TestRule13SuccessorOfAFailedSync: a replica is halted by a failed sync of its file, and its successor on the same
// node reuses the file's content. A later sync of the file proves nothing, but after a power loss the successor must
// have the content nevertheless.
func TestRule13SuccessorOfAFailedSync(t *testing.T) {
	inCluster(t, 3, func(c *cluster) {
		c.open = openFileMachine
		c.tune = func(o *Options) {
			o.Policy = Policy{ThresholdEntries: 1000, KeepEntries: -1, HoldBytes: 1}
			if o.Node == 2 {
				o.FS = &lyingFS{FS: o.FS, target: "/data/replicas/aa-0.12/g1/" + machineFile}
				o.Receiver = snapshot.NewReceiver(snapshot.ReceiverOptions{FS: o.FS, Logger: o.Logger})
			}
		}
	}, func(c *cluster) {
		c.create(3)
		c.write(0, 20)
		hurt := c.nodes[2]
		<-time.After(3 * time.Second)
		hurt.replica().TakeCheckpoint(nil)
		c.eventually("halted", func() bool { return hurt.replica().Status().State == StateHalted })
		fresh := Member{Replica: 99, Node: 2, DirectoryID: dirIDOf(2, 0)}
		must(t, hurt.host.Create([]Spec{specFor(fresh, nil)}))
		hurt.release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 1, ProposeOptions{}, w) })
		c.leader().replica().TakeCheckpoint(nil)
		c.eventually("the successor has a snapshot", func() bool {
			st := hurt.replica().Status()
			return st.SnapshotsInstalled == 1 && st.State == StateRunning
		})
		if st := hurt.replica().Status(); st.SnapshotBytesReused < 20*64<<10 {
			t.Errorf("%d bytes reused", st.SnapshotBytesReused)
		}
		want, err := vfs.ReadFile(c.leader().fs, c.leader().replica().dir.Path()+"/g1/"+machineFile, 1<<30)
		must(t, err)
		dir := hurt.replica().dir.Path() + "/g2/"
		disk := hurt.kill(0)
		got, err := vfs.ReadFile(disk, dir+machineFile, 1<<30)
		must(t, err)
		ck, err := checkpoint.ReadHeader(disk, dir)
		must(t, err)
		if n := int(ck.Files[0].Size); len(got) < n || !bytes.Equal(want[:n], got[:n]) {
			t.Errorf("the durable checkpoint names %d bytes, of %d on the disk", n, len(got))
		}
	})
}

// deafFS cannot read one file after the test has named it.
type deafFS struct {
	vfs.FS
	name string
	on   *atomic.Bool
}

type deafFile struct {
	vfs.File
	on *atomic.Bool
}

func (f deafFile) ReadAt(p []byte, off int64) (int, error) {
	if f.on.Load() {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(p, off)
}

func (o deafFS) Open(name string) (vfs.File, error) {
	f, err := o.FS.Open(name)
	if err == nil && path.Base(name) == o.name {
		f = deafFile{f, o.on}
	}
	return f, err
}

// TestLeaderThatCannotSendIsReplaced: it has a file that its disk cannot read, or that is missing or cut. While it
// leads, no replica could return through a snapshot.
func TestLeaderThatCannotSendIsReplaced(t *testing.T) {
	for what, spoil := range map[string]func(fs vfs.FS, name string, deaf *atomic.Bool) error{
		"unreadable": func(_ vfs.FS, _ string, deaf *atomic.Bool) error { deaf.Store(true); return nil },
		"gone":       func(fs vfs.FS, name string, _ *atomic.Bool) error { return fs.Remove(name) },
		"cut": func(fs vfs.FS, name string, _ *atomic.Bool) error {
			return vfs.WriteFileSync(fs, name, nil)
		},
	} {
		t.Run(what, func(t *testing.T) {
			var deaf [4]atomic.Bool
			inCluster(t, 3, func(c *cluster) {
				smallSteps(c)
				tune := c.tune
				c.open = openFileMachine
				c.tune = func(o *Options) {
					tune(o)
					nd := c.nodes[o.Node]
					must(t, nd.srv.Close())
					nd.srv = snapshot.NewServer(snapshot.ServerOptions{
						FS: deafFS{o.FS, machineFile, &deaf[o.Node]}, Logger: o.Logger,
					})
					o.Server = nd.srv
				}
			}, func(c *cluster) {
				id, dirID, disk := c.away()
				hurt := c.leader()
				must(t, spoil(hurt.fs, hurt.replica().dir.Path()+"/g1/"+machineFile, &deaf[hurt.id]))
				back := c.boot(id, dirID, disk)
				c.eventually("installed from another", func() bool {
					return back.replica().Status().SnapshotsInstalled == 1
				})
				hurt.ev.mu.Lock()
				defer hurt.ev.mu.Unlock()
				if l := c.leads(); l == hurt || len(hurt.ev.replace) != 1 {
					t.Errorf("asked for replacements %v", hurt.ev.replace)
				}
			})
		})
	}
}

// TestCorruptCheckpointIsWrittenAgain: only receivers read a leader's checkpoint. Its index is that of the last
// entry, so that no new checkpoint is due.
func TestCorruptCheckpointIsWrittenAgain(t *testing.T) {
	for what, spoil := range map[string]func(b []byte) []byte{
		"blob":   func(b []byte) []byte { b[len(b)-34] ^= 1; return b },
		"header": func(b []byte) []byte { b[30] ^= 1; return b },
		"cut":    func(b []byte) []byte { return b[:len(b)-1] },
		"empty":  func([]byte) []byte { return nil },
	} {
		t.Run(what, func(t *testing.T) {
			inCluster(t, 3, smallSteps, func(c *cluster) {
				id, dirID, disk := c.away()
				l := c.leader()
				c.eventually("nothing is due", func() bool {
					st := l.replica().Status()
					return st.CheckpointIndex == st.AppliedIndex
				})
				name := path.Join(l.replica().dir.Path(), "g1", checkpoint.FileName)
				b, err := vfs.ReadFile(l.fs, name, 1<<20)
				must(t, err)
				must(t, vfs.WriteFileSync(l.fs, name, spoil(b)))
				c.boot(id, dirID, disk)
				c.converge(90)
				if l != c.leader() {
					t.Error("another node leads")
				}
				l.ev.wantCorruption(t, CorruptTransfer)
				if s, err := checkpoint.Load(l.fs, path.Dir(name)); err != nil || s.Corruption != nil {
					t.Error(err, s.Corruption)
				}
			})
		})
	}
}

// TestCorruptionOnTheWay: a follower receives an entry that the network has changed. Its replica neither stores nor
// applies it, and asks to be replaced.
func TestCorruptionOnTheWay(t *testing.T) {
	intact, changed := []byte("intact"), []byte("INTACT")
	inCluster(t, 3, func(c *cluster) {
		c.tune = func(o *Options) {
			o.Checksum = func(_ ident.RaftGroupKind, data []byte) (size, sum uint32) {
				was := bytes.ReplaceAll(data, changed, intact)
				return uint32(len(data)), crc32.Checksum(was, crc32.MakeTable(crc32.Castagnoli))
			}
		}
	}, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 5)
		hurt := c.follower()
		hurt.setTap(func(_ transport.PeerInfo, frame []byte) {
			if at := bytes.Index(frame, intact); at >= 0 {
				copy(frame[at:], changed)
			}
		})
		c.put("k", "intact")
		r := hurt.replica()
		c.eventually("quarantined", func() bool { return errors.Is(hurt.ev.quarantine(r.ID()), ErrCorrupt) })
		if last := hurt.log.Replica(r.ID()).LastIndex(); last >= c.leader().replica().Status().LastIndex {
			t.Errorf("the corrupt entry is in the log, which ends at %d", last)
		}
		hurt.ev.wantCorruption(t, CorruptLog)
		c.fill("l", 0, 5) // the others go on
	})
}

// TestShortageIsNoCorruption: a replica that stops for lack of room, descriptors or memory does not blame its disk.
func TestShortageIsNoCorruption(t *testing.T) {
	var ev recorder
	r := &shared{h: &engine{opt: Options{OnCorruption: ev.corrupt}}}
	for _, err := range []error{syscall.ENOSPC, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM} {
		r.notifyCorruption(CorruptFiles, fmt.Errorf("open 0.log: %w", err))
	}
	ev.wantCorruption(t)
	r.notifyCorruption(CorruptFiles, fmt.Errorf("sync 0.log: %w", syscall.EIO))
	ev.wantCorruption(t, CorruptFiles)
}

// The raftlog relocates a quiet group's entries and cannot read the last one: the replica, whose
// raft has acknowledged it, is quarantined before raft sees a log that has become shorter.
func TestCorruptionFoundByTheRaftlog(t *testing.T) {
	for _, leader := range []bool{true, false} {
		inCluster(t, 3, func(c *cluster) {
			c.tune = func(o *Options) { o.Policy = Policy{ThresholdEntries: 600, KeepEntries: 60} }
			c.logCache = 1 // or the relocation would take the entry from there
		}, func(c *cluster) {
			c.create(3)
			c.fill("k", 0, 10)
			c.put("k", "corrupt")
			c.converge(11)
			hurt := c.follower()
			if leader {
				hurt = c.leader()
			}
			r := hurt.replica()
			last := r.Status().LastIndex
			// Another group's entries fill the log.
			must(t, hurt.host.Create([]Spec{
				{
					Group:   99,
					Replica: 900,
					Name:    "other",
					Key:     "99",
					Members: []Member{{Replica: 900, Node: hurt.id, DirectoryID: hurt.dirID}},
				},
			}))
			hurt.release(99)
			other := hurt.host.Replica(99)
			c.eventually("it leads", other.IsLeader)
			write := func() {
				w := make(waiter, 1)
				other.Propose([]byte("b="+strings.Repeat("y", 5<<10)), ProposeOptions{}, w)
				must(t, (<-w).err)
				// Its log must be trimmed in time. Otherwise the raftlog asks all groups for room, and the corrupt
				// entry is trimmed and not relocated.
				synctest.Wait()
			}
			write() // the block of the last entry is finished
			const file = "/data/raftlog/00000001.log"
			b, err := vfs.ReadFile(hurt.fs, file, 1<<30)
			must(t, err)
			f, err := hurt.fs.OpenReadWrite(file)
			must(t, err)
			_, err = f.WriteAt([]byte("D"), int64(bytes.LastIndex(b, []byte("corrupt"))))
			must(t, err)
			must(t, f.Close())
			for n := 0; hurt.log.Corruption(r.ID()) == nil; n++ {
				write()
				if n > 2000 {
					t.Fatal("the entry was not relocated")
				}
			}
			c.eventually("quarantined", func() bool { return errors.Is(hurt.ev.quarantine(r.ID()), ErrCorrupt) })
			if st := r.Status(); st.State != StateQuarantined || hurt.log.Replica(r.ID()).LastIndex() < last {
				t.Fatalf("the log ends at %d, before it was %d: %+v", hurt.log.Replica(r.ID()).LastIndex(), last, st)
			}
			c.fill("l", 0, 10) // the others go on
		})
	}
}

// A node goes back a release, which cannot open its replica, and forward again. The replica is not replaced meanwhile,
// and takes part again with its data.
func TestReplicaOfNewerReleaseIsKept(t *testing.T) {
	for _, copies := range []int{1, 3} {
		t.Run(fmt.Sprint(copies), func(t *testing.T) {
			inCluster(t, copies, nil, func(c *cluster) {
				c.create(copies)
				c.fill("k", 0, 20)
				nd := c.leader()
				id, dirID, replica := nd.id, nd.dirID, nd.replica().ID()
				open := c.open
				c.open = func(vfs.FS, string, []byte, []CaptureFile) (StateMachine, error) {
					return nil, fmt.Errorf("%w: %w", ErrCorrupt, codec.CheckVersion(2, 1))
				}
				old := c.boot(id, dirID, nd.kill(0))
				isErr(t, old.ev.quarantine(replica), codec.ErrNewer)
				if copies > 1 {
					c.put("meanwhile", "1")
				}
				time.Sleep(2 * repairstate.RequestInterval)
				if why := old.ev.replace[replica]; why != "" {
					t.Errorf("asks for a replacement: %s", why)
				}
				c.open = open
				back := c.boot(id, dirID, old.kill(0))
				c.put("after", "1")
				c.eventually("the replica has all entries", func() bool {
					return back.sm().Get("k19") != "" && back.sm().Get("after") == "1"
				})
			})
		})
	}
}

// newerEntry is a state machine that does not know the entries which a newer release writes.
type newerEntry struct{ StateMachine }

func (n newerEntry) Apply(es []Entry) ([]Result, error) {
	for _, e := range es {
		if string(e.Data) == "new=1" {
			return nil, fmt.Errorf("%w: %w", ErrCorrupt, codec.ErrNewer)
		}
	}
	return n.StateMachine.Apply(es)
}

// A replica that stops at an entry of a newer release is kept, too.
func TestReplicaWithNewerEntryIsKept(t *testing.T) {
	for _, copies := range []int{1, 3} {
		t.Run(fmt.Sprint(copies), func(t *testing.T) {
			inCluster(t, copies, func(c *cluster) {
				c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
					sm, err := OpenMemory(fs, dir, blob, files)
					return newerEntry{sm}, err
				}
			}, func(c *cluster) {
				c.create(copies)
				c.waitIdle() // a follower that is still probed may never get the entry
				l := c.leader()
				isErr(t, l.propose("new=1", ProposeOptions{}).err, ErrQuarantined)
				time.Sleep(2 * repairstate.RequestInterval)
				for id, nd := range c.nodes {
					r := ident.ReplicaID(10 + id)
					isErr(t, nd.ev.quarantine(r), codec.ErrNewer)
					if why := nd.ev.replace[r]; why != "" {
						t.Errorf("node %d asks for a replacement: %s", id, why)
					}
					nd.ev.wantCorruption(t)
				}
			})
		})
	}
}

// corruptView is a log whose entries fail their checksums.
type corruptView struct{ etcdraft.LogView }

func (corruptView) Entries(lo, _ ident.Index, _ int64) ([]raftlog.Entry, error) {
	return nil, fmt.Errorf("entry %d: %w", lo, raftlog.ErrCorrupt)
}

// Raft panics if it cannot read an entry. The log must blame the disk, and not look like the report of a bug.
func TestCorruptEntryIsNotLoggedAsAPanic(t *testing.T) {
	inCluster(t, 3, func(*cluster) {}, func(c *cluster) {
		c.create(3)
		c.put("k", "v")
		c.converge(1)
		hurt := c.follower()
		r := hurt.replica()
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
			first := r.storage.First()
			term := ident.Term(testkit.Must(r.storage.Term(uint64(first - 1))))
			*r.storage = *etcdraft.NewStorage(corruptView{r.view}, first, term, r.hs, r.membership(), r.snapshotForRaft)
		})

		c.put("l", "v")
		c.eventually("quarantined", func() bool { return errors.Is(hurt.ev.quarantine(r.ID()), raftlog.ErrCorrupt) })
		if log := c.logText.String(); strings.Contains(log, "panicked") || !strings.Contains(log, "log is corrupt") {
			t.Errorf("the log has:\n%s", log)
		}
	})
}
