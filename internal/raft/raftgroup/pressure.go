package raftgroup

import (
	"fmt"
	"time"

	"chronik/internal/base/ident"
)

// haltedLogMax is the size that a halted replica's log may have while the raftlog's need is urgent.
const haltedLogMax = 1 << 20

// patientRequests is the number of requests for one file that a nearly empty replica leaves to the others. When these
// have trimmed their logs, the raftlog relocates its few entries, which costs no sync of its own.
const patientRequests = 3

// onLogPressure takes a request of the raftlog: see Host.onLogPressure.
func (r *raftSide) onLogPressure(upTo ident.Index, urgent bool) {
	repeats := 0
	if r.pressure.upTo == upTo {
		repeats = r.pressure.repeats + 1
	}
	r.pressure = logPressure{until: time.Now().Add(pressureLasts), upTo: upTo, urgent: urgent, repeats: repeats}
	r.trim()
	if r.state == StateHalted {
		r.quarantineIfLogFull(urgent)
	}
	short := r.h.opt.ShortOfSpace
	hasTime := !urgent && repeats < patientRequests && (short == nil || !short())
	if hasTime && r.isOneOfManyEmpty() {
		return
	}
	if c := r.ckpt; urgent || upTo > 0 && (c == nil || c.index < upTo) {
		r.onApplyWorker(func(a *applySide) { a.checkpointNow(forLogPressure, nil) })
	}
}

// quarantineIfLogFull ends a halted replica whose log has grown large, when the raftlog needs
// room: its log is not trimmed above its last checkpoint. A failing disk halts many replicas at once, and together
// they must not fill the raftlog.
func (r *raftSide) quarantineIfLogFull(urgent bool) {
	most := r.h.opt.Policy.HoldBytes
	if urgent {
		most = min(most, haltedLogMax)
	}
	if r.view.Bytes() >= most {
		r.quarantine(fmt.Errorf("the log needs room: %w", r.reason))
	}
}
