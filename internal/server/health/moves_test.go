package health

import (
	"reflect"
	"strings"
	"testing"

	"chronik/internal/base/api"
)

// moving returns the healthy cluster with a fourth node, to which the replica of node 3 moves.
func moving() (*api.Cluster, []Answer) {
	cl, answers := healthy()
	cl.Nodes = append(cl.Nodes, api.Node{ID: 4, Alive: true, Admin: "10.0.0.4:9292", Raft: "10.0.0.4:9192"})
	p := &cl.Topics[0].Partitions[0]
	p.Move = &api.Assignment{Nodes: []int32{1, 2, 4}, Begun: true, Reason: "drain"}
	p.Replicas = append(p.Replicas, api.PartitionReplica{ReplicaID: 14, Node: 4, Joining: true})
	for i := range answers {
		answers[i].State.Replicas.Replicas[0].SizeBytes = 1000
	}
	r := api.Replica{RaftGroup: "t-0", Topic: "t", ReplicaID: 14, Role: "learner", Term: 2, State: "receiving-snapshot"}
	in := api.Transfer{
		RaftGroup: "t-0", Direction: "in", Target: 4, BytesDone: 300, BytesTotal: 900, BytesPerSecond: 100,
	}
	answers = append(answers, Answer{State: &api.State{
		Replicas:  api.Replicas{Node: 4, Version: "0.5.0", Replicas: []api.Replica{r}},
		Transfers: []api.Transfer{in},
	}})
	return cl, answers
}

// TestMoves checks the progress of a move and the event that it waits for.
func TestMoves(t *testing.T) {
	type state struct {
		cl      *api.Cluster
		answers []Answer
	}
	move := func(s state) *api.Assignment { return s.cl.Topics[0].Partitions[0].Move }
	for _, tc := range []struct {
		name    string
		change  func(state)
		state   string
		done    int64
		waits   string
		stalled bool
	}{
		{
			name:   "it receives",
			change: func(state) {},
			state:  api.MoveUnderWay,
			done:   300,
			waits:  "node 4 receives t-0",
		},
		{name: "it has received", change: func(s state) {
			s.answers[3].State.Transfers = nil
			s.answers[3].State.Replicas.Replicas[0].State = "running"
			leader := &s.answers[0].State.Replicas.Replicas[0]
			leader.Followers = append(leader.Followers,
				api.Follower{ReplicaID: 14, Node: 4, Learner: true, Progress: api.Progress{MatchIndex: 5000}})
		}, state: api.MoveUnderWay, done: 1000, waits: "the replicas of t-0 change places"},
		{name: "it has its turn later", change: func(s state) {
			move(s).Begun = false
			s.answers[3].State.Transfers = nil
		}, state: api.MoveWaiting, waits: "t-0 waits until other moves have ended"},
		{name: "the new node is away", change: func(s state) {
			s.cl.Nodes[3].Alive, s.answers[3].State = false, nil
		}, state: api.MoveUnderWay, waits: "t-0 moves to node 4, which does not answer", stalled: true},
		{name: "the new node has stalled", change: func(s state) {
			s.cl.Nodes[3].Sickness = &api.Sickness{Cause: api.DiskStalled}
		}, state: api.MoveUnderWay, done: 300, waits: "t-0 moves to node 4, which has stalled", stalled: true},
		{
			name:   "it is cancelled",
			change: func(s state) { move(s).Cancelled = true },
			state:  api.MoveCancelling,
			done:   300,
			waits:  "t-0 discards its new replicas",
		},
		{name: "no majority", change: func(s state) {
			s.answers[0].State.Replicas.WithoutQuorum = []api.MissingQuorum{
				{RaftGroup: "t-0", Voters: 3, Present: 1, Missing: []api.MissingVoter{{Node: 3}, {Node: 2}}},
			}
		}, state: api.MoveUnderWay, done: 300, waits: "t-0 has no majority: nodes 2, 3 are unreachable", stalled: true},
	} {
		cl, answers := moving()
		tc.change(state{cl, answers})
		got := Look(cl, answers).Moves.Moves
		if len(got) != 1 {
			t.Errorf("%s: %+v", tc.name, got)
			continue
		}
		want := got[0]
		want.State, want.WaitsFor, want.Stalled = tc.state, tc.waits, tc.stalled
		want.BytesDone, want.BytesTotal = tc.done, 1000
		if !reflect.DeepEqual(got[0], want) {
			t.Errorf("%s: %+v, want %+v", tc.name, got[0], want)
		}
	}
}

// TestDraining checks the numbers of a draining node, and the partitions that cannot leave it.
func TestDraining(t *testing.T) {
	cl, answers := moving()
	cl.Nodes[0].Draining = true
	cl.Internal = []api.Partition{
		{
			RaftGroup: "__meta",
			Leader:    1,
			Replicas: []api.PartitionReplica{
				{ReplicaID: 1, Node: 1}, {ReplicaID: 2, Node: 2}, {ReplicaID: 3, Node: 3},
			},
		},
	}
	v := Look(cl, answers)
	d := v.Moves.Draining
	if len(d) != 1 || d[0].Node != 1 || len(d[0].Blocked) > 0 {
		t.Fatalf("%+v", d)
	}
	if d[0].Replicas != 1 || d[0].Leaders != 1 {
		t.Errorf("%+v", d[0])
	}
	if !v.Nodes[0].Draining || v.Nodes[1].Draining {
		t.Errorf("%+v", v.Nodes)
	}
	cl.Nodes[3].Draining, cl.Topics[0].Partitions[0].Move = true, nil
	v = Look(cl, answers)
	if d := v.Moves.Draining[0]; len(d.Blocked) != 1 ||
		!strings.Contains(d.Blocked[0].Reason, "t-0 has 3 replicas, and only 2 other nodes can have one: add a node") {
		t.Errorf("%+v", d)
	}
	at := -1
	for i, p := range v.Problems {
		if p.Kind == Stalled {
			at = i
		}
	}
	if v.Healthy || at < 0 || !strings.Contains(v.Problems[at].Text,
		"1 partition with replicas that cannot move: t-0 has 3") {
		t.Errorf("%+v", v.Problems)
	}
}

// TestStalledOnce: a move of a partition without a majority is no second problem.
func TestStalledOnce(t *testing.T) {
	cl, answers := moving()
	answers[0].State.Replicas.WithoutQuorum = []api.MissingQuorum{
		{RaftGroup: "t-0", Voters: 3, Present: 1, Missing: []api.MissingVoter{{Node: 2}, {Node: 3}}},
	}
	if got := kinds(Look(cl, answers).Health); len(got) != 2 || got[0] != NoMajority || got[1] != Moving {
		t.Errorf("%v", got)
	}
}

// TestFewReplicas checks which partitions are named, and the advice.
func TestFewReplicas(t *testing.T) {
	replicas := func(nodes ...int32) (out []api.PartitionReplica) {
		for _, n := range nodes {
			out = append(out, api.PartitionReplica{Node: n, ReplicaID: uint64(n)})
		}
		return out
	}
	cluster := func(nodes, factor int) *api.Cluster {
		cl := &api.Cluster{ReplicationFactor: factor}
		for i := range nodes {
			cl.Nodes = append(cl.Nodes, api.Node{ID: int32(i + 1), Alive: true})
		}
		return cl
	}
	for _, tc := range []struct {
		name      string
		nodes     int
		factor    int
		meta      []int32
		offsets   []int32
		topic     [][]int32
		move      []int32 // of the first partition
		away      []int32 // nodes
		text, tip string  // of the only problem; empty: there is none
	}{
		{
			name:    "enough",
			nodes:   3,
			factor:  3,
			meta:    []int32{1, 2, 3},
			offsets: []int32{1, 2, 3},
			topic:   [][]int32{{1, 2, 3}},
		},
		{name: "a standalone node", nodes: 1, factor: 3, meta: []int32{1}, offsets: []int32{1}, topic: [][]int32{{1}}},
		{
			name:   "grown to two nodes",
			nodes:  2,
			factor: 3,
			topic:  [][]int32{{1}},
			text:   "1 partition with a single replica, which stops with its node: t-0",
			tip:    "add nodes",
		},
		{
			name:   "grown to three nodes",
			nodes:  3,
			factor: 3,
			topic:  [][]int32{{1}, {1}, {1}},
			text:   "3 partitions with a single replica each, which stop with its node: t-0 to 2",
			tip:    "'chronik topic alter t --replication-factor 3'",
		},
		{
			name:   "two of three nodes are away",
			nodes:  3,
			factor: 3,
			topic:  [][]int32{{1}},
			away:   []int32{2, 3},
			text:   "1 partition with a single replica",
			tip:    "start the nodes that are down",
		},
		{name: "replicas are on their way", nodes: 3, factor: 3, topic: [][]int32{{1}}, move: []int32{1, 2, 3}},
		{
			name:   "fewer than the others",
			nodes:  4,
			factor: 1,
			topic:  [][]int32{{1, 2, 3}, {1, 2}, {1, 2, 3}, {2, 3}},
			text:   "2 partitions with fewer replicas than the cluster can give them: t-1, t-3",
			tip:    "factor 3'",
		},
		{
			name:   "fewer than new partitions get",
			nodes:  3,
			factor: 3,
			topic:  [][]int32{{1, 2}},
			text:   "1 partition with fewer",
			tip:    "factor 3'",
		},
		{
			name:    "coordinators",
			nodes:   4,
			factor:  4,
			offsets: []int32{1},
			text:    "single replica, which stops with its node: __consumer_offsets-0",
			tip:     "by itself",
		},
		{name: "coordinators of an even cluster", nodes: 4, factor: 4, offsets: []int32{1, 2, 3}},
		{name: "coordinators have the replication factor", nodes: 5, factor: 3, offsets: []int32{1, 2, 3}},
		{
			name:   "metadata",
			nodes:  5,
			factor: 3,
			meta:   []int32{1, 2, 3},
			text:   "1 partition with fewer replicas than the cluster can give them: __meta",
			tip:    "by itself",
		},
	} {
		cl := cluster(tc.nodes, tc.factor)
		if tc.meta != nil {
			cl.Internal = append(cl.Internal, api.Partition{RaftGroup: "__meta", Replicas: replicas(tc.meta...)})
		}
		if tc.offsets != nil {
			cl.Internal = append(cl.Internal,
				api.Partition{RaftGroup: "__consumer_offsets-0", Replicas: replicas(tc.offsets...)})
		}
		topic := api.Topic{Topic: "t"}
		for i, nodes := range tc.topic {
			topic.Partitions = append(topic.Partitions,
				api.Partition{RaftGroup: "t-" + string(rune('0'+i)), Replicas: replicas(nodes...)})
		}
		if tc.move != nil {
			topic.Partitions[0].Move = &api.Assignment{Nodes: tc.move}
		}
		cl.Topics = []api.Topic{topic}
		for _, node := range tc.away {
			cl.NodeByID(node).Alive = false
		}
		got := (&View{Cluster: cl, Missing: tc.away}).fewReplicas()
		switch {
		case tc.text == "" && len(got) == 0:
		case len(got) != 1 || tc.text == "" || got[0].Level != api.LevelNote:
			t.Errorf("%s: %+v", tc.name, got)
		case !strings.Contains(got[0].Text, tc.text) || !strings.Contains(got[0].Advice, tc.tip):
			t.Errorf("%s: %+v", tc.name, got)
		}
	}
}
