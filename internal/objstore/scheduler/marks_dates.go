package scheduler

import (
	"context"
	"maps"
	"sync"
	"time"

	"chronik/internal/base/ident"
)

// This file keeps the dates of the marks. A copy of the store has all marks too, but other dates (rule H5).

const (
	// datesValid is the time for which a listing of the marks is reported, from its begin on.
	datesValid = marksEvery + 15*time.Second
	// dateKnownAfter is the time after which each reported listing has a new date. It allows for 30 s between the
	// reports of two nodes.
	dateKnownAfter = datesValid + 30*time.Second
)

// MarkDates has dates that the store gave to the marks. It is empty if the node has not listed them lately.
type MarkDates struct {
	// Seen has the dates in the node's last listing.
	Seen map[ident.NodeID]time.Time
	// Own is a date of the node's mark. Each node with the same store reports it in Seen, or a later one. It is zero
	// shortly after the start.
	Own time.Time
}

// markDates follows the listings of the marks.
type markDates struct {
	mu sync.Mutex
	// seen is the result of the listing that began at listed.
	seen   map[ident.NodeID]time.Time
	listed time.Time
	// changed is the time since which seen has the present date of the node's mark. known is an earlier date of it.
	changed, known time.Time
}

// list returns the date of each mark.
func (k *marks) list(ctx context.Context) (map[ident.NodeID]time.Time, error) {
	began := time.Now()
	seen, err := k.c.MarkDates(ctx)
	if err != nil {
		return nil, err
	}
	d := &k.dates
	d.mu.Lock()
	defer d.mu.Unlock()
	if began.Before(d.listed) {
		return seen, nil
	}
	if own := seen[k.node]; !own.Equal(d.seen[k.node]) {
		d.known, d.changed = d.own(k.node), time.Now()
		if own.Before(d.known) { // the mark is gone, or the store's clock has stepped back
			d.known = own
		}
	}
	d.seen, d.listed = seen, began
	return seen, nil
}

// own returns the newest date of the node's mark that the others must know. The caller holds mu.
func (d *markDates) own(node ident.NodeID) time.Time {
	if time.Since(d.changed) < dateKnownAfter {
		return d.known
	}
	return d.seen[node]
}

func (d *markDates) report(node ident.NodeID) MarkDates {
	d.mu.Lock()
	defer d.mu.Unlock()
	if time.Since(d.listed) > datesValid {
		return MarkDates{}
	}
	return MarkDates{Seen: maps.Clone(d.seen), Own: d.own(node)}
}
