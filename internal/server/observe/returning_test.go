package observe

import (
	"testing"

	"chronik/internal/base/api"
)

// A rejoin excuses a node from demotion (rule U3), so it must be one that will end.
func TestOnlyARejoinThatGainsCounts(t *testing.T) {
	for name, tc := range map[string]struct {
		returning  *api.Return
		notGaining *api.Problem
		want       bool
	}{
		"no rejoin":     {},
		"it gains":      {returning: &api.Return{}, want: true},
		"it stalls":     {returning: &api.Return{StalledSeconds: 30}},
		"it falls back": {returning: &api.Return{}, notGaining: &api.Problem{}},
	} {
		var v View
		v.returning.Store(tc.returning)
		v.notGaining.Store(tc.notGaining)
		if got := v.Rejoining(); got != tc.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
