package operate

import (
	"reflect"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

func TestSumByTopic(t *testing.T) {
	known := func(topic string, lag, seconds int64) adminapi.Committed {
		return adminapi.Committed{Topic: topic, State: api.LagBehind, Lag: lag, LagSeconds: &seconds}
	}
	unknown := func(topic string) adminapi.Committed {
		return adminapi.Committed{Topic: topic, State: api.LagUnknown, Lag: -1}
	}

	got := SumByTopic(&adminapi.GroupDetail{
		Members: []adminapi.Member{
			{Assignment: adminapi.Assignment{"a": {0}, "b": {0, 1}}}, {Assignment: adminapi.Assignment{"a": {1}}},
		},
		Partitions: []adminapi.Committed{
			known("a", 3, 20), known("a", 4, 10), known("b", 5, 10), unknown("b"), known("c", 0, 0), unknown("c"),
		},
	})
	want := []adminapi.GroupTopic{
		{Topic: "a", Partitions: 2, Members: 2, Lag: new(int64(7)), LagSeconds: new(int64(20))},
		{Topic: "b", Partitions: 2, Members: 1, Lag: new(int64(5)), LagIsPartial: true},
		{Topic: "c", Partitions: 2},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}
