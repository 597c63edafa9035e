package consumerlag

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
)

// The coordinator of a consumer group may be on a node without a replica of the group's partitions. This file gets
// their first and last offsets from their leaders.

// span has the first offset of a partition's records and the offset after the last one.
type span struct{ start, end int64 }

// spans has the last answers of the leaders, only for partitions that groups here read.
type spans struct {
	mu sync.Mutex
	of map[ident.RaftGroupID]span
}

func (s *spans) get(g ident.RaftGroupID) (span, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	told, ok := s.of[g]
	return told, ok
}

// keep forgets the partitions that are not in the set.
func (s *spans) keep(set map[ident.RaftGroupID]*timeline) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for g := range s.of {
		if _, ok := set[g]; !ok {
			delete(s.of, g)
		}
	}
}

func (s *spans) put(told map[ident.RaftGroupID]span) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.of == nil {
		s.of = map[ident.RaftGroupID]span{}
	}
	maps.Copy(s.of, told)
}

// span returns the span of a partition, false if it is not known. A replica here may be far behind its leader, for
// instance while it receives a snapshot. Both offsets only grow, so the higher ones are the newer ones.
func (l *Lag) span(g ident.RaftGroupID) (of span, ok bool) {
	of, ok = l.spans.get(g)
	if p := l.opt.Partitions.Get(g); p != nil {
		return span{max(of.start, p.LogStartOffset()), max(of.end, p.HighWatermark())}, true
	}
	return of, ok
}

// observe asks the leaders, all at the same time, and gives the timelines their spans. If one does not answer, the last
// known spans of its partitions stay.
func (l *Lag) observe(ctx context.Context, partitions []ident.RaftGroupID) {
	answered := l.ask(ctx, partitions)
	now, marks := l.now(), max(minMarks, maxMarks/max(1, len(l.timelines)))
	for _, g := range partitions {
		t := l.timelines[g]
		t.span, t.hasSpan = l.span(g)
		t.isRead = false

		// While a replica here catches up, old records would seem to arrive.
		_, isCurrent := answered[g]
		if p := l.opt.Partitions.Get(g); p != nil && !isCurrent {
			isCurrent, _ = p.Leader()
		}
		t.isCurrent = isCurrent && t.hasSpan
		t.distrustLowerEnd()
		if t.isCurrent {
			t.observe(t.span, now, marks)
		} else if t.hasSpan {
			l.spans.put(map[ident.RaftGroupID]span{g: t.span})
		}
	}
}

// Spans asks the leaders of partitions now, and returns the start and the end of those that are known.
func (l *Lag) Spans(ctx context.Context, partitions []ident.RaftGroupID) map[ident.RaftGroupID][2]int64 {
	l.ask(ctx, partitions)
	all := make(map[ident.RaftGroupID][2]int64, len(partitions))
	for _, g := range partitions {
		if of, ok := l.span(g); ok {
			all[g] = [2]int64{of.start, of.end}
		}
	}
	return all
}

// ask returns the answers of the other nodes, and keeps them.
func (l *Lag) ask(ctx context.Context, partitions []ident.RaftGroupID) map[ident.RaftGroupID]span {
	all := map[ident.RaftGroupID]span{}
	ledHere := func(g ident.RaftGroupID) bool { return l.opt.Leaders.Get(g).Node == l.opt.Node }
	partitions = slices.DeleteFunc(slices.Clone(partitions), ledHere)
	for _, r := range methodSpans.AskLeaders(ctx, l.opt.Self, partitions, encodeSpansRequest) {
		if r.Err != nil {
			continue // the node is away
		}
		told, err := decodeSpans(r.Answer)
		if err != nil {
			l.opt.Log.Warn("malformed response of a peer",
				"peer", int32(r.Node), "method", methodSpans.Name, "err", err)
			continue
		}
		maps.Copy(all, told)
	}
	l.spans.put(all)
	return all
}

// methodSpans asks a node for the spans of partitions. All numbers are uvarints:
//
//	request   the id of each partition's group, at most maxSpans
//	answer    group, start and end of each of them that has a replica there
var methodSpans = peers.Method[[]byte, []byte]{Name: "partition.spans", Timeout: askTimeout}

// askTimeout is the time that a leader has to answer.
const askTimeout = 2 * time.Second

// maxSpans bounds request and answer. A leader of more partitions with consumer groups is asked about some of them.
const maxSpans = 100_000

var errSpans = errors.New("malformed message about the offsets of partitions")

func encodeSpansRequest(gs []ident.RaftGroupID) []byte {
	var b []byte
	for _, g := range gs[:min(len(gs), maxSpans)] {
		b = binary.AppendUvarint(b, uint64(g))
	}
	return b
}

// AddMethods adds the methods that the Lag answers.
func (l *Lag) AddMethods(m peers.Methods) {
	methodSpans.Handle(m, l.serveSpans)
	methodFetchers.Handle(m, l.serveFetchers)
	methodSummaries.Handle(m, l.serveSummaries)
	methodPeek.Handle(m, l.servePeek)
	methodHistory.Handle(m, l.serveHistory)
}

func (l *Lag) serveSpans(_ context.Context, req []byte) ([]byte, error) {
	r := codec.NewReader(req, errSpans)
	var b []byte
	for n := 0; r.Len() > 0 && !r.Failed(); n++ {
		at := r.Offset()
		g := ident.RaftGroupID(r.Uvarint("group"))
		if n == maxSpans {
			r.Fail(at, "more than %d partitions", maxSpans)
		}
		if p := l.opt.Partitions.Get(g); p != nil && !r.Failed() {
			b = appendSpan(b, g, span{p.LogStartOffset(), p.HighWatermark()})
		}
	}
	return b, r.Err()
}

func appendSpan(b []byte, g ident.RaftGroupID, of span) []byte {
	b = binary.AppendUvarint(b, uint64(g))
	return binary.AppendUvarint(binary.AppendUvarint(b, uint64(of.start)), uint64(of.end))
}

func decodeSpans(b []byte) (map[ident.RaftGroupID]span, error) {
	r := codec.NewReader(b, errSpans)
	told := map[ident.RaftGroupID]span{}
	for r.Len() > 0 && !r.Failed() {
		g := ident.RaftGroupID(r.Uvarint("group"))
		at := r.Offset()
		start, end := r.Uvarint("start"), r.Uvarint("end")
		if end > math.MaxInt64 || start > end {
			r.Fail(at, "start %d, end %d", start, end)
		}
		told[g] = (span{int64(start), int64(end)})
		if len(told) > maxSpans {
			r.Fail(at, "more than %d partitions", maxSpans)
		}
	}
	return told, r.Err()
}
