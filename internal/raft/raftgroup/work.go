package raftgroup

// Work is a step that the host is about to do. See Options.OnWork.
type Work struct {
	Kind WorkKind
	// Priority is that of the replica's Spec.
	Priority bool
	// Messages come from peers. Events are all else that waits for the replica, such as proposals and finished writes.
	Ticks, Messages, Events int
}

// WorkKind says which goroutine does a step.
type WorkKind uint8

// Kinds of work.
const (
	WorkTicker WorkKind = iota // the host's ticker has woken
	WorkPass                   // a replica has its turn on a raft worker
	WorkApply                  // a replica has its turn on an apply worker
)
