package confirm

import (
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// A lost note would let retention run. One that returns would pause it again after the operator has resumed it.
func TestNoteSurvivesAPowerCut(t *testing.T) {
	disk := vfs.NewCrashableMem()
	testkit.NoErr(t, vfs.MkdirAllSync(disk, "/data"))

	testkit.NoErr(t, WriteNote(disk, "/data"))
	if disk = disk.CrashClone(vfs.CrashCloneCfg{}); !HasNote(disk, "/data") {
		t.Fatal("the note is lost")
	}

	testkit.NoErr(t, RemoveNote(disk, "/data"))
	if HasNote(disk.CrashClone(vfs.CrashCloneCfg{}), "/data") {
		t.Error("the note has returned")
	}
}
