//go:build integration

package snapshot

import (
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/api"
)

func storeOf(id int32, url, problem string, absent ...int32) nodeStore {
	return nodeStore{api.Node{ID: id}, &api.ObjectStore{URL: url, Problem: problem, Absent: absent}}
}

// TestStoreProblems: each node outside the object store is named once, and no node that has joined it since.
func TestStoreProblems(t *testing.T) {
	for want, nodes := range map[string][]nodeStore{
		"":                              {storeOf(1, "a", ""), storeOf(2, "a", "")},
		"node 2 uploads nothing: alone": {storeOf(1, "a", "", 2), storeOf(2, "a", "alone", 1)},
		"node 3 does not use the object store a": {
			storeOf(1, "a", "", 2, 3), storeOf(2, "a", ""), {node: api.Node{ID: 3}},
		},
		"node 2 does not use the object store a": {storeOf(1, "a", "", 2), storeOf(2, "b", "")},
	} {
		var got []string
		for _, err := range storeProblems(nodes) {
			got = append(got, err.Error())
		}
		if strings.Join(got, "; ") != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// TestWithoutSnapshot: the groups of the cluster that the object store lacks are named. Older nodes do not send the ids
// of groups, so nothing is known about these.
func TestWithoutSnapshot(t *testing.T) {
	cl := &api.Cluster{
		Internal: []api.Partition{
			{RaftGroup: "__meta", RaftGroupID: 1}, {RaftGroup: "__consumer_offsets-0", RaftGroupID: 2},
		},
		Topics: []api.Topic{
			{Partitions: []api.Partition{
				{RaftGroup: "a-0", RaftGroupID: 3}, {RaftGroup: "a-1", RaftGroupID: 4}, {RaftGroup: "old-0"},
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
	if len(errs) != 1 || !strings.Contains(errs[0].Error(),
		"2 of the cluster's partitions have no backup: __consumer_offsets-0, a-1") {
		t.Error(errs)
	}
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
	if shown.String() != "1981987" || !strings.Contains(note.String(), "2 older") {
		t.Errorf("shown are %s, and the note is %q", &shown, &note)
	}
}

// TestSnapshotsWithoutALeader: 'snapshot create --upload' names a group that no node has uploaded.
func TestSnapshotsWithoutALeader(t *testing.T) {
	var rows []Created
	for _, c := range []api.Checkpoint{
		{RaftGroup: "t-0", Index: 5, Uploaded: 5}, {RaftGroup: "t-0", Index: 5}, {
			RaftGroup: "t-1", Index: 5,
		}, {RaftGroup: "t-2"},
	} {
		rows = append(rows, Created{Checkpoint: c})
	}
	if got := fmt.Sprint(notUploaded(rows)); got != "[t-1]" {
		t.Error(got)
	}
}
