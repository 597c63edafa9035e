package upgrade

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/metadata"
)

const silent = -1

func stateOf(hold *metadata.UpgradeHold, generations ...int) *State {
	s := &State{Now: time.Unix(1000, 0), Hold: hold}
	for i, g := range generations {
		n := api.NodeRelease{Node: int32(i + 1), Generation: max(0, g)}
		if g == silent {
			n.Error = "away"
		}
		s.Nodes = append(s.Nodes, n)
	}
	return s
}

func TestDecisions(t *testing.T) {
	inTime, late := &metadata.UpgradeHold{Entries: 13}, &metadata.UpgradeHold{Entries: 13, Late: true}
	next := &metadata.UpgradeHold{Entries: 14}
	begin, finalize, keep := (*State).Begin, (*State).Finalize, (*State).Keep
	for name, c := range map[string]struct {
		state      *State
		decide     Decision
		stores     bool
		back, says string
	}{
		"in time":             {stateOf(nil, 13, 13), begin, true, "0.6.1", "each node can be downgraded to 0.6.1"},
		"after one node":      {stateOf(nil, 14, 13), begin, true, "", "began after the upgrade of a node"},
		"after all nodes":     {stateOf(nil, 14, 14), begin, true, "0.7", "does not allow a downgrade to 0.6.1"},
		"repeated when mixed": {stateOf(inTime, 14, 13), begin, false, "0.6.1", ""},
		"repeated at the end": {stateOf(inTime, 14, 14), begin, false, "0.6.1", ""},
		"late stays late":     {stateOf(late, 14, 14), begin, false, "", ""},
		"all have gone back":  {stateOf(late, 13, 13), begin, true, "0.6.1", ""},
		"lowered":             {stateOf(next, 13, 13), begin, true, "0.6.1", ""},
		"too old":             {stateOf(nil, 13, 0), begin, false, "", "nodes [2] run a release before 0.6.1"},
		"hold, one silent":    {stateOf(nil, 13, silent), begin, false, "", "node 2 is not known (away)"},
		"no nodes":            {stateOf(nil), begin, false, "", "not known yet"},
		"finalized":           {stateOf(inTime, 14, 14), finalize, true, "", "may have been written"},
		"finalized again":     {stateOf(nil, 14, 14), finalize, false, "", "may have been written"},
		"held, one silent":    {stateOf(inTime, 14, silent), begin, false, "0.6.1", "each node can be downgraded"},
		"ended, one silent":   {stateOf(nil, 14, silent), finalize, false, "", "may have been written"},
		"one older":           {stateOf(inTime, 14, 13), finalize, false, "", "nodes [2] run an older"},
		"all older":           {stateOf(inTime, 13, 13), finalize, false, "", "nodes [1 2] run an older"},
		"one newer":           {stateOf(next, 14, 15), finalize, false, "", "nodes [1] run an older"},
		"end, one silent":     {stateOf(inTime, 14, silent), finalize, false, "", "node 2 is not known"},
		"status, one silent":  {stateOf(inTime, 14, silent), keep, false, "0.6.1", ""},
		"automatic":           {stateOf(nil, 14, 13), keep, false, "", "begin by themselves"},
		"newer metadata":      {&State{Hold: inTime, NewestFormat: true}, keep, false, "", "not be downgraded to 0.6.1"},
	} {
		for _, dryRun := range []bool{true, false} {
			state, stored := *c.state, false
			got, err := state.Decide(c.decide, dryRun, func(metadata.QuotaChange) error {
				stored = true
				return nil
			})
			if stored != (c.stores && !dryRun) || got.Changed != c.stores {
				t.Errorf("%s, dry run %v: stored %v, changed %v", name, dryRun, stored, got.Changed)
			}
			if got.CanGoBackTo != c.back || !strings.Contains(fmt.Sprint(got.Text, err), c.says) {
				t.Errorf("%s: %+v, %v", name, got, err)
			}
		}
	}
}

func TestEachGenerationHasARelease(t *testing.T) {
	for g := metadata.OldestHold; g <= membership.KnownEntries; g++ {
		if releases[g] == "" {
			t.Errorf("generation %d is missing in releases", g)
		}
	}
}

// TestStoredForm: these limits are a format, so they never change.
func TestStoredForm(t *testing.T) {
	hold := metadata.UpgradeHold{Entries: 13, Since: time.Unix(1000, 0).UTC(), Late: true}
	limits := map[string]float64{}
	for name, value := range hold.AsQuota().Limits {
		if value != nil {
			limits[name] = *value
		}
	}
	const want = "map[consumer_byte_rate:1000 producer_byte_rate:13 request_percentage:1]"
	if got := metadata.UpgradeHoldOf(limits); fmt.Sprint(limits) != want || *got != hold {
		t.Errorf("stored as %v, and read as %+v", limits, got)
	}
	odd := metadata.UpgradeHoldOf(map[string]float64{"producer_byte_rate": 1, "consumer_byte_rate": 1e300})
	if _, err := odd.Since.MarshalJSON(); err != nil || odd.Entries != metadata.OldestHold {
		t.Errorf("odd numbers are read as %+v: %v", odd, err)
	}
}
