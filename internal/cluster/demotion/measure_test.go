package demotion

import (
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// ZFS does not sync a file without a name, so the probe would measure nothing there.
func TestProbeHasItsNameWhileItIsOpen(t *testing.T) {
	fs := vfs.NewCrashableMem()
	testkit.Mkdirs(t, fs, "/data")
	testkit.NoErr(t, vfs.WriteFileSync(fs, "/data/"+probeName, []byte("from before a crash")))

	probe := &probeFile{fs: fs, name: "/data/" + probeName, block: make([]byte, vfs.BlockBytes)}
	testkit.NoErr(t, probe.write())
	if info, err := fs.Stat(probe.name); err != nil || info.Size() != vfs.BlockBytes {
		t.Errorf("the open file is %v: %v", info, err)
	}

	probe.close()
	if left := testkit.Must(vfs.List(fs, "/data")); len(left) > 0 {
		t.Errorf("a stop leaves %v", left)
	}
}
