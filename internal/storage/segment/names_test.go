package segment

import (
	"math"
	"testing"
)

// TestNames: a name has one meaning, so a compacted file never has the name of another (rule S4).
func TestNames(t *testing.T) {
	for name, want := range map[string]Info{
		"00000000000000000187.seg":     {BaseOffset: 187},
		"09223372036854775807.seg":     {BaseOffset: math.MaxInt64},
		"00000000000000000000-3.7.seg": {Term: 3, Count: 7},
		"00000000000000000187-3.0.seg": {BaseOffset: 187, Term: 3},
	} {
		if got, ok := ParseName(name); !ok || got != want {
			t.Errorf("%s: %+v %v", name, got, ok)
		}
		if got := want.Name(); got != name {
			t.Errorf("%+v has the name %s", want, got)
		}
		if got, ok := ParseName(idxName(name)); !ok || got != want {
			t.Errorf("index of %s: %+v %v", name, got, ok)
		}
	}
	for _, name := range []string{
		"", ".seg", "187.seg", "00000000000000000187", "00000000000000000187.idx.seg", "00000000000000000187.seg.idx",
		"0000000000000000000x.seg", "99999999999999999999.seg",
		"-0000000000000000001.seg", "+0000000000000000001.seg", "00000000000000000187-.seg",
		"00000000000000000187-3.seg",
		"00000000000000000187-0.0.seg", "00000000000000000187-03.7.seg", "00000000000000000187-3.-7.seg",
		"00000000000000000187-3.7.8.seg",
		"00000000000000000187-3.7.seg.tmp", "00000000000000000187-3.7-1.seg",
	} {
		if got, ok := ParseName(name); ok {
			t.Errorf("%q is accepted: %+v", name, got)
		}
	}
	if a, b := (Info{Term: 3, Count: 7}), (Info{Term: 4, Count: 7}); a.Name() == b.Name() ||
		idxName(a.Name()) == idxName(b.Name()) {
		t.Error("the files of two leaders have the same name")
	}
}
