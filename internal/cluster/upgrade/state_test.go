package upgrade

import (
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
)

const silent = -1

func stateOf(stored feature.Version, hold *feature.Hold, versions ...int) *State {
	s := &State{Now: time.Unix(1000, 0), Stored: stored, Hold: hold}
	for i, g := range versions {
		n := api.NodeRelease{Node: int32(i + 1), Generation: max(0, g)}
		if g == silent {
			n.Error = "away"
		}
		s.Nodes = append(s.Nodes, n)
	}
	return s
}

func TestDecisions(t *testing.T) {
	inTime, late := &feature.Hold{Version: 17}, &feature.Hold{Version: 17, Late: true}
	at011, at09, at061 := &feature.Hold{Version: 18}, &feature.Hold{Version: 16, Late: true}, &feature.Hold{Version: 13}
	begin, finalize, keep := HoldAt(""), Finalize(false), (*State).Keep
	for name, c := range map[string]struct {
		state  *State
		decide Decision
		stores bool
		back   string
	}{
		"after one node":      {stateOf(17, nil, 18, 17), begin, true, "0.10"},
		"after all nodes":     {stateOf(18, nil, 18, 18), begin, true, "0.11"},
		"repeated when mixed": {stateOf(17, inTime, 18, 17), begin, false, "0.10"},
		"repeated at the end": {stateOf(17, inTime, 18, 18), begin, false, "0.10"},
		"hold, one silent":    {stateOf(17, nil, 18, silent), begin, false, ""},
		"no nodes":            {stateOf(17, nil), begin, false, ""},
		"held, one silent":    {stateOf(17, inTime, 18, silent), begin, false, "0.10"},

		"lowered":               {stateOf(18, nil, 18, 18), HoldAt("0.10.0"), true, ""},
		"lowered during a hold": {stateOf(18, at011, 18, 18), HoldAt("0.10"), true, ""},
		"not yet raised":        {stateOf(17, nil, 18, 18), HoldAt("0.10"), true, ""},
		"lowered again":         {stateOf(17, late, 18, 18), HoldAt("0.10"), false, ""},
		"lowered, one is back":  {stateOf(17, late, 18, 17), begin, false, ""},
		"all have gone back":    {stateOf(17, late, 17, 17), begin, true, "0.10"},
		"never raised":          {stateOf(17, inTime, 18, 18), HoldAt("0.11"), false, "0.10"},
		"lowered, one silent":   {stateOf(18, nil, 18, silent), HoldAt("0.10"), false, ""},
		"too old a release":     {stateOf(18, nil, 18), HoldAt("0.9"), false, ""},

		"finalized":         {stateOf(17, inTime, 18, 18), finalize, true, ""},
		"finalized again":   {stateOf(18, nil, 18, 18), finalize, false, ""},
		"ended, one silent": {stateOf(18, nil, 18, silent), finalize, false, ""},
		"one older":         {stateOf(17, inTime, 18, 17), finalize, false, ""},
		"one newer":         {stateOf(18, at011, 18, 19), finalize, false, ""},
		"not upgraded":      {stateOf(18, at011, 18, 18), finalize, false, ""},
		"given up":          {stateOf(18, at011, 18, 18), Finalize(true), true, ""},
		"given up, mixed":   {stateOf(17, inTime, 18, 17), Finalize(true), false, ""},
		"end, one silent":   {stateOf(17, inTime, 18, silent), finalize, false, ""},

		"old version, held now": {stateOf(0, nil, 18, 17), begin, true, "0.10"},
		"old hold":              {stateOf(16, at09, 18, 17), begin, false, "0.10"},
		"old hold as a quota":   {stateOf(0, at061, 18, 18), HoldAt("0.10"), false, "0.10"},
		"old hold, finalized":   {stateOf(0, at061, 18, 18), finalize, true, ""},

		"status, one silent": {stateOf(17, inTime, 18, silent), keep, false, "0.10"},
		"automatic":          {stateOf(17, nil, 18, 17), keep, false, ""},
	} {
		for _, dryRun := range []bool{true, false} {
			state, stored := *c.state, false
			got, err := state.Decide(c.decide, dryRun, func(*feature.Hold) error {
				stored = true
				return nil
			})
			if stored != (c.stores && !dryRun) || got.Changed != c.stores {
				t.Errorf("%s, dry run %v: stored %v, changed %v", name, dryRun, stored, got.Changed)
			}
			if got.CanGoBackTo != c.back {
				t.Errorf("%s: %+v, %v", name, got, err)
			}
			if err != nil {
				testkit.GoldenErr(t, name+": error", err)
			} else {
				testkit.Golden(t, name, got.Text)
			}
		}
	}
}
