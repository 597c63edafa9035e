package restore

import (
	"strings"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
)

// After a restore the store has two folders. The commands name the one with the wanted records.
func TestFolderOfTheOldClusterIsNamed(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.produce(s.cl, "orders", "0")
		first := s.minute()
		restored := s.replace(restore.RestoreOptions{At: first}).NewCluster
		s.release("all=true") // then only the object store knows of the restore
		s.create("later")
		s.produce(s.cl, "later", "0")
		second := s.minute()

		o := restore.RestoreOptions{FS: vfs.NewCrashableMem(), Archive: layout.New(s.store), Dir: testDir, Node: 1}
		_, err := restore.Restore(s.ctx, o)
		s.mentions(strings.Join(strings.Fields(err.Error()), " "), "holds 2 clusters",
			restored+" "+layout.RestorePointText(second)+" 2: later, orders "+s.old.ID()+" as of "+
				layout.RestorePointText(first)+
				" "+s.old.ID()+" "+layout.RestorePointText(first)+" 1: orders -")

		o.From, o.At = restored, first
		_, err = restore.Restore(s.ctx, o)
		s.mentions(hint.Of(err), "--cluster "+s.old.ID())
		s.mentions(s.Post(1, "/v1/topics/orders/restore?as=copy&at="+layout.RestorePointText(first), nil),
			"--cluster "+s.old.ID())

		var answer string
		testkit.NoErr(s.t, s.Post(1, "/v1/snapshots/forget?topic=orders", &answer))
		s.mentions(answer, "other_clusters", s.old.ID())
		testkit.NoErr(s.t, s.Post(1, "/v1/snapshots/forget?topic=later", &answer))
		if strings.Contains(answer, s.old.ID()) {
			s.t.Errorf("the old cluster had no such topic: %s", answer)
		}
	})
}
