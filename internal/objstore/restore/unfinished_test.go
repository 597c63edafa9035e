//go:build integration

package restore

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
)

// startsBlank reports whether a node would take the directory for a new one.
func startsBlank(t *testing.T, disk *vfs.MemFS) bool {
	t.Helper()
	data, err := identity.OpenDataDir(disk.CrashClone(vfs.CrashCloneCfg{}), testDir, "", 1)
	if err != nil {
		return false
	}
	noErr(t, data.Close())
	return data.Blank()
}

func TestNoNodeStartsOnAnUnfinishedRestore(t *testing.T) {
	old, records := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	for _, cause := range []error{context.Canceled, syscall.ENOSPC} {
		disk := vfs.NewCrashableMem()
		ctx, cancel := context.WithCancel(t.Context())
		fail := func(int64) error {
			if errors.Is(cause, context.Canceled) {
				cancel()
			}
			return cause
		}
		_, err := Restore(ctx, Options{FS: disk, Archive: layout.New(b), Dir: testDir, Node: 1, Planned: fail})
		cancel()
		if err == nil || startsBlank(t, disk) {
			t.Fatalf("a node starts after the error %v", err)
		}
		_, err = identity.OpenDataDir(disk, testDir, "", 1)
		if advice := hint.Of(err); !strings.Contains(advice, "chronik backup restore") ||
			!strings.Contains(advice, path.Join(testDir, "*.recovered")) {
			t.Errorf("%v: %s", err, advice)
		}
		if names := must(vfs.List(disk, testDir)); slices.Contains(names, "store.id") {
			t.Errorf("the refused start has left %v", names)
		}
		holds(t, disk, must(restore(t, disk, b, false)).NewCluster, records)
	}

	fsys, cuts := cutting(vfs.NewCrashableMem(), 0, true)
	must(restore(t, fsys, b, false))
	downloading := false
	for _, c := range *cuts {
		downloading = downloading || strings.Contains(c.op.Path, "replicas.recovered/")
		if downloading && startsBlank(t, c.disk) {
			t.Fatalf("a node starts empty after a cut before %v of %s", c.op.Kind, c.op.Path)
		}
	}
}
