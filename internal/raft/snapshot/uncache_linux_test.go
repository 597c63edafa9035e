//go:build !portable

package snapshot

import (
	"os"
	"path"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

func TestOnlyLargeSnapshotsLeaveThePageCache(t *testing.T) {
	const size = 64 << 10
	s := &Staged{Dir: t.TempDir(), BytesReceived: largeBytes - 1}
	// Retention may remove a file right after the install.
	s.Checkpoint.Files = []checkpoint.DataFile{{Name: "removed", Size: size}, {Name: "segment", Size: size}}
	write := func(name string) vfs.File {
		name = path.Join(s.Dir, name)
		testkit.NoErr(t, os.WriteFile(name, make([]byte, size), 0o600))
		f := testkit.Must(vfs.Default.Open(name))
		t.Cleanup(func() { testkit.NoErr(t, f.Close()) })
		testkit.NoErr(t, f.Sync())
		return f
	}
	other, segment := write("other"), write("segment")
	vfs.Uncache(other, 0, size)
	if vfs.IsCached(other, 0, size) || !vfs.IsCached(segment, 0, size) {
		t.Skip("this file system does not show or drop cached pages")
	}
	s.Uncache(vfs.Default)
	if !vfs.IsCached(segment, 0, size) {
		t.Error("a small snapshot has left the page cache")
	}
	s.BytesReceived = largeBytes
	s.Uncache(vfs.Default)
	if vfs.IsCached(segment, 0, size) {
		t.Error("a large snapshot is still in the page cache")
	}
}
