package consumerlag

import (
	"maps"
	"sync"
	"time"

	"chronik/internal/base/api"
)

// A partition is overdue if its committed offset stands still for too long while it has lag. The time of a commit
// cannot show that, because clients commit the same offset again and again.
const (
	// minPatience and maxPatience are the limits of the time after which a partition is overdue. Between them, it is
	// twice the group's recent pause there, so that a slow consumer is not overdue.
	minPatience = api.StuckAfter
	maxPatience = 10 * time.Minute
)

type groupPartition struct {
	group, topic string
	partition    int32
}

// standstill is the past of a committed offset, which is -1 before the first commit.
type standstill struct {
	offset int64
	// still is the time for which the offset has had lag and has not moved.
	still time.Duration
	// pause is the length of the last standstill, or half of the pause before it if that is longer.
	pause time.Duration
	// lags is false if the last sample had no lag.
	lags bool
}

// next returns the standstill after a further sample.
func (s standstill) next(offset, lag int64) standstill {
	switch {
	case s.lags && offset != s.offset:
		s.still, s.pause = 0, max(min(s.still+api.HistoryStep, maxPatience/2), s.pause/2)
	case s.lags && lag > 0:
		s.still += api.HistoryStep
	default:
		s.still = 0
	}
	s.offset, s.lags = offset, lag > 0
	return s
}

func (s standstill) isOverdue() bool { return s.still >= max(minPatience, 2*s.pause) }

// standstills has the partitions that have lag or a long pause.
type standstills struct {
	mu sync.Mutex
	of map[groupPartition]*sampledStandstill
	// samples counts the calls of add.
	samples int
}

type sampledStandstill struct {
	standstill
	sample int
	// isReset: an operator sets the offset, so the time until it moves is no pause of the consumer.
	isReset bool
}

// committedLag is a committed offset with its lag.
type committedLag struct {
	groupPartition
	offset, lag int64
}

// add takes a sample of all committed offsets, and forgets the other partitions. It changes the map in place, because
// a new one would take half of the time of a sample.
func (all *standstills) add(lags []committedLag) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.of) == 0 {
		all.of = map[groupPartition]*sampledStandstill{} // frees the memory of a larger one
	}
	all.samples++
	for _, o := range lags {
		kept, s := all.of[o.groupPartition], standstill{}
		isReset := kept != nil && kept.isReset
		if kept != nil {
			s = kept.standstill
		}
		if isReset && o.offset != s.offset {
			s.still, isReset = 0, false
		}
		if s = s.next(o.offset, o.lag); !s.lags && 2*s.pause <= minPatience {
			continue
		}
		if kept == nil {
			kept = &sampledStandstill{}
			all.of[o.groupPartition] = kept
		}
		*kept = sampledStandstill{s, all.samples, isReset}
	}
	maps.DeleteFunc(all.of, func(_ groupPartition, s *sampledStandstill) bool { return s.sample != all.samples })
}

// NoteReset notes that an operator sets the offset of a group in a partition.
func (l *Lag) NoteReset(name, topic string, partition int32) {
	l.standstills.mu.Lock()
	defer l.standstills.mu.Unlock()
	if s := l.standstills.of[groupPartition{name, topic, partition}]; s != nil {
		s.isReset = true
	}
}

// get returns the standstill of a partition, if it has one.
func (all *standstills) get(key groupPartition) (standstill, bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if s := all.of[key]; s != nil {
		return s.standstill, true
	}
	return standstill{}, false
}

// adopt takes a standstill that another coordinator has seen.
func (all *standstills) adopt(key groupPartition, s standstill) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.of == nil {
		all.of = map[groupPartition]*sampledStandstill{}
	}
	all.of[key] = &sampledStandstill{standstill: s, sample: all.samples}
}
