package kafkamodel

import (
	"slices"
	"time"
)

// Cleaning describes a run of Kafka's cleaner.
type Cleaning struct {
	// Below is the beginning of the active segment, which is not cleaned. 0 means the end of the log.
	Below int64
	// Tombstones also removes tombstones, and markers without records, as after delete.retention.ms.
	Tombstones bool
	// EndGap also removes the empty batches that Kafka keeps for producers and for the last cleaned offset. The log
	// then ends with a gap if its last record is a tombstone and Tombstones is set.
	EndGap bool
}

// Compact removes aborted records, records without a key, and those with a newer one of their key, below the last
// stable offset. A batch keeps its range of offsets, so its first and last records may be missing.
func (p *Partition) Compact(how Cleaning) {
	defer p.c.change()()
	limit := p.stable()
	if how.Below > 0 {
		limit = min(limit, how.Below)
	}
	rest := p.from(limit)
	dirty := p.batches[:len(p.batches)-len(rest)]
	newest := map[string]int64{}
	for _, b := range dirty {
		for _, r := range b.records {
			if !r.Marker && r.Key != nil && !p.isAborted(r) {
				newest[string(r.Key)] = r.Offset + 1
			}
		}
	}
	var clean []*batch
	inUse := map[int64]bool{} // the producers whose current transaction still has a batch
	for i, b := range dirty {
		unusedMarker := b.has(controlBit) && !inUse[b.ProducerID]
		expiring := func(r Record) bool { return unusedMarker || r.Value == nil }
		kept := slices.DeleteFunc(slices.Clone(b.records), func(r Record) bool {
			superseded := !r.Marker && (r.Key == nil || newest[string(r.Key)] != r.Offset+1)
			return superseded || (how.Tombstones && expiring(r))
		})
		keepEmpty := !how.EndGap && (i == len(dirty)-1 || p.producers[b.ProducerID].needs(b))
		switch {
		case b.opaque:
			clean = append(clean, b)
		case len(kept) > 0 || keepEmpty:
			clean = append(clean, p.rewrite(b, kept, slices.ContainsFunc(kept, expiring)))
		default:
			inUse[b.ProducerID] = inUse[b.ProducerID] && !b.has(controlBit)
			continue
		}
		inUse[b.ProducerID] = b.has(transactionalBit) && !b.has(controlBit)
	}
	p.batches = append(clean, rest...)
}

// needs reports whether the batch has the producer's last sequence number or, without one, its epoch.
func (pr *producer) needs(b *batch) bool {
	if pr == nil {
		return false
	}
	if n := len(pr.recent); n > 0 {
		return pr.recent[n-1].FirstOffset == b.FirstOffset
	}
	return pr.last.FirstOffset == b.FirstOffset
}

// rewrite returns the batch with other records. Since Kafka 3.1, the first timestamp of a batch with expiring records
// is the time of their removal (KIP-534).
func (p *Partition) rewrite(old *batch, records []Record, expiring bool) *batch {
	b := &batch{RecordBatch: old.RecordBatch, records: records}
	switch {
	case len(records) == 0:
		b.Attributes &^= codecBits | deleteHorizonBit
		b.FirstTimestamp = -1
	case b.has(deleteHorizonBit):
	case expiring && p.c.opt.Flavour == Kafka4:
		b.Attributes |= deleteHorizonBit
		b.FirstTimestamp = time.Now().UnixMilli() + p.topic.number("delete.retention.ms")
	default:
		b.FirstTimestamp = records[0].Time
	}
	b.pack()
	p.seal(b)
	return b
}

// Join makes one batch of the plain batches of one epoch that lie between the offsets. Kafka never does this, but the
// compaction of Chronik does.
func (p *Partition) Join(from, to int64) {
	defer p.c.change()()
	first, end := len(p.batches)-len(p.from(from)), len(p.batches)-len(p.from(to))
	joined := *p.batches[first]
	var records []Record
	for _, b := range p.batches[first:end] {
		records = append(records, b.records...)
		joined.LastOffsetDelta = int32(b.next() - 1 - joined.FirstOffset)
	}
	p.batches = slices.Replace(p.batches, first, end, p.rewrite(&joined, records, false))
}
