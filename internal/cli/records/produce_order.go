package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/client/records"
)

// The console and 'consume --newest-first' export the newest record first. Sent in that order, each key of a compacted
// topic would keep its oldest value. The first two records of the same partition show the order of an export.

const (
	// orderWait is how long the first records of a pipe wait for one that shows the order.
	orderWait = 2 * time.Second
	// maxHeldBytes limits the memory for an input that is sent backwards. heldOverhead is that of an empty record.
	maxHeldBytes = 1 << 30
	heldOverhead = 200
)

const oldestFirstHint = "'tac' reverses the lines of a file, and 'chronik consume --from-beginning --exit-at-end' " +
	"exports the oldest record first. Objects without the field offset are sent in their order"

type orderState int

const (
	// undecided: the records are held until the order is known.
	undecided orderState = iota
	// presumed: the order is not known, and the records are sent as they come.
	presumed
	// asGiven: the records are sent as they come.
	asGiven
	// newestFirst: the records are held until the end of the input.
	newestFirst
)

// lineRecord is a record with the number of its line.
type lineRecord struct {
	line int64
	*kgo.Record
	// from is nil unless the line is from an export.
	from *records.Origin
}

// inputOrder puts the records of an export into the order of their originals.
type inputOrder struct {
	// live: the input may pause for any time.
	live  bool
	state orderState
	// last has the offset of the latest line of each partition. The Offset of its keys is 0.
	last      map[records.Origin]int64
	held      []lineRecord
	heldBytes int
	// timeout is the end of orderWait, or nil.
	timeout <-chan time.Time
}

// add takes the next record of the input, and returns those that can be sent now. It is not needed in the state
// asGiven.
func (o *inputOrder) add(r lineRecord) ([]lineRecord, error) {
	seen, falls := o.compare(r.from)
	keepsOrder := r.from == nil || (seen && !falls)
	switch {
	case keepsOrder && o.state == newestFirst:
		return nil, hint.With(errors.New("the input begins with the newest record first, but this one does not "+
			"continue that order"), "send each export by itself. "+oldestFirstHint)
	case keepsOrder:
		ready := append(o.giveUp(), r)
		o.state, o.last = asGiven, nil
		return ready, nil
	case falls && o.state == presumed:
		return nil, hint.With(errors.New("the input has the newest record first, but its first records have been sent "+
			"already, because it paused"), "save it as a file, and send all of that with --file")
	case o.state == presumed:
		return []lineRecord{r}, nil
	case falls:
		o.state, o.timeout = newestFirst, nil
	case o.live && len(o.held) == 0:
		o.timeout = time.After(orderWait)
	}

	o.held = append(o.held, r)
	o.heldBytes += heldOverhead + maxWireSize(r.Record)
	if o.heldBytes > maxHeldBytes {
		o.state = newestFirst // so that none of them is sent
		return nil, hint.With(fmt.Errorf("the input may have the newest record first, and reversing it takes more "+
			"than %d MiB", maxHeldBytes>>20), oldestFirstHint)
	}
	return nil, nil
}

// compare reports whether an earlier line is from the same partition, and whether the offset is below that line's.
func (o *inputOrder) compare(from *records.Origin) (seen, falls bool) {
	if from == nil {
		return false, false
	}
	if o.last == nil {
		o.last = map[records.Origin]int64{}
	}
	partition := records.Origin{Topic: from.Topic, Partition: from.Partition}
	before, seen := o.last[partition]
	o.last[partition] = from.Offset
	return seen, seen && from.Offset < before
}

// giveUp ends the wait for the order, and returns the records that have waited.
func (o *inputOrder) giveUp() (ready []lineRecord) {
	if o.state == undecided {
		ready, o.held = o.held, nil
		o.state, o.timeout = presumed, nil
	}
	return ready
}

func (p *producing) sendLine(ctx context.Context, r lineRecord) error {
	if p.to.compacted && !p.fields.keepPartitions {
		if err := p.origins.check(r); err != nil {
			return fmt.Errorf("line %d: %w", r.line, err)
		}
	}
	return p.send(ctx, r.line, r.Record)
}

// sendInOrder sends records, up to the first failure.
func (p *producing) sendInOrder(ctx context.Context, ready []lineRecord) error {
	for _, r := range ready {
		if err := p.sendLine(ctx, r); err != nil || p.failure.Load() != nil {
			return err
		}
	}
	return nil
}

// sendHeld sends the records that have waited for the end of the input.
func (p *producing) sendHeld(ctx context.Context, interrupt <-chan struct{}) error {
	if p.order.state == newestFirst {
		slices.Reverse(p.order.held)
	}
	for some := range slices.Chunk(p.order.held, 1024) {
		select {
		case <-interrupt:
			return ui.ErrInterrupted
		default:
		}
		if err := p.sendInOrder(ctx, some); err != nil || p.failure.Load() != nil {
			return err
		}
	}
	return nil
}
