package health

import (
	"reflect"
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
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
		stalled bool
	}{
		{
			name:   "it receives",
			change: func(state) {},
			state:  api.MoveUnderWay,
			done:   300,
		},
		{name: "it has received", change: func(s state) {
			s.answers[3].State.Transfers = nil
			s.answers[3].State.Replicas.Replicas[0].State = "running"
			leader := &s.answers[0].State.Replicas.Replicas[0]
			leader.Followers = append(leader.Followers,
				api.Follower{ReplicaID: 14, Node: 4, Learner: true, Progress: api.Progress{MatchIndex: 5000}})
		}, state: api.MoveUnderWay, done: 1000},
		{name: "it has its turn later", change: func(s state) {
			move(s).Begun = false
			s.answers[3].State.Transfers = nil
		}, state: api.MoveWaiting},
		{name: "the new node is away", change: func(s state) {
			s.cl.Nodes[3].Alive, s.answers[3].State = false, nil
		}, state: api.MoveUnderWay, stalled: true},
		{name: "the new node has stalled", change: func(s state) {
			s.cl.Nodes[3].Degradation = &api.Degradation{Cause: api.DiskStalled}
		}, state: api.MoveUnderWay, done: 300, stalled: true},
		{
			name:   "it is cancelled",
			change: func(s state) { move(s).Cancelled = true },
			state:  api.MoveCancelling,
			done:   300,
		},
		{name: "no majority", change: func(s state) {
			s.answers[0].State.Replicas.WithoutQuorum = []api.MissingQuorum{
				{RaftGroup: "t-0", Voters: 3, Present: 1, Missing: []api.MissingVoter{{Node: 3}, {Node: 2}}},
			}
		}, state: api.MoveUnderWay, done: 300, stalled: true},
	} {
		cl, answers := moving()
		tc.change(state{cl, answers})
		got := Look(cl, answers).Moves.Moves
		if len(got) != 1 {
			t.Errorf("%s: %+v", tc.name, got)
			continue
		}
		want := got[0]
		want.State, want.Stalled = tc.state, tc.stalled
		want.BytesDone, want.BytesTotal = tc.done, 1000
		if !reflect.DeepEqual(got[0], want) {
			t.Errorf("%s: %+v, want %+v", tc.name, got[0], want)
		}
		testkit.Golden(t, tc.name, got[0].WaitsFor)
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
	blocked := v.Moves.Draining[0].Blocked
	if len(blocked) != 1 || v.Healthy || !slices.Contains(kinds(v.Health), "stalled") {
		t.Fatalf("%+v, %+v", blocked, v.Problems)
	}
	testkit.Golden(t, "reason", blocked[0].Reason)
	golden(t, "problems", v.Problems)
}

// TestStalledOnce: a move of a partition without a majority is no second problem.
func TestStalledOnce(t *testing.T) {
	cl, answers := moving()
	answers[0].State.Replicas.WithoutQuorum = []api.MissingQuorum{
		{RaftGroup: "t-0", Voters: 3, Present: 1, Missing: []api.MissingVoter{{Node: 2}, {Node: 3}}},
	}
	if got := kinds(Look(cl, answers).Health); len(got) != 2 || got[0] != "no_majority" || got[1] != "moving" {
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
		name    string
		nodes   int
		factor  int
		meta    []int32
		offsets []int32
		schemas []int32
		topic   [][]int32
		move    []int32 // of the first partition
		away    []int32 // nodes
		noted   bool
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
			noted:  true,
		},
		{
			name:   "grown to three nodes",
			nodes:  3,
			factor: 3,
			topic:  [][]int32{{1}, {1}, {1}},
			noted:  true,
		},
		{
			name:   "two of three nodes are away",
			nodes:  3,
			factor: 3,
			topic:  [][]int32{{1}},
			away:   []int32{2, 3},
			noted:  true,
		},
		{name: "replicas are on their way", nodes: 3, factor: 3, topic: [][]int32{{1}}, move: []int32{1, 2, 3}},
		{
			name:   "fewer than the others",
			nodes:  4,
			factor: 1,
			topic:  [][]int32{{1, 2, 3}, {1, 2}, {1, 2, 3}, {2, 3}},
			noted:  true,
		},
		{
			name:   "fewer than new partitions get",
			nodes:  3,
			factor: 3,
			topic:  [][]int32{{1, 2}},
			noted:  true,
		},
		{
			name:    "coordinators",
			nodes:   4,
			factor:  4,
			offsets: []int32{1},
			noted:   true,
		},
		{name: "coordinators ignore a low default", nodes: 3, factor: 1, offsets: []int32{1, 2}, noted: true},
		{name: "so do the schemas", nodes: 3, factor: 1, schemas: []int32{1, 2}, noted: true},
		{name: "coordinators of an even cluster", nodes: 4, factor: 4, offsets: []int32{1, 2, 3}},
		{name: "coordinators have the replication factor", nodes: 5, factor: 3, offsets: []int32{1, 2, 3}},
		{
			name:   "metadata",
			nodes:  5,
			factor: 3,
			meta:   []int32{1, 2, 3},
			noted:  true,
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
		if tc.schemas != nil {
			cl.Topics = append(cl.Topics, api.Topic{
				Topic:      api.SchemasTopic,
				Partitions: []api.Partition{{RaftGroup: "_schemas-0", Replicas: replicas(tc.schemas...)}},
			})
		}
		for _, node := range tc.away {
			cl.NodeByID(node).Alive = false
		}
		got := (&View{Cluster: cl, Missing: tc.away}).fewReplicas()
		if (len(got) > 0) != tc.noted || (tc.noted && (len(got) != 1 || got[0].Level != api.LevelNote)) {
			t.Errorf("%s: %+v", tc.name, got)
		}
		golden(t, tc.name, got)
	}
}

// The source of a snapshot still lists its transfer when the target has stopped answering.
func TestTransferToASilentNode(t *testing.T) {
	for isAlive, want := range map[bool]int{true: 1, false: 0} {
		cl, answers := moving()
		out := answers[3].State.Transfers[0]
		out.Direction = "out"
		answers[0].State.Transfers = []api.Transfer{out}
		cl.Nodes[3].Alive, answers[3].State = isAlive, nil

		v := Look(cl, answers)
		if replicas, _ := v.Lagging(); replicas != want || len(v.Transfers) != want {
			t.Errorf("alive %v: %d replicas catch up with %d transfers, want %d", isAlive, replicas, len(v.Transfers), want)
		}
	}
}

func TestEmptyDrainingNodeIsDrained(t *testing.T) {
	cl, answers := healthy()
	cl.Nodes[2].Draining = true
	cl.Nodes = append(cl.Nodes, api.Node{ID: 4, Alive: true, Draining: true})
	answers = append(answers, Answer{State: &api.State{Replicas: api.Replicas{Node: 4}}})
	for _, n := range Look(cl, answers).Nodes {
		if n.Drained != (n.Node == 4) {
			t.Errorf("node %d: drained is %v", n.Node, n.Drained)
		}
	}
}
