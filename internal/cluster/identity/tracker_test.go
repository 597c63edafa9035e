package identity

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

func TestTracker(t *testing.T) {
	a, b := ident.DirectoryID{1}, ident.DirectoryID{2}
	w := NewTracker()
	greet := func(boot, run, lsn uint64, stale bool) {
		t.Helper()
		step := fmt.Sprintf("boot %d run %d LSN %d", boot, run, lsn)
		if got := w.Greeted(Hello{DirectoryID: a, Boot: boot, Run: run, LSN: lsn}); (got != "") != stale {
			t.Errorf("%s: %q, want stale %v", step, got, stale)
		} else if stale {
			testkit.Golden(t, step, got)
		}
		w.Confirm(a, run)
	}
	greet(5, 50, 1000, false)
	w.Saw(a, 2000)
	w.Saw(a, 1500)
	w.Saw(b, 9)               // never greeted: nothing to compare with
	greet(5, 50, 1000, false) // the same process connects again
	greet(5, 51, 2000, true)
	greet(4, 49, 9000, true)
	greet(6, 60, 1999, true)
	greet(6, 60, 2000, false) // a clean restart
	greet(5, 50, 9000, true)
	greet(7, 70, 1999, true)
	want := Sighting{DirectoryID: a, Boot: 6, Run: 60, LSN: 2000, Opened: 2000, Earlier: []Run{{5, 50, 2000, 1000}}}
	if got := fmt.Sprint(w.Sightings()); got != fmt.Sprint([]Sighting{want}) {
		t.Errorf("sightings %s", got)
	}
	w.Greeted(Hello{DirectoryID: b, Boot: 1, Run: 1})
	again := NewTracker()
	if err := again.Decode(w.Encode()); err != nil || fmt.Sprint(again.Sightings()) != fmt.Sprint(w.Sightings()) {
		t.Errorf("decoded %v, %v", again.Sightings(), err)
	}
	again.Forget(func(s ident.DirectoryID) bool { return s == b })
	if got := again.Sightings(); len(got) != 1 || got[0].DirectoryID != b {
		t.Errorf("kept %v", got)
	}
}

func TestForked(t *testing.T) {
	dir := ident.DirectoryID{1}
	trackerOf := func(runs ...Run) *Tracker {
		w := NewTracker()
		for _, r := range runs {
			if why := w.Greeted(Hello{DirectoryID: dir, Boot: r.Boot, Run: r.Run, LSN: r.Opened}); why != "" {
				t.Fatal(why)
			}
			w.Confirm(dir, r.Run)
			w.Saw(dir, r.LSN)
		}
		return w
	}
	first, second, third := Run{1, 11, 100, 0}, Run{2, 21, 200, 100}, Run{3, 31, 300, 200}
	for name, tc := range map[string]struct {
		a, b []Run
		boot uint64
	}{
		"one has missed runs":      {[]Run{first}, []Run{first, second, third}, 0},
		"one has missed writes":    {[]Run{{2, 21, 150, 100}}, []Run{second, third}, 0},
		"a copy of a stopped node": {[]Run{first, second}, []Run{first, {2, 23, 120, 100}}, 2},
		"a copy of a running node": {[]Run{second}, []Run{{3, 33, 400, 199}}, 2},
		"the copy has overtaken":   {[]Run{second}, []Run{{2, 23, 250, 100}, {3, 33, 400, 250}}, 2},
		"the copy is far behind":   {[]Run{second, third}, []Run{{2, 23, 120, 100}}, 2},
	} {
		a, b := trackerOf(tc.a...), trackerOf(tc.b...)
		for _, pair := range [][2]*Tracker{{a, b}, {b, a}} {
			if boot, forked := pair[0].Forked(pair[1].Sightings()[0]); boot != tc.boot || forked != (tc.boot > 0) {
				t.Errorf("%s: %d, %v", name, boot, forked)
			}
		}
	}

	if _, forked := trackerOf(second).Forked(Sighting{DirectoryID: dir, Boot: 3, Run: 31, LSN: 300}); forked {
		t.Error("a sighting of release 0.9, which has no Opened, counts as a fork")
	}
	var many []Run
	for boot := range uint64(20) {
		many = append(many, Run{Boot: boot + 1, Run: 2*boot + 1})
	}
	if got := trackerOf(many...).Sightings()[0].Earlier; !slices.Equal(got, many[20-maxRuns:19]) {
		t.Errorf("earlier runs: %v", got)
	}
}

// A clone with a higher boot counter connects first, and only in one direction.
func TestUnconfirmedRunIsNoEvidence(t *testing.T) {
	w, dir := NewTracker(), ident.DirectoryID{1}
	original, clone := Hello{DirectoryID: dir, Boot: 1, Run: 1}, Hello{DirectoryID: dir, Boot: 4, Run: 3}
	w.Greeted(original)
	w.Confirm(dir, original.Run)

	w.Greeted(clone)
	if stored, told := w.Sightings()[0], w.Evidence()[0]; stored.Run != clone.Run || told.Run != original.Run {
		t.Errorf("it stores %+v, and tells %+v", stored, told)
	}
	if why := w.Greeted(original); why != "" || w.Sightings()[0].Run != original.Run {
		t.Errorf("%q, %+v", why, w.Sightings())
	}

	w.Greeted(clone)
	w.Confirm(dir, clone.Run)
	if w.Greeted(original) == "" {
		t.Error("the older run is accepted after the newer one was connected")
	}
}

func TestTrackerConcurrent(t *testing.T) {
	w := NewTracker()
	w.Greeted(Hello{DirectoryID: ident.DirectoryID{1}, Boot: 1, Run: 1})
	var wg sync.WaitGroup
	for i := range uint64(8) {
		wg.Go(func() {
			for j := range uint64(100) {
				w.Saw(ident.DirectoryID{1}, i*100+j)
				w.Encode()
			}
		})
	}
	wg.Wait()
	if got := w.Sightings()[0].LSN; got != 799 {
		t.Errorf("LSN %d, want the highest, 799", got)
	}
}

func FuzzDecodeTracker(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`[{"store":"01000000000000000000000000000000","boot":1,"run":2,"lsn":3}]`))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		w := NewTracker()
		if w.Decode(b) != nil {
			return
		}
		again := NewTracker()
		if err := again.Decode(w.Encode()); err != nil || fmt.Sprint(again.Sightings()) != fmt.Sprint(w.Sightings()) {
			t.Fatalf("%s does not come back: %v", b, err)
		}
	})
}
