package api

import (
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// The test finds the counters by reflection, so it fails for a new one that Add forgets.
func TestASumWithAnUnknownPartIsUnknown(t *testing.T) {
	for i := range reflect.TypeFor[Queue]().NumField() {
		field := reflect.TypeFor[Queue]().Field(i)
		with := func(n int64) (q Queue) {
			reflect.ValueOf(&q).Elem().Field(i).Set(reflect.ValueOf(n).Convert(field.Type))
			return q
		}

		total := int64(7)
		if field.Name == "OldestSeconds" {
			total = 4 // the greater age
		}
		for _, tc := range [][3]int64{{3, 4, total}, {4, 3, total}, {-1, 4, -1}, {3, -1, -1}, {-1, -1, -1}} {
			sum := with(tc[0])
			if sum.Add(with(tc[1])); sum != with(tc[2]) {
				t.Errorf("%s: %d and %d give %+v", field.Name, tc[0], tc[1], sum)
			}
		}
	}
}

func TestAGapInASeriesIsNull(t *testing.T) {
	got := testkit.Must(json.Marshal([]Series{{-1, 100, 0.25, 0}, nil}))
	if want := "[[null,100,0.25,0],[]]"; string(got) != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestReachable(t *testing.T) {
	for _, tc := range []struct{ admin, kafka, want string }{
		{":9644", "node-1:9092", "node-1:9644"},
		{"0.0.0.0:9644", "node-1:9092", "node-1:9644"},
		{"[::]:9644", "[fd00::1]:9092", "[fd00::1]:9644"},
		{"127.0.0.1:9644", "node-1:9092", "127.0.0.1:9644"},
		{"admin-1:9644", "node-1:9092", "admin-1:9644"},
		{"", "node-1:9092", ""},
		{":9644", "", ":9644"},
	} {
		if got := Reachable(tc.admin, tc.kafka); got != tc.want {
			t.Errorf("%+v: %q", tc, got)
		}
	}
}

func TestNotJoined(t *testing.T) {
	c := Cluster{Nodes: []Node{{ID: 1, DirectoryID: "a"}, {ID: 2, DirectoryID: "b"}, {ID: 3}}}
	if got := c.NotJoined(); got != nil {
		t.Errorf("without the replicas of the metadata: %v", got)
	}

	c.Internal = []Partition{
		{RaftGroup: "__offsets-0", Replicas: []PartitionReplica{{Node: 2}}},
		{RaftGroup: "__meta", Replicas: []PartitionReplica{{Node: 1}}},
	}
	if got := c.NotJoined(); !slices.Equal(got, []int32{2}) {
		t.Errorf("%v, want node 2", got)
	}
}

// A recovery discards the data of all other nodes, so only the loss of the metadata may lead to that advice.
func TestOnlyLostMetadataCallsForARecovery(t *testing.T) {
	metaAway, metaLost := MissingQuorum{RaftGroup: "__meta"}, MissingQuorum{RaftGroup: "__meta", Lost: true}
	away, lost := MissingQuorum{RaftGroup: "orders-0"}, MissingQuorum{RaftGroup: "orders-1", Lost: true}
	for _, tc := range []struct {
		groups []MissingQuorum
		want   []string
	}{
		{[]MissingQuorum{metaAway, away}, AwaySteps},
		{[]MissingQuorum{metaAway, lost, away}, partlyLostSteps},
		{[]MissingQuorum{lost, metaLost, lost}, lostSteps},
	} {
		if got := MissingQuorumHint(tc.groups); got != joinSteps(tc.want) {
			t.Errorf("%+v: %s", tc.groups, got)
		}
	}
}

func TestDrillsKeepTheNewestResultOfEachKind(t *testing.T) {
	early, late := time.Unix(1, 0), time.Unix(2, 0)
	a := Drills{LastGood: late, RestoreSeconds: 2, LastFailed: early, Problem: "old"}
	b := Drills{LastGood: early, RestoreSeconds: 1, LastFailed: late, Problem: "new"}
	want := Drills{LastGood: late, RestoreSeconds: 2, LastFailed: late, Problem: "new"}

	for _, pair := range [][2]Drills{{a, b}, {b, a}} {
		if pair[0].Merge(pair[1]); pair[0] != want {
			t.Errorf("%+v, want %+v", pair[0], want)
		}
	}
}

func TestTheKindOfAnErrorIsNoPartOfItsText(t *testing.T) {
	err := Mark(Errorf(io.EOF, "topic %q", "a"), ErrRefused)
	if err.Error() != `topic "a"` || errors.Is(err, ErrInput) {
		t.Errorf("%#v: %v", err, err)
	}
	testkit.WantErr(t, err, io.EOF)
	testkit.WantErr(t, err, ErrRefused)
}
