package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A failure leaves the old file, and no other one.
func TestReplaceFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "key")
	if err := ReplaceFile(path, []byte("old"), 0o640, nil); err != nil {
		t.Fatal(err)
	}
	err := ReplaceFile(path, []byte("new"), 0o600, func(*os.File) error { return os.ErrPermission })
	if !errors.Is(err, os.ErrPermission) {
		t.Error(err)
	}

	text, _ := os.ReadFile(path)
	files, _ := os.ReadDir(dir)
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o640 || string(text) != "old" || len(files) != 1 {
		t.Errorf("%v, %q, %v, %v", info, text, files, err)
	}
}
