package raftgroup

import (
	"fmt"
	"time"

	"chronik/internal/base/ident"
)

// haltedLogMax is the size that a halted replica's log may have while the raftlog's need is urgent.
const haltedLogMax = 1 << 20

// onLogPressure takes a request of the raftlog: see Host.onLogPressure.
func (r *raftSide) onLogPressure(upTo ident.Index, urgent bool) {
	r.pressure = logPressure{until: time.Now().Add(pressureLasts), upTo: upTo, urgent: urgent}
	r.trim()
	if r.state == StateHalted {
		r.quarantineIfLogFull(urgent)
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
