package operate

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestOffsetSetIsLikeAList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var set offsetSet
		var model [41]bool
		for range random.IntN(12) {
			first := random.Int64N(37)
			end := first + random.Int64N(4)
			set.add(first, end)
			for o := first; o < end; o++ {
				model[o] = true
			}
		}
		for o, want := range model {
			if set.has(int64(o)) != want {
				t.Fatalf("%v has %d: want %t", set, o, want)
			}
		}
		offset, metadata := set.asCommit()
		if want := slices.Index(model[:], false); offset != int64(want) {
			t.Fatalf("%v is committed as %d, want %d", set, offset, want)
		}
		if back, ok := offsetSetOf(offset, metadata); !ok || !slices.Equal(back, set) {
			t.Fatalf("%v is committed as %d %q, and read as %v", set, offset, metadata, back)
		}
	}
}

// Notes are stored, so their form stays.
func TestOffsetSetAsCommit(t *testing.T) {
	if offset, metadata := (offsetSet{{0, 5}, {7, 8}, {20, 30}}).asCommit(); offset != 5 || metadata != "2+1,12+10" {
		t.Errorf("%d %q", offset, metadata)
	}
	for _, foreign := range []string{"member-1", "2+", "-1+3", "1+99999999999999999999"} {
		if set, ok := offsetSetOf(5, foreign); ok {
			t.Errorf("%q is read as %v", foreign, set)
		}
	}
}

// A full note forgets how the oldest letters were handled. It never gives a wrong outcome.
func TestNoteForgetsTheOldestOutcomes(t *testing.T) {
	var n letterNote
	for offset := range int64(10_000) {
		n.mark(offset, offset%2 == 0)
	}
	offset, text := n.asCommit()
	n, ok := letterNoteOf(offset, text)
	if !ok || len(text) > maxNoteBytes {
		t.Fatalf("%d bytes, %t", len(text), ok)
	}
	for offset, want := range map[int64]string{0: "", 1: "", 9998: outcomeDismissed, 9999: outcomeRetried} {
		if handled, got := n.of(offset); !handled || got != want {
			t.Errorf("offset %d: %t, %q", offset, handled, got)
		}
	}
}
