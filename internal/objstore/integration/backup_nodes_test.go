//go:build integration

package integration

import (
	"slices"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// The store still has the node's mark, so the other nodes miss nothing there.
func TestNodeLosesItsObjectStore(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newBackupSite(r, 3, 1, nil, nil)
		s.produce(1000)
		s.awaitBackup(api.BackupComplete, "")
		url := s.Node(3).Config.ObjectStore.URL
		restartWith := func(url string) {
			s.Stop(3)
			s.Node(3).Config.ObjectStore.URL = url
			s.Start(3)
			s.AwaitReady()
		}

		restartWith("")
		time.Sleep(10 * time.Second)
		for id := 1; id <= 3; id++ {
			var o api.Overview
			testkit.NoErr(r.T, s.Get(id, "/v1/overview", &o))
			if o.Healthy || o.BackupState.State != api.BackupAtRisk {
				r.T.Errorf("node %d: %s, and the backup is %s", id, o.Summary, o.BackupState.State)
			}
			if o.Backup.Complete || !slices.Equal(o.Backup.Absent, []int32{3}) {
				r.T.Errorf("node %d: %+v", id, o.Backup)
			}
		}

		restartWith(url)
		s.awaitBackup(api.BackupComplete, "")
	})
}

// Rule H4: the backup is pending only until the new leaders have looked at the store.
func TestBackupIsSoonConfirmedByNewLeaders(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newBackupSite(r, 3, 6, nil, nil)
		s.produce(1000)
		sleepUntil(5)
		s.awaitBackup(api.BackupComplete, "")
		watch := func(step string) {
			var pending time.Duration
			for range 4 * 70 {
				time.Sleep(time.Second / 4)
				if s.isBackup(api.BackupPending, "") == nil {
					pending += time.Second / 4
				}
			}
			if err := s.isBackup(api.BackupComplete, ""); err != nil || pending > 10*time.Second {
				r.T.Errorf("after %s, the backup was pending for %v: %v", step, pending, err)
			}
		}

		s.Stop(1)
		s.Start(1)
		watch("a restart")

		s.Stop(2)
		s.Node(2).Disk = vfs.NewCrashableMem()
		s.Start(2)
		watch("a new disk")

		s.Stop(1, 2, 3)
		s.Start(1, 2, 3)
		watch("a restart of all nodes")
	})
}
