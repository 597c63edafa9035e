package controller

import (
	"time"

	"chronik/internal/base/ident"
)

// Moves that begin together do the same work at the same time: leaders write checkpoints, and new replicas sync the
// received files. Meanwhile producers wait for the same disks and processors. So few moves begin together, and the
// mover rests before the next ones begin.
//
// The rest depends on how long the metadata group has taken to store the last beginning. Producers wait for the same
// steps: the syncs of a majority and the way between them. So moves become rare on a cluster that is busy with other
// work.
const (
	// startShare is the share of the moves under way that begin together: one in startShare.
	startShare = 4
	// restFactor is the length of a rest, as a multiple of that time. It is at least movePause, and at most restMost,
	// so that moves end on an overloaded cluster, too.
	restFactor = 20
	restMost   = time.Second
)

// beginNow returns those moves that begin now, of all that may begin. atOnce is how many may be under way.
func beginNow(may []ident.RaftGroupID, atOnce int) []ident.RaftGroupID {
	return may[:min(len(may), max(1, atOnce/startShare))]
}

// restAfter returns the rest after a beginning that was stored in the given time.
func restAfter(stored time.Duration) time.Duration {
	return min(max(restFactor*stored, movePause), restMost)
}

// While producers write, replacements begin at an even rate. It changes as in TCP: it grows step by step, and falls at
// once when producers wait longer than usual. The rates are in groups a second.
const (
	rateMost               = 5000
	rateFaster, rateSlower = 1.15, 0.6
	// waitsAllowed is the factor by which producers may wait longer than usual.
	waitsAllowed = 1.3
	// producersGoneAfter is the time without enough answers after which a node counts as one without producers.
	producersGoneAfter = 2 * time.Second
)

// replacePace leaves room for producers beside replacements. The bytes of snapshots have a pace of their own,
// snapshot.Yield. This one is for the work that each group costs, however small it is.
type replacePace struct {
	least float64 // the lowest rate
	rate  float64
	usual time.Duration // how long producers wait without replacements
	heard time.Time     // when producers were last seen
	next  time.Time     // when the next replacement may begin
}

// adapt takes the result of snapshot.Waits. working: replacements have begun lately.
func (p *replacePace) adapt(waits time.Duration, working bool) {
	if waits == 0 {
		return
	}
	switch {
	case time.Since(p.heard) >= producersGoneAfter && !working || p.usual == 0:
		p.usual, p.rate = waits, p.least
	case !working:
		// A short disturbance, such as the death of the node that will return, must not count as usual.
		p.usual = min(p.usual+(waits-p.usual)/8, p.usual*9/8, waits*5/4)
		p.rate = p.least
	case float64(waits) > waitsAllowed*float64(p.usual):
		p.usual += (waits - p.usual) / 256 // a new load becomes the usual one within minutes
		p.rate = max(p.rate*rateSlower, p.least)
	default:
		p.usual = min(p.usual, (3*p.usual+waits)/4)
		p.rate = min(p.rate*rateFaster, rateMost)
	}
	p.heard = time.Now()
}

// allows reports whether a replacement may begin now.
func (p *replacePace) allows() bool { return !time.Now().Before(p.next) }

// count records that one has begun.
func (p *replacePace) count() {
	if time.Since(p.heard) >= producersGoneAfter {
		return
	}
	if earliest := time.Now().Add(-3 * quickEvery); p.next.Before(earliest) {
		p.next = earliest
	}
	p.next = p.next.Add(time.Duration(float64(time.Second) / p.rate))
}
