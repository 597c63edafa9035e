package health

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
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
		says   string // in the text and the advice of the problems
	}{
		{"all links work", func(network) {}, nil, ""},
		{"a silent link is not blamed", func(n network) { n.peer(2, 3).Silent = true }, nil, ""},
		{
			"a broken link", func(n network) { n.cut(2, 3) },
			[]string{BrokenLink},
			"node 2 does not reach node 3, although they run: from node 2 to node 3: no route to host",
		},
		{"the judge is one end", func(n network) {
			n.cut(1, 3)
			n.answers[2] = Answer{Err: errors.New("not connected")}
		}, []string{BrokenLink}, "no route to host; clients that ask one side find no leader"},
		{"a node that the judge does not reach reports its own sickness", func(n network) {
			n.cut(1, 3)
			n.of(3).Sickness = &api.Sickness{Cause: api.DiskStalled, Text: "its disk hangs", Demoted: true}
		}, []string{BrokenLink, NodeSick}, "node 3: its disk hangs"},
		{"a dead node has no links", func(n network) { n.kill(3) }, []string{NodeDown, TooFewReplicas}, "start it"},
		{"a node that starts has not dialed yet", func(n network) {
			n.cut(2, 3)
			n.of(3).Starting = "opening the raftlog"
		}, []string{NodeStarting}, "see its log"},
		{"a node starts behind a firewall", func(n network) {
			n.cut(3, 1)
			n.cut(3, 2)
			n.of(3).Starting = "waiting for peers"
		}, []string{NodeIsolated, NodeStarting}, "repair the network first: node 3 does not reach nodes 1, 2"},
		{"the others have elected a leader", func(n network) {
			n.isolateLeader()
			n.of(2).Replicas[0].Role, n.of(2).Replicas[0].Term = "leader", 3
		}, []string{NodeIsolated}, "node 1 runs, but reaches no other node"},
		{"the others will elect a leader", network.isolateLeader, []string{NoLeader, NodeIsolated}, "about a second"},
		{"a broken link and a dead node", func(n network) {
			n.isolateLeader()
			n.kill(3)
		}, []string{NoMajority, BrokenLink, NodeDown}, "node 3 is unreachable, and node 1 does not reach node 2: t-0 repair"},
		{
			"two stalled nodes", func(n network) { n.reportsNoQuorum(1, api.VoterStalled) },
			[]string{NoMajority},
			"nodes 2, 3 have stalled: t-0 repair the disk or the network of nodes 2, 3; wipe no node",
		},
		{
			"one address", func(n network) { n.cl.Nodes[0].Kafka, n.cl.Nodes[2].Kafka = "10.0.0.9:9092", "10.0.0.9:9092" },
			[]string{SharedAddress},
			"nodes 1, 3 advertise the same address, 10.0.0.9:9092",
		},
		{"one address of a further listener", func(n network) {
			for i := range n.cl.Nodes {
				n.cl.Nodes[i].Listeners = map[string]string{"outside": "10.0.0.9:9094", "tools": "localhost:9095"}
			}
		}, []string{SharedAddress}, "nodes 1, 2, 3 advertise the same address, 10.0.0.9:9094"},
	} {
		n := connected()
		tc.change(n)
		h := Look(n.cl, n.answers).Health
		said := ""
		for _, p := range h.Problems {
			said += p.Text + " " + p.Advice + "\n"
		}
		if !slices.Equal(kinds(h), tc.kinds) || h.Healthy != (tc.kinds == nil) || !strings.Contains(said, tc.says) {
			t.Errorf("%s: %v\n%s", tc.name, kinds(h), said)
		}
	}
}

func TestNetworkPartitionIsOneCut(t *testing.T) {
	broken := []api.BrokenLink{{From: 4, To: 5}}
	for _, far := range []int32{3, 4, 5} {
		broken = append(broken, api.BrokenLink{From: 1, To: far}, api.BrokenLink{From: far, To: 2})
	}
	if got := linksText(broken); got != "nodes 1, 2 do not reach nodes 3, 4, 5, and node 4 does not reach node 5" {
		t.Error(got)
	}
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
	for want, change := range map[string]func(network){
		"survives the loss of any one node":                    inZones(),
		"survives the loss of any one zone":                    inZones("a", "b", "c"),
		"survives the loss of any one node, but not of zone b": inZones("a", "b", "b"),
		"survives the loss of any one node; the zone of node 2 is not known, because node.rack is empty": inZones(
			"a", "", "c"),
		`survives the loss of any one node; the zones "A" and "a" may be the same: check node.rack`: inZones(
			"a", "A", "c"),
		"does not survive the loss of node 1":      func(n network) { n.cut(2, 3) },
		"does not survive the loss of node 1 or 2": func(n network) { n.kill(3) },
		"does not survive the loss of node 1 or 3": func(n network) { n.of(2).Replicas[0].State = "halted" },
		"survives no further loss: 1 partition without a majority that is in sync": func(n network) {
			n.cut(1, 2)
			n.kill(3)
		},
	} {
		n := connected()
		change(n)
		s := Look(n.cl, n.answers).Survival
		anyNode, anyZone := strings.Contains(want, "any one"), strings.Contains(want, "any one zone")
		if s.Text != "the cluster "+want || s.AnyNode != anyNode || s.AnyZone != anyZone {
			t.Errorf("want %q, got %+v", want, s)
		}
	}
}
