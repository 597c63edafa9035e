package records

// A record is late if one before it in its partition has a later time. A search that reads backwards keeps the order of
// each partition, because its next page begins at offsets. So it must not rank a late record by its own time: all newer
// records before it would have to wait. Its rank is the highest time of the wanted records up to it.
//
// The warning about a late record relies on the time index. In a partition with transactions or a future timestamp, the
// index shows only their times, so the warning can be missing.

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/search"
	"chronik/internal/storage/record"
)

const (
	// lookBack is the number of records beyond a page that a partition reads to rank its late records.
	lookBack = 100
	// maxLookBack limits these records for all partitions together.
	maxLookBack = 5000
	// maxSuspects is the number of partitions whose newer record is fetched before a warning.
	maxSuspects = 3
	// usualDisorder is the lateness that several producers cause by themselves. It is not worth a warning.
	usualDisorder = time.Second
	// clockLead is the time by which a record may be ahead of this clock. A later one makes no other record late.
	clockLead = time.Minute
	// The limits of the look at the records after the position Before.
	lateProbeTime  = 250 * time.Millisecond
	lateProbeBytes = 16 << 20
)

// rerank sets the ranks of the records that a partition has found.
func (p *cursor) rerank() {
	highest, future := int64(math.MinInt64), time.Now().Add(clockLead).UnixMilli()
	for i := len(p.found) - 1; i >= 0; i-- {
		r := &p.found[i]
		r.rank = max(highest, r.TimestampMS)
		if r.TimestampMS <= future {
			highest = r.rank
		}
	}
}

// withHidden returns the page again, with the records that late ones have hidden. The leaders know from their indexes
// where the records begin that are newer than the oldest one of the page.
func (s *scan) withHidden(ctx context.Context, page []Match) []Match {
	oldest, taken := int64(math.MaxInt64-1), map[int32][]Match{}
	for _, r := range page {
		oldest = min(oldest, r.rank)
		taken[r.Partition] = append(taken[r.Partition], r)
	}
	newer := s.firstAfter(ctx, oldest)
	for _, p := range s.parts {
		p.found = append(taken[p.id], p.found...)
		p.rerank()
	}
	hides := func(p *cursor) bool {
		first, ok := newer[p.id]
		return ok && p.unfinished() && first.Offset < p.end
	}
	suspects := slices.DeleteFunc(slices.Clone(s.parts), func(p *cursor) bool { return !hides(p) })
	most := min(s.Limit+lookBack, maxLookBack/max(1, len(suspects)))
	for s.mayRead(ctx) {
		var behind []*cursor
		for _, p := range suspects {
			if hides(p) && len(p.found) < most {
				p.tail.most = len(p.found) + int(min(int64(most-len(p.found)), p.end-newer[p.id].Offset))
				behind = append(behind, p)
			}
		}
		if len(behind) == 0 {
			break
		}
		s.readOlder(ctx, behind)
	}
	suspects = slices.DeleteFunc(suspects, func(p *cursor) bool {
		first := newer[p.id]
		counts := first.Offset >= p.tail.first && first.Timestamp <= time.Now().Add(clockLead).UnixMilli()
		fillsPage := len(p.found) > s.Limit && p.found[s.Limit].rank > oldest
		return !hides(p) || !counts || fillsPage || p.tail.reached >= oldest-usualDisorder.Milliseconds()
	})
	for _, p := range suspects[:min(len(suspects), maxSuspects)] {
		if s.hiding == nil && !s.isMarker(ctx, p, newer[p.id].Offset) {
			s.hiding = p
		}
	}
	return s.merge(ctx)
}

// isMarker reports whether an offset is known to have the end of a transaction. A marker has the time of its writing,
// which says nothing about the times of the records.
func (s *scan) isMarker(ctx context.Context, p *cursor, offset int64) bool {
	req := newFetch(s.topic, &cursor{id: p.id, next: offset})
	req.MaxBytes = 1 // The first batch comes whole.
	resp, err := s.c.fetch(ctx, p.leader, req)
	if err != nil || len(resp) == 0 {
		return false
	}
	batch, err := record.Header(resp[0].RecordBatches)
	return err == nil && batch.IsControl()
}

// firstAfter returns the first record after a time in each partition that has one, and is not read to its beginning.
// A partition whose leader does not answer in time keeps the ranks that it has, with a warning.
func (s *scan) firstAfter(ctx context.Context, ms int64) map[int32]kmsg.ListOffsetsResponseTopicPartition {
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	topic := kmsg.ListOffsetsRequestTopic{Topic: s.Topic}
	for _, p := range s.parts {
		if p.unfinished() {
			one := kmsg.NewListOffsetsRequestTopicPartition()
			one.Partition = p.id
			one.Timestamp = max(0, ms+1) // negative times have other meanings
			topic.Partitions = append(topic.Partitions, one)
		}
	}
	if len(topic.Partitions) == 0 {
		return nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, s.c.client)
	found := map[int32]kmsg.ListOffsetsResponseTopicPartition{}
	if resp != nil && len(resp.Topics) > 0 {
		for _, p := range resp.Topics[0].Partitions {
			if p.ErrorCode != 0 {
				err = kerr.ErrorForCode(p.ErrorCode)
			} else if p.Offset >= 0 {
				found[p.Partition] = p
			}
		}
	}
	if err != nil {
		s.out.Warnings = append(s.out.Warnings,
			"It is not known whether out-of-order records hide newer ones: "+kafkaerr.Text(err))
	}
	return found
}

// warnOfLate warns if one of the first records after the position Before is older than its time. The search leaves such
// records out.
func (s *scan) warnOfLate(ctx context.Context) {
	probe := &scan{
		Query: &Query{Topic: s.Topic, Filter: search.OlderThan(s.Before.Time), Pace: s.Pace}, c: s.c, topic: s.topic,
		until: time.Now().Add(lateProbeTime),
	}
	for _, p := range s.parts {
		probe.parts = append(probe.parts, &cursor{id: p.id, leader: p.leader, next: p.end, end: s.out.Ends[p.id]})
	}
	for probe.first() == nil && len(probe.empty()) > 0 && probe.mayRead(ctx) &&
		probe.out.ScannedBytes < lateProbeBytes {
		probe.readInTime(ctx, probe.empty(), 1)
	}
	if p := probe.first(); p != nil {
		s.out.Warnings = append(s.out.Warnings, fmt.Sprintf(`"before" leaves out older records that were written `+
			"late, such as the one at offset %d of partition %d. The condition time < %s in its place finds them.",
			p.found[0].Offset, p.id, s.Before.Time.UTC().Format(time.RFC3339Nano)))
	}
}
