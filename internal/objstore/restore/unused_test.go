//go:build integration

package restore

import (
	"path"
	"strings"
	"testing"

	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/objstore/bucket/buckettest"
)

// waitingNode returns the disk of a node that has never had a cluster, with these further files.
func waitingNode(t *testing.T, files ...string) *vfs.MemFS {
	disk := vfs.NewCrashableMem()
	noErr(t, must(identity.OpenDataDir(disk, testDir, "", 1)).Close())
	for _, name := range append(files, "ballast", "raftlog/00000001.log") {
		noErr(t, vfs.MkdirAllSync(disk, path.Dir(path.Join(testDir, name))))
		noErr(t, vfs.WriteFileSync(disk, path.Join(testDir, name), []byte("old")))
	}
	return disk
}

func TestRestoreWhereANodeHasWaited(t *testing.T) {
	old, records := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)

	for _, name := range []string{"replicas/1.1/checkpoint", "raftlog.lost-1/00000001.log", "notes.txt"} {
		if _, err := restore(t, waitingNode(t, name), b, false); !isNotEmpty(err) {
			t.Errorf("with %s: %v", name, err)
		}
	}

	disk := waitingNode(t)
	if must(restore(t, disk, b, true)); !startsBlank(t, disk) {
		t.Error("a dry run has changed the directory")
	}

	// After a power cut, the restore can be repeated. Once it downloads, no node starts in the directory.
	fsys, cuts := cutting(disk, 0, true)
	holds(t, disk, must(restore(t, fsys, b, false)).NewCluster, records)
	for _, c := range *cuts {
		downloads := strings.Contains(c.op.Path, "replicas.recovered/")
		if downloads && startsBlank(t, c.disk) {
			t.Fatalf("a node starts empty after a cut before %v of %s", c.op.Kind, c.op.Path)
		}
		holds(t, c.disk, must(restore(t, c.disk, b, false)).NewCluster, records)
		if downloads {
			break
		}
	}
}
