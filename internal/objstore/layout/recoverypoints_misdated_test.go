package layout

import (
	"errors"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

// history is a past whose indexes are the minutes since its start.
type history struct{ *past }

func (h history) state() map[ident.RaftGroupID]ident.Index {
	index := ident.Index(time.Since(h.start) / time.Minute)
	return map[ident.RaftGroupID]ident.Index{1: index, 2: index}
}

// write lets minutes pass in which the clocks of the node and of the store are ahead by so much.
func (h history) write(minutes int, node, store time.Duration) {
	h.b.Date = func() time.Time { return time.Now().Add(store) }
	for range minutes {
		time.Sleep(time.Minute)
		testkit.NoErr(h.t, h.c.WriteMark(h.t.Context(), 1))
		h.note(time.Now().Add(node), 1, h.state())
	}
}

func (h history) wantNewest(want ident.Index) {
	h.t.Helper()
	if cv := testkit.Must(h.c.NewestCover(h.t.Context())); cv.RaftGroups[1] != want {
		h.t.Errorf("the newest recovery point is that of minute %d, want %d", cv.RaftGroups[1], want)
	}
}

// wantAt chooses a time, and expects its state or else a refusal.
func (h history) wantAt(minute int, offered bool) {
	h.t.Helper()
	cv, err := h.choose(time.Duration(minute)*time.Minute, 1, 2)
	if _, refused := errors.AsType[*UncoveredError](err); refused == offered {
		h.t.Fatalf("minute %d: %+v, %v", minute, cv, err)
	}
	if offered && cv.RaftGroups[1] != ident.Index(minute) {
		h.t.Errorf("minute %d has the state of minute %d", minute, cv.RaftGroups[1])
	}
}

// Rule P13.
func TestWrongClocks(t *testing.T) {
	const day, year = 24 * time.Hour, 365 * 24 * time.Hour
	for name, test := range map[string]func(h history){
		"a day ahead": func(h history) {
			h.write(5, day, 0)
			h.wantNewest(25) // nothing contradicts it yet
			h.write(2, 0, 0)
			h.wantNewest(27)
			h.offers("1m0s-20m0s/1m0s lacks 0", "26m0s-27m0s/1m0s lacks 0")
		},
		"the last recovery point is incomplete": func(h history) {
			h.write(1, day, 0)
			h.write(1, 0, 0)
			time.Sleep(time.Minute)
			h.note(time.Now(), 2, map[ident.RaftGroupID]ident.Index{3: 0})
			h.wantNewest(22)
		},
		"the wrong time is reached": func(h history) {
			h.write(1, 10*time.Minute, 0)
			h.write(9, 0, 0)
			time.Sleep(5 * time.Minute)
			h.wantNewest(30)
			h.wantAt(31, false)
		},
		"a year ahead, with a directory on the same machine": func(h history) {
			h.write(1, year, year)
			h.write(2, 0, 0)
			testkit.NoErr(h.t, h.c.RemoveOldRecoveryPoints(h.t.Context(), h.keep))
			h.wantNewest(23)
			h.wantAt(7, true)
		},
		"behind": func(h history) {
			h.write(2, -15*time.Minute, 0)
			h.wantNewest(22)
			h.wantAt(6, false) // it has replaced that note
			h.wantAt(8, true)
			h.write(1, 0, 0)
			h.wantNewest(23)
		},
		"behind, with a directory on the same machine": func(h history) {
			h.write(2, -year, -year)
			testkit.NoErr(h.t, h.c.RemoveOldRecoveryPoints(h.t.Context(), h.keep))
			h.wantNewest(22)
			h.write(1, 0, 0)
			h.wantNewest(23)
			h.wantAt(7, true)
		},
		"only the clock of the store steps back": func(h history) {
			h.write(5, 0, -15*time.Minute)
			h.wantNewest(25)
			h.offers("1m0s-25m0s/1m0s lacks 0")
		},
		"old notes are copied again": func(h history) {
			time.Sleep(time.Minute)
			for _, name := range h.b.Names(h.c.recoveryPointsDir())[:5] {
				testkit.NoErr(h.t, h.b.Put(h.t.Context(), name, slices.Clone(h.b.Bytes(name))))
			}
			h.wantNewest(20)
			h.offers("1m0s-20m0s/1m0s lacks 0")
		},
		"a backup on request was ahead": func(h history) {
			testkit.Must(h.c.NoteRequested(h.t.Context(), time.Now().Add(day), time.Time{}, h.state()))
			h.write(1, 0, 0)
			h.wantNewest(21)
			testkit.Must(h.c.NoteRequested(h.t.Context(), time.Now(), time.Time{}, h.state()))
			if names := h.b.Names(testCluster + requestedDir); len(names) != 1 {
				h.t.Errorf("notes: %v", names)
			}
		},
		"a backup on request follows the correction": func(h history) {
			h.write(1, day, 0)
			time.Sleep(time.Minute)
			testkit.Must(h.c.NoteRequested(h.t.Context(), time.Now(), time.Time{}, h.state()))
			h.wantNewest(22)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withPast(t, 30*time.Hour, func(p *past) {
				h := history{p}
				h.write(20, 0, 0)
				test(h)
			})
		})
	}
}
