//go:build integration

package restore

import (
	"path"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
)

// TestRecoverFindsTheLog: the records of a node with raftlog.dir are only in its log, or the log refers to them.
func TestRecoverFindsTheLog(t *testing.T) {
	const logDir, records = "/mnt/log", 3
	running := vfs.NewCrashableMem()
	testkit.Mkdirs(t, running, logDir)
	cl, stop := nodeWith(t, running, "raftlog.dir", logDir)
	must(kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, nil, "orders"))
	for _, size := range [records]int{10, 128 << 10, 128 << 10} {
		noErr(t, cl.ProduceSync(t.Context(), kgo.SliceRecord(testkit.Noise(1, size))).FirstErr())
	}
	disk := running.CrashClone(vfs.CrashCloneCfg{})
	stop()
	recovers := func(disk vfs.FS) *Report {
		t.Helper()
		rep, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir})
		noErr(t, err)
		if g := rowOf(t, rep, "orders-0"); g.NextOffset != records || len(g.Notes) > 0 {
			t.Fatalf("%+v", g)
		}
		return rep
	}

	noErr(t, disk.Rename(logDir, "/unmounted"))
	_, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir})
	if !strings.Contains(hint.Of(err), "mount") {
		t.Fatalf("without the disk of the log: %v", err)
	}
	noErr(t, disk.Rename("/unmounted", logDir))

	renewed := disk.CrashClone(vfs.CrashCloneCfg{})
	s := must(identity.OpenDataDir(renewed, testDir, logDir, 1))
	noErr(t, s.Renew())
	noErr(t, s.Close())
	recovers(renewed)

	rep := recovers(disk)
	if _, err := identity.OpenDataDir(disk, testDir, logDir, 1); !strings.Contains(hint.Of(err), "cp -a") {
		t.Fatalf("the new log is not moved yet: %v", err)
	}
	noErr(t, disk.Rename(path.Join(testDir, "raftlog"), path.Join(logDir, "raftlog-"+rep.NewDirectoryID)))
	_, stop = nodeWith(t, disk, "raftlog.dir", logDir)
	stop()
	recovers(disk)
}
