//go:build integration

package restore_test

import (
	"fmt"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
)

func TestRestoreRefusesAKnownLoss(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.produce(s.cl, "orders", "first")
		s.minute()
		s.produce(s.cl, "orders", "second")
		s.minute()
		s.lose()
		testkit.Must(s.try(restore.Options{RefuseLoss: true}))

		_, ms := s.backups("orders-0")
		extents := ms[0].Files[1].Extents
		last := extents[len(extents)-1]
		s.store.Flip(fmt.Sprintf("%s/groups/%d/objects/%s", s.old.ID(), ms[0].RaftGroup, ms[0].Objects[last.Object].Sum),
			int(last.Off))
		disk := vfs.NewCrashableMem()
		for _, dryRun := range []bool{true, false, false} {
			rep, err := s.try(restore.Options{FS: disk, DryRun: dryRun, RefuseLoss: true})
			testkit.WantErr(s.t, err, restore.ErrLoss)
			if len(rep.Losses) != 1 {
				s.t.Errorf("the losses are %v", rep.Losses)
			}
		}
		if dir, err := identity.OpenDataDir(disk, inproc.DataDir, "", ident.NodeID(1)); err == nil {
			s.t.Errorf("a node starts in the directory, as %v", dir.State())
		}

		// The downloads of the refused runs serve the one that accepts the loss.
		if got, want := verdict(s.try(restore.Options{FS: disk})), verdict(s.try(restore.Options{})); got != want {
			s.t.Errorf("after the refusal, the restore has\n%s\nin place of\n%s", got, want)
		}
	})
}
