package partition

import (
	"math"

	"chronik/internal/storage/segment"
)

// cleanMark records that all values that tombstones below an offset supersede were gone at a leader's time. Clean
// offsets never fall, so this stays true.
type cleanMark struct {
	offset int64
	time   int64 // ms
}

// sweptTime is the time of a mark below which a pass has removed the tombstones. Only the first mark can have it.
const sweptTime = math.MinInt64

// cleanMarks ascend in offset and time. They are immutable.
type cleanMarks []cleanMark

const (
	// markSteps is the number of marks in a span of delete.retention.ms, at most. A tombstone may stay longer by one
	// step.
	markSteps = 32
	// maxMarks limits the marks if delete.retention.ms changes often.
	maxMarks = 4 * markSteps
)

// CleanOffset returns the offset up to which compaction has covered the log, or 0.
func (p *Partition) CleanOffset() int64 {
	marks := p.sm.view.Load().marks
	if len(marks) == 0 {
		return 0
	}
	return marks[len(marks)-1].offset
}

// add returns the marks after a pass. retention is delete.retention.ms.
func (ms cleanMarks) add(m cleanMark, retention int64) cleanMarks {
	n := len(ms)
	if n > 0 && m.offset <= ms[n-1].offset {
		return ms
	}
	next := make(cleanMarks, 0, n+1)
	for k, old := range ms {
		// A mark is not needed if the next one is old enough, too.
		if k+1 < n && m.time-ms[k+1].time >= retention {
			continue
		}
		next = append(next, old)
	}
	n = len(next)
	if (n > 1 && next[n-2].time != sweptTime && next[n-1].time-next[n-2].time < retention/markSteps) || n == maxMarks {
		next = next[:n-1] // the new mark also covers its offsets, with a later time
	}
	return append(next, m)
}

// removable returns the offset below which tombstones may go at now: every older value has been gone for the retention.
func (ms cleanMarks) removable(now, retention int64) int64 {
	offset := ms.swept()
	for _, m := range ms {
		if m.time != sweptTime && now-m.time >= retention {
			offset = m.offset
		}
	}
	return offset
}

// swept returns the offset below which a pass has removed the tombstones. A tombstone at the end of the log may have
// stayed.
func (ms cleanMarks) swept() int64 {
	if len(ms) > 0 && ms[0].time == sweptTime {
		return ms[0].offset
	}
	return 0
}

// sweep returns the marks after a pass that has removed the tombstones below an offset.
func (ms cleanMarks) sweep(offset int64) cleanMarks {
	n := 0
	for n < len(ms) && ms[n].offset <= offset {
		n++
	}
	if n == 0 {
		return ms
	}
	return append(cleanMarks{{ms[n-1].offset, sweptTime}}, ms[n:]...)
}

// cleanTo returns the offset below which no tombstone supersedes a record: all segments from the log start to that of
// the tombstone have a clean offset above it.
func cleanTo(segments []segment.Info) int64 {
	to := int64(0)
	low := int64(math.MaxInt64)
	for _, i := range segments {
		low = min(low, cleanOffset(i))
		to = max(to, i.BaseOffset, min(low, i.NextOffset))
		if low < i.NextOffset {
			break
		}
	}
	return to
}

// cleanOffset returns the clean offset of a segment. Records before a segment supersede none of its records.
func cleanOffset(i segment.Info) int64 { return max(i.Clean, i.BaseOffset) }
