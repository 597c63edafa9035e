//go:build integration

package restore_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
)

// verdict returns the parts of a result that a dry run must share with the real run.
func verdict(rep *restore.Report, err error) string {
	if err != nil {
		return "an error"
	}
	text := fmt.Sprintln(rep.Notes)
	for _, g := range rep.RaftGroups {
		text += fmt.Sprintln(g.RaftGroup, g.Outcome, g.ToIndex, g.NewTerm, g.LogStart, g.NextOffset, len(g.Notes))
	}
	return text
}

func TestDryRunOfARestoreHasTheSameVerdict(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.produce(s.cl, "orders", "first")
		s.minute()
		s.produce(s.cl, "orders", "second")
		s.begin("t", "orders", "open")
		s.commit("billing", "orders", 2)
		at := s.minute()
		s.lose()
		compare := func(trouble, want string) {
			for _, o := range []restore.Options{{At: at}, {}} {
				real := verdict(s.try(o))
				o.DryRun = true
				if dry := verdict(s.try(o)); dry != real || (o.At.IsZero() && !strings.Contains(real, want)) {
					s.t.Errorf("%s, at %v: the dry run has\n%s\nand the real run\n%s", trouble, o.At, dry, real)
				}
			}
		}
		compare("an open transaction", "orders-0")
		s.says("an open transaction", testkit.Must(s.try(restore.Options{})).Notes)

		_, ms := s.backups("orders-0")
		extents := ms[0].Files[1].Extents
		last := extents[len(extents)-1]
		object := fmt.Sprintf("%s/groups/%d/objects/%s", s.old.ID(), ms[0].RaftGroup, ms[0].Objects[last.Object].Sum)
		s.store.Flip(object, int(last.Off))
		compare("corrupt records", " 0 1 1\n")
		s.store.Flip(object, int(last.Off))

		s.store.Fault(func(op buckettest.Op, name string) error {
			if name == object {
				return errors.New("InvalidObjectState")
			}
			return nil
		})
		compare("an object that is listed and cannot be read", "an error")

		s.store.Fault(nil)
		s.store.Archive(object, true) // no older backup may take its place
		compare("an object in an archive class", "an error")
		_, err := s.try(restore.Options{At: at, AllowOlder: true})
		s.mentions(hint.Of(err), bucket.ThawAdvice)
	})
}

func TestDryRunsNameADiskThatIsTooSmall(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.produce(s.cl, "orders", strings.Repeat("x", 50_000))
		s.minute()
		s.Stop(1)
		small, usage := vfs.NewCrashableMem(), vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: 40_000}
		small.TestingSetDiskUsage(usage)
		_, err := s.try(restore.Options{FS: small, DryRun: true})
		s.says("error", err)
		s.Disk(1).TestingSetDiskUsage(usage)
		_, err = restore.Recover(s.ctx, restore.RecoverOptions{FS: s.Disk(1), Dir: inproc.DataDir, DryRun: true})
		s.says("error", err)
	})
}

// A topic that is younger than the newest metadata has the settings that its leaders have described.
func TestRestoreKeepsTheSettingsOfAYoungTopic(t *testing.T) {
	withSite(t, func(s *site) {
		before := s.minute()
		s.create("young", "retention.ms", "-1")
		s.produce(s.cl, "young", "0")
		s.minute()
		s.lose()
		s.loseAfter("__meta", before.Add(-1))
		disk := vfs.NewCrashableMem()
		rep := testkit.Must(s.try(restore.Options{FS: disk}))
		s.says("notes", rowOf(s.t, rep, "young-0").Notes)
		s.mentions(imageOn(disk).Topic("young").Configs, "retention.ms:-1")
	})
}
