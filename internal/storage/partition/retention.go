package partition

import (
	"context"
	"encoding/binary"
	"math"
	"time"

	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

// Retention has the limits of a log: retention.ms and retention.bytes.
// Negative values mean no limit.
type Retention struct {
	Ms    int64
	Bytes int64
}

// Retain removes the segments beyond the limits of r on all replicas, remote ones and local ones (rule S23). Only a
// serving leader proposes it, and apply does it (correctness rule 1 and invariant 9). Retain returns at once; proposed
// reports whether there was a segment to remove. A mirror follows its source instead.
func (p *Partition) Retain(now time.Time, r Retention) (start int64, proposed bool) {
	p.future.Store(&sighting{futureRecord(p, now.UnixMilli(), r), time.Now()})
	if ok, _ := p.Leader(); !ok || p.IsMirror() {
		return p.LogStartOffset(), false
	}
	v := p.sm.view.Load()
	start = retained(v.log.Segments(), r, now.UnixMilli(), p.lastWrites(v))
	start = min(start, v.stable) // the records of an open transaction may still be committed
	start = min(start, v.back.needed())
	if start <= v.start {
		return v.start, false
	}
	p.propose(context.Background(), KindLogStart, binary.BigEndian.AppendUint64(nil, uint64(start)),
		func(raftgroup.Result, error) {})
	return start, true
}

// futureValid is the time for which the finding of a Retain holds. The topic may have lost its retention since.
const futureValid = 5 * time.Minute

// FutureRecord returns the time of a record, in ms, that the last Retain found in the future, and that keeps it from
// removing a segment. It returns 0 if there is none, or if this replica does not lead.
func (p *Partition) FutureRecord() int64 {
	seen := p.future.Load()
	if leads, _ := p.Leader(); !leads || seen == nil || time.Since(seen.at) > futureValid {
		return 0
	}
	return seen.value
}

// futureRecord looks at the oldest segment. Retention keeps a record up to its own time and r.Ms, as in Kafka.
func futureRecord(p *Partition, now int64, r Retention) int64 {
	v := p.sm.view.Load()
	all := v.log.Segments()
	if r.Ms < 0 || len(all) == 0 || p.IsMirror() {
		return 0
	}
	if all[0].MaxTimestamp <= now || now-p.sm.written(v.dir, all[0]) <= r.Ms {
		return 0
	}
	return all[0].MaxTimestamp
}

// retained returns the offset after the segments to remove, oldest first; 0 if
// there are none. A segment is removed when its newest record is too old, or when the
// log is large enough without it.
func retained(segments []segment.Info, r Retention, now int64, written lastWrites) (start int64) {
	return beyond(segments, r, now, written, 0)
}

// beyond is retained. With segmentBytes, the size of new segments, r is a local retention. That loses no records, so it
// has two more rules. Future timestamps do not count. And a larger segment goes as soon as one of that size would.
func beyond(segments []segment.Info, r Retention, now int64, written lastWrites, segmentBytes int64) (start int64) {
	var size int64
	for _, s := range segments {
		size += s.Size
	}
	for _, s := range segments {
		horizon, weight := int64(math.MaxInt64), s.Size
		if segmentBytes > 0 {
			horizon, weight = now, min(weight, segmentBytes)
		}
		old := r.Ms >= 0 && now-written.newest(s, horizon) > r.Ms
		if surplus := r.Bytes >= 0 && size-weight >= r.Bytes; !old && !surplus {
			break
		}
		size -= s.Size
		start = s.NextOffset
	}
	return start
}

// Stats has the offsets and sizes of a partition.
type Stats struct {
	LogStartOffset int64
	HighWatermark  int64
	LastStable     int64
	Bytes          int64 // on the disk
	RemoteBytes    int64 // only in the object store
	RemoteEnd      int64 // the offset after these bytes
	Segments       int
	Producers      int
	OpenTxns       int
}

// Stats returns the current offsets and sizes.
func (p *Partition) Stats() Stats {
	v := p.sm.view.Load()
	return Stats{
		LogStartOffset: v.start,
		HighWatermark:  v.next,
		LastStable:     v.stable,
		Bytes:          v.log.Size(),
		RemoteBytes:    v.log.Tiers().RemoteSize(),
		RemoteEnd:      v.log.Tiers().RemoteEnd(),
		Segments:       len(v.log.Segments()),
		Producers:      v.producers,
		OpenTxns:       v.open,
	}
}
