package confirm

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
)

func TestGateOpensOnlyWithoutAnyReason(t *testing.T) {
	img, objection := &metadata.Image{}, error(nil)
	g := NewGate(func() *metadata.Image { return img })
	g.AddObjection(func() error { return objection })
	want := func(err error) {
		t.Helper()
		if got := g.Err(); !errors.Is(got, err) {
			t.Errorf("got %v, want %v", got, err)
		}
	}

	want(ErrUnchecked)
	g.Pass()
	want(nil)
	objection = errors.New("an objection")
	want(objection)

	objection, img.Fence.Token = nil, img.Fence.Suspend().Token
	want(ErrUnconfirmed)
	img.Fence.Token = img.Fence.Resume().Token
	want(nil)
}

// An ordinary start neither fails a request nor shows in the health. A store that fails does both.
func TestSlowCheckBecomesAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newGate := func() *Gate {
			g := NewGate(func() *metadata.Image { return &metadata.Image{} })
			g.Begin()
			return g
		}
		ordinary, slow := newGate(), &Watch{Gate: newGate()}
		time.AfterFunc(usualCheck/2, ordinary.Pass)
		if err := ordinary.Await(t.Context()); err != nil || len(slow.Look()) > 0 {
			t.Errorf("during the usual time: %v, %v", err, slow.Look())
		}

		if err := slow.Gate.Await(t.Context()); !errors.Is(err, ErrUnchecked) {
			t.Errorf("after the usual time: %v", err)
		}
		for _, level := range []string{api.LevelNote, api.LevelWarning} {
			if got := slow.Look(); len(got) != 1 || got[0].Level != level {
				t.Errorf("want a %s: %+v", level, got)
			}
			time.Sleep(WarnAfter)
		}
	})
}
