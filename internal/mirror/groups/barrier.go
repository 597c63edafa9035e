package groups

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
)

// This file holds offsets of consumer groups until the other side has all records that were written before them
// (rule M35).

const (
	// maxReadings bounds the readings that wait at a barrier.
	maxReadings = 4
	// copyPause is the time that a copy gets for the records of a new reading. After that, the next round looks again.
	copyPause = 250 * time.Millisecond
	// HeldAlarmAfter is how long offsets may wait until that is a problem. It is the usual timeout of a transaction.
	HeldAlarmAfter = time.Minute
)

// direction is the copy for which offsets wait: fromSource or toSource.
type direction interface {
	// counts reports whether offsets wait for a topic.
	counts(*metadata.Mirroring) bool
	// ends returns the present ends of the partitions on the side that takes the writes. It leaves out unknown ones.
	ends(context.Context, []*metadata.Partition) map[ident.RaftGroupID]int64
	// has reports whether the other side has the records before an end, and the results of their transactions.
	has(p *link.PartitionReport, end int64) bool
	// describe names the copy of a partition for which offsets wait. p is nil if it has no leader here.
	describe(mp *metadata.Partition, p *link.PartitionReport) string
}

// reading has offsets, and the ends that the partitions have had after the offsets were read.
type reading[Offset any] struct {
	offsets    []Offset
	img        *metadata.Image
	partitions []*metadata.Partition
	ends       map[ident.RaftGroupID]int64
}

// Barrier holds readings until the copy has reached their ends. It keeps the oldest ones, so that offsets also advance
// if the copy is always behind. Only one goroutine at a time may call hold and release.
type Barrier[Offset any] struct {
	link      *link.Link
	direction direction
	readings  []reading[Offset]
	// fresh is true until release has looked at the newest reading.
	fresh bool

	mu    sync.Mutex
	waits link.Failure
}

// BarrierToSource returns a barrier for offsets that go to the source.
func BarrierToSource[Offset any](l *link.Link) *Barrier[Offset] {
	return &Barrier[Offset]{link: l, direction: toSource{l}}
}

// Hold takes all offsets that the other side lacks. They were read after img.
func (b *Barrier[Offset]) Hold(ctx context.Context, img *metadata.Image, offsets []Offset) {
	if len(offsets) == 0 {
		b.readings = nil
		return
	}
	r := reading[Offset]{offsets: offsets, img: img}
	for _, t := range img.MirroredTopics(b.link.Name) {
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

// Release returns the offsets of the newest reading that the copy has reached, and forgets the older ones.
func (b *Barrier[Offset]) Release(ctx context.Context) []Offset {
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
		b.waits = link.Failure{}
	}
	b.waits.Record(err)
	return offsets
}

// reached counts the readings up to the newest one that the copy has reached. The error is the obstacle of the next.
func (b *Barrier[Offset]) reached(ctx context.Context) (n int, next error) {
	var leaders link.Reports
	if slices.ContainsFunc(b.readings, func(r reading[Offset]) bool { return len(r.partitions) > 0 }) {
		leaders = b.link.Opt.Gather(ctx, b.link.Name, false)
	}
	img := b.link.Opt.Metadata.Image()
	b.readings = slices.DeleteFunc(b.readings, func(r reading[Offset]) bool {
		return slices.ContainsFunc(r.img.MirroredTopics(b.link.Name), func(old *metadata.Topic) bool {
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

func (b *Barrier[Offset]) obstacle(img *metadata.Image, r reading[Offset], leaders *link.Reports) error {
	for _, mp := range r.partitions {
		end, known := r.ends[mp.RaftGroup]
		p := leaders.ByGroup[mp.RaftGroup]
		has := known && p != nil && b.direction.has(p, end)
		if !has && b.direction.counts(img.Topic(mp.Topic).Mirroring) {
			return fmt.Errorf("the offsets of consumer groups wait for %s", b.direction.describe(mp, p))
		}
	}
	return nil
}

// Waiting returns why offsets wait, and since when none has passed.
func (b *Barrier[Offset]) Waiting() link.Failure {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waits
}

// fromSource is the direction of a mirror before the cutover.
type fromSource struct{ link *link.Link }

// counts leaves out first copies, which may take days, and copies that never go on. A failover names both.
func (fromSource) counts(c *metadata.Mirroring) bool { return c.Live() && !link.IsPartial(c) }

func (d fromSource) ends(ctx context.Context, partitions []*metadata.Partition) map[ident.RaftGroupID]int64 {
	ctx, cancel := context.WithTimeout(ctx, link.CheckTimeout)
	defer cancel()
	asks := make([]source.Ask, len(partitions))
	for i, mp := range partitions {
		asks[i] = source.Ask{Key: source.Key{Topic: mp.Topic, Partition: mp.Partition}, Epoch: -1}
	}
	answers, _ := source.Offsets(ctx, d.link.Src, asks, source.Latest) // each partition has its error
	ends := map[ident.RaftGroupID]int64{}
	for i, a := range answers {
		if a.Err == nil {
			ends[partitions[i].RaftGroup] = a.Offset
		}
	}
	return ends
}

// has does not trust a partition that has cut over, because a failover has aborted its open transactions.
func (fromSource) has(p *link.PartitionReport, end int64) bool {
	return !p.CutOver && p.Stable >= end
}

func (fromSource) describe(mp *metadata.Partition, p *link.PartitionReport) string {
	return "the copy of " + mp.Name() + delayOf(p)
}

// toSource is the direction of the rollbacks.
type toSource struct{ link *link.Link }

func (toSource) counts(c *metadata.Mirroring) bool { return link.MayCopyBack(c) }

func (d toSource) ends(ctx context.Context, partitions []*metadata.Partition) map[ident.RaftGroupID]int64 {
	leaders := d.link.Opt.GatherFor(ctx, link.ReportRequest{Mirror: d.link.Name, Confirm: true})
	ends := map[ident.RaftGroupID]int64{}
	for _, mp := range partitions {
		switch p := leaders.ByGroup[mp.RaftGroup]; {
		case p == nil:
		case !p.CutOver:
			ends[mp.RaftGroup] = 0 // all its records are from the source
		case p.RollbackCopy != nil:
			ends[mp.RaftGroup] = p.RollbackCopy.End
		}
	}
	return ends
}

// has also wants a look at the source's log that has found no late records. With those, the clients may work there.
func (toSource) has(p *link.PartitionReport, end int64) bool {
	if !p.CutOver {
		return end == 0
	}
	return p.RollbackCopy != nil && p.Checked != 0 && p.RollbackCopy.Reason == "" && p.RollbackCopy.CopiedTo >= end
}

func (toSource) describe(mp *metadata.Partition, p *link.PartitionReport) string {
	return "the rollback copy of " + mp.Name() + delayOf(p)
}

// delayOf returns the end of a sentence about a partition for which offsets wait.
func delayOf(p *link.PartitionReport) string {
	switch {
	case p == nil:
		return ", which has no leader here"
	case p.RollbackCopy != nil && p.RollbackCopy.Reason != "":
		return ", which has stopped"
	case p.OpenTransaction:
		return ", which has an open transaction"
	}
	return ", which may lack their output"
}
