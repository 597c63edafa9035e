package main

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/objstore/layout"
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

// TestConfirm: only yes deletes, and /dev/null is no terminal.
func TestConfirm(t *testing.T) {
	for answer, want := range map[string]bool{
		"yes\n": true, "Y\n": true, "yes": true, "no\n": false, "\n": false, "": false, "orders\n": false,
	} {
		if err := confirm(t.Context(), strings.NewReader(answer), &bytes.Buffer{}); (err == nil) != want {
			t.Errorf("%q: %v", answer, err)
		}
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = r.Close(), w.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := confirm(ctx, r, &bytes.Buffer{}); !isCanceled(err) {
		t.Errorf("interrupted: %v", err)
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = null.Close() }()
	if isTerminalInput(null) || isTerminalInput(r) || isTerminalInput(strings.NewReader("")) {
		t.Error("a script is asked")
	}
}

// TestChooseStored: a deleted topic wins over one of the same name that was created after it.
func TestChooseStored(t *testing.T) {
	topic := func(name, id string) layout.StoredTopic {
		return layout.StoredTopic{Topic: layout.Topic{Name: name, ID: id}}
	}
	topics := []layout.StoredTopic{topic("a", "1"), topic("a", "2"), topic("b", "3"), topic("b", "4"), topic("c", "5")}
	live := func(id string) bool { return id == "2" || id == "5" }
	for name, want := range map[string]string{"a": "1", "2": "2", "3": "3", "c": "5"} {
		if got, err := layout.ChooseTopic(topics, name, live); err != nil || got.ID != want {
			t.Errorf("%s: %+v, %v, want %s", name, got, err, want)
		}
	}
	for name, want := range map[string]string{"b": "records: 0), 4 (until ", "d": "no topic d"} {
		if _, err := layout.ChooseTopic(topics, name, live); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", name, err, want)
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
	rows := []verifiedBackup{{RaftGroupID: 1}, {RaftGroupID: 3}}
	if got := strings.Join(withoutSnapshot(t.Context(), cl, rows), " "); got != "__consumer_offsets-0 a-1" {
		t.Error(got)
	}
	errs := incomplete(t.Context(), &archiveFlags{running: cl}, rows)
	if len(errs) != 1 || !strings.Contains(errs[0].Error(),
		"2 of the cluster's groups have no snapshot: __consumer_offsets-0, a-1") {
		t.Error(errs)
	}
}
