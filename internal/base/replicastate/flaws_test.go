package replicastate

import "testing"

// abilities has the answers of all methods that judge a replica.
type abilities struct{ votes, applies, hasAll, servesOld, takesNew, isCopy bool }

func abilitiesOf(f Flaws) abilities {
	return abilities{f.Votes(), f.Applies(), f.HasAllRecords(), f.ServesOldRecords(), f.TakesNewRecords(), f.IsCopy()}
}

func TestWhatEachFlawLeaves(t *testing.T) {
	for name, tc := range map[string]struct {
		flaws Flaws
		want  abilities
	}{
		"no flaw":     {0, abilities{true, true, true, true, true, true}},
		"no vote":     {NoVote, abilities{applies: true}},
		"lost":        {Lost, abilities{applies: true}},
		"incomplete":  {Incomplete, abilities{votes: true, applies: true, takesNew: true}},
		"apply waits": {ApplyWaits, abilities{votes: true}},
		"corrupt":     {Corrupt, abilities{votes: true}},
		"closed":      {Closed, abilities{votes: true}},
		"unknown":     {Unknown, abilities{votes: true}},
		"behind":      {Behind, abilities{votes: true, applies: true, hasAll: true, servesOld: true}},
		"offline":     {Offline, abilities{votes: true, applies: true, hasAll: true}},
	} {
		if got := abilitiesOf(tc.flaws); got != tc.want {
			t.Errorf("%s: %+v, want %+v", name, got, tc.want)
		}
	}
}

// Callers join the views of several nodes, so one flaw must never excuse another.
func TestAFurtherFlawNeverTurnsANoIntoAYes(t *testing.T) {
	for name, can := range map[string]func(Flaws) bool{
		"Votes": Flaws.Votes, "Applies": Flaws.Applies, "HasAllRecords": Flaws.HasAllRecords,
		"ServesOldRecords": Flaws.ServesOldRecords, "TakesNewRecords": Flaws.TakesNewRecords, "IsCopy": Flaws.IsCopy,
	} {
		for flaws := range Offline << 1 {
			for further := NoVote; further <= Offline; further <<= 1 {
				if !can(flaws) && can(flaws|further) {
					t.Fatalf("%s is false for %b, but true with %b", name, flaws, further)
				}
			}
		}
	}
}
