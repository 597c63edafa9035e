package fence

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/layout"
)

// The tests with two clusters are in package integration.

func TestWhichTokenIsForeign(t *testing.T) {
	own := metadata.Fence{Token: metadata.Token{Number: 5, ID: "A"}}
	for _, c := range []struct {
		name string
		last metadata.Token
		want bool
	}{
		{"an empty store", metadata.Token{}, false},
		{"the own one is not stored yet", metadata.Token{Number: 4, ID: "B"}, false},
		{"the own one", own.Token, false},
		{"a corrupt one of the same number", metadata.Token{Number: 5}, false},
		{"another history was first, or has overwritten it", metadata.Token{Number: 5, ID: "B"}, true},
		{"a corrupt later one", metadata.Token{Number: 6}, true},
	} {
		if got := (&comparison{own: own, Tokens: layout.Tokens{Last: c.last}}).isForeign(); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}

func TestExchangesOutlastAHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := New(peers.Self{}, nil)
		noLeader, noStore := unavailable(errors.New("no leader")), errors.New("no store")
		for _, step := range []struct {
			name        string
			failure     error
			lasts, took time.Duration
		}{
			{"a handover", noLeader, time.Second, time.Second},
			{"an outage", noLeader, time.Hour, handoverGrace},
			{"the same outage", noLeader, time.Hour, 0},
			{"its end", noLeader, 0, 0},
			{"the next handover", noLeader, time.Second, time.Second},
			{"a failed store", noStore, time.Hour, 0},
		} {
			began := time.Now()
			err := f.inTurn(t.Context(), func() error {
				if time.Since(began) < step.lasts {
					return step.failure
				}
				return nil
			})
			if took := time.Since(began); took != step.took || (err != nil) != (step.lasts > step.took) {
				t.Errorf("%s: %v after %v", step.name, err, took)
			}
		}
	})
}
