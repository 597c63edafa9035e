package api

import (
	"slices"
	"testing"
	"testing/synctest"
)

func TestAwaitUploads(t *testing.T) {
	// A round has the nodes that lead the groups a and b when they answer. 0 is none.
	type round struct {
		a, b            int32
		failed, refused bool
	}
	for name, tc := range map[string]struct {
		rounds []round
		asks   int
		left   []string
	}{
		"steady leaders":            {[]round{{a: 1, b: 2}}, 1, nil},
		"a handover":                {[]round{{a: 1}, {a: 1, b: 2}}, 2, nil},
		"one handover after other":  {[]round{{a: 1}, {b: 1}}, 2, nil},
		"no majority":               {[]round{{a: 1}}, 32, []string{"b"}},
		"a node has not answered":   {[]round{{a: 1, failed: true}}, 1, []string{"b"}},
		"the store refuses a group": {[]round{{a: 1, refused: true}}, 1, []string{"b"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var last map[int32][]Checkpoint
			asks := 0
			AwaitUploads(t.Context(), true, func() (map[int32][]Checkpoint, bool) {
				r := tc.rounds[min(asks, len(tc.rounds)-1)]
				asks, last = asks+1, map[int32][]Checkpoint{}
				for node := int32(1); node <= 2; node++ {
					last[node] = []Checkpoint{{RaftGroup: "a", Index: 5}, {RaftGroup: "b", Index: 5}, {RaftGroup: "empty"}}
				}
				for i, leader := range []int32{r.a, r.b} {
					if leader != 0 {
						last[leader][i].Uploaded = 5
					}
				}
				if r.refused {
					last[2][1].Error = "refused"
				}
				return last, r.failed
			})

			if left := NotUploaded(slices.Concat(last[1], last[2])); asks != tc.asks || !slices.Equal(left, tc.left) {
				t.Errorf("%s: %v are left after %d requests, want %v after %d", name, left, asks, tc.left, tc.asks)
			}
		})
	}
}
