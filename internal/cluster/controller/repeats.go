package controller

import (
	"maps"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
)

const (
	// The pause before a group's next replacement doubles from repeatFirst to repeatLongest. With many such groups it
	// grows further, to repeatEach for each of them. That bounds the rate for the whole node.
	repeatFirst   = time.Second
	repeatLongest = 30 * time.Second
	repeatEach    = 10 * time.Millisecond
)

// repeats slows down the replacements of replicas that are new themselves. On a broken disk each successor fails at
// once, and each request for another one is an entry of the metadata.
type repeats struct {
	mu    sync.Mutex
	last  map[ident.RaftGroupID]repeat
	swept time.Time
}

// repeat is a group's latest request for a replacement.
type repeat struct {
	replica ident.ReplicaID
	due     time.Time
	pause   time.Duration
}

// due returns when this node may ask for the replacement of a replica. A group's first request is due at once.
func (r *repeats) due(group ident.RaftGroupID, replica ident.ReplicaID) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	now, longest := time.Now(), max(repeatLongest, time.Duration(len(r.last))*repeatEach)
	if now.Sub(r.swept) >= repeatLongest {
		r.swept = now
		maps.DeleteFunc(r.last, func(_ ident.RaftGroupID, old repeat) bool { return now.Sub(old.due) > 2*longest })
	}
	before, again := r.last[group]
	if again && replica <= before.replica { // a successor has a higher id
		return before.due
	}
	next := repeat{replica: replica, due: now}
	if again {
		next.pause = task.NextBackoff(before.pause, repeatFirst, longest)
		next.due = now.Add(next.pause)
	}
	if r.last == nil {
		r.last = map[ident.RaftGroupID]repeat{}
	}
	r.last[group] = next
	return next.due
}
