package segment

import "testing"

// TestSeal: the active segment is sealed at once and after a restart, and the next batch goes into a new one.
func TestSeal(t *testing.T) {
	o := memOptions()
	l := mustOpen(t, o)
	l.Seal(0)
	if err := l.Flush(); err != nil || len(l.Segments()) != 0 || l.Capture().Sealed {
		t.Fatalf("an empty log: %v, %v", l.Segments(), err)
	}
	mustAppend(t, l, build(t, 3, 10, 1000), 1)
	l.Seal(2)
	l.Seal(3) // the segment is sealed already
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	want := l.Segments()
	if len(want) != 1 || want[0].LastStable != 2 || l.NextOffset() != 3 {
		t.Fatalf("%+v, next offset %d", want, l.NextOffset())
	}
	p := l.Capture()
	o = checkpoint(t, l, o)
	o.Sealed = p.Sealed
	if !o.Sealed {
		t.Fatal("the pin does not show that the last segment is sealed")
	}
	p.Release()
	closeLog(t, l)
	l = mustOpen(t, o)
	if got := l.Segments(); len(got) != 1 || got[0] != want[0] {
		t.Fatalf("after a restart: %+v, want %+v", got, want)
	}
	if base := mustAppend(t, l, build(t, 1, 10, 1000), 1); base != 3 {
		t.Fatalf("offset %d", base)
	}
	got := l.Segments()
	if len(got) != 2 || got[0] != want[0] || got[1].BaseOffset != 3 || got[1].LastStable != 0 {
		t.Fatalf("after another batch: %+v", got)
	}
	if p := l.Capture(); p.Sealed {
		t.Error("the new segment is sealed")
	}
	closeLog(t, l)
}

// TestSealAtMaxSegments: a log with the most segments does not get another one (rule S1).
func TestSealAtMaxSegments(t *testing.T) {
	l := mustOpen(t, memOptions())
	l.maxSegments = 2
	for range 4 {
		mustAppend(t, l, build(t, 1, 10, 1000), 1)
		l.Seal(0)
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	if got := l.Segments(); len(got) != 2 {
		t.Errorf("%d segments: %+v", len(got), got)
	}
	closeLog(t, l)
}
