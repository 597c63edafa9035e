//go:build integration

package broker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
)

// awaitAdvice waits until the advice for the job backfill has all parts, and returns its problem.
func (s *backfillSite) awaitAdvice(parts ...string) (p api.Problem) {
	s.t.Helper()
	s.await(fmt.Sprintf("health advises %q", parts), func() error {
		time.Sleep(time.Second)
		h := s.broker(s.Running()[0]).Source().Health(s.t.Context())
		for _, p = range h.Problems {
			lacks := func(part string) bool { return !strings.Contains(p.Advice, part) }
			if p.Kind == api.JobFails && !slices.ContainsFunc(parts, lacks) {
				return nil
			}
		}
		return fmt.Errorf("%+v", h.Problems)
	})
	return p
}

func (s *backfillSite) deleteRecords(before int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, before, -1)
	deleted, err := kadm.NewClient(s.Client()).DeleteRecords(s.t.Context(), offsets)
	testkit.NoErr(s.t, errors.Join(err, deleted.Error()))
}

// Health names the offsets without a source, each place that may have them, and a deletion that ends the wait.
func TestAdviceAfterTheLastCopyIsLost(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		s.wipeHeld(2)
		s.wipeHeld(3)
		want, missing := s.readAll(), s.stopBackfillAt(3)
		want.Start = missing[2].NextOffset
		command := fmt.Sprintf("'chronik topic delete-records t --partition 0 --before %d'", want.Start)
		if p := s.awaitAdvice("node 1 has a complete replica"); strings.Contains(p.Advice, "delete") {
			s.t.Errorf("while the last copy is online: %s", p.Advice)
		}

		old := s.parts(1).dataDir.ID()
		s.Stop(1)
		s.release()
		if p := s.awaitAdvice("node 1 may still have these records"); strings.Contains(p.Advice, "delete") {
			s.t.Errorf("while the last copy is offline: %s", p.Advice)
		}

		s.Node(1).Disk = vfs.NewCrashableMem()
		s.Start(1)
		p := s.awaitAdvice("the former disk of node 1 may still have these records", command)
		cause := fmt.Sprintf("t-0: no copy delivers the records at offsets 0 to %d ", want.Start-1)
		if !strings.Contains(p.Text, cause) {
			s.t.Errorf("the offsets before %d are lost: %s", want.Start, p.Text)
		}

		s.deleteRecords(want.Start)
		s.awaitVoters(old)
		s.awaitComplete()
		s.awaitEqual(1, 2, 3)
		testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
	})
}

// The advised deletion also works if it takes the whole log.
func TestAdviceAfterAllRecordsAreLost(t *testing.T) {
	withBackfillSite(t, 3, topicKind{}, nil, func(s *backfillSite) {
		s.wipeHeld(2)
		s.wipeHeld(3)
		old := s.parts(1).dataDir.ID()
		s.restoreDisk(1, vfs.NewCrashableMem())
		s.release()
		s.t.Log(s.awaitAdvice(fmt.Sprintf("--before %d'", oldRecords)))

		s.deleteRecords(oldRecords)
		s.awaitVoters(old)
		s.awaitComplete()
	})
}
