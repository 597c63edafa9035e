//go:build integration

package broker

import (
	"fmt"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
)

// Rule V2: the raftlog has its own disk, and the data disk goes back to a copy from the backfill in the same run. The
// node keeps its identity, and the log still fits the replica. So the replica needs its mark again.
func TestOlderDataDiskGetsTheMarkAgain(t *testing.T) {
	prepare := func(c *trio) {
		c.Configure(func(cfg *config.Config) { cfg.Raftlog.Dir = logDir })
		for id := 1; id <= 3; id++ {
			testkit.Mkdirs(c.t, c.Disk(id), logDir)
		}
	}
	withBackfillSite(t, 3, topicKind{}, prepare, func(s *backfillSite) {
		s.hold(allSegments)
		empty := vfs.NewCrashableMem()
		testkit.Mkdirs(s.t, empty, logDir)
		old := s.parts(3).dataDir.ID()
		s.restoreDisk(3, empty)
		s.awaitVoters(old)
		s.stopBackfillAt(3)
		older := s.Disk(3).CrashClone(vfs.CrashCloneCfg{})
		s.release()
		s.awaitComplete()

		s.hold(allSegments)
		(&twoDisks{trio: s.trio}).replace(3, inproc.DataDir, older)
		s.AwaitReady()
		s.await("the incomplete replica has the mark", func() error {
			if incomplete := s.state(3).IsIncomplete(); !incomplete || len(s.marks()) != 1 {
				return fmt.Errorf("it is incomplete: %v, the marks are %v", incomplete, s.marks())
			}
			return nil
		})
		s.wantAllCopies(s.readAll())
	})
}
