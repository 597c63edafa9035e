package repairstate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	errFault = errors.New("a fault")
	now      = time.Unix(1e9, 0)
)

// faults is the corruption that a part really has. The world is as unkind as it can be: each report is of a new fault,
// and a search that runs has passed its place already.
type faults struct {
	// unseen: no search has begun since. ahead: a search that comes to its end finds it. listed: one has left it.
	unseen, ahead, listed bool
}

func (f faults) any() bool { return f != faults{} }

// world is a Machine, and the truth that it does not see.
type world struct {
	m      Machine
	faults [2]faults
	// suspected: no check or search has begun since a suspicion.
	suspected bool
	held      bool

	attempt          Attempt
	verifying, timer bool
	markJob          MarkAction
	// markJobIsStale: it works in a directory that a snapshot has replaced.
	markJobIsStale bool
	// marked: the live directory has the mark. refused: its last write has failed.
	marked, refused bool
}

// event changes a world, or returns false if it cannot happen there.
type event struct {
	name string
	do   func(w *world, f Facts) bool
}

func when(possible bool, do func()) bool {
	if possible {
		do()
	}
	return possible
}

func (w *world) report(p Part) {
	w.faults[p].unseen = true
	w.m.Report(p, errFault)
}

func (w *world) endAttempt(log, files Outcome, repaired int, f Facts) bool {
	a := w.attempt
	if !a.Any() || (!a.Log && log != Done) || (!a.Files && files != Done) {
		return false
	}

	res := Result{Repaired: repaired, Took: time.Hour}
	if a.Log {
		res.Log = w.faults[Log].end(log, true)
		w.m.LogSearched(log != Done)
	}
	if a.Files {
		res.Files = w.faults[Files].end(files, !a.OnlyKnown)
	}
	w.attempt = Attempt{}
	w.m.AttemptEnded(res, f)
	return true
}

func (f *faults) end(o Outcome, isSearch bool) PartResult {
	if isSearch && (o == Done || o.lacksCopy()) {
		f.ahead, f.listed = false, true
	}
	if o == Done {
		f.listed = false
		return PartResult{}
	}
	return PartResult{o, errFault}
}

func (w *world) endMark(err error) bool {
	return when(w.markJob != KeepMark, func() {
		if err == nil && !w.markJobIsStale {
			w.marked = w.markJob == StoreMark
		}
		w.refused = err != nil && w.markJob == StoreMark
		w.markJob, w.markJobIsStale = KeepMark, false
		w.m.MarkEnded(err)
	})
}

// restart keeps only the mark. Without it, the faults are those that I2 excuses.
func (w *world) restart(marked bool) {
	hadFaults := w.faults[Files].any()
	*w = world{held: true, marked: marked}
	if marked {
		w.m.Report(Files, errUnrepaired)
		w.faults[Files].unseen = hadFaults
	}
}

var errUnrepaired = errors.New("found the mark")

func (w *world) install() {
	if w.faults[Files].any() {
		w.faults[Files] = faults{unseen: true}
	}
	w.marked, w.markJobIsStale = false, w.markJob != KeepMark
	w.m.FilesReplaced()
}

func allEvents() []event {
	always := func(do func(*world)) func(*world, Facts) bool {
		return func(w *world, _ Facts) bool { do(w); return true }
	}
	all := []event{
		{"report log", always(func(w *world) { w.report(Log) })},
		{"report files", always(func(w *world) { w.report(Files) })},
		{"suspect", always(func(w *world) {
			w.faults[Files].unseen = w.faults[Files].unseen || w.faults[Files].any()
			w.suspected = true
			w.m.Suspect()
		})},
		{"check ends", func(w *world, _ Facts) bool {
			return when(w.verifying, func() { w.verifying = false; w.m.VerifyEnded() })
		}},
		{"mark job ends", func(w *world, _ Facts) bool { return w.endMark(nil) }},
		{"mark job fails", func(w *world, _ Facts) bool { return w.endMark(errFault) }},
		{"timer fires", func(w *world, _ Facts) bool {
			return when(w.timer, func() { w.timer = false; w.m.TimerFired() })
		}},
		{"tick", always(func(*world) {})},
		{"pause ends", always(func(w *world) { w.m.pace.next = time.Time{} })},
		{"hours pass", always(func(w *world) { w.m.pace.hurry() })},
		{"release", always(func(w *world) { w.held = false })},
		{"install", func(w *world, _ Facts) bool { return when(!w.held && w.m.state != Halted, w.install) }},
		{"new leader", always(func(w *world) { w.m.LeaderTold(1) })},
		{"log fills", always(func(w *world) { w.m.LogFilled() })},
		{"successor", always(func(w *world) { w.m.SuccessorFound(now) })},
		{"halt", always(func(w *world) { w.m.Halt(errFault) })},
		{"restart", always(func(w *world) { w.restart(w.marked) })},
		{"restart after the mark job's write", func(w *world, _ Facts) bool {
			return when(w.markJob != KeepMark && !w.markJobIsStale, func() { w.restart(w.markJob == StoreMark) })
		}},
		{"attempt repairs all", func(w *world, f Facts) bool { return w.endAttempt(Done, Done, 1, f) }},
	}
	for _, log := range []Outcome{Done, NoCopy, Hindered, Broken} {
		for files := range Broken + 1 {
			all = append(all, event{fmt.Sprintf("attempt ends with %d, %d", log, files), func(w *world, f Facts) bool {
				return w.endAttempt(log, files, 0, f)
			}})
		}
	}
	return all
}

// step carries out a Step, and returns the invariant that is broken afterwards, or "".
func (w *world) step(f Facts) string {
	before := w.m.state
	do := w.m.Step(f)
	switch {
	case (do.Mark != KeepMark && w.markJob != KeepMark) || (do.Attempt.Any() && w.attempt.Any()),
		(do.Verify && w.verifying) || (do.SetTimer && w.timer):
		return "I3: two jobs of one kind"
	case do.Attempt.Any() && (do.Mark != KeepMark || w.markJob != KeepMark):
		return "I3: an attempt begins beside a job on the mark"
	case (do.Attempt.Any() || do.Verify) && before == Halted:
		return "a job reads a closed state machine"
	case before < Replacing && w.m.state >= Replacing && (before != Failed || !(f.Follows || (f.Held && f.ApplyWaits))):
		return "I5: it gives up its copy"
	case (do.AskForReplacement || do.Resign) != (w.m.state >= Replacing):
		return "I5: a request does not match the state"
	}

	w.begin(do)
	return w.check()
}

func (w *world) begin(do Actions) {
	if do.Mark != KeepMark {
		w.markJob = do.Mark
	}
	if do.Attempt.Any() {
		w.attempt = do.Attempt
	}
	for p, isSearch := range []bool{Log: do.Attempt.Log, Files: do.Attempt.Files && !do.Attempt.OnlyKnown} {
		if f := &w.faults[p]; isSearch {
			f.ahead, f.unseen = f.ahead || f.unseen, false
			w.suspected = w.suspected && Part(p) != Files
		}
	}
	w.suspected = w.suspected && !do.Verify
	w.verifying, w.timer = w.verifying || do.Verify, w.timer || do.SetTimer
}

func (w *world) check() string {
	switch m := &w.m; {
	case m.IsIntact() && (w.faults[Log].any() || w.faults[Files].any()):
		return "I1: intact with a fault"
	case !m.SuspectsFiles() && w.faults[Files].any():
		return "I1: corrupt files are trusted"
	case w.faults[Files].any() && !w.marked && w.markJob == KeepMark && !w.refused:
		return "I2: a restart would forget a fault"
	case m.IsIdle() && w.suspected:
		return "I4: a suspicion is forgotten"
	case m.IsIntact() != (m.Reason() == nil) || m.IsIntact() != (m.Cause() == nil):
		return "the reason does not match the state"
	case m.IsIntact() && (m.AwaitsEntry() || m.HasFullLog()):
		return "an intact replica keeps a restriction"
	}
	return ""
}

// heal lets all jobs succeed without a further report (I6).
func (w world) heal() string {
	if w.m.AwaitsReplacement() {
		return ""
	}
	w.held = false
	for range 8 {
		f := Facts{Now: now}
		w.endMark(nil)
		w.endAttempt(Done, Done, 1, f)
		if w.verifying {
			w.verifying = false
			w.m.VerifyEnded()
		}
		w.m.pace.next = time.Time{} // only the short pause ends, so no search may wait for the long one
		if broken := w.step(f); broken != "" {
			return broken
		}
	}
	if !w.m.IsIdle() || w.markJob != KeepMark || w.m.mark != markAbsent {
		return "I6: it does not heal"
	}
	return ""
}

// normalize makes the number of worlds finite, and small. A counter that has begun is at its limit.
func (w *world) normalize() {
	m := &w.m
	if m.cause != nil {
		m.cause = errFault
	}
	if m.reason != nil {
		m.reason = errFault
	}
	m.asked, m.handedOver, m.toldIn = time.Time{}, time.Time{}, 0

	for _, at := range []*time.Time{&m.pace.next, &m.pace.nextSearch} {
		if !at.IsZero() {
			*at = now.Add(time.Second)
		}
	}
	if m.pace.pause > 0 {
		m.pace.pause = longestPause
	}
	if m.pace.empty > 0 {
		m.pace.empty = MaxEmptyAttempts
	}
	if m.AwaitsReplacement() { // these decide nothing there
		m.pace.next, m.pace.pause, m.pace.empty, m.awaitsEntry, m.logFull = time.Time{}, 0, 0, false, false
	}
}

// origin is how a world was first reached.
type origin struct {
	from  int
	event string
}

// TestAllOrders visits each world that any sequence of events can reach, and checks the invariants of the package.
func TestAllOrders(t *testing.T) {
	worlds, origins := []world{{held: true}}, []origin{{}}
	seen := map[world]bool{worlds[0]: true}
	fail := func(at int, last, broken string) {
		path := []string{last}
		for ; at != 0; at = origins[at].from {
			path = append(path, origins[at].event)
		}
		slices.Reverse(path)
		t.Fatalf("%s, after: %s", broken, strings.Join(path, "; "))
	}

	events, states := allEvents(), map[State]int{}
	for at := 0; at < len(worlds); at++ {
		from := worlds[at]
		states[from.m.state]++
		if broken := from.heal(); broken != "" {
			fail(at, "all goes well", broken)
		}
		for _, e := range events {
			last := from // most facts change nothing, and a comparison costs less than a lookup
			for _, f := range []Facts{{}, {Follows: true}, {ApplyWaits: true}} {
				w := from
				f.Now = now
				if !e.do(&w, f) {
					break
				}
				if from.m.state >= Replacing && w.m.state < from.m.state && !strings.HasPrefix(e.name, "restart") {
					fail(at, e.name, "I5: a replacement is called off")
				}
				f.Held = w.held
				if broken := w.step(f); broken != "" {
					fail(at, e.name, broken)
				}
				if w.normalize(); w != last && !seen[w] {
					seen[w] = true
					worlds, origins = append(worlds, w), append(origins, origin{at, e.name})
				}
				last = w
			}
		}
	}

	t.Logf("%d worlds, by state: %v", len(worlds), states)
	if len(states) != int(Halted)+1 {
		t.Errorf("not all states were reached: %v", states)
	}
}
