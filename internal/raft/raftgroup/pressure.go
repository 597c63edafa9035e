package raftgroup

import (
	"time"

	"chronik/internal/base/ident"
)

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
		r.noteFullLog(urgent)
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
