package consumerlag

import (
	"math"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/coordinator/group"
	"chronik/internal/storage/replicas"
)

func TestSpan(t *testing.T) {
	for _, tc := range []struct{ start, end, committed, want int64 }{
		{0, 100, 10, 90},
		{100, 100, 10, 0},
		{40, 100, 10, 60},
		{40, 100, -1, 60},
		{0, 100, 100, 0},
		{0, 100, 107, 0}, // the leader's answer is older than the commit
	} {
		p := groupPosition{CommittedOffset: group.CommittedOffset{Offset: tc.committed}}
		if got := p.lag(span{tc.start, tc.end}); got != tc.want {
			t.Errorf("%+v: %d", tc, got)
		}
	}
}

// FuzzSpans decodes a peer's answer to methodSpans, and its question.
func FuzzSpans(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(appendSpan(appendSpan(nil, 7, span{0, 10}), 300, span{5, math.MaxInt64}))
	f.Add(encodeSpansRequest([]ident.RaftGroupID{7, 300}))
	l := New(Options{
		Partitions:   &replicas.Partitions{},
		Coordinators: &replicas.Table[*group.Coordinator]{},
	})
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		told, err := decodeSpans(b)
		for g, of := range told {
			if err == nil && (of.start < 0 || of.start > of.end) {
				t.Fatalf("group %d: %+v", g, of)
			}
		}
		if answer, err := l.serveSpans(t.Context(), b); err == nil && len(answer) > 0 {
			t.Fatal("a partition without a replica has an answer")
		}
	})
}
