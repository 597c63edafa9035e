package consumerlag

import (
	"slices"
	"strconv"
	"testing"

	"chronik/internal/base/api"
)

// TestHistoryOfAMovedGroup joins the samples of the old and the new coordinator. One step has no coordinator.
func TestHistoryOfAMovedGroup(t *testing.T) {
	var old, next lags
	for _, lag := range []int64{5, 6} {
		old.add(map[string]int64{"g": lag, "other": 1})
	}
	old.add(nil)
	for _, lag := range []int64{8, 0} {
		old.add(nil)
		next.add(map[string]int64{"g": lag})
	}
	r, all := historyRequest{new("g")}, map[string]api.Series{}
	merge(all, next.history(r), 6)
	merge(all, old.history(r), 6)
	if want := (api.Series{-1, 5, 6, -1, 8, 0}); len(all) != 1 || !slices.Equal(all["g"], want) {
		t.Errorf("%v, want only g with %v", all, want)
	}
	old.add(map[string]int64{"g": 9})
	if got, want := old.worst(), []api.GroupLag{{Group: "g", Lag: 9, Before: 9}}; !slices.Equal(got, want) {
		t.Errorf("after its return: %+v, want %+v", got, want)
	}
	for range hourSamples {
		old.add(nil)
	}
	if len(old.of) > 0 {
		t.Errorf("%d groups are kept an hour after their last value", len(old.of))
	}
}

func TestHistoryIsBounded(t *testing.T) {
	var l lags
	for i := range int64(hourSamples + 40) {
		l.add(map[string]int64{"0": i, "gone": 1})
	}
	hour, minutes := l.history(historyRequest{new("0")})["0"], l.history(historyRequest{})["0"]
	if len(l.of["0"]) != hourSamples || hour[0] != 40 || !slices.Equal(minutes, hour[hourSamples-recentSamples:]) {
		t.Errorf("the hour: %v, the last minutes: %v", hour, minutes)
	}
	many := map[string]int64{}
	for i := range maxHistories + 1 {
		many[strconv.Itoa(i)] = 1
	}
	l.add(many)
	if n := cap(l.of["0"]); n > 2*recentSamples || l.of["gone"] != nil {
		t.Errorf("with many groups, one has room for %d samples, and one that is gone has %d", n, len(l.of["gone"]))
	}
	if n := len(l.history(historyRequest{})); n != maxHistories {
		t.Errorf("an answer with %d groups", n)
	}
}
