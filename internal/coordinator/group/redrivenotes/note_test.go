package redrivenotes

import (
	"math/rand/v2"
	"slices"
	"testing"

	"chronik/internal/base/kafkaext"
)

func TestOffsetSetIsLikeAList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var set kafkaext.OffsetSet
		var model [41]bool
		for range random.IntN(12) {
			first := random.Int64N(37)
			end := first + random.Int64N(4)
			set.Add(first, end)
			for o := first; o < end; o++ {
				model[o] = true
			}
		}
		for o, want := range model {
			if set.Has(int64(o)) != want {
				t.Fatalf("%v has %d: want %t", set, o, want)
			}
		}
		offset, metadata := encodeSet(set)
		if want := slices.Index(model[:], false); offset != int64(want) {
			t.Fatalf("%v is committed as %d, want %d", set, offset, want)
		}
		if back, ok := setOf(offset, metadata); !ok || !slices.Equal(back, set) {
			t.Fatalf("%v is committed as %d %q, and read as %v", set, offset, metadata, back)
		}
	}
}

// Notes are stored, so their form stays.
func TestOffsetSetAsCommit(t *testing.T) {
	set := kafkaext.OffsetSet{{First: 0, End: 5}, {First: 7, End: 8}, {First: 20, End: 30}}
	if offset, metadata := encodeSet(set); offset != 5 || metadata != "2+1,12+10" {
		t.Errorf("%d %q", offset, metadata)
	}
	for _, foreign := range []string{"member-1", "2+", "-1+3", "1+99999999999999999999"} {
		if set, ok := setOf(5, foreign); ok {
			t.Errorf("%q is read as %v", foreign, set)
		}
	}
}

// A full note forgets how the oldest dead-letter records were handled. It never gives a wrong outcome.
func TestNoteForgetsTheOldestOutcomes(t *testing.T) {
	var n kafkaext.Note
	for offset := range int64(10_000) {
		markHandled(&n, offset, offset%2 == 0)
	}
	offset, text := encodeNote(n)
	n, ok := noteOf(offset, text)
	if !ok || len(text) > maxNoteBytes {
		t.Fatalf("%d bytes, %t", len(text), ok)
	}
	outcomes := map[int64]string{0: "", 1: "", 9998: kafkaext.OutcomeDismissed, 9999: kafkaext.OutcomeRetried}
	for offset, want := range outcomes {
		if handled, got := n.Outcome(offset); !handled || got != want {
			t.Errorf("offset %d: %t, %q", offset, handled, got)
		}
	}
}
