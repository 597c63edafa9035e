package check

import (
	"fmt"
	"maps"
	"sync"
)

// Offsets checks the committed offsets of a consumer group: after an offset was
// acknowledged or read once, a later read must not return less.
type Offsets struct {
	Group string

	mu    sync.Mutex
	floor map[int32]int64
}

// Acknowledged records that a commit of offset was acknowledged.
func (o *Offsets) Acknowledged(partition int32, offset int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.floor == nil {
		o.floor = map[int32]int64{}
	}
	o.floor[partition] = max(o.floor[partition], offset)
}

// Floor returns the least offset that a read which starts now may return.
func (o *Offsets) Floor() map[int32]int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.floor)
}

// Told checks the answer to a read that started when floor was taken. A missing offset counts as 0.
func (o *Offsets) Told(floor, answer map[int32]int64) []Violation {
	r := &report{place: "group " + o.Group}
	for p, least := range floor {
		if answer[p] < least {
			r.add(Backward, "partition %d: committed %d, was %d before", p, answer[p], least)
		}
	}
	for p, at := range answer {
		o.Acknowledged(p, at)
	}
	return r.done()
}

// Reached reports whether everything up to ends is committed.
func (o *Offsets) Reached(ends map[int32]int64) error {
	floor := o.Floor()
	for p, end := range ends {
		if floor[p] != end {
			return fmt.Errorf("partition %d: committed %d of %d", p, floor[p], end)
		}
	}
	return nil
}
