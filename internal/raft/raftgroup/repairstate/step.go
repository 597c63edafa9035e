package repairstate

import "time"

const (
	// RequestInterval is the time between two requests for a replacement, and between two attempts of a corrupt leader to
	// hand over.
	RequestInterval = 10 * time.Second
	// HeldInterval is the time between two attempts of a held replica. It is long, because a start normally releases a
	// replica as soon as a majority is connected.
	HeldInterval = 5 * time.Second
)

// Facts describe the replica at the moment of a call.
type Facts struct {
	Now time.Time
	// Held: it takes no part in its group yet, and gets no ticks.
	Held bool
	// Follows: another replica leads.
	Follows bool
	// HasIntactSuccessor: it leads, and a voter without corruption can take over.
	HasIntactSuccessor bool
	// ApplyWaits: it applies no entry until its files are repaired.
	ApplyWaits bool
}

// MarkAction is a change of the mark, which says after a restart that the files may be corrupt.
type MarkAction uint8

// The changes of the mark.
const (
	KeepMark MarkAction = iota
	StoreMark
	RemoveMark
)

// Actions are the result of a Step.
type Actions struct {
	// These begin jobs. Verify reads all files, and repairs nothing. The timer runs for HeldInterval.
	Attempt          Attempt
	Mark             MarkAction
	Verify, SetTimer bool

	// HandOver gives the leadership to the intact successor, and Resign gives it to any voter.
	HandOver, Resign  bool
	AskForReplacement bool
}

// Step returns the actions that are due. It must follow each event. Unless the replica is intact or held, it must also
// be called about once a second.
func (m *Machine) Step(f Facts) (a Actions) {
	a.Mark = m.beginMark()
	switch {
	case m.state == Halted:
	case f.Held:
		a.Attempt, a.SetTimer = m.stepHeld(f)
	case m.state != Replacing && !f.Now.Before(m.pace.next):
		a.Attempt = m.beginAttempt(f.Now)
	}
	a.Verify = m.beginVerify()

	isRepairing := m.state == Corrupt || m.state == Failed
	if isRepairing && f.HasIntactSuccessor && isDue(m.handedOver, f.Now) {
		a.HandOver, m.handedOver = true, f.Now
	}

	// A successor takes over the node's clients at once, and gets no snapshot from a corrupt leader. So while this
	// replica leads, its replacement would leave the group serving nobody.
	staysHeld := f.Held && f.ApplyWaits // it hears no leader
	if m.state == Failed && !m.attempt.Any() && (f.Follows || staysHeld) {
		m.state = Replacing
	}
	a.Resign = m.AwaitsReplacement()
	if a.Resign && isDue(m.asked, f.Now) {
		a.AskForReplacement, m.asked = true, f.Now
	}
	return a
}

func isDue(last, now time.Time) bool { return last.IsZero() || now.Sub(last) >= RequestInterval }

func (m *Machine) beginMark() MarkAction {
	switch {
	case m.marking:
	case m.SuspectsFiles() && m.mark == markAbsent:
		m.mark, m.marking = markStored, true
		return StoreMark
	case !m.SuspectsFiles() && m.mark != markAbsent:
		m.mark, m.marking = markAbsent, true
		return RemoveMark
	}
	return KeepMark
}

// beginVerify leaves the suspicion of files that were reported meanwhile to their search.
func (m *Machine) beginVerify() bool {
	if !m.suspected || m.verifying || m.SuspectsFiles() || m.AwaitsReplacement() {
		return false
	}
	m.suspected, m.verifying = false, true
	return true
}

// stepHeld repairs a held replica only if apply is blocked. Its release may need a change of membership behind the
// entry at which apply waits.
func (m *Machine) stepHeld(f Facts) (a Attempt, setTimer bool) {
	if m.timer == timerSet {
		return a, false
	}
	if m.parts[Log] == clean && !f.ApplyWaits {
		m.timer = timerOff
		return a, false
	}

	if m.timer == timerFired {
		a = m.beginAttempt(f.Now)
		m.pace.pause = min(m.pace.pause, firstPause) // its peers may only be starting, so it has not waited long
	}
	m.timer = timerSet
	return a, true
}
