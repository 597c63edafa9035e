package record

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"pgregory.net/rapid"
)

// kept is a record with all that must survive a rewrite.
type kept struct {
	Offset, Timestamp int64
	Key, Value        string
	NullKey           bool
	Headers           string
	Epoch             int32
}

func keptRecords(t rapid.TB, b Batch) []kept {
	t.Helper()
	var out []kept
	err := b.ForEach(func(r Record) error {
		out = append(out, kept{
			r.Offset, r.Timestamp, string(r.Key), string(r.Value), r.Key == nil, fmt.Sprintf("%q", r.Headers),
			b.PartitionLeaderEpoch(),
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// drawBatch returns a stored batch, as a producer or a transaction wrote it.
func drawBatch(t *rapid.T, base int64, epoch int32) Batch {
	b := Builder{Codec: Codec(rapid.IntRange(0, 4).Draw(t, "codec"))}
	if id := rapid.Int64Range(-1, 2).Draw(t, "producer"); id >= 0 {
		b.SetProducer(id, 1, 5)
		b.Transactional = rapid.Bool().Draw(t, "transactional")
	}
	pad := rapid.SampledFrom([]int{0, 100, 3000, 20_000}).Draw(t, "pad")
	for i := range rapid.IntRange(1, 20).Draw(t, "records") {
		r := Record{
			Timestamp: rapid.Int64Range(-1, 2000).Draw(t, "time"),
			Key:       fmt.Append(nil, "k", i),
			Value:     bytes.Repeat([]byte{'v'}, pad+i),
		}
		switch rapid.IntRange(0, 9).Draw(t, "shape") {
		case 0:
			r.Key = nil
		case 1:
			r.Value = nil
		case 2:
			r.Headers = []HeaderField{{Key: "h"}, {Key: "", Value: []byte("x")}}
		}
		b.Append(r)
	}
	out, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if rapid.IntRange(0, 4).Draw(t, "append time") == 0 {
		SetLogAppendTime(out, rapid.Int64Range(0, 2).Draw(t, "broker's time"))
	}
	Stamp(out, base, epoch)
	h, err := Header(out)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// TestJoiner rewrites random batches. The records that stay are the same, and the new batches follow each other as rule
// S10 of compaction demands.
func TestJoiner(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := rapid.Int64Range(0, 5).Draw(t, "base")
		epochs := make(map[int64]int32) // of each offset
		var got, want []kept
		next, empty := base, false
		j := NewJoiner(base, func(b Batch) error {
			b, n, err := ParseBatch(bytes.Clone(b.Bytes()))
			switch {
			case err != nil || n != len(b.Bytes()):
				t.Fatalf("%d bytes: %v", n, err)
			case b.BaseOffset() != next:
				t.Fatalf("a batch begins at offset %d, the one before ended at %d", b.BaseOffset(), next)
			case b.PartitionLeaderEpoch() != epochs[b.LastOffset()]:
				t.Fatalf("leader epoch %d at offset %d, want %d", b.PartitionLeaderEpoch(), b.LastOffset(),
					epochs[b.LastOffset()])
			case b.IsTransactional() && !b.IsControl():
				t.Fatalf("the batch at offset %d belongs to a transaction", next)
			}
			records := keptRecords(t, b)
			if n := len(records); n > 0 && records[n-1].Offset != b.LastOffset() {
				t.Fatalf("the batch at offset %d ends behind its last record", next)
			}
			// A record without a timestamp brings the date of its former batch.
			top, hasUndated := maxTimeOf(records), false
			for _, r := range records {
				hasUndated = hasUndated || r.Timestamp < 0
			}
			if len(records) > 0 && (top > b.MaxTimestamp() || (top < b.MaxTimestamp() && !hasUndated)) {
				t.Fatalf("max timestamp %d, the largest is %d", b.MaxTimestamp(), top)
			}
			got, next, empty = append(got, records...), b.NextOffset(), len(records) == 0
			return nil
		})
		j.maxDelta = rapid.SampledFrom([]int64{40, maxOffsetDelta}).Draw(t, "max delta")
		at, epoch := base, int32(1)
		for range rapid.IntRange(1, 12).Draw(t, "batches") {
			if rapid.IntRange(0, 5).Draw(t, "new leader") == 0 {
				epoch++
			}
			b := drawBatch(t, at, epoch)
			for ; at < b.NextOffset(); at++ {
				epochs[at] = epoch
			}
			var err error
			switch rapid.IntRange(0, 6).Draw(t, "fate") {
			case 0:
				err = j.Skip(b)
			case 1:
				want = append(want, keptRecords(t, b)...)
				err = j.Copy(b)
			default:
				removed := rapid.SampledFrom([]int64{0, 2, 7, 1 << 40}).Draw(t, "removed of 8")
				for _, r := range keptRecords(t, b) {
					if r.NullKey || r.Offset%8 >= removed {
						want = append(want, r)
					}
				}
				err = j.Add(b, func(r Record) bool { return r.Offset%8 >= removed })
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
		if next != at {
			t.Fatalf("the new batches end at offset %d, the old ones at %d", next, at)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("records\n%v, want\n%v", got, want)
		}
		if n := len(want); empty == (n > 0 && want[n-1].Offset == at-1) {
			t.Fatalf("the last batch is empty: %v, the last record is %v", empty, want[max(n-1, 0):])
		}
	})
}

func maxTimeOf(records []kept) int64 {
	top := NoTimestamp
	for _, r := range records {
		top = max(top, r.Timestamp)
	}
	return top
}

// TestJoinerBatches: which batches are copied, joined and kept apart.
func TestJoinerBatches(t *testing.T) {
	type in struct {
		records, pad int
		epoch        int32
		codec        Codec
		time         int64 // LogAppendTime, if not 0
		remove       bool  // its first record
	}
	tests := []struct {
		name string
		in   []in
		want []int32 // records of the new batches
	}{
		{
			"small batches are joined", []in{
				{1, 10, 1, 0, 0, false},
				{2, 10, 1, 0, 0, false},
				{3, 10, 1, 0, 0, false},
			}, []int32{6},
		},
		{
			"up to 64 KiB", []in{
				{3, 10_000, 1, 0, 0, true},
				{3, 10_000, 1, 0, 0, true},
				{3, 10_000, 1, 0, 0, true},
				{3, 10_000, 1, 0, 0, true},
			}, []int32{6, 2},
		},
		{
			"a large batch is copied",
			[]in{{1, 10, 1, 0, 0, false}, {2, 10_000, 1, 0, 0, false}, {1, 10, 1, 0, 0, false}},
			[]int32{1, 2, 1},
		},
		{
			"but not after a missing record",
			[]in{{2, 10_000, 1, 0, 0, true}, {1, 10, 1, 0, 0, true}, {2, 10_000, 1, 0, 0, false}},
			[]int32{3},
		},
		{"a large batch stays one", []in{{20, 10_000, 1, 0, 0, true}}, []int32{19}},
		{"leader epochs stay apart", []in{{1, 10, 1, 0, 0, false}, {1, 10, 2, 0, 0, false}}, []int32{1, 1}},
		{
			"codecs stay apart",
			[]in{{1, 10, 1, Lz4, 0, false}, {1, 10, 1, Zstd, 0, false}, {1, 10, 1, Zstd, 0, false}},
			[]int32{1, 2},
		},
		{
			"the broker's times stay apart",
			[]in{{1, 10, 1, 0, 7, false}, {1, 10, 1, 0, 7, false}, {1, 10, 1, 0, 8, false}, {1, 10, 1, 0, 0, false}},
			[]int32{2, 1, 1},
		},
	}
	for _, tt := range tests {
		var got []int32
		j := NewJoiner(0, func(b Batch) error {
			got = append(got, b.NumRecords())
			return nil
		})
		next := int64(0)
		for _, i := range tt.in {
			b := Builder{Codec: i.codec}
			for range i.records {
				b.Append(Record{Timestamp: 1, Key: []byte("k"), Value: make([]byte, i.pad)})
			}
			out, err := b.Build()
			if err != nil {
				t.Fatal(err)
			}
			if i.time != 0 {
				SetLogAppendTime(out, i.time)
			}
			Stamp(out, next, i.epoch)
			h, _ := Header(out)
			if err := j.Add(h, func(r Record) bool { return !i.remove || r.OffsetDelta > 0 }); err != nil {
				t.Fatal(err)
			}
			next = h.NextOffset()
		}
		if err := j.Close(); err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: batches of %v records, want %v, %v", tt.name, got, tt.want, err)
		}
	}
}

// TestJoinerUnreadable: a batch whose records cannot be read stays, also after a missing record.
func TestJoinerUnreadable(t *testing.T) {
	first, broken := Builder{}, Builder{}
	for _, b := range []*Builder{&first, &broken} {
		b.Append(Record{Key: []byte("k"), Value: []byte("v")})
	}
	one, _ := first.Build()
	two, _ := broken.Build()
	two[HeaderSize] = 0x7f // a wrong length of the record, with a correct CRC
	putCRC(two)
	Stamp(one, 0, 1)
	Stamp(two, 1, 2)
	var got []string
	j := NewJoiner(0, func(b Batch) error {
		got = append(got, fmt.Sprint(b.BaseOffset(), b.PartitionLeaderEpoch(), b.NumRecords(),
			bytes.Equal(b.Bytes(), two)))
		return nil
	})
	for _, b := range [][]byte{one, two} {
		h, _ := Header(b)
		if err := j.Add(h, func(Record) bool { return false }); err != nil {
			t.Fatal(err)
		}
	}
	if err := j.Close(); err != nil || !reflect.DeepEqual(got, []string{"0 1 0 false", "1 2 1 true"}) {
		t.Errorf("%v, %v", got, err)
	}
}
