package mirror

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

// This file holds offsets of consumer groups until the other side has all records that were written before them
// (rule M35).

const (
	// maxReadings bounds the readings that wait at a barrier.
	maxReadings = 4
	// copyPause is the time that a copy gets for the records of a new reading. After that, the next round looks again.
	copyPause = 250 * time.Millisecond
	// heldAlarmAfter is how long offsets may wait until that is a problem. It is the usual timeout of a transaction.
	heldAlarmAfter = time.Minute
)

// direction is the copy for which offsets wait: fromSource or toSource.
type direction interface {
	// counts reports whether offsets wait for a topic.
	counts(*metadata.Mirroring) bool
	// ends returns the present ends of the partitions on the side that takes the writes. It leaves out unknown ones.
	ends(context.Context, []*metadata.Partition) map[ident.RaftGroupID]int64
	// has reports whether the other side has the records before an end, and the results of their transactions.
	has(p *partitionReport, end int64) bool
	// describe names the copy of a partition for which offsets wait. p is nil if it has no leader here.
	describe(mp *metadata.Partition, p *partitionReport) string
}

// reading has offsets, and the ends that the partitions have had after the offsets were read.
type reading[Offset any] struct {
	offsets    []Offset
	img        *metadata.Image
	partitions []*metadata.Partition
	ends       map[ident.RaftGroupID]int64
}

// barrier holds readings until the copy has reached their ends. It keeps the oldest ones, so that offsets also advance
// if the copy is always behind. Only one goroutine at a time may call hold and release.
type barrier[Offset any] struct {
	link      *link
	direction direction
	readings  []reading[Offset]
	// fresh is true until release has looked at the newest reading.
	fresh bool

	mu    sync.Mutex
	waits failure
}

// hold takes all offsets that the other side lacks. They were read after img.
func (b *barrier[Offset]) hold(ctx context.Context, img *metadata.Image, offsets []Offset) {
	if len(offsets) == 0 {
		b.readings = nil
		return
	}
	r := reading[Offset]{offsets: offsets, img: img}
	for _, t := range img.MirroredTopics(b.link.name) {
		if b.direction.counts(t.Mirroring) {
			r.partitions = append(r.partitions, t.Partitions...)
		}
	}
	if len(r.partitions) > 0 {
		r.ends = b.direction.ends(ctx, r.partitions)
	}
	b.readings = slices.DeleteFunc(b.readings, func(r reading[Offset]) bool { return len(r.ends) < len(r.partitions) })
	b.readings = append(b.readings[:min(len(b.readings), maxReadings-1)], r)
	b.fresh = true
}

// release returns the offsets of the newest reading that the copy has reached, and forgets the older ones.
func (b *barrier[Offset]) release(ctx context.Context) []Offset {
	reached, err := b.reached(ctx)
	if err != nil && b.fresh && task.Sleep(ctx, copyPause) {
		reached, err = b.reached(ctx)
	}
	b.fresh = false
	b.mu.Lock()
	defer b.mu.Unlock()
	var offsets []Offset
	if reached > 0 {
		offsets = b.readings[reached-1].offsets
		b.readings = slices.Delete(b.readings, 0, reached)
		b.waits = failure{}
	}
	b.waits.set(err)
	return offsets
}

// reached counts the readings up to the newest one that the copy has reached. The error is the obstacle of the next.
func (b *barrier[Offset]) reached(ctx context.Context) (n int, next error) {
	var leaders reports
	if slices.ContainsFunc(b.readings, func(r reading[Offset]) bool { return len(r.partitions) > 0 }) {
		leaders = b.link.groups.operator.gather(ctx, b.link.name, false)
	}
	img := b.link.opt.Metadata.Image()
	b.readings = slices.DeleteFunc(b.readings, func(r reading[Offset]) bool {
		return slices.ContainsFunc(r.img.MirroredTopics(b.link.name), func(old *metadata.Topic) bool {
			now := img.Topic(old.Name)
			return now == nil || now.Mirroring == nil || now.CreatedAt != old.CreatedAt // rule M26
		})
	})
	for n = len(b.readings); n > 0; n-- {
		err := b.obstacle(img, b.readings[n-1], &leaders)
		if err == nil {
			break
		}
		next = err
	}
	return n, next
}

func (b *barrier[Offset]) obstacle(img *metadata.Image, r reading[Offset], leaders *reports) error {
	for _, mp := range r.partitions {
		end, known := r.ends[mp.RaftGroup]
		p := leaders.byGroup[mp.RaftGroup]
		has := known && p != nil && b.direction.has(p, end)
		if !has && b.direction.counts(img.Topic(mp.Topic).Mirroring) {
			return fmt.Errorf("the offsets of consumer groups wait for %s", b.direction.describe(mp, p))
		}
	}
	return nil
}

// waiting returns why offsets wait, and since when none has passed.
func (b *barrier[Offset]) waiting() failure {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waits
}

// problems has the reason why offsets wait, if none has passed for some time.
func (b *barrier[Offset]) problems(after time.Duration) []string {
	if f := b.waiting(); f.lasts(after) {
		return []string{f.err.Error()}
	}
	return nil
}

// fromSource is the direction of a mirror before the cutover.
type fromSource struct{ link *link }

// counts leaves out first copies, which may take days, and copies that never go on. A failover names both.
func (fromSource) counts(c *metadata.Mirroring) bool { return c.Live() && !isPartial(c) }

// isPartial reports whether the copy of a topic has never caught up, or never will again.
func isPartial(c *metadata.Mirroring) bool {
	return !c.Complete || slices.Contains([]string{deleted, replaced, diverged}, c.Stopped.Reason)
}

func (d fromSource) ends(ctx context.Context, partitions []*metadata.Partition) map[ident.RaftGroupID]int64 {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	asks := make([]source.Ask, len(partitions))
	for i, mp := range partitions {
		asks[i] = source.Ask{Key: source.Key{Topic: mp.Topic, Partition: mp.Partition}, Epoch: -1}
	}
	answers, _ := source.Offsets(ctx, d.link.src, asks, source.Latest) // each partition has its error
	ends := map[ident.RaftGroupID]int64{}
	for i, a := range answers {
		if a.Err == nil {
			ends[partitions[i].RaftGroup] = a.Offset
		}
	}
	return ends
}

// has does not trust a partition that has cut over, because a failover has aborted its open transactions.
func (fromSource) has(p *partitionReport, end int64) bool {
	if p.Stable == nil {
		return !p.CutOver && !p.OpenTransaction && p.End >= end
	}
	return !p.CutOver && *p.Stable >= end
}

func (fromSource) describe(mp *metadata.Partition, p *partitionReport) string {
	return "the copy of " + mp.Name() + delayOf(p)
}

// toSource is the direction of the ways back.
type toSource struct{ link *link }

// counts includes a topic that is about to get a way back, because its leaders may have newer metadata.
func (toSource) counts(c *metadata.Mirroring) bool { return c.CopiesBack() || c.Promotion.KeepMs > 0 }

func (d toSource) ends(ctx context.Context, partitions []*metadata.Partition) map[ident.RaftGroupID]int64 {
	leaders := d.link.groups.operator.gatherFor(ctx, reportRequest{Mirror: d.link.name, Confirm: true})
	ends := map[ident.RaftGroupID]int64{}
	for _, mp := range partitions {
		switch p := leaders.byGroup[mp.RaftGroup]; {
		case p == nil:
		case !p.CutOver:
			ends[mp.RaftGroup] = 0 // all its records are from the source
		case p.WayBack != nil:
			ends[mp.RaftGroup] = p.WayBack.End
		}
	}
	return ends
}

// has also wants a look at the source's log that has found no late records. With those, the clients may work there.
func (toSource) has(p *partitionReport, end int64) bool {
	if !p.CutOver {
		return end == 0
	}
	return p.WayBack != nil && p.Checked != 0 && p.WayBack.Reason == "" && p.WayBack.CopiedTo >= end
}

func (toSource) describe(mp *metadata.Partition, p *partitionReport) string {
	return "the way back of " + mp.Name() + delayOf(p)
}

// delayOf returns the end of a sentence about a partition for which offsets wait.
func delayOf(p *partitionReport) string {
	switch {
	case p == nil:
		return ", which has no leader here"
	case p.WayBack != nil && p.WayBack.Reason != "":
		return ", which has stopped"
	case p.OpenTransaction:
		return ", which has an open transaction"
	}
	return ", which may lack their output"
}

// confirmsAtOnce is the number of partitions that ask their followers at the same time.
const confirmsAtOnce = 256

// confirmLeaders returns the partitions with a way back that this node certainly leads. They have applied all records
// that were acknowledged before the call.
func (l *link) confirmLeaders(ctx context.Context) map[ident.RaftGroupID]bool {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout/2)
	defer cancel()
	var led []*fetchedPartition
	l.mu.Lock()
	for _, f := range l.partitions {
		if (toSource{}).counts(f.topic.Mirroring) {
			led = append(led, f)
		}
	}
	l.mu.Unlock()
	errs := make([]error, len(led))
	_ = task.Each(len(led), confirmsAtOnce, func(i int) error {
		errs[i] = led[i].p.ReadIndex(ctx)
		return nil
	})
	confirmed := map[ident.RaftGroupID]bool{}
	for i, f := range led {
		confirmed[f.mp.RaftGroup] = errs[i] == nil
	}
	return confirmed
}
