package registry

import "chronik/internal/schema"

// This file notices that records were removed from the topic (rule G21). Compaction never moves the log start.

// LossText and LossAdvice describe lost schemas to an operator.
const (
	LossText = "records were removed from the topic " + Topic + ", so schemas may be lost, and the registry gives " +
		"no new ids"
	LossAdvice = "bring the schemas back with 'chronik schema import' if you have a copy. Then run 'chronik schema " +
		"takeover --highest-id N' with a number that no earlier id has exceeded"
)

var errLost = NotPermitted.Errorf("%s: %s", LossText, LossAdvice)

// acceptedLoss is a part of Chronik's own record.
type acceptedLoss struct {
	// Start is the log start up to which records may be missing. It is nil while the log is whole.
	Start *int64 `json:"start,omitempty"`
	// Floor is below each new id, in all contexts.
	Floor int32 `json:"floor,omitempty"`
}

// Lost reports whether this replica leads, and schemas may be lost.
func (r *Registry) Lost() bool {
	t := r.leadership()
	return t != nil && t.loaded.Load() && t.lost()
}

func (t *term) lost() bool {
	switch start, sum := t.log.LogStartOffset(), t.view.summary(); {
	case start == 0 || t.log.IsMirror():
		return false
	case sum.accepted.Start != nil:
		return start > *sum.accepted.Start
	default: // compaction may have moved the log start in the source of a mirror
		return !t.log.MirrorEnded() || !sum.used
	}
}

// accepted returns the value for the next own record, with which lost has the same result as now.
func (t *term) accepted() acceptedLoss {
	a, start := t.view.summary().accepted, t.log.LogStartOffset()
	if a.Start == nil && start > 0 {
		if t.lost() {
			start = 0
		}
		a.Start = &start
	}
	return a
}

// acceptLoss returns the own record after which all new ids are above highest.
func (t *term) acceptLoss(highest int32) change {
	sum, ids := t.view.summary(), t.view.highest()
	ids[schema.DefaultContext] = max(ids[schema.DefaultContext], highest) // for releases that know no floor
	for name, id := range ids {
		ids[name] = max(id, highest)
	}
	accepted := acceptedLoss{Start: new(t.log.LogStartOffset()), Floor: max(sum.accepted.Floor, highest)}
	return put(ownKey, ownValue{Topic: sum.owner, IDs: ids, acceptedLoss: accepted})
}
