package segment

import (
	"bytes"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func TestClearedTailSurvivesAPowerCut(t *testing.T) {
	o := memOptions()
	l := mustOpen(t, o)
	mustAppend(t, l, build(t, 2, 100, 1, 2), 1)
	o = checkpoint(t, l, o)
	s, disk, want := o.Segments[0], o.FS.(*vfs.MemFS), all(t, l)
	f := testkit.Must(disk.OpenReadWrite(disk.PathJoin(o.Dir, s.Name())))
	testkit.Must(f.WriteAt([]byte("a refused batch"), s.Size))
	testkit.NoErr(t, f.SyncData())
	testkit.NoErr(t, f.Close())

	tails := testkit.Must(l.Tails())
	if !testkit.Must(l.HasTails(tails)) {
		t.Fatalf("the tails %v count as cleared", tails)
	}
	testkit.NoErr(t, l.ClearTails(tails))
	if testkit.Must(l.HasTails(tails)) {
		t.Error("the tail has bytes")
	}

	o.FS = disk.CrashClone(vfs.CrashCloneCfg{})
	closeLog(t, l)
	if got := content(t, o, s.Name()); !bytes.HasPrefix(got, want) || len(bytes.Trim(got[s.Size:], "\x00")) > 0 {
		t.Errorf("after a power cut, the file has %q", got)
	}
}
