package broker

import (
	"errors"
	"testing"
	"time"
)

// TestChangingAfterADeath: clients wait for the next leader for a moment, and only then.
func TestChangingAfterADeath(t *testing.T) {
	c := newPair(t)
	c.start(1, 2)
	c.serving(1, 2)
	s := cluster{c.b[1].session()}
	other := c.b[2].session().leaders
	if err := s.s.leaders.Merge(2, other.Set(99, 7, true)); err != nil {
		t.Fatal(err)
	}
	if s.Changing(99) || s.s.controller.JustLost(2, time.Hour) {
		t.Error("its leader lives")
	}
	c.stop(2)
	eventually(t, "the connection ends", func() error {
		if !s.s.controller.JustLost(2, time.Hour) {
			return errors.New("not yet")
		}
		return nil
	})
	if _, _, led := s.Leader(99); led {
		t.Error("a dead node leads")
	}
	time.Sleep(leaderGap)
	if s.Changing(99) {
		t.Error("clients still wait for the next leader")
	}
}
