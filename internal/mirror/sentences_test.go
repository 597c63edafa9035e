//go:build integration

package mirror_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// golden compares sentences with the test's golden file. It fails if there are none, also during an update.
func golden(t *testing.T, step string, sentences ...string) {
	t.Helper()
	sentences = slices.DeleteFunc(slices.Clone(sentences), func(s string) bool { return s == "" })
	if len(sentences) == 0 {
		t.Fatalf("%s: there is no text", step)
	}
	testkit.GoldenStep(t, step, strings.Join(sentences, "\n"), testkit.MaskTimes, testkit.MaskDurations,
		testkit.MaskIDs, maskNetwork, maskClock, maskLateOffset)
}

var (
	maskNetwork = testkit.MaskPattern(
		`(old-\d:9092: )?(\w+ tcp|broker closed (the|a new) connection|context deadline exceeded).*`, "<network error>")
	maskLateOffset = testkit.MaskPattern(`\d+ or later`, "<n> or later")
	maskClock      = testkit.MaskPattern(`\b(\d\d:\d)\d(:\d\d)?\b`, "${1}<n>")
)

// goldenPlan compares all sentences of a plan.
func goldenPlan(t *testing.T, step string, plan api.MirrorPlan) {
	t.Helper()
	all := slices.Concat(plan.Errors, plan.Warnings, plan.Grants)
	for _, n := range plan.Nodes {
		all = append(all, n.Error)
	}
	for _, s := range plan.Skipped {
		all = append(all, s.Topic+": "+s.Reason)
	}
	for _, g := range plan.Groups {
		all = append(all, g.Problem)
	}
	golden(t, step, all...)
}

// expectWarnings runs an action, and compares its warnings.
func (s *site) expectWarnings(action string, params ...string) api.MirrorChanged {
	s.r.T.Helper()
	got := s.do(action, params...)
	golden(s.r.T, action+" "+strings.Join(params, " "), got.Warnings...)
	return got
}

// awaitProblem waits until the cluster's health has a problem of this kind.
func (s *site) awaitProblem(kind string) (found api.Problem) {
	s.r.T.Helper()
	s.r.Eventually(2*time.Minute, "the problem "+kind, func() error {
		var h api.Health
		err := s.Get(s.Running()[0], healthPath, &h)
		i := slices.IndexFunc(h.Problems, func(p api.Problem) bool { return p.Kind == kind })
		if i < 0 {
			return fmt.Errorf("%+v, %w", h.Problems, err)
		}
		found = h.Problems[i]
		return nil
	})
	return found
}

// healthExplains waits for a problem of this kind, and compares its text.
func (s *site) healthExplains(kind string) {
	s.r.T.Helper()
	golden(s.r.T, kind, s.awaitProblem(kind).Text)
}

// statusExplains waits until the mirror's status has problems, and compares their texts.
func (s *site) statusExplains() {
	s.r.T.Helper()
	var all []string
	s.r.Eventually(2*time.Minute, "a problem in the status", func() error {
		status, err := s.status()
		all = status.Problems
		for _, t := range status.Topics {
			all = append(append(all, t.Problem), t.Obstacles...)
			if t.RollbackCopy != nil {
				all = append(all, t.RollbackCopy.Problem)
			}
		}
		for _, g := range status.Groups {
			all = append(all, g.Problem)
		}
		if cmp.Or(all...) == "" {
			return fmt.Errorf("%+v, %w", status, err)
		}
		return nil
	})
	golden(s.r.T, "status", all...)
}

// bothExplain waits for a problem of this kind, which the mirror's status must explain too.
func (s *site) bothExplain(kind string) {
	s.r.T.Helper()
	s.healthExplains(kind)
	s.statusExplains()
}
