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
