package flow

import (
	"container/list"
	"sync"

	"chronik/internal/raft/raftgroup/raftwire"
)

// quota is a number of bytes that all replicas of a node share. Those that find none left wait in line for a turn.
// Whoever finds one free byte may take a whole entry, so that the largest entry passes the smallest quota.
type quota struct {
	mu          sync.Mutex
	limit, used int64
	// promised is about what the replicas will take that were called and have not had their turn yet.
	promised int64
	line     list.List // of claim
}

// claim is a replica's place in the line of a quota.
type claim struct {
	replica Replica
	// need is an estimate. It only decides how many replicas are called at once.
	need int64
	// turn runs on the raft worker, unless the replica has ended.
	turn func(o *raftwire.Outbox)
}

// free returns the bytes that a replica may take, in its turn or without one. The result may be negative.
func (q *quota) free(inTurn bool) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if inTurn {
		return q.limit - q.used
	}
	return q.limit - q.used - q.promised // not positive while anybody waits
}

// add takes n bytes, or gives them back if n is negative. It returns the bytes in use.
func (q *quota) add(n int64) int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.used += n
	q.giveTurnsLocked()
	return q.used
}

func (q *quota) setLimit(limit int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.limit = limit
	q.giveTurnsLocked()
}

// enqueue puts a claim at the end of the line, or at its head.
func (q *quota) enqueue(c claim, first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if first {
		q.line.PushFront(c)
	} else {
		q.line.PushBack(c)
	}
	q.giveTurnsLocked()
}

// giveTurnsLocked gives turns while bytes are free.
func (q *quota) giveTurnsLocked() {
	for q.line.Len() > 0 && q.used+q.promised < q.limit {
		c := q.line.Remove(q.line.Front()).(claim)
		q.promised += c.need

		c.replica.RunOnWorker(func(o *raftwire.Outbox) {
			if !c.replica.Ended() {
				c.turn(o)
			}
			q.endPromise(c.need)
		})
	}
}

func (q *quota) endPromise(n int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.promised = max(q.promised-n, 0)
	q.giveTurnsLocked()
}

// tick ends all promises. So a worker that is stuck, or a replica that has panicked, keeps no bytes from the others.
func (q *quota) tick() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.promised = 0
	q.giveTurnsLocked()
}

// state returns the bytes in use and the length of the line.
func (q *quota) state() (used int64, waiting int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.used, q.line.Len()
}
