//go:build integration

package restore

import (
	"fmt"
	"path"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

func filesBelow(disk vfs.FS, name string) (files []string) {
	if !must(disk.Stat(name)).IsDir() {
		return []string{name}
	}
	for _, entry := range must(vfs.List(disk, name)) {
		files = append(files, filesBelow(disk, path.Join(name, entry))...)
	}
	return files
}

// TestRecoverReadsAroundABadBlock spoils a block of each file in turn. It may cost its batches, and no other record.
func TestRecoverReadsAroundABadBlock(t *testing.T) {
	first, records := survivor(t, true)
	for _, name := range filesBelow(first, testDir) {
		if path.Base(name) == checkpoint.FileName { // the power cut has taken its copy
			noErr(t, vfs.WriteFileSync(first, name+".copy", must(vfs.ReadFile(first, name, 1<<20))))
		}
	}
	for _, name := range filesBelow(first, testDir) {
		at := min(must(first.Stat(name)).Size()/2, 3*vfs.BlockBytes) &^ (vfs.BlockBytes - 1)
		t.Run(fmt.Sprint(name, " at ", at), func(t *testing.T) {
			disk := testkit.Watch(first.CrashClone(vfs.CrashCloneCfg{}), func(op testkit.Op) error {
				hits := op.At < at+vfs.BlockBytes && at < op.At+op.Size
				if op.Kind == testkit.OpReadAt && op.Path == name && hits {
					return syscall.EIO
				}
				return nil
			})
			for _, dry := range []bool{true, false} {
				rep, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir, DryRun: dry})
				noErr(t, err)
				if g := rowOf(t, rep, "orders-0"); g.NextOffset != records || rep.Count(Kept) != 4 {
					t.Errorf("dry run %t: %s up to %d, %v", dry, g.Outcome, g.NextOffset, g.Notes)
				}
			}
		})
	}
}
