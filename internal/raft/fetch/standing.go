package fetch

import (
	"errors"
	"slices"
	"time"
)

// This file decides what the answers of a copy mean, and in which order a job asks its copies. It has no I/O, no clock
// and no lock.

// Errors of reads. After any other one, the copy counts as silent.
var (
	// ErrAbsent means that a copy is sure that it lacks the bytes.
	ErrAbsent = errors.New("the bytes are not there")
	// ErrRefused means that a copy has answered with an error. It may have the bytes, and may send others.
	ErrRefused = errors.New("source refused")
	// ErrWrongBytes means that a copy has sent bytes that fail their hash or their check.
	ErrWrongBytes = errors.New("the source has sent wrong bytes")
	// ErrNotConnected is the failure of a node that was not asked.
	ErrNotConnected = errors.New("not connected")
)

// rest is how long a silent copy is left alone. Without it, each of thousands of files would wait for its timeout.
const rest = 30 * time.Second

// Standing is what a copy has shown during one job.
type Standing struct {
	// Lacks: it was sure that it lacks some bytes.
	Lacks bool
	// Err is its last failure. Such a copy may have the bytes that the job has not got.
	Err error
	// Silent: one of its failures was no answer at all. Wrong: one was wrong bytes.
	Silent, Wrong bool

	restsUntil time.Time
}

// note takes the failure of a read or of a check.
func (s *Standing) note(err error, now time.Time) {
	switch {
	case errors.Is(err, ErrAbsent):
		s.Lacks = true
		return
	case errors.Is(err, ErrWrongBytes):
		s.Wrong = true // its corruption may lie only in these bytes
	case isSilence(err):
		s.Silent, s.restsUntil = true, now.Add(rest)
	}
	s.Err = err
}

func isSilence(err error) bool {
	return !errors.Is(err, ErrAbsent) && !errors.Is(err, ErrRefused) && !errors.Is(err, ErrWrongBytes)
}

// place is a kind of copy. Jobs ask them in this order.
type place uint8

const (
	// confirmedBackup costs the other nodes next to nothing.
	confirmedBackup place = iota
	// thisDisk has the replicas that this node had before.
	thisDisk
	otherNode
	// anyBackup has bytes that no replica can confirm. So it never comes before one, whatever that has done.
	anyBackup
)

// candidate has all that decides the place of a copy in the order.
type candidate struct {
	Standing
	place place
	// silentElsewhere: it has not answered another job a moment ago.
	silentElsewhere bool
	// These describe a node, as in Peer. far: it is in another rack.
	incomplete, degraded, far, busy, leads bool
}

// cost is low for a copy that is asked early. Each reason outweighs all later ones.
func (c *candidate) cost() (n int) {
	for _, worse := range []bool{
		c.place == anyBackup,
		c.Silent || c.Wrong || c.silentElsewhere,
		c.place == otherNode,
		c.place == thisDisk,
		c.incomplete, // it may have the file all the same
		c.degraded,
		c.far,   // clouds charge for the bytes between their zones
		c.busy,  // when a whole node returns, each of its partitions is then read from one disk only
		c.leads, // it also serves the clients
	} {
		if n *= 2; worse {
			n++
		}
	}
	return n
}

// order returns the indexes of the copies that may be asked now, the best first.
func order(all []candidate, now time.Time) (best []int) {
	for i := range all {
		if !now.Before(all[i].restsUntil) {
			best = append(best, i)
		}
	}
	slices.SortStableFunc(best, func(a, b int) int { return all[a].cost() - all[b].cost() })
	return best
}
