package repairstate

import (
	"errors"
	"time"

	"chronik/internal/base/ident"
)

// State is the state of a repair.
type State uint8

// The states.
const (
	// Intact: no corruption is known.
	Intact State = iota
	// Corrupt: an attempt to repair the replica runs, or is due.
	Corrupt
	// Failed: the last attempt has shown that only a replacement helps. Attempts go on until another replica leads.
	Failed
	// Replacing: the replica serves until a new one has its place.
	Replacing
	// Halted is Replacing without a state machine.
	Halted
)

// Part is a part of a replica's stored data.
type Part uint8

// The parts.
const (
	Log Part = iota
	Files
)

// finding is what is known about a Part.
type finding uint8

const (
	clean     finding = iota
	reported          // no search has begun since the last report, or none has come to its end
	searching         // the running attempt is a search, and began after the last report
	located           // such a search has ended, and knows the corruption that it has left
)

// markState is the state of the mark when the running job on it has ended.
type markState uint8

const (
	markAbsent markState = iota
	markStored
	markRefused // the disk may have it or not. The end of the next attempt brings another try
)

// timerState is the state of the timer of a held replica.
type timerState uint8

const (
	timerOff timerState = iota
	timerSet
	timerFired
)

// Machine is the repair of one replica. Its zero value is Intact. A copy is independent of the original.
type Machine struct {
	state State
	parts [2]finding
	// cause is the error of the report or the halt that has led here. reason is the one that operators see.
	cause, reason error

	// The jobs that run.
	attempt            Attempt
	verifying, marking bool

	// suspected: no check has begun since a peer has suspected the files.
	suspected bool
	mark      markState
	timer     timerState
	pace      pace

	// awaitsEntry: an entry that is not applied has no copy.
	awaitsEntry bool
	// logFull: the replica applies nothing, and its log must not grow any more.
	logFull bool
	// toldIn is the last term whose leader was told of the state.
	toldIn ident.Term
	// The times of the last request for a replacement, and of the last handover to an intact voter.
	asked, handedOver time.Time
}

// State returns the state.
func (m *Machine) State() State { return m.state }

// IsIntact reports whether no corruption is known, and the replica is not being replaced.
func (m *Machine) IsIntact() bool { return m.state == Intact }

// IsIdle reports whether the replica is intact, and no suspicion is open.
func (m *Machine) IsIdle() bool { return m.state == Intact && !m.suspected && !m.verifying }

// SuspectsFiles reports whether the files may be corrupt.
func (m *Machine) SuspectsFiles() bool { return m.parts[Files] != clean }

// AwaitsReplacement reports whether the state is Replacing or Halted.
func (m *Machine) AwaitsReplacement() bool { return m.state == Replacing || m.state == Halted }

// AwaitsEntry reports whether an entry that is not applied has no copy. Such a replica must not lead.
func (m *Machine) AwaitsEntry() bool { return m.awaitsEntry }

// WaitsLong reports whether no repair is to be expected soon.
func (m *Machine) WaitsLong() bool { return m.AwaitsReplacement() || m.pace.pause >= longestPause }

// HasFullLog reports whether LogFilled was called.
func (m *Machine) HasFullLog() bool { return m.logFull }

// MustTell reports whether the leader of a term has yet to hear that the replica is not intact.
func (m *Machine) MustTell(term ident.Term) bool { return m.state != Intact && m.toldIn != term }

// Cause returns the error that a request for a replacement names. It is nil if the replica is intact.
func (m *Machine) Cause() error { return m.cause }

// Reason returns why the replica is not intact, or nil.
func (m *Machine) Reason() error { return m.reason }

// Report takes a report that a part is corrupt. It returns false if an earlier one still waits for its search, so that
// nothing has changed.
func (m *Machine) Report(p Part, err error) (isNew bool) {
	if m.state == Intact {
		m.state, m.cause, m.reason = Corrupt, err, err
	}
	isNew = m.parts[p] != reported
	m.parts[p] = reported
	return isNew
}

// Suspect takes the claim of a peer that it has received corrupt bytes of the files. The fault may be its own, so
// files without known corruption are only checked.
func (m *Machine) Suspect() {
	if m.SuspectsFiles() {
		m.parts[Files] = reported
	} else {
		m.suspected = true
	}
}

// VerifyEnded is the end of Actions.Verify. Corruption that it has found must be reported before.
func (m *Machine) VerifyEnded() { m.verifying = false }

// MarkEnded is the end of Actions.Mark. A mark that was not removed only costs a search after the next start.
func (m *Machine) MarkEnded(err error) {
	m.marking = false
	if err != nil && m.mark == markStored {
		m.mark = markRefused
	}
}

// TimerFired is the end of Actions.SetTimer.
func (m *Machine) TimerFired() { m.timer = timerFired }

// FilesReplaced takes the install of a snapshot. Its directory may have links to the corrupt files, but it has no mark,
// and the findings of the last search are gone.
func (m *Machine) FilesReplaced() {
	if m.SuspectsFiles() {
		m.parts[Files], m.mark = reported, markAbsent
		m.pace.hurry()
	}
}

// LogSearched takes the first result of an attempt with the log: whether an entry that is not applied has no copy.
func (m *Machine) LogSearched(awaitsEntry bool) { m.awaitsEntry = awaitsEntry }

// LeaderTold notes that the leader of a term hears of the state.
func (m *Machine) LeaderTold(term ident.Term) {
	if !m.MustTell(term) {
		return
	}
	m.toldIn = term
	if m.awaitsEntry && m.state == Corrupt {
		m.pace.next = time.Time{} // the new leader has each committed entry, but may trim it soon
	}
}

// LogFilled notes that the log of a replica that WaitsLong has reached its limit.
func (m *Machine) LogFilled() {
	if m.WaitsLong() {
		m.state, m.logFull = max(m.state, Replacing), true
	}
}

// ErrHasSuccessor is the reason after SuccessorFound.
var ErrHasSuccessor = errors.New("a new replica on the same node replaces it")

// SuccessorFound continues a replacement that a restart has interrupted.
func (m *Machine) SuccessorFound(now time.Time) {
	if m.state == Intact {
		m.cause, m.reason = ErrHasSuccessor, ErrHasSuccessor
	}
	m.state, m.asked = max(m.state, Replacing), now
}

// Halt notes that the replica has lost its state machine.
func (m *Machine) Halt(err error) { m.state, m.cause, m.reason = Halted, err, err }
