package record

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestAppendWithoutChangesNothingElse(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := drawBatch(t, 100, 3)
		offsets, _ := b.Offsets(func(Record) bool { return rapid.Bool().Draw(t, "goes") })
		want := slices.DeleteFunc(keptRecords(t, b), func(r kept) bool { return slices.Contains(offsets, r.Offset) })

		parts, err := AppendWithout(nil, b, offsets)
		var got []kept
		var last Batch
		next := b.BaseOffset()
		if err == nil {
			err = EachBatch(parts, func(part Batch) error {
				if part.BaseOffset() != next {
					t.Fatalf("a batch begins at %d, want %d", part.BaseOffset(), next)
				}
				last, next = part, part.NextOffset()
				if part.IsControl() || part.NumRecords() == 0 {
					return nil
				}
				if part.ProducerID() != b.ProducerID() || part.BaseSequence() != b.BaseSequence() ||
					part.IsTransactional() != b.IsTransactional() {
					t.Fatal("the records have another producer")
				}
				got = append(got, keptRecords(t, part)...)
				return nil
			})
		}
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%v: got %v, want %v", err, got, want)
		}
		if next != b.NextOffset() || last.NumRecords() == 0 {
			t.Fatalf("no consumer reaches offset %d", b.NextOffset())
		}
	})
}
