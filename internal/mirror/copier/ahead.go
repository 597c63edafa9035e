package copier

import (
	"context"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
)

// This file answers consumers that come from the source, and may be ahead of the mirrored partition (rule M8).

// promises has the leaderships in which a consumer was allowed to stay ahead of the mirrored partition.
type promises struct {
	mu sync.Mutex
	of map[ident.RaftGroupID]promise
}

type promise struct {
	term         int32
	made, closed bool
}

// update changes the entry of a leadership and returns it.
func (p *promises) update(group ident.RaftGroupID, term int32, change func(*promise)) promise {
	p.mu.Lock()
	defer p.mu.Unlock()
	one := p.of[group]
	if one.term > term {
		return promise{made: true, closed: true} // the leadership is over
	}
	if one.term < term {
		one = promise{term: term}
	}
	change(&one)
	if p.of == nil {
		p.of = map[ident.RaftGroupID]promise{}
	}
	p.of[group] = one
	return one
}

// make notes a promise. It returns false if the mirror is about to end.
func (p *promises) make(group ident.RaftGroupID, term int32) bool {
	return !p.update(group, term, func(one *promise) { one.made = one.made || !one.closed }).closed
}

// close allows no further promise in a leadership. It reports whether one was made.
func (p *promises) close(group ident.RaftGroupID, term int32) bool {
	return p.update(group, term, func(one *promise) { one.closed = true }).made
}

// Prune forgets the groups that do not exist any more.
func (n *Node) Prune(img *metadata.Image) {
	p := &n.promises
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.of, func(group ident.RaftGroupID, _ promise) bool {
		return img.Deleted(group)
	})
}

// promise reports whether a consumer of a partition may stay ahead of the mirrored partition, and returns the mirror's
// copier.
func (n *Node) promise(mp *metadata.Partition) (*Copier, bool) {
	if mp == nil {
		return nil, false
	}
	t, p := n.opt.Metadata.Image().Topic(mp.Topic), n.opt.Partitions.Get(mp.RaftGroup)
	if t == nil || p == nil || !t.Mirroring.Live() {
		return nil, false
	}
	_, term := p.Leader()
	return n.copier(t.Mirroring.Mirror), n.promises.make(mp.RaftGroup, term)
}

// maxAheadOffsets bounds the offsets of a partition about which the source is asked.
const maxAheadOffsets = 64

// aheadOffsets has the offsets beyond the source's known end that consumers ask for.
type aheadOffsets struct {
	// since has the time of the first question for each offset. open is true if one is newer than the last answer.
	since map[int64]time.Time
	open  bool
	// end is the source's end, as of a moment after at.
	end int64
	at  time.Time
}

// refuted reports whether the source has ended below the offset at a time after the first question for it.
func (d *aheadOffsets) refuted(offset int64) bool {
	since, ok := d.since[offset]
	if ok && !d.at.Before(since) {
		delete(d.since, offset)
		return offset > d.end
	}
	if d.since == nil || len(d.since) >= maxAheadOffsets {
		d.since = map[int64]time.Time{}
	}
	if !ok {
		d.since[offset] = time.Now()
	}
	d.open = true
	return false
}

func (d *aheadOffsets) decide(end int64, at time.Time) { d.end, d.at, d.open = end, at, false }

// Ahead reports whether a consumer may wait at an offset beyond the mirrored partition. It may, until the source has
// answered that its own log ends before. Ahead does not wait for that answer: the consumer asks again.
func (n *Node) Ahead(mp *metadata.Partition, offset int64) (bool, error) {
	c, ok := n.promise(mp)
	if !ok {
		return false, partition.ErrNotLeader // the mirror ends in a moment
	}
	if c == nil {
		return true, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.partitions[mp.RaftGroup]
	if f == nil || offset <= f.end {
		return true, nil
	}
	// An old answer of the source was one for another consumer.
	return !f.ahead.refuted(offset) || time.Since(latest(f.heardAt, f.ahead.at)) > link.CaughtUpWithin, nil
}

const (
	// epochTimeout limits the time for which a consumer waits for the source's answer about an epoch.
	epochTimeout = 2 * time.Second
	// notEnded is the end of an epoch about which the source cannot be asked. No consumer goes back because of it.
	notEnded = math.MaxInt64 / 2
)

// EpochEnds replaces the ends of epochs that have not ended in the mirrored partition by those in the source.
func (n *Node) EpochEnds(ctx context.Context, all []*partition.EpochEnd) {
	byCopier := map[*Copier][]*partition.EpochEnd{}
	for _, e := range all {
		c, ok := n.promise(n.opt.Metadata.Image().Partition(e.RaftGroup))
		if !ok {
			e.Err = kerr.NotLeaderForPartition
			continue
		}
		e.Epoch, e.End = e.Asked, notEnded
		if c != nil {
			byCopier[c] = append(byCopier[c], e)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, epochTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for c, ends := range byCopier {
		asking.Go(func() { c.askEpochs(ctx, ends) })
	}
	asking.Wait()
}

// askEpochs asks the source about those mirrored partitions that get answers from it.
func (c *Copier) askEpochs(ctx context.Context, all []*partition.EpochEnd) {
	var asks []source.Ask
	var epochs []int32
	var of []*partition.EpochEnd
	c.mu.Lock()
	for _, e := range all {
		if f := c.partitions[e.RaftGroup]; f != nil && f.fetcher != nil && f.fetcher.failure.Err() == nil && f.sameLog {
			asks, epochs, of = append(asks, f.ask()), append(epochs, e.Asked), append(of, e)
		}
	}
	c.mu.Unlock()
	if len(asks) == 0 {
		return
	}
	ends, _ := source.EpochEnds(ctx, c.link.Src, asks, epochs) // each partition has its error
	for i, end := range ends {
		if end.Err == nil && end.Epoch >= 0 && end.Offset >= 0 {
			of[i].Epoch, of[i].End = end.Epoch, end.Offset
		}
	}
}

// Abandon ends the mirror of a partition without asking the source. If a consumer may be ahead of the mirrored topic, a
// new term comes first: then clients compare their positions again (rule M8).
func (n *Node) Abandon(ctx context.Context, p replicas.LedPartition, term int32) error {
	if !n.promises.close(p.RaftGroup, term) {
		return p.AbandonMirror(ctx, term)
	}
	if r := n.opt.Host.Replica(p.RaftGroup); r != nil {
		r.NextTerm()
	}
	return nil
}
