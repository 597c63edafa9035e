package raftgroup

import (
	"errors"
	"path"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftlog"
)

// As in a running node, a fault of a replica's files leaves it its log and its vote.
func TestFaultOfTheFilesAtAStartOnlyHalts(t *testing.T) {
	failOpen := func(c *cluster, fail func() error) {
		c.open = func(vfs.FS, string, []byte, []CaptureFile) (StateMachine, error) { return nil, fail() }
	}
	for what, tc := range map[string]struct {
		spoil        func(c *cluster, disk vfs.FS, name string) error
		knowsMembers bool
	}{
		"state machine fails": {knowsMembers: true, spoil: func(c *cluster, _ vfs.FS, _ string) error {
			failOpen(c, func() error { return syscall.EIO })
			return nil
		}},
		"state machine panics": {knowsMembers: true, spoil: func(c *cluster, _ vfs.FS, _ string) error {
			failOpen(c, func() error { panic("a bug") })
			return nil
		}},
		"checkpoints are corrupt": {spoil: func(_ *cluster, disk vfs.FS, name string) error {
			return errors.Join(vfs.WriteFileSync(disk, name, []byte("x")), vfs.WriteFileSync(disk, name+".copy", nil))
		}},
		"directory is gone": {spoil: func(_ *cluster, disk vfs.FS, name string) error {
			return vfs.RemoveLargeDir(disk, path.Dir(path.Dir(name)))
		}},
	} {
		t.Run(what, func(t *testing.T) {
			inCluster(t, 3, smallSteps, func(c *cluster) {
				c.create(3)
				c.fill("k", 0, 60)
				hurt := c.follower()
				c.eventually("trimmed", func() bool { return hurt.replica().Status().FirstIndex > 20 })
				c.fill("k", 60, 62) // the trim is durable
				c.converge(62)
				name := path.Join(hurt.replica().dir.LivePath(), checkpoint.FileName)
				disk, open := hurt.kill(0), c.open
				must(t, tc.spoil(c, disk, name))
				hurt = c.boot(hurt.id, hurt.dirID, disk)
				c.open = open

				st := hurt.replica().Status()
				if st.State != StateHalted || !st.Flaws.Any(replicastate.Closed) || st.MembersUnknown == tc.knowsMembers {
					t.Fatalf("status: %+v", st)
				}
				c.eventually("it wants a replacement", hurt.wantsReplacement)
				hurt.ev.wantCorruption(t, CorruptCheckpoint)

				c.leader().kill(0)
				c.eventually("its vote elects the third", func() bool { l := c.leads(); return l != nil && l != hurt })
				c.fill("k", 62, 70)
			})
		})
	}
}

// A halted replica needs none of its entries. So the loss of one, as with the file that had its blocks, costs no vote.
func TestHaltedFollowerOutlivesALostEntry(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 10)
		hurt := c.follower()
		hurt.replica().failApply(syscall.EIO)
		hurt.replica().reportLost(&raftlog.LostError{First: 5, Last: 5, Err: raftlog.ErrCorrupt})
		time.Sleep(time.Second)
		if st := hurt.replica().Status(); st.State != StateHalted {
			t.Errorf("status: %+v", st)
		}
	})
}

// shortAfterInstall is a state machine that finds a short file among those of each snapshot.
type shortAfterInstall struct{ *MemoryStateMachine }

func (s shortAfterInstall) CorruptionAtOpen() error {
	if s.Len() > 0 {
		return ErrCorrupt
	}
	return nil
}

// As at a start, the repair does not wait for a reader.
func TestCorruptionAtAnInstallIsReported(t *testing.T) {
	inCluster(t, 3, smallSteps, func(c *cluster) {
		c.create(3)
		f := c.follower()
		disk := f.kill(0)
		c.fill("k", 0, 150)
		c.trimmedLeader(100)

		c.open = func(fs vfs.FS, dir string, blob []byte, files []CaptureFile) (StateMachine, error) {
			sm, err := OpenMemory(fs, dir, blob, files)
			return shortAfterInstall{sm.(*MemoryStateMachine)}, err
		}
		f = c.bootAgain(f, disk)
		c.eventually("it knows of the corruption", func() bool {
			st := f.replica().Status()
			return st.SnapshotsInstalled > 0 && st.Flaws.Any(replicastate.Corrupt)
		})
	})
}
