package topic

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

// compactingNode has a replica of t-0, which applies one entry between two requests, up to last.
type compactingNode struct {
	applied atomic.Uint64
	last    uint64
	leads   bool
	frozen  bool
}

func (n *compactingNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set(adminapi.NodeHeader, r.Header.Get(adminapi.NodeHeader))
	var answer any = api.Compactions{}
	switch {
	case r.Method == http.MethodGet:
		answer = api.Replicas{Replicas: []api.Replica{{Topic: "t", AppliedIndex: min(n.applied.Add(1), n.last)}}}
	case n.frozen:
		<-r.Context().Done()
	case n.leads:
		answer = api.Compactions{Partitions: []api.PartitionCompaction{{}}}
	}
	_ = json.NewEncoder(w).Encode(answer)
}

func TestCompactionIncludesTheFollowers(t *testing.T) {
	leader, follower := &compactingNode{last: 4, leads: true}, &compactingNode{last: 3, frozen: true}
	leader.applied.Store(4)
	cl := &api.Cluster{Topics: []api.Topic{
		{Topic: "t", Partitions: []api.Partition{{Replicas: []api.PartitionReplica{{Node: 1}, {Node: 2}}}}},
	}}
	var servers []*httptest.Server
	for i, n := range []*compactingNode{leader, follower} {
		servers = append(servers, httptest.NewServer(n))
		t.Cleanup(servers[i].Close)
		cl.Nodes = append(cl.Nodes, api.Node{ID: int32(i + 1), Admin: servers[i].Listener.Addr().String()})
	}

	err := awaitFollowers(t.Context(), cl, cl.Topic("t"), 0)
	if err == nil || err.Error() != "node 2 lags, and may still have old values" {
		t.Errorf("a follower that stays behind: %v", err)
	}

	follower.last = 4
	if _, err := compactTopic(t.Context(), cl, "t", true); err != nil || follower.applied.Load() < 4 {
		t.Errorf("the follower has applied %d: %v", follower.applied.Load(), err)
	}

	cl.Topics[0].Partitions = append(cl.Topics[0].Partitions,
		api.Partition{Partition: 1, Replicas: []api.PartitionReplica{{Node: 2}}})
	if err := awaitFollowers(t.Context(), cl, cl.Topic("t"), 0); err == nil {
		t.Error("a replica that its node does not list counts as compacted")
	}
	cl.Topics[0].Partitions = cl.Topics[0].Partitions[:1]

	servers[1].Close()
	all, err := compactTopic(t.Context(), cl, "t", true)
	if len(all) != 1 || err == nil || !strings.HasPrefix(err.Error(), "node 2 may have old values until it returns") {
		t.Errorf("without the follower: %v", err)
	}
}
