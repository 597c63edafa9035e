package consumerlag

import (
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/group/fetchers"
)

// A summary is empty, or has a byte with its version and then records. It is never stored. A record begins with a byte
// for its kind. Its numbers are varints. A time is in milliseconds before the summary, and -1 for never. So the clocks
// of the nodes need not agree.
const (
	summaryVersion = 1

	recordTopic      = 1 // the group and the topic of the next three kinds, each with its length as a uvarint
	recordFirstFetch = 2 // partition number, Raft group, offset, match, misses
	recordBeyondEnd  = 3 // partition number
	recordStandstill = 4 // partition number, offset, still, pause, 1 if it lags
	recordTimeline   = 5 // Raft group, seen, the number of marks as a uvarint, and end, after and at of each
	recordProbe      = 6 // Raft group, the offset of the question, that of the record, written

	// markBytes is the usual size of a mark.
	markBytes = 14
)

var errSummary = errors.New("malformed summary of consumer lag")

// millis returns a duration between 0 and maxAge.
func millis(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), maxAge.Milliseconds())) * time.Millisecond
}

// summaryWriter begins no record once it has room bytes.
type summaryWriter struct {
	now  instant
	room int

	data    []byte
	topic   groupTopic
	dropped int64
}

func (w *summaryWriter) record(kind byte, numbers ...int64) bool {
	if len(w.data) >= w.room {
		w.dropped++
		return false
	}

	if w.data == nil {
		w.data = []byte{summaryVersion}
	}
	w.data = append(w.data, kind)
	w.numbers(numbers...)
	return true
}

func (w *summaryWriter) numbers(all ...int64) {
	for _, n := range all {
		w.data = binary.AppendVarint(w.data, n)
	}
}

func (w *summaryWriter) ago(at instant) int64 {
	if at == never {
		return -1
	}
	return max(0, (w.now - at).Milliseconds())
}

func (w *summaryWriter) keyed(kind byte, key groupPartition, numbers ...int64) {
	if topic := (groupTopic{key.group, key.topic}); topic != w.topic {
		if !w.record(recordTopic) {
			return
		}
		w.data, w.topic = codec.AppendBytes(codec.AppendBytes(w.data, key.group), key.topic), topic
	}
	if w.record(kind, int64(key.partition)) {
		w.numbers(numbers...)
	}
}

func (w *summaryWriter) firstFetch(key groupPartition, f firstFetch) {
	w.keyed(recordFirstFetch, key, int64(f.in), f.Offset, int64(f.Match), int64(f.misses))
}

func (w *summaryWriter) standstill(key groupPartition, s standstill) {
	lags := int64(0)
	if s.lags {
		lags = 1
	}
	w.keyed(recordStandstill, key, s.offset, s.still.Milliseconds(), s.pause.Milliseconds(), lags)
}

func (w *summaryWriter) timeline(t *timeline, marks []mark) {
	if !w.record(recordTimeline, int64(t.partition), w.ago(t.seen)) {
		return
	}
	w.data = binary.AppendUvarint(w.data, uint64(len(marks)))
	for _, m := range marks {
		w.numbers(m.end, w.ago(m.after), w.ago(m.at))
	}
}

func (w *summaryWriter) probe(partition ident.RaftGroupID, from int64, p *probe) {
	w.record(recordProbe, int64(partition), from, p.offset, w.ago(p.written))
}

type summaryReader struct {
	codec.Reader
	made  instant
	topic groupTopic
	// lastTimeline is the Raft group of the last timeline. They ascend.
	lastTimeline ident.RaftGroupID
}

func (r *summaryReader) name(field string) string { return string(r.BytesUvarint(r.Len(), field)) }

func (r *summaryReader) raftGroup() ident.RaftGroupID {
	return ident.RaftGroupID(r.Varint("Raft group"))
}

func (r *summaryReader) key() groupPartition {
	return groupPartition{r.topic.group, r.topic.topic, int32(r.Varint("partition"))}
}

func (r *summaryReader) time(field string) instant {
	if ms := r.Varint(field); ms >= 0 {
		return r.made - millis(ms)
	}
	return never
}

// adopt adds a summary to the tables, up to its first malformed record. The next sample removes what no group needs.
func (l *Lag) adopt(data []byte, made instant) error {
	r := &summaryReader{Reader: codec.NewReader(data, errSummary), made: made}
	r.Version(summaryVersion)
	firstFetches, beyondEnd := maps.Clone(*l.firstFetches.Load()), maps.Clone(*l.beyondEnd.Load())
	for r.Len() > 0 && !r.Failed() {
		switch at, kind := r.Offset(), r.U8("kind"); kind {
		case recordTopic:
			r.topic = groupTopic{r.name("group"), r.name("topic")}
		case recordFirstFetch:
			r.firstFetch(firstFetches)
		case recordBeyondEnd:
			if key := r.key(); !r.Failed() {
				beyondEnd[key] = true
			}
		case recordStandstill:
			r.standstill(&l.standstills)
		case recordTimeline:
			r.timeline(l.timelines)
		case recordProbe:
			r.probe(l.timelines)
		default:
			r.Fail(at, "kind %d", kind)
		}
	}

	l.firstFetches.Store(&firstFetches)
	l.beyondEnd.Store(&beyondEnd)
	return r.Err()
}

func (r *summaryReader) firstFetch(into map[groupPartition]firstFetch) {
	key, f := r.key(), firstFetch{in: r.raftGroup()}
	f.Offset, f.Match, f.misses = r.Varint("offset"), fetchers.Match(r.Varint("match")), uint8(r.Varint("misses"))

	own := into[key]
	isBetter := own.Match == fetchers.None || (f.Match != fetchers.None && f.Offset < own.Offset)
	if isBetter && !r.Failed() {
		into[key] = f
	}
}

func (r *summaryReader) standstill(into *standstills) {
	key := r.key()
	s := standstill{r.Varint("offset"), millis(r.Varint("still")), millis(r.Varint("pause")), r.Varint("lags") == 1}
	if !r.Failed() {
		into.adopt(key, s)
	}
}

func (r *summaryReader) timeline(into map[ident.RaftGroupID]*timeline) {
	at, partition, seen := r.Offset(), r.raftGroup(), r.time("seen")
	marks := make([]mark, r.CountUvarint(3, "marks"))
	isValid, end := len(marks) > 0 && seen != never && partition > r.lastTimeline, int64(-1)
	for i := range marks {
		m := mark{r.Varint("end"), r.time("after"), r.time("at")}
		isValid = isValid && end < m.end && m.end < math.MaxInt64 && m.at != never
		marks[i], end = m, m.end
	}
	if !isValid {
		r.Fail(at, "the timeline of Raft group %d is empty or out of order", partition)
	}
	if r.Failed() {
		return
	}

	if into[partition] == nil {
		into[partition] = &timeline{partition: partition}
	}
	into[partition].merge(marks, seen)
	r.lastTimeline = partition
}

// probe prefers the earlier record. Compaction may have removed it since, but the group has waited all the same.
func (r *summaryReader) probe(into map[ident.RaftGroupID]*timeline) {
	t, from := into[r.raftGroup()], r.Varint("from")
	p := &probe{offset: r.Varint("offset"), written: r.time("written"), answered: true, found: true, final: true}
	if t == nil || r.Failed() {
		return
	}

	if t.probes == nil {
		t.probes = map[int64]*probe{}
	}
	if own := t.probes[from]; own == nil || !own.final || p.offset < own.offset {
		t.probes[from] = p
	}
}
