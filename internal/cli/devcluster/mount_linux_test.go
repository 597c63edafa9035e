//go:build integration

package devcluster

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// TestWipeMountPoint checks that a directory that cannot be removed is only emptied.
func TestWipeMountPoint(t *testing.T) {
	n := Node{ID: 1, Dir: t.TempDir()}
	if err := syscall.Mount("tmpfs", n.Dir, "tmpfs", 0, "size=1m"); err != nil {
		t.Skipf("mounting needs root: %v", err)
	}
	defer func() { _ = syscall.Unmount(n.Dir, syscall.MNT_DETACH) }()
	if err := os.WriteFile(filepath.Join(n.Dir, "store.id"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := n.Wipe(); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(n.Dir); err != nil || len(left) > 0 {
		t.Errorf("%v, %v", left, err)
	}
}
