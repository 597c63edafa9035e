package demotion

import (
	"math"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/raft/raftgroup"
)

const (
	// Trouble counts after this many reports in a row. Meanwhile the other nodes report whether they have it, too. And
	// a process that stood still sees its writes end.
	confirmStall, confirmSlow, confirmExcused = 2, 6, 25
	// symptomLasts is how long a symptom counts after it was last seen.
	symptomLasts = 3 * time.Second
	// The time without trouble after which a node leads again (rule U5).
	firstWait, longestWait = 30 * time.Second, 32 * time.Minute
	// forgetAfter is how long a node must lead until new trouble is no relapse.
	forgetAfter = time.Hour
)

// probation is the time without trouble that a node needs before it leads again (rule U5).
type probation struct {
	// troubleAt is when the wait last began anew.
	troubleAt   time.Time
	wait        time.Duration
	recoveredAt time.Time
}

// begin sets the wait for new trouble. It doubles after a relapse.
func (p *probation) begin() {
	if time.Since(p.recoveredAt) >= forgetAfter {
		p.wait = 0
	}
	p.wait = task.NextBackoff(p.wait, firstWait, longestWait)
}

// left returns the rest of the wait. It is not positive if the wait is over.
func (p *probation) left() time.Duration { return p.wait - time.Since(p.troubleAt) }

// history turns the findings of single moments into a steady judgement.
type history struct {
	probation
	// These count the findings in a row that were degraded, worse than slow, and notable.
	degradedRun, severeRun, notableRun int
	last                               finding

	// degraded is the last finding that has counted, and degradedAt is its time. degraded is zero after the node has
	// recovered.
	degraded   finding
	degradedAt time.Time
	// beganAt is when the present cause first counted.
	beganAt time.Time
}

func countIf(run *int, goesOn bool) {
	if goesOn {
		*run++
	} else {
		*run = 0
	}
}

// add takes the present finding.
func (h *history) add(f finding) {
	now, wasDegraded := time.Now(), h.degraded.cause != ""
	// Trouble that has counted goes on while nodes are away or rejoin. A stall does so whatever happens to them.
	same := f.cause == h.degraded.cause && now.Sub(h.degradedAt) < symptomLasts
	goesOn := same && (f.fitness == raftgroup.Stalled || f.excuse == api.KeptWithoutComparison || f.byRejoin)
	degraded := (f.cause != "" && f.excuse == "") || goesOn
	h.last = f
	countIf(&h.degradedRun, degraded)
	countIf(&h.severeRun, degraded && f.fitness > raftgroup.Slow)
	countIf(&h.notableRun, f.notable)
	// A node may still have its fault while it catches up and is busy, or while another one is away.
	if degraded || f.excuse == api.KeptBusy || f.excuse == api.KeptWithoutComparison {
		h.troubleAt = now
	}
	switch confirmed := h.severeRun >= confirmStall || h.degradedRun >= confirmSlow; {
	case confirmed && !wasDegraded:
		h.begin()
		h.degraded, h.degradedAt, h.beganAt = f, now, now
	case confirmed && f.fitness >= h.claim():
		if !same {
			h.beganAt = now
		}
		h.degraded, h.degradedAt = f, now
	case wasDegraded && h.left() <= 0:
		h.endWait()
	}
}

func (h *history) endWait() { h.degraded, h.recoveredAt = finding{}, time.Now() }

// standStill takes the place of add while a degraded node hears no other. It cannot know whether its trouble has ended.
func (h *history) standStill() {
	if h.claim() > raftgroup.Recovering {
		h.degradedAt = time.Now()
	}
	h.troubleAt = time.Now()
}

func (h *history) claim() raftgroup.Fitness {
	switch {
	case h.degraded.cause == "":
		return raftgroup.Fit
	case time.Since(h.degradedAt) >= symptomLasts:
		return raftgroup.Recovering
	}
	return h.degraded.fitness
}

// degradation returns what operators are told, or nil.
func (h *history) degradation() *api.Degradation {
	switch claim := h.claim(); {
	case claim == raftgroup.Recovering:
		left := math.Ceil(h.left().Seconds())
		return &api.Degradation{Cause: h.degraded.cause, Text: h.degraded.text, RecoverySeconds: max(1, int(left))}
	case claim != raftgroup.Fit:
		return &api.Degradation{Cause: h.degraded.cause, Text: h.degraded.text, Since: api.OnsetAt(h.beganAt)}
	case h.notableRun >= confirmExcused && h.last.excuse != "":
		return &api.Degradation{Cause: h.last.cause, Text: h.last.text, KeptBecause: h.last.excuse}
	}
	return nil
}
