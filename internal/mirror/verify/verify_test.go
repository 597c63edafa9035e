package verify

import (
	"context"
	"errors"
	"math"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// memoryLog is one side of a comparison. Each record has a batch of its own.
type memoryLog struct {
	start, end int64
	batches    [][]byte
	aborted    []segment.Aborted
	// laterStart is the log start after the first read.
	laterStart int64
}

// logOf returns a log with a record for each text. "k1" has the key k and the value 1, "k" is a tombstone, and "" is a
// record that was removed. All belong to a transaction of the producer 7.
func logOf(texts ...string) *memoryLog {
	l := &memoryLog{end: int64(len(texts))}
	for offset, text := range texts {
		if text == "" {
			continue
		}

		r := record.Record{Key: []byte(text[:1])}
		if len(text) > 1 {
			r.Value = []byte(text[1:])
		}
		b := record.Builder{BaseOffset: int64(offset), Transactional: true}
		b.SetProducer(7, 0, int32(offset))
		b.Append(r)
		l.batches = append(l.batches, testkit.Must(b.Build()))
	}
	return l
}

func (l *memoryLog) with(change func(*memoryLog)) *memoryLog {
	change(l)
	return l
}

// read returns one batch, so that a comparison needs many reads.
func (l *memoryLog) read(_ context.Context, offset int64) (chunk, error) {
	got := chunk{start: l.start, stable: l.end, aborted: l.aborted}
	l.start = max(l.start, l.laterStart)

	for _, b := range l.batches {
		if offset >= got.start && testkit.Must(record.Header(b)).NextOffset() > offset {
			got.batches = b
			break
		}
	}
	return got, nil
}

func compareLogs(t *testing.T, here, there *memoryLog, compacted bool) (api.Verified, error) {
	c := comparison{compacted: compacted, sides: [2]*cursor{
		{name: "here", bounds: here.read, read: here.read},
		{name: "in the source", bounds: there.read, read: there.read},
	}}
	err := c.run(t.Context(), math.MaxInt64)
	return c.result, err
}

func TestComparison(t *testing.T) {
	const equal, differs = false, true
	beginsAt1 := func(l *memoryLog) { l.start = 1 }
	losesTwo := func(l *memoryLog) { l.laterStart = 2 }
	abortsFrom1 := func(l *memoryLog) { l.aborted = []segment.Aborted{{ProducerID: 7, First: 1}} }
	abortsAnother := func(l *memoryLog) { l.aborted = []segment.Aborted{{ProducerID: 8}} }

	for _, c := range []struct {
		name               string
		here, there        *memoryLog
		compacted, differs bool
		records            int64
	}{
		{"common offsets", logOf("a1", "b1", "c1"), logOf("", "b1", "c1", "d1").with(beginsAt1), false, equal, 2},
		{"retention meanwhile", logOf("a1", "b1", "c1"), logOf("a1", "b1", "c1").with(losesTwo), false, equal, 1},
		{"other value", logOf("a1", "b1"), logOf("a1", "b2"), false, differs, 1},
		{"missing record", logOf("", "a2"), logOf("a1", "a2"), false, differs, 0},
		{"missing last record", logOf("a1", "b1"), logOf("a1", ""), false, differs, 1},
		{"aborted on one side", logOf("a1", "b1"), logOf("a1", "b1").with(abortsFrom1), false, differs, 1},
		{"abort of another producer", logOf("a1"), logOf("a1").with(abortsAnother), false, equal, 1},
		{"compacted on one side", logOf("", "a2"), logOf("a1", "a2"), true, equal, 1},
		{"successor behind the common offsets", logOf("a1", "b1"), logOf("", "b1", "a2"), true, equal, 1},
		{"key removed with its tombstone", logOf("a1", "a", "b1"), logOf("", "", "b1"), true, equal, 1},
		{"no successor", logOf("", "b1"), logOf("a1", "b1"), true, differs, 1},
		{"aborted successor", logOf("", "a2").with(abortsFrom1), logOf("a1", "a2").with(abortsFrom1), true, differs, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := compareLogs(t, c.here, c.there, c.compacted)
			testkit.NoErr(t, err)
			if (got.Difference != "") != c.differs || got.Records != c.records {
				t.Fatalf("got %+v, want a difference: %v, and %d equal records", got, c.differs, c.records)
			}

			if c.differs {
				testkit.Golden(t, "difference", got.Difference)
			}
		})
	}
}

func TestUnreadableBatchIsAnErrorAndNoGap(t *testing.T) {
	for name, spoil := range map[string]func([]byte) []byte{
		"corrupt":   func(b []byte) []byte { return testkit.Flip(b, record.HeaderSize-5) },
		"truncated": func(b []byte) []byte { return b[:len(b)-1] },
	} {
		l := logOf("a1")
		side := cursor{end: l.end, read: func(context.Context, int64) (chunk, error) {
			return chunk{batches: spoil(l.batches[0]), stable: l.end}, nil
		}}
		if r, err := side.peek(t.Context(), l.end); err == nil {
			t.Errorf("a %s batch gives %+v and no error", name, r)
		}
	}

	failure := errors.New("no answer")
	side := cursor{end: 1, read: func(context.Context, int64) (chunk, error) { return chunk{}, failure }}
	_, err := side.peek(t.Context(), 1)
	testkit.WantErr(t, err, failure)
}

func TestDigestTellsSimilarRecordsApart(t *testing.T) {
	seen := map[recordDigest]string{}
	for name, r := range map[string]record.Record{
		"nothing":           {},
		"empty key":         {Key: []byte{}},
		"empty value":       {Value: []byte{}},
		"timestamp":         {Timestamp: 1},
		"header ab=c":       {Headers: []record.HeaderField{{Key: "ab", Value: []byte("c")}}},
		"header a=bc":       {Headers: []record.HeaderField{{Key: "a", Value: []byte("bc")}}},
		"null header":       {Headers: []record.HeaderField{{Key: "a"}}},
		"empty header":      {Headers: []record.HeaderField{{Key: "a", Value: []byte{}}}},
		"headers a, then b": {Headers: []record.HeaderField{{Key: "a"}, {Key: "b"}}},
		"headers b, then a": {Headers: []record.HeaderField{{Key: "b"}, {Key: "a"}}},
	} {
		if other, ok := seen[digestOf(r)]; ok {
			t.Errorf("%q and %q have the same digest", name, other)
		}
		seen[digestOf(r)] = name
	}
}
