package restore

import (
	"strings"
	"testing"

	"chronik/internal/archive"
	"chronik/internal/hint"
	"chronik/internal/recovery"
	"chronik/internal/testkit"
	"chronik/internal/vfs"
)

// After a restore the store has two folders. The commands name the one with the wanted records.
func TestFolderOfTheOldClusterIsNamed(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.produce(s.cl, "orders", "0")
		first := s.minute()
		restored := s.replace(recovery.RestoreOptions{At: first}).NewCluster
		s.release("all=true") // then only the object store knows of the restore
		s.create("later")
		s.produce(s.cl, "later", "0")
		second := s.minute()

		o := recovery.RestoreOptions{FS: vfs.NewCrashableMem(), Archive: archive.New(s.store), Dir: testDir, Node: 1}
		_, err := recovery.Restore(s.ctx, o)
		s.mentions(strings.Join(strings.Fields(err.Error()), " "), "holds 2 clusters",
			restored+" "+archive.MomentText(second)+" 2: later, orders "+s.old.ID()+" as of "+archive.MomentText(first)+
				" "+s.old.ID()+" "+archive.MomentText(first)+" 1: orders -")

		o.From, o.At = restored, first
		_, err = recovery.Restore(s.ctx, o)
		s.mentions(hint.Of(err), "--cluster "+s.old.ID())
		s.mentions(s.Post(1, "/v1/topics/orders/restore?as=copy&at="+archive.MomentText(first), nil),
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
