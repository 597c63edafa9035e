package devcluster

import (
	"io"
	"os"
	"strings"

	"chronik/internal/base/vfs"
)

// heldVariable is set for a node that Start has started. Older releases would refuse a name that begins with CHRONIK_.
const heldVariable = "HELD_BY_CHRONIK_DEV"

// IsNode reports whether this process is a node that Start has started.
func IsNode() bool { return os.Getenv(heldVariable) != "" }

// releaseText is the input that releases a node: one line with the directory that needs no syncs, if there is one.
func (c *Cluster) releaseText() string {
	if c.Unsynced {
		return c.dir + "\n"
	}
	return "\n"
}

// AwaitRelease lets a node that Start has started wait until dev.json names it. It returns false if that will not
// happen, because Start has failed or its process was killed. Then the node must end, because nobody would stop it.
//
// The process must not have used vfs.Default yet.
func AwaitRelease(stdin io.Reader) bool {
	if os.Getenv(heldVariable) == "" {
		return true
	}
	text, _ := io.ReadAll(stdin) // after an error, the line is not complete
	dir, released := strings.CutSuffix(string(text), "\n")
	if released && dir != "" {
		vfs.Default = unsyncedFS{vfs.Default, dir + "/"}
	}
	return released
}

// unsyncedFS leaves out the syncs of the files below a directory. See Options.Unsynced.
type unsyncedFS struct {
	vfs.FS
	below string
}

func (u unsyncedFS) Create(name string) (vfs.File, error) { return u.open(u.FS.Create, name) }
func (u unsyncedFS) OpenReadWrite(name string) (vfs.File, error) {
	return u.open(u.FS.OpenReadWrite, name)
}
func (u unsyncedFS) OpenDir(name string) (vfs.File, error) { return u.open(u.FS.OpenDir, name) }

func (u unsyncedFS) open(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	f, err := open(name)
	if err != nil || !strings.HasPrefix(name+"/", u.below) {
		return f, err
	}
	return unsyncedFile{f}, nil
}

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error     { return nil }
func (unsyncedFile) SyncData() error { return nil }
