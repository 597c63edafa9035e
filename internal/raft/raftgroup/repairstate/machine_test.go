package repairstate

import (
	"errors"
	"testing"
	"time"

	"chronik/internal/base/replicastate"
)

// run is a Machine with a clock, whose disk takes each mark at once.
type run struct {
	Machine
	facts Facts
}

func newRun(p Part) *run {
	r := &run{facts: Facts{Now: now}}
	r.Report(p, errFault)
	return r
}

func (r *run) step() Actions {
	do := r.Step(r.facts)
	if do.Mark != KeepMark {
		r.MarkEnded(nil)
		return r.Step(r.facts)
	}
	return do
}

// await returns the next attempt, and the time until it.
func (r *run) await(t *testing.T) (Attempt, time.Duration) {
	t.Helper()
	for waited := time.Duration(0); waited < 100*time.Hour; waited += time.Second {
		if a := r.step().Attempt; a.Any() {
			return a, waited
		}
		r.facts.Now = r.facts.Now.Add(time.Second)
	}
	t.Fatal("no attempt")
	return Attempt{}, 0
}

func (r *run) end(files Outcome, took time.Duration) {
	res := Result{Files: PartResult{Outcome: files}, Took: took}
	if files != Done {
		res.Files.Err = errFault
	}
	r.AttemptEnded(res, r.facts)
}

// Readers report a batch without a copy at each fetch. That must not keep the disk busy with searches.
func TestReportsDoNotHurrySearches(t *testing.T) {
	r := newRun(Files)
	r.await(t)
	r.end(NoCopy, time.Minute)

	for want := time.Second; ; want = min(2*want, longestPause) {
		r.Report(Files, errFault)
		a, waited := r.await(t)
		isDue := r.facts.Now.Sub(now) > searchPauses*time.Minute
		if waited != want || a.OnlyKnown == isDue {
			t.Fatalf("%+v after %v, and %v after the search", a, waited, r.facts.Now.Sub(now))
		}
		if isDue {
			return
		}
		r.end(NoCopy, 0)
	}
}

func TestNoSearchWithoutAFurtherReport(t *testing.T) {
	r := newRun(Files)
	r.await(t)
	r.end(NoCopy, time.Hour)
	r.await(t)
	if r.end(Done, 0); !r.IsIntact() {
		t.Errorf("state %d", r.State())
	}
}

// I5.
func TestWhichOutcomesFail(t *testing.T) {
	for outcome := range Broken + 1 {
		for _, applyWaits := range []bool{false, true} {
			r := newRun(Files)
			r.facts.ApplyWaits, r.facts.Follows = applyWaits, true
			r.await(t)
			r.end(outcome, 0)

			want := outcome == Broken || (outcome == Gone && applyWaits)
			if r.step().AskForReplacement != want {
				t.Errorf("outcome %d, apply waits: %v; asks: %v", outcome, applyWaits, !want)
			}
			if errors.Is(r.Reason(), replicastate.ErrRepairFailed) != (outcome >= Hindered) ||
				errors.Is(r.Reason(), replicastate.ErrAwaitsRepair) != (applyWaits && outcome != Done) {
				t.Errorf("outcome %d, apply waits: %v; reason: %v", outcome, applyWaits, r.Reason())
			}
		}
	}
}

// I6: a report during each search would otherwise keep the replica searching for ever.
func TestReportsThatNoSearchConfirms(t *testing.T) {
	for _, p := range []Part{Log, Files} {
		r := newRun(p)
		for i := range MaxEmptyAttempts + 1 {
			r.await(t)
			r.Report(p, errFault)
			if r.end(Done, 0); (r.State() == Failed) != (i == MaxEmptyAttempts) {
				t.Errorf("part %d, attempt %d: state %d", p, i+1, r.State())
			}
		}
		if r.SuspectsFiles() != (p == Files) {
			t.Errorf("part %d: the other one is suspected", p)
		}
	}
}

func TestRequestsAreRepeatedSlowly(t *testing.T) {
	corrupt, halted := newRun(Files), newRun(Files)
	corrupt.facts.HasIntactSuccessor = true
	halted.Halt(errFault)
	for passed := time.Duration(0); passed < 3*RequestInterval; passed += time.Second {
		corrupt.facts.Now, halted.facts.Now = now.Add(passed), now.Add(passed)
		corrupt.Step(Facts{Now: corrupt.facts.Now}) // without a successor, no turn is used
		want := passed%RequestInterval == 0
		if corrupt.Step(corrupt.facts).HandOver != want || halted.Step(halted.facts).AskForReplacement != want {
			t.Errorf("after %v: want requests: %v", passed, want)
		}
	}
}

func TestHeldReplicaIsRepairedOnlyIfApplyIsBlocked(t *testing.T) {
	for p, want := range map[Part]bool{Log: true, Files: false} {
		r := newRun(p)
		r.facts.Held = true
		if do := r.step(); do.Attempt.Any() || do.SetTimer != want {
			t.Errorf("part %d: %+v", p, do)
		}
		r.TimerFired()
		if do := r.step(); do.Attempt.Any() != want || do.SetTimer != want {
			t.Errorf("part %d, after the timer: %+v", p, do)
		}
	}
}

func TestNewLeaderIsAskedForAnEntryAtOnce(t *testing.T) {
	r := newRun(Log)
	r.await(t)
	r.LogSearched(true)
	r.AttemptEnded(Result{Log: PartResult{NoCopy, errFault}}, r.facts)
	r.LeaderTold(2)
	if _, waited := r.await(t); waited != 0 || r.MustTell(2) || !r.MustTell(3) {
		t.Errorf("waited %v", waited)
	}
}
