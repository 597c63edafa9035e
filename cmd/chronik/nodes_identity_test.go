package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/server/admin"
)

// releasedNode answers like a node of release 0.6.0, which checks no cluster id. It counts the changes that it gets.
func releasedNode(t *testing.T, cl *api.Cluster, changes *atomic.Int32) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(admin.NodeHeader, strconv.Itoa(int(cl.Node)))
		var v any = api.Replicas{Node: cl.Node}
		switch {
		case r.Method != http.MethodGet:
			changes.Add(1)
		case r.URL.Path == "/v1/cluster":
			v = cl
		}
		_ = json.NewEncoder(w).Encode(v)
	}))
	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		s.Close()
	})
	return s.Listener.Addr().String()
}

// TestNodeOfAnotherCluster: at the address of node 2, node 2 of another cluster answers. Commands neither believe it
// nor change it, whether their own node 2 has had that address or has not joined yet.
func TestNodeOfAnotherCluster(t *testing.T) {
	for want, members := range map[string][]api.PartitionReplica{
		"a node of another cluster answers": {{Node: 1}, {Node: 2}},
		"not joined":                        {{Node: 1}},
	} {
		var own, foreign atomic.Int32
		other := releasedNode(t, &api.Cluster{ClusterID: "original", Node: 2}, &foreign)
		first := releasedNode(t, &api.Cluster{
			ClusterID: "drill", Node: 1, Internal: []api.Partition{{RaftGroup: "__meta", Leader: 1, Replicas: members}},
			Nodes: []api.Node{{ID: 1, DirectoryID: "a", Alive: true}, {ID: 2, DirectoryID: "b", Admin: other}},
		}, &own)
		cl, err := clusterAt(t.Context(), []string{first})
		if err != nil {
			t.Fatal(err)
		}
		var status bytes.Buffer
		v := viewOf(t.Context(), cl)
		if err := printStatus(&status, &listing{}, v); err != nil || len(v.Missing) != 1 ||
			!strings.Contains(status.String(), want) {
			t.Errorf("status lacks %q: %v\n%s", want, err, &status)
		}
		if _, err := digestOf(t.Context(), cl, "t", 0, 2, -1, -1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: verify: %v", want, err)
		}
		for _, n := range cl.Nodes {
			if err := postJSON(t.Context(), n, "/v1/snapshots", &api.CheckpointList{}); (err == nil) != (n.ID == 1) {
				t.Errorf("%s: a change on node %d: %v", want, n.ID, err)
			}
		}
		if own.Load() != 1 || foreign.Load() != 0 {
			t.Errorf("%s: %d changes of the own cluster, %d of the other", want, own.Load(), foreign.Load())
		}
		if _, err := clusterAt(t.Context(), []string{first, other}); err == nil ||
			!strings.Contains(err.Error(), "different clusters") {
			t.Errorf("--admin with nodes of two clusters: %v", err)
		}
	}
}
