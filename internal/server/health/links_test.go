package health

import (
	"errors"
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// network is the cluster of healthy, whose nodes report their connections.
type network struct {
	cl      *api.Cluster
	answers []Answer
}

func connected() network {
	cl, answers := healthy()
	for i := range answers {
		for peer := int32(1); peer <= 3; peer++ {
			if rs := &answers[i].State.Replicas; peer != rs.Node {
				rs.Peers = append(rs.Peers, api.Peer{Node: peer, Connected: true})
			}
		}
	}
	return network{cl, answers}
}

func (n network) of(node int32) *api.Replicas { return &n.answers[node-1].State.Replicas }

func (n network) peer(from, to int32) *api.Peer {
	peers := n.of(from).Peers
	return &peers[slices.IndexFunc(peers, func(p api.Peer) bool { return p.Node == to })]
}

func (n network) cut(a, b int32) {
	*n.peer(a, b), *n.peer(b, a) = api.Peer{Node: b, Error: "no route to host"}, api.Peer{Node: a}
	if a == n.cl.Node {
		n.cl.Nodes[b-1].Alive = false
	}
}

func (n network) kill(node int32) {
	for other := int32(1); other <= 3; other++ {
		if other != node {
			n.cut(other, node)
		}
	}
	n.answers[node-1] = Answer{Err: errors.New("connection refused")}
}

// reportsNoQuorum lets a node report that it lacks the other voters of t-0.
func (n network) reportsNoQuorum(node int32, state string) {
	f := api.MissingQuorum{RaftGroup: "t-0", Voters: 3, Present: 1}
	for _, p := range n.of(node).Peers {
		f.Missing = append(f.Missing, api.MissingVoter{Node: p.Node, State: state})
	}
	n.of(node).WithoutQuorum = []api.MissingQuorum{f}
}

// isolateLeader cuts off node 1, which judges and has led.
func (n network) isolateLeader() {
	n.cut(1, 2)
	n.cut(1, 3)
	n.reportsNoQuorum(1, api.VoterUnreachable)
	n.of(1).Replicas[0].Role, n.cl.Topics[0].Partitions[0].Leader = "follower", 0
}

func TestCauses(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(network)
		kinds  []string
	}{
		{"all links work", func(network) {}, nil},
		{"a silent link is not blamed", func(n network) { n.peer(2, 3).Silent = true }, nil},
		{
			"a broken link", func(n network) { n.cut(2, 3) },
			[]string{"broken_link"},
		},
		{"the judge is one end", func(n network) {
			n.cut(1, 3)
			n.answers[2] = Answer{Err: errors.New("not connected")}
		}, []string{"broken_link"}},
		{"a node that the judge does not reach reports its own degradation", func(n network) {
			n.cut(1, 3)
			n.of(3).Degradation = &api.Degradation{Cause: api.DiskStalled, Text: "its disk hangs", Demoted: true}
		}, []string{"broken_link", "node_sick"}},
		{"a dead node has no links", func(n network) { n.kill(3) }, []string{"node_down", "too_few_replicas"}},
		{"a node that starts has not dialed yet", func(n network) {
			n.cut(2, 3)
			n.of(3).Starting = "opening the raftlog"
		}, []string{"node_starting"}},
		{"a node starts behind a firewall", func(n network) {
			n.cut(3, 1)
			n.cut(3, 2)
			n.of(3).Starting = "waiting for peers"
		}, []string{"node_isolated", "node_starting"}},
		{"the others have elected a leader", func(n network) {
			n.isolateLeader()
			n.of(2).Replicas[0].Role, n.of(2).Replicas[0].Term = "leader", 3
		}, []string{"node_isolated"}},
		{"the others will elect a leader", network.isolateLeader, []string{"no_leader", "node_isolated"}},
		{"a broken link and a dead node", func(n network) {
			n.isolateLeader()
			n.kill(3)
		}, []string{"no_majority", "broken_link", "node_down"}},
		{
			"two stalled nodes", func(n network) { n.reportsNoQuorum(1, api.VoterStalled) },
			[]string{"no_majority"},
		},
		{
			"one address", func(n network) { n.cl.Nodes[0].Kafka, n.cl.Nodes[2].Kafka = "10.0.0.9:9092", "10.0.0.9:9092" },
			[]string{"shared_address"},
		},
		{"one address of a further listener", func(n network) {
			for i := range n.cl.Nodes {
				n.cl.Nodes[i].Listeners = map[string]string{"outside": "10.0.0.9:9094", "tools": "localhost:9095"}
			}
		}, []string{"shared_address"}},
	} {
		n := connected()
		tc.change(n)
		h := Look(n.cl, n.answers).Health
		if !slices.Equal(kinds(h), tc.kinds) || h.Healthy != (tc.kinds == nil) {
			t.Errorf("%s: %+v", tc.name, h)
		}
		golden(t, tc.name, h.Problems)
	}
}

func TestNetworkPartitionIsOneCut(t *testing.T) {
	broken := []api.BrokenLink{{From: 4, To: 5}}
	for _, far := range []int32{3, 4, 5} {
		broken = append(broken, api.BrokenLink{From: 1, To: far}, api.BrokenLink{From: far, To: 2})
	}
	testkit.Golden(t, "text", linksText(broken))
}

func TestBetterInformed(t *testing.T) {
	n := connected()
	n.cut(1, 3)
	if better := Look(n.cl, n.answers).BetterInformed(); better != nil {
		t.Errorf("node 1 reaches a majority, but node %d is preferred", better.ID)
	}
	n.isolateLeader()
	if v := Look(n.cl, n.answers); v.BetterInformed() != &n.cl.Nodes[1] || !v.Nodes[0].Isolated {
		t.Errorf("node 1 is cut off: %+v", v.Nodes)
	}
}

func TestSurvival(t *testing.T) {
	inZones := func(zones ...string) func(network) {
		return func(n network) {
			for i, zone := range zones {
				n.cl.Nodes[i].Rack = zone
			}
		}
	}
	for _, tc := range []struct {
		name             string
		change           func(network)
		anyNode, anyZone bool
	}{
		{"no zones", inZones(), true, false},
		{"three zones", inZones("a", "b", "c"), true, true},
		{"two zones", inZones("a", "b", "b"), true, false},
		{"a node without a zone", inZones("a", "", "c"), true, false},
		{"similar zones", inZones("a", "A", "c"), true, false},
		{"a broken link", func(n network) { n.cut(2, 3) }, false, false},
		{"a dead node", func(n network) { n.kill(3) }, false, false},
		{"a halted replica", func(n network) { n.of(2).Replicas[0].State = "halted" }, false, false},
		{"no majority", func(n network) {
			n.cut(1, 2)
			n.kill(3)
		}, false, false},
	} {
		n := connected()
		tc.change(n)
		s := Look(n.cl, n.answers).Survival
		if s.AnyNode != tc.anyNode || s.AnyZone != tc.anyZone {
			t.Errorf("%s: %+v", tc.name, s)
		}
		testkit.Golden(t, tc.name, s.Text)
	}
}
