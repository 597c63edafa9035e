package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func wantModes(t *testing.T, root string, modes map[string]os.FileMode) {
	t.Helper()
	for name, want := range modes {
		info, err := os.Stat(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode().Perm(); got != want {
			t.Errorf("%s has the mode %o, want %o", name, got, want)
		}
	}
}

func TestNewFilesArePrivate(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	root := t.TempDir()
	if err := errors.Join(MkdirAllSync(Default, root+"/a/b"), WriteFileSync(Default, root+"/a/b/c", nil)); err != nil {
		t.Fatal(err)
	}
	wantModes(t, root, map[string]os.FileMode{"a": 0o700, "a/b": 0o700, "a/b/c": 0o600})
}

func TestMakePrivate(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	root := t.TempDir()
	if err := errors.Join(os.MkdirAll(root+"/tree/dir", 0o755), os.WriteFile(root+"/tree/dir/file", nil, 0o664),
		os.MkdirAll(root+"/top/dir", 0o755), os.Symlink(root+"/top/dir", root+"/tree/link"),
		os.Mkdir(root+"/tmp", 0o777|os.ModeSticky),
		MakeTreePrivate(Default, root+"/tree"), MakeTreePrivate(Default, root+"/missing")); err != nil {
		t.Fatal(err)
	}
	if !MakePrivate(Default, root+"/top") || MakePrivate(Default, root+"/tmp") {
		t.Error("MakePrivate has a wrong result")
	}
	wantModes(t, root, map[string]os.FileMode{
		"tree": 0o700, "tree/dir": 0o700, "tree/dir/file": 0o600, "top": 0o700, "top/dir": 0o755, "tmp": 0o777,
	})
}
