//go:build !portable

package vfs

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestIsCachedOnOverlay(t *testing.T) {
	dir := t.TempDir()
	layers := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", t.TempDir(), t.TempDir(), t.TempDir())
	if err := unix.Mount("overlay", dir, "overlay", 0, layers); err != nil {
		t.Skipf("needs the right to mount overlayfs: %v", err)
	}
	defer func() { _ = unix.Unmount(dir, unix.MNT_DETACH) }()
	name := filepath.Join(dir, "file")
	if err := os.WriteFile(name, make([]byte, 1<<16), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := Default.OpenReadWrite(name)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	if !IsCached(f, 0, 1<<16) {
		t.Error("bytes that were just written do not count as cached")
	}
}
