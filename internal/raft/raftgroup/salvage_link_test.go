package raftgroup_test

import (
	"fmt"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/raft/raftlog"
)

func init() { raftgroup.Salvage = salvageDisk }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// salvageDisk replaces the raftlog and the replicas of a disk by those of the salvaged group.
func salvageDisk(t *testing.T, fs *vfs.MemFS, dirID, fresh ident.DirectoryID) raftgroup.Salvaged {
	t.Helper()
	old, err := raftlog.Open(raftlog.Options{FS: fs, Dir: "/data/raftlog", DirectoryID: dirID, MaxBytes: 1 << 40})
	must(t, err)
	all := salvage.Survey(fs, "/data/replicas", old)
	if len(all) != 1 {
		t.Fatalf("found %+v", all)
	}
	m := all[0]
	to := raftgroup.Spec{Group: m.Spec.Group, Replica: 99, Name: "orders-0", Key: "aa-0", Topic: "orders", CreatedAt: 7}
	l, err := m.Load(salvage.LoadOptions{
		FS: fs, Dir: raftgroup.ReplicaDir("/new/replicas", to), Open: raftgroup.OpenMemory,
		Bring: func(from, _ string, _ int64, _ bool) error { return fmt.Errorf("%s: this state has no files", from) },
	})
	must(t, err)
	kept, err := l.Save(salvage.SaveOptions{To: to, Node: 1, DirectoryID: fresh})
	must(t, err)
	must(t, l.Close())
	must(t, old.Close())
	log, err := raftlog.Open(raftlog.Options{FS: fs, Dir: "/new/raftlog", DirectoryID: fresh, Create: true})
	must(t, err)
	must(t, salvage.Seed(log, []salvage.Kept{kept}))
	must(t, log.Close())
	for _, dir := range []string{"raftlog", "replicas"} {
		must(t, fs.Rename("/data/"+dir, "/data/old-"+dir))
		must(t, fs.Rename("/new/"+dir, "/data/"+dir))
	}
	must(t, vfs.SyncDir(fs, "/data"))
	return raftgroup.Salvaged{From: m.From, Commit: m.Commit, Last: m.Last, Cut: l.Cut}
}
