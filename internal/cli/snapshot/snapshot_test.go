package snapshot

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func storeOf(id int32, url, problem string, absent ...int32) nodeStore {
	return nodeStore{api.Node{ID: id}, &api.ObjectStore{URL: url, Problem: problem, Absent: absent}}
}

// TestStoreProblems: each node outside the object store is named once, and no node that has joined it since.
func TestStoreProblems(t *testing.T) {
	for name, nodes := range map[string][]nodeStore{
		"all agree":            {storeOf(1, "a", ""), storeOf(2, "a", "")},
		"node 2 has a problem": {storeOf(1, "a", "", 2), storeOf(2, "a", "alone", 1)},
		"node 3 is absent": {
			storeOf(1, "a", "", 2, 3), storeOf(2, "a", ""), {node: api.Node{ID: 3}},
		},
		"node 2 has another store": {storeOf(1, "a", "", 2), storeOf(2, "b", "")},
	} {
		testkit.Golden(t, name, fmt.Sprint(errors.Join(storeProblems(nodes)...)))
	}
}

// TestWithoutSnapshot: the groups of the cluster that the object store lacks are named.
func TestWithoutSnapshot(t *testing.T) {
	cl := &api.Cluster{
		Internal: []api.Partition{
			{RaftGroup: "__meta", RaftGroupID: 1}, {RaftGroup: "__consumer_offsets-0", RaftGroupID: 2},
		},
		Topics: []api.Topic{
			{Partitions: []api.Partition{
				{RaftGroup: "a-0", RaftGroupID: 3}, {RaftGroup: "a-1", RaftGroupID: 4},
			}},
		},
	}
	rows := []Verified{{RaftGroupID: 1}, {RaftGroupID: 3}}
	var names []string
	for _, p := range withoutSnapshot(t.Context(), cl, rows) {
		names = append(names, p.RaftGroup)
	}
	if got := strings.Join(names, " "); got != "__consumer_offsets-0 a-1" {
		t.Error(got)
	}
	_, errs := Incomplete(t.Context(), &StoreFlags{Running: cl}, rows)
	testkit.GoldenErr(t, "errors", errors.Join(errs...))
}

func TestTerminalShowsTheNewestSnapshots(t *testing.T) {
	var rows []listedSnapshot
	for group := range uint64(2) {
		rows = append(rows, listedSnapshot{Where: "node 1", RaftGroupID: group, Index: 1})
		for older := range 2 + 3*group {
			rows = append(rows, listedSnapshot{Where: "object store", RaftGroupID: group, Index: 9 - older})
		}
	}
	var note, shown strings.Builder
	for _, r := range newestOf(rows, &note) {
		fmt.Fprint(&shown, r.Index)
	}
	if shown.String() != "1981987" {
		t.Errorf("shown are %s", &shown)
	}
	testkit.Golden(t, "note", note.String())
}
