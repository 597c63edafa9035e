package upgrade

import (
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
)

const silent = -1

func stateOf(hold *feature.Hold, versions ...int) *State {
	s := &State{Now: time.Unix(1000, 0), Hold: hold}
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
	inTime, late := &feature.Hold{Version: 13}, &feature.Hold{Version: 13, Late: true}
	at07, lowered := &feature.Hold{Version: 14}, &feature.Hold{Version: 14, Late: true}
	at011 := &feature.Hold{Version: 18}
	begin, finalize, keep := HoldAt(""), Finalize(false), (*State).Keep
	stored := func(s *State) *State {
		s.Stored = 18
		return s
	}
	at08, lateAt08 := &feature.Hold{Version: 15}, &feature.Hold{Version: 15, Late: true}
	from08 := func(hold *feature.Hold, versions ...int) *State {
		s := stateOf(hold, versions...)
		s.Stored = 15
		return s
	}
	for name, c := range map[string]struct {
		state  *State
		decide Decision
		stores bool
		back   string
	}{
		"in time":                  {stateOf(nil, 13, 13), begin, true, "0.6.1"},
		"after one node":           {stateOf(nil, 18, 13), begin, true, ""},
		"after one node, from 0.7": {stateOf(nil, 18, 14), begin, true, "0.7"},
		"after all nodes":          {stored(stateOf(nil, 18, 18)), begin, true, "0.11"},
		"repeated when mixed":      {stateOf(inTime, 18, 13), begin, false, "0.6.1"},
		"repeated at the end":      {stateOf(at07, 18, 18), begin, false, "0.7"},
		"late stays late":          {stateOf(late, 18, 18), begin, false, ""},
		"all have gone back":       {stateOf(late, 13, 13), begin, true, "0.6.1"},
		"the nodes are older":      {stateOf(at07, 13, 13), begin, true, "0.6.1"},
		"too old":                  {stateOf(nil, 13, 0), begin, false, ""},
		"hold, one silent":         {stateOf(nil, 13, silent), begin, false, ""},
		"no nodes":                 {stateOf(nil), begin, false, ""},
		"held, one silent":         {stateOf(inTime, 18, silent), begin, false, "0.6.1"},

		"lowered":               {stored(stateOf(nil, 18, 18)), HoldAt("0.7.0"), true, ""},
		"lowered during a hold": {stored(stateOf(at011, 18, 18)), HoldAt("0.7"), true, ""},
		"not yet raised":        {stateOf(nil, 18, 18), HoldAt("0.7"), true, ""},
		"lowered again":         {stateOf(lowered, 18, 18), HoldAt("0.7"), false, ""},
		"lowered, one is back":  {stateOf(lowered, 18, 14), begin, false, ""},
		"lowered further":       {stateOf(at07, 18, 18), HoldAt("0.6.1"), true, ""},
		"never raised":          {stateOf(at07, 18, 18), HoldAt("0.8"), false, "0.7"},
		"lowered, one silent":   {stored(stateOf(nil, 18, silent)), HoldAt("0.7"), false, ""},
		"unknown release":       {stateOf(nil, 18), HoldAt("0.6"), false, ""},

		"finalized":         {stateOf(inTime, 18, 18), finalize, true, ""},
		"finalized again":   {stored(stateOf(nil, 18, 18)), finalize, false, ""},
		"ended, one silent": {stored(stateOf(nil, 18, silent)), finalize, false, ""},
		"one older":         {stateOf(inTime, 18, 14), finalize, false, ""},
		"all older":         {stateOf(inTime, 13, 13), finalize, false, ""},
		"one newer":         {stateOf(at011, 18, 19), finalize, false, ""},
		"not upgraded":      {stored(stateOf(at011, 18, 18)), finalize, false, ""},
		"given up":          {stored(stateOf(at011, 18, 18)), Finalize(true), true, ""},
		"given up, mixed":   {stateOf(inTime, 18, 14), Finalize(true), false, ""},
		"end, one silent":   {stateOf(inTime, 18, silent), finalize, false, ""},

		"0.8: after one node":     {from08(nil, 18, 15), begin, true, "0.8"},
		"0.8: its own hold":       {from08(at08, 18, 18), begin, false, "0.8"},
		"0.8: never raised":       {from08(at08, 18, 18), HoldAt("0.9"), false, "0.8"},
		"0.8: not yet raised":     {from08(nil, 18, 18), HoldAt("0.8"), true, ""},
		"0.8: lowered":            {stored(stateOf(nil, 18, 18)), HoldAt("0.8"), true, ""},
		"0.8: one is back":        {from08(lateAt08, 18, 15), begin, false, ""},
		"0.8: finalized":          {from08(at08, 18, 18), finalize, true, ""},
		"0.8: finalized too soon": {from08(at08, 18, 15), finalize, false, ""},

		"0.9: after one node": {&State{Stored: 16, Nodes: stateOf(nil, 18, 16).Nodes}, begin, true, "0.9"},
		"0.9: lowered":        {stored(stateOf(nil, 18, 18)), HoldAt("0.9"), true, ""},

		"0.10: after one node": {&State{Stored: 17, Nodes: stateOf(nil, 18, 17).Nodes}, begin, true, "0.10"},
		"0.10: lowered":        {stored(stateOf(nil, 18, 18)), HoldAt("0.10"), true, ""},

		"status, one silent": {stateOf(inTime, 18, silent), keep, false, "0.6.1"},
		"automatic":          {stateOf(nil, 18, 14), keep, false, ""},
		"newer metadata":     {&State{Hold: inTime, Least: 14}, keep, false, ""},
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

// TestAnOlderReleaseCanApplyTheHold: its nodes would halt at a command that sets the cluster version.
func TestAnOlderReleaseCanApplyTheHold(t *testing.T) {
	cmd := holdCommand(metadata.NewCache().Image(), &feature.Hold{Version: feature.V07}, false)
	if _, ok := cmd.(*metadata.AlterQuotas); !ok {
		t.Errorf("the command is %s", cmd.Kind())
	}
}
