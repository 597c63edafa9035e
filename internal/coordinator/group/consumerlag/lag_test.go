package consumerlag

import (
	"slices"
	"testing"

	"chronik/internal/base/api"
)

// TestLags: a consumer group whose lag rises in each of the last steps comes first.
func TestLags(t *testing.T) {
	var l lags
	for i := range int64(40) {
		l.add(map[string]int64{"grows": i, "high": 1000, "swings": 500 + i%2, "none": 0})
	}
	got := l.worst()
	want := []api.GroupLag{
		{Group: "grows", Lag: 39, Before: 9, Seconds: 300, Growing: true},
		{Group: "high", Lag: 1000, Before: 1000, Seconds: 300},
		{Group: "swings", Lag: 501, Before: 501, Seconds: 300},
	}
	if !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
	l.add(nil)
	if len(l.worst()) > 0 {
		t.Error("a deleted group is kept")
	}
}
