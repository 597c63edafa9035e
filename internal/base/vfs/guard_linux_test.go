//go:build !portable

package vfs

import (
	"path/filepath"
	"testing"
)

// A Guard must not cost a node its direct writes.
func TestGuardKeepsDirectWrites(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	if err := WriteFileSync(Default, name, nil); err != nil {
		t.Fatal(err)
	}
	for _, fs := range []FS{Default, &Guard{FS: Default}} {
		switch d := OpenDirect(fs, name); {
		case d != nil:
			_ = d.Close()
		case fs == Default:
			t.Skip("this file system has no direct writes")
		default:
			t.Error("no direct writes")
		}
	}
}
