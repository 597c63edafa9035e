// Package pending keeps the requests of one replica that wait for their outcome: Proposals and Reads.
//
// Each request is answered exactly once: with its result, at its deadline, or when the leadership or the replica ends.
// It is removed before it is answered, and no lock is held meanwhile. The package has no goroutine and no timer. The
// replica says what was applied, and what time it is.
package pending

import "errors"

// Errors that Proposals and Reads find by themselves.
var (
	// ErrNotLeader: the request needs a leader, and this replica is none or knows none.
	ErrNotLeader = errors.New("not the leader")
	// ErrTimeout: the deadline passed before the entry was applied.
	ErrTimeout = errors.New("deadline passed, the outcome is unknown")
	// ErrNotEnoughReplicasAfterAppend: applied, but not on MinReplicas voters in time.
	ErrNotEnoughReplicasAfterAppend = errors.New("applied, but on too few replicas before the deadline")
)
