//go:build integration

package broker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
)

func TestOperatorsSeeTheWitness(t *testing.T) {
	aboveTheFactor := topicKind{configs: map[string]string{"min.insync.replicas": "3"}}
	withWitness(t, 3, aboveTheFactor, func(s *backfillSite) {
		want := func(w api.Witness) {
			s.t.Helper()
			s.await("the witness is shown", func() error {
				var topic adminapi.TopicDetail
				if err := s.Get(1, "/v1/topics/t", &topic); err != nil {
					return err
				}
				if got := topic.Partitions[0].Witness; got == nil || *got != w {
					return fmt.Errorf("%+v", got)
				}
				return nil
			})
		}
		want(api.Witness{Node: 3, InSync: true})

		s.Crash(3)
		s.writeRecords(5)
		want(api.Witness{Node: 3, ShortensISR: true})
		time.Sleep(15 * time.Second) // until a voter counts as late
		h := s.broker(1).Source().Health(t.Context())
		if slices.ContainsFunc(h.Problems, func(p api.Problem) bool { return p.Kind == finding.UnderMinISR.Name }) {
			t.Errorf("%+v", h.Problems)
		}
	})
}

func TestRecoverFromAWitness(t *testing.T) {
	withWitness(t, 3, topicKind{}, func(s *backfillSite) {
		s.Stop(1, 2, 3) // after a power cut, the dropped files could be back
		rep := testkit.Must(restore.Recover(t.Context(),
			restore.RecoverOptions{FS: s.Disk(3), Dir: inproc.DataDir, DryRun: true}))
		row := rep.RaftGroups[slices.IndexFunc(rep.RaftGroups, func(g restore.RaftGroup) bool { return g.ID() == s.g })]
		if !row.Witness || len(rep.Losses) != 1 || rep.Losses[0].NextOffset != row.LogStart {
			t.Fatalf("%+v, %v", row, rep.Losses)
		}
		testkit.Golden(t, "loss", rep.Losses[0].Cause, testkit.MaskPattern(`\b(to|at) \d+`, "$1 <offset>"))
		s.Start(1, 2, 3)
		s.AwaitReady()
	})
}
