package repairstate

import (
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/replicastate"
	"chronik/internal/base/task"
)

const (
	// The pause after an attempt that has left corruption doubles from firstPause to longestPause.
	firstPause   = time.Second
	longestPause = 30 * time.Second
	// searchPauses is how many times its duration passes before a search of the files is repeated.
	searchPauses = 20
	// MaxEmptyAttempts is the number of consecutive attempts that may find nothing. Two are usual: readers have read the
	// bytes before their repair, and report them during it and after it.
	MaxEmptyAttempts = 4
)

// Attempt is one attempt to repair a replica. The zero value is none.
type Attempt struct {
	// Log: it searches the log first.
	Log bool
	// Files: it repairs the files. With OnlyKnown it is no search, and only retries what the last one has left.
	Files, OnlyKnown bool
}

// Any reports whether there is an attempt.
func (a Attempt) Any() bool { return a.Log || a.Files }

// Outcome is how the repair of a part has ended.
type Outcome uint8

// The outcomes.
const (
	// Done: it has left no corruption, or the attempt did not have this part.
	Done Outcome = iota
	// NoCopy: it has come to its end, but found no intact copy of something.
	NoCopy
	// Gone is NoCopy if another replica no longer has the corrupt file.
	Gone
	// Hindered: it has stopped for lack of space, memory or descriptors.
	Hindered
	// Broken: it has stopped at an error that a new replica would not have.
	Broken
)

func (o Outcome) lacksCopy() bool { return o == NoCopy || o == Gone }

// PartResult is the result of an attempt for one part. Err is nil if it is Done.
type PartResult struct {
	Outcome Outcome
	Err     error
}

// Result is the result of an attempt.
type Result struct {
	Log, Files PartResult
	// Repaired is the number of entries and batches that it has written.
	Repaired int
	Took     time.Duration
}

var errFoundNothing = errors.New("corruption is reported repeatedly, but a check of all files finds none")

// pace says when attempts are due.
type pace struct {
	// next is the time of the next attempt, and nextSearch that of the next one that reads all files.
	next, nextSearch time.Time
	// pause is 0 unless the last attempt has failed.
	pause time.Duration
	// empty counts the attempts that have found nothing, since one has found something.
	empty int
}

// hurry makes a search due at once.
func (p *pace) hurry() { p.next, p.nextSearch = time.Time{}, time.Time{} }

// beginAttempt returns none if a job is in the way, or no part needs one.
func (m *Machine) beginAttempt(now time.Time) Attempt {
	if m.attempt.Any() || m.marking {
		return Attempt{}
	}

	a := Attempt{Log: m.parts[Log] != clean, Files: m.parts[Files] != clean}
	a.OnlyKnown = a.Files && now.Before(m.pace.nextSearch)
	if a.Log {
		m.parts[Log] = searching
	}
	if a.Files && !a.OnlyKnown {
		m.parts[Files], m.suspected = searching, false
	}
	m.attempt = a
	return a
}

// after returns the finding after an attempt that had this part. A report that came meanwhile stays.
func (f finding) after(o Outcome) finding {
	switch {
	case f == reported || f == clean:
		return f
	case o == Done:
		return clean
	case o.lacksCopy() || f == located:
		return located
	}
	return reported
}

// AttemptEnded is the end of Actions.Attempt.
func (m *Machine) AttemptEnded(res Result, f Facts) {
	a := m.attempt
	m.attempt = Attempt{}
	if a.Log {
		m.parts[Log] = m.parts[Log].after(res.Log.Outcome)
	}
	if a.Files {
		m.parts[Files] = m.parts[Files].after(res.Files.Outcome)
	}
	if !m.SuspectsFiles() {
		m.pace.nextSearch = time.Time{}
	} else if m.mark == markRefused {
		m.mark = markAbsent
	}
	if m.AwaitsReplacement() {
		return
	}

	// The log decides. While it lacks a copy of an entry, a new replica might not get that either.
	worst := res.Log
	if worst.Outcome == Done {
		worst = res.Files
	}
	if m.foundNothingTooOften(worst.Outcome, res.Repaired) {
		worst = PartResult{Broken, fmt.Errorf("%w: %w", errFoundNothing, m.cause)}
		m.reportAgain(a)
	}
	if worst.Outcome == Done {
		m.succeed()
	} else {
		m.fail(a, worst, res, f)
	}
}

// foundNothingTooOften counts an attempt. One after a failure is not empty: the corrupt records may have been deleted.
func (m *Machine) foundNothingTooOften(o Outcome, repaired int) bool {
	p := &m.pace
	if repaired > 0 || o != Done {
		p.empty = 0
	} else if p.pause == 0 {
		p.empty++
	}
	if p.empty <= MaxEmptyAttempts {
		return false
	}
	p.empty = 0
	return true
}

// reportAgain leaves work for the next attempt, which alone can end the state Failed.
func (m *Machine) reportAgain(a Attempt) {
	if a.Log {
		m.parts[Log] = reported
	}
	if a.Files {
		m.parts[Files] = reported
	}
}

// succeed takes an attempt that has left nothing of what it has looked at.
func (m *Machine) succeed() {
	m.pace = pace{empty: m.pace.empty}
	m.awaitsEntry = false
	if m.parts == [2]finding{clean, clean} {
		m.state, m.cause, m.reason, m.toldIn = Intact, nil, nil, 0
	} else {
		m.state, m.reason = Corrupt, m.cause
	}
}

func (m *Machine) fail(a Attempt, worst PartResult, res Result, f Facts) {
	p := &m.pace
	p.pause = task.NextBackoff(p.pause, firstPause, longestPause)
	p.next = f.Now.Add(p.pause)
	nextSearch := p.next.Add(searchPauses * res.Took)

	m.state, m.reason = Corrupt, worst.Err
	switch {
	case !worst.Outcome.lacksCopy():
		p.next = nextSearch
		m.reason = fmt.Errorf("%w: %w", replicastate.ErrRepairFailed, m.reason)
	case a.Files && !a.OnlyKnown && m.SuspectsFiles():
		p.nextSearch = nextSearch
	}

	isStuck := f.ApplyWaits && res.Repaired == 0
	if isStuck {
		m.reason = fmt.Errorf("%w: %w", replicastate.ErrAwaitsRepair, m.reason)
	}
	// A replica that is stuck would never apply the entry that deletes the file which is gone.
	if worst.Outcome == Broken || (worst.Outcome == Gone && isStuck) {
		m.state = Failed
	}
}
