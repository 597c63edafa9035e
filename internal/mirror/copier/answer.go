package copier

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
)

// This file checks the source's answers for a partition, and proposes them.

// watermarks has the ends of the source's log, and the times at which the mirrored partition has reached them.
type watermarks struct {
	start, end int64 // -1: unknown
	heardAt    time.Time
	// outOfRange: the source has refused the offset of the last fetch.
	outOfRange bool
	// reachedAt is the last time whose records are all proposed. goal is the source's end at the later time goalAt.
	reachedAt, goalAt time.Time
	goal              int64
	// emptyAt is the last time at which the mirrored partition had no records from the source's log start on.
	emptyAt time.Time
	rate    meter // of offsets
}

func (m *watermarks) caughtUp(now time.Time) bool {
	return !m.reachedAt.IsZero() && now.Sub(m.reachedAt) <= link.CaughtUpWithin
}

// reach notes that all offsets before next are proposed.
func (m *watermarks) reach(next int64) {
	switch {
	case next >= m.end:
		m.reachedAt, m.goal, m.goalAt = m.heardAt, m.end, m.heardAt
	case m.goalAt.IsZero():
		m.goal, m.goalAt = m.end, m.heardAt
	case next >= m.goal:
		m.reachedAt, m.goal, m.goalAt = m.goalAt, m.end, m.heardAt
	}
}

// fetchInfo describes the fetch to which an answer belongs.
type fetchInfo struct {
	asked time.Time
	// roomLeft: the response could have had more records.
	roomLeft bool
	chronik  bool // the source is a cluster of Chronik
	full     bool // this node refuses records
}

// proposal is an answer on its way to the partition.
type proposal struct {
	f *fetchedPartition
	partition.Fetched
}

// answered checks an answer. If it returns a proposal, the caller must propose it, without the lock.
func (f *fetchedPartition) answered(a *source.Answer, h fetchInfo) (proposal, bool) {
	switch {
	case errors.Is(a.Err, kerr.OffsetOutOfRange):
		f.outOfRange, f.sameLog = true, false // a topic without an id may be another one, and grow past this offset
	case a.Err != nil:
		f.fail(a.Err)
	}
	if !a.Known {
		return proposal{}, false
	}
	f.noteWrites(a, h.asked)
	f.start = max(f.start, a.Start)
	f.end = a.High
	f.heardAt = h.asked
	if f.empty() {
		f.emptyAt = h.asked
	}
	start, ok := f.startToCopy()
	if !ok {
		return proposal{}, false
	}
	p := proposal{f, partition.Fetched{From: f.next, Start: start, Batches: a.Batches}}
	p.CaughtUp = f.caughtUp(h.asked) || f.topic.Mirroring.Complete
	metAt := h.asked
	switch from := f.ask().Offset; {
	case h.full && len(a.Batches) > 0: // the source's log start may free space
		p.Batches = nil
		f.wait(errors.New("the disk of the leader is full"))
		f.notBefore = time.Now().Add(time.Second)
	case len(a.Batches) == 0 && from < a.High:
		p.GapTo, metAt = f.gap.stalled(h, f.set.Compact)
		if h.roomLeft && !f.set.Compact { // a compacted topic has no tiers
			f.slow = source.LongerWait(f.slow)
		}
	default:
		f.gap = gapSearch{}
		if len(a.Batches) == 0 {
			f.trouble = trouble{}
		}
	}
	if f.set.Compact && (p.GapTo > 0 || hasGap(p.Batches, f.ask().Offset)) && !f.mayCrossGap(h, metAt) {
		return proposal{}, false
	}
	if len(p.Batches) == 0 && p.GapTo == 0 && p.Start <= f.p.LogStartOffset() {
		f.advance(f.next)
		return proposal{}, false
	}
	f.pending++ // until propose has set next
	return p, true
}

// startToCopy returns the log start that the mirrored partition takes. It is that of the source, unless the topic
// is held after a restore or recovery: the mirrored partition may then have the only records that are left. If the
// source has removed records after the end of the mirrored partition, it can only go on without all
// of its own. Then it waits for the release, and ok is false.
func (f *fetchedPartition) startToCopy() (start int64, ok bool) {
	own, closed := f.p.LogStartOffset(), f.copier.link.Opt.Gate.Err()
	isHeld := f.topic.Hold != nil
	if t := f.copier.link.Opt.Metadata.Image().Topic(f.key.Topic); t != nil && t.Hold != nil {
		isHeld = true // the confirmation of a restore has opened the gate just now
	}

	switch {
	case (!isHeld && closed == nil) || own >= f.next:
		return f.start, true
	case f.start > f.next && closed != nil:
		f.wait(fmt.Errorf("partition %d begins at offset %d in the source, after its end here: %w", f.key.Partition,
			f.start, closed))
		return 0, false
	case f.start > f.next:
		f.wait(fmt.Errorf("partition %d begins at offset %d in the source, after its end here, and retention is "+
			"paused for its restored records: 'chronik cluster resume-retention %s' removes them and "+
			"lets the copy continue", f.key.Partition, f.start, f.key.Topic))
		return 0, false
	}
	return min(own, f.start), true
}

// empty reports whether the mirrored partition has no records, or will lose them all when it follows the source's log
// start.
func (f *fetchedPartition) empty() bool { return max(f.p.LogStartOffset(), f.start) >= f.next }

// advance notes that the log will end at next.
func (f *fetchedPartition) advance(next int64) {
	f.rate.add(max(0, next-max(f.next, f.start)))
	if next > f.next {
		f.movedAt = time.Now()
	}
	if next >= f.end {
		f.slow = 0
	}
	f.next = next
	was := f.fetcher != nil && !f.fetcher.behind
	f.reach(next)
	if was != f.caughtUp(time.Now()) {
		f.steer()
	}
}

// hasGap reports whether compaction has removed records from these batches, which follow the offset from.
func hasGap(batches []byte, from int64) bool {
	for h := range source.WholeBatches(batches) {
		if h.BaseOffset() > from || h.NumRecords() <= h.LastOffsetDelta() {
			return true
		}
		from = h.NextOffset()
	}
	return false
}

// mayCrossGap reports whether the records that the source has removed can have been of no use here (rule M6). They were
// missing at the time metAt.
func (f *fetchedPartition) mayCrossGap(h fetchInfo, metAt time.Time) bool {
	if f.empty() {
		return true // no key and no open transaction of the mirrored partition stays
	}
	behind := f.copier.link.Opt.Wall().Sub(time.UnixMilli(f.topic.Mirroring.CaughtUpAt))
	if safe := latest(f.reachedAt, f.emptyAt); !safe.IsZero() {
		behind = min(behind, time.Since(safe))
	}
	behind -= time.Since(metAt)
	if kept := source.TombstoneTime(f.set.DeleteRetentionMs); behind > kept {
		f.halt(link.StopTooOld, fmt.Sprintf("partition %d was not caught up for %v, and the source keeps "+
			"tombstones for %v: deleted keys could stay here", f.key.Partition, behind.Round(time.Second), kept))
		return false
	}
	switch {
	case !h.chronik:
	case f.pending > 0 && f.sawTransactions:
		f.restart() // the partition knows the open transactions after these entries
		return false
	case f.openTransaction():
		f.halt(link.StopTooOld, fmt.Sprintf("the source has compacted partition %d beyond offset %d, and may have "+
			"removed the end of a transaction that is open here", f.key.Partition, f.next))
		return false
	}
	return true
}

// propose proposes the answer, in as many entries as the partition wants.
func (p *proposal) propose() {
	f, c := p.f, p.f.copier
	next, err := p.proposePart()
	for err == nil && p.moveTo(next) {
		next, err = p.proposePart()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil && p.From > f.next:
		f.trouble = trouble{}
	case err != nil && !errors.Is(err, partition.ErrNotLeader):
		f.suspect(link.StopCorrupt, fmt.Sprintf("partition %d cannot be copied: %v", f.key.Partition, err))
	}
	f.advance(p.From)
	f.settle(nil)
}

// moveTo drops the batches before next, which are proposed. It reports whether a further entry is needed.
func (p *proposal) moveTo(next int64) bool {
	moved := next > p.From
	p.From = next
	for h := range source.WholeBatches(p.Batches) {
		if h.NextOffset() > next {
			return moved
		}
		p.Batches, moved = p.Batches[h.Size():], true
	}
	return false
}

// proposePart proposes the first batches. It returns the offset at which the log ends after them.
func (p *proposal) proposePart() (next int64, err error) {
	f, c := p.f, p.f.copier
	part := p.Fetched
	part.Batches = f.p.NextEntry(p.Batches)
	bytes := int64(len(part.Batches))
	done := func(err error) {
		c.inFlight.release(bytes)
		c.mu.Lock()
		defer c.mu.Unlock()
		f.settle(err)
		c.progress.Notify()
	}
	c.inFlight.bytes.Add(bytes)
	c.mu.Lock()
	f.pending++
	c.mu.Unlock()
	next, err = f.p.Mirror(part, done)
	if err != nil {
		done(nil)
	}
	return next, err
}

// settle takes the result of a proposal.
func (f *fetchedPartition) settle(err error) {
	f.pending--
	switch {
	case errors.Is(err, partition.ErrSourceEpoch):
		f.halt(link.StopDiverged, fmt.Sprintf("partition %d cannot be copied: %v", f.key.Partition, err))
		f.restart()
	case err != nil:
		f.wait(err)
		f.sameLog = false
		f.restart()
	}
	if f.pending == 0 {
		f.fetcher.nudge()
	}
}

const (
	// probeEvery is the time between two probes of a partition (rule M7).
	probeEvery = 5 * time.Second
	// maxProbes is the number of probes between two fetches of a fetcher.
	maxProbes = 8
)

// gapSearch finds out whether a log ends with a gap: the source has a higher end, and sends no records (rule M7).
type gapSearch struct {
	// probeAt is the time of the next probe; zero: none is wanted.
	probeAt time.Time
	// emptySince is the time of the first of the empty probes, and end the source's end then.
	emptySince time.Time
	end        int64
	certain    bool
}

// stalled notes a fetch without the missing records. It returns the end of the gap if that is certain, else 0.
// metAt is the time from which the records were missing.
func (g *gapSearch) stalled(h fetchInfo, compacted bool) (end int64, metAt time.Time) {
	if g.certain {
		end, metAt = g.end, g.emptySince
		*g = gapSearch{}
		return end, metAt
	}
	if compacted && h.roomLeft && g.probeAt.IsZero() {
		g.probeAt = h.asked.Add(probeEvery)
	}
	return 0, h.asked
}

func (g *gapSearch) due(now time.Time) bool { return !g.probeAt.IsZero() && !now.Before(g.probeAt) }

// probed takes the answer of a fetch for this partition alone.
func (f *fetchedPartition) probed(a *source.Answer, throttled bool) {
	g, now := &f.gap, time.Now()
	if !a.Known || throttled || len(a.Batches) > 0 || a.High <= f.ask().Offset {
		*g = gapSearch{}
		return
	}
	if g.emptySince.IsZero() {
		g.emptySince, g.end = now, a.High
	}
	g.probeAt = now.Add(probeEvery)
	g.certain = now.Sub(g.emptySince) >= source.GapAfter
}
