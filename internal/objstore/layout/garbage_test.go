package layout

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

func FuzzGarbage(f *testing.F) {
	testkit.AddCorpus(f)
	example := encodeGarbage(7, time.UnixMilli(9), []string{"segments/0-1.1"})
	const want = "6368726f6e7773740100000000000000070000000000000009000000010e7365676d656e74732f302d312e319e65062d"
	if got := fmt.Sprintf("%x", example); got != want {
		f.Errorf("the format has changed: %s", got)
	}
	f.Add(example)
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		l, err := decodeGarbage(b)
		if err != nil {
			return
		}
		again, err := decodeGarbage(encodeGarbage(l.Index, time.Time{}, l.Names))
		if len(l.Names) > 0 && (err != nil || again.Index != l.Index || !slices.Equal(again.Names, l.Names)) {
			t.Fatalf("%+v became %+v, %v", l, again, err)
		}
	})
}

// TestKeptObjects: stores have these bytes, so they never change.
func TestKeptObjects(t *testing.T) {
	const note = "6368726f6e6d6f6d01000000020000000000000001000000000000000700000000000000090000000000000000d5b12d" +
		"d9"
	const garbage = "6368726f6e77737401000000000000000500000000000003e8000000020a6f626a656374732f61620e7365676d656e74" +
		"732f302d322e313027ba0f"
	groups, listed := map[ident.RaftGroupID]ident.Index{1: 7, 9: 0}, []string{"objects/ab", "segments/0-2.1"}
	b := encodeNote(groups)
	if got, err := decodeNote(b); hex.EncodeToString(b) != note || !maps.Equal(got, groups) {
		t.Errorf("the note %x is read as %v: %v", b, got, err)
	}
	b = encodeGarbage(5, time.UnixMilli(1000), listed)
	got, err := decodeGarbage(b)
	if hex.EncodeToString(b) != garbage || got.Index != 5 || !slices.Equal(got.Names, listed) {
		t.Errorf("the garbage list %x is read as %+v: %v", b, got, err)
	}
}
