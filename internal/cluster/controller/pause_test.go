package controller

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/cluster/metadata"
)

func TestPauseBalancing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &planner{known: &knownLoads{}, askLoads: func(context.Context, bool) {}}
		c, img := &Controller{mover: &mover{planner: p}}, &metadata.Image{}
		c.PauseBalancing(time.Minute)
		time.Sleep(time.Minute - time.Second)
		if c.mover.leadersDue(t.Context(), img, true) {
			t.Error("leaders are planned during the pause")
		}
		time.Sleep(time.Second)
		if !c.mover.leadersDue(t.Context(), img, true) {
			t.Error("leaders are not planned after the pause")
		}
	})
}
