package metadata

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
)

// submit applies a command as a proposer sends it, with the nodes that Place has chosen.
func (m *meta) submit(c Command) any {
	m.t.Helper()
	p := m.img().Place(c, nil)
	if p == nil {
		return m.must(c)
	}
	res := m.must(p.Command)
	if rest, topics := p.Outdated(res); rest != nil {
		Complete(res, m.must(rest), topics)
	}
	return res
}

// afterDeath counts the partitions that each node leads after the death of one, if the first living replica leads.
func afterDeath(img *Image, dead ident.NodeID) map[ident.NodeID]int {
	leads := map[ident.NodeID]int{}
	for _, b := range img.Brokers() {
		if b.Node != dead {
			leads[b.Node] = 0
		}
	}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			nodes := p.ReplicaNodes()
			if nodes[0] == dead {
				nodes = nodes[1:]
			}
			leads[nodes[0]]++
		}
	}
	return leads
}

// When a node dies, the leaderships of the others differ by two at most. With racks this is so for the nodes in other
// racks: those in the rack of the dead node have no replica of its partitions.
func TestPlaceSpreadsSuccessors(t *testing.T) {
	t.Parallel()
	for _, rf := range []int16{2, 3} {
		for nodes := 3; nodes <= 12; nodes++ {
			for _, racks := range []int{1, 3} {
				for _, parts := range []int32{7, 105, 500} {
					if nodes%racks != 0 {
						continue // some nodes must have more replicas than others
					}
					name := fmt.Sprintf("%d replicas, %d nodes in %d racks, %d partitions", rf, nodes, racks, parts)
					testSuccessors(t, name, nodes, racks, parts, rf)
				}
			}
		}
	}
}

func testSuccessors(t *testing.T, name string, nodes, racks int, parts int32, rf int16) {
	t.Helper()
	m := cluster(t, nodes)
	rack := func(n ident.NodeID) string { return fmt.Sprint("r", int(n)%racks) }
	for i := 1; i <= nodes && racks > 1; i++ {
		c := registration(i, i, i)
		c.Rack = rack(ident.NodeID(i))
		m.must(c)
	}
	m.submit(&CreateTopics{
		Topics: []NewTopic{{Name: "a", ID: topicID(1), Partitions: parts / 2, ReplicationFactor: rf}},
	})
	m.submit(&CreatePartitions{Topics: []MorePartitions{{Name: "a", Count: parts}}})
	replicas, leaders := spread(m.img())
	if width(replicas) > 2 || width(leaders) > 1 {
		t.Errorf("%s: replicas %v, leaders %v", name, replicas, leaders)
	}
	for dead := range leaders {
		after := afterDeath(m.img(), dead)
		for n := range after {
			if racks > 1 && rack(n) == rack(dead) {
				delete(after, n)
			}
		}
		if width(after) > 2 {
			t.Errorf("%s: without node %d %v", name, dead, after)
		}
	}
}

// Every command has the same result with chosen nodes as without.
func TestPlaceChangesNoResult(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		nodes := rapid.IntRange(1, 5).Draw(rt, "nodes")
		with, without := cluster(t, nodes), cluster(t, nodes)
		for i := range rapid.IntRange(1, 8).Draw(rt, "commands") {
			c := drawCreation(rt, i)
			if got, want := with.submit(c), without.must(c); !reflect.DeepEqual(got, want) {
				rt.Fatalf("%+v: %+v, without chosen nodes %+v", c, got, want)
			}
		}
	})
}

// TestPlaceOfATopicNamedTwice: the nodes for its second part are refused, because Place does not know the first.
func TestPlaceOfATopicNamedTwice(t *testing.T) {
	m := cluster(t, 3)
	m.topic("a", 1, 1)
	res := m.submit(&CreatePartitions{Topics: []MorePartitions{{Name: "a", Count: 2}, {Name: "a", Count: 4}}})
	if last := res.(*CreatePartitionsResult).Topics[1]; last.Err != nil || len(m.img().Topic("a").Partitions) != 4 {
		t.Errorf("%+v, %d partitions", last, len(m.img().Topic("a").Partitions))
	}
}

func drawCreation(rt *rapid.T, i int) Command {
	name := rapid.SampledFrom([]string{"a", "b", "c", "b/d", ""}).Draw(rt, "name")
	count := rapid.SampledFrom([]int32{-1, 0, 1, 2, 5, 9, 1 << 30}).Draw(rt, "partitions")
	var given [][]ident.NodeID
	if rapid.IntRange(0, 3).Draw(rt, "given") == 0 {
		given = [][]ident.NodeID{{1}, {ident.NodeID(rapid.IntRange(1, 6).Draw(rt, "node"))}}
	}
	if rapid.Bool().Draw(rt, "more") {
		return &CreatePartitions{
			Topics: []MorePartitions{{Name: name, Count: count, Assignments: given}, {Name: "a", Count: 4}},
		}
	}
	return &CreateTopics{Avoid: []ident.NodeID{2}, Topics: []NewTopic{{
		Name: name, ID: topicID(i + 1), Partitions: count, ReplicationFactor: rapid.Int16Range(-1, 6).Draw(rt, "rf"),
		ClampReplication: rapid.Bool().Draw(rt, "clamp"), Assignments: given,
	}}}
}

// Between the choice and the entry, another command has removed a node, and a topic has got more partitions. Apply
// refuses the nodes, and chooses others for the same request.
func TestPlaceWithOldImage(t *testing.T) {
	t.Parallel()
	m := cluster(t, 3)
	m.submit(&CreateTopics{
		Topics: []NewTopic{
			{Name: "a", ID: topicID(1), Partitions: 1, ReplicationFactor: 1, Assignments: [][]ident.NodeID{{1}}},
		},
	})
	create := m.img().Place(&CreateTopics{Topics: []NewTopic{
		{Name: "b", ID: topicID(2), Partitions: 6, ReplicationFactor: 3, ClampReplication: true},
		{Name: "bad", ID: topicID(3), Assignments: [][]ident.NodeID{{9}}},
		{Name: "c", ID: topicID(4), Assignments: [][]ident.NodeID{{1}}},
	}}, nil)
	more := m.img().Place(&CreatePartitions{Topics: []MorePartitions{{Name: "a", Count: 5}}}, nil)
	m.must(&RetireBroker{Node: 3})
	m.must(&CreatePartitions{Topics: []MorePartitions{{Name: "a", Count: 3}}})

	first := m.must(create.Command).(*CreateTopicsResult)
	rest, topics := create.Outdated(first)
	if rest == nil || len(topics) != 1 {
		t.Fatalf("%+v", first)
	}
	Complete(first, m.must(rest), topics)
	if b := first.Topics[0]; b.Err != nil || b.ReplicationFactor != 2 || b.Partitions != 6 {
		t.Errorf("%+v", b)
	}
	if !errors.Is(first.Topics[1].Err, ErrInvalidAssignment) || first.Topics[2].Err != nil {
		t.Errorf("%+v", first.Topics)
	}
	second := m.must(more.Command).(*CreatePartitionsResult)
	rest, topics = more.Outdated(second)
	if rest == nil {
		t.Fatalf("%+v", second)
	}
	Complete(second, m.must(rest), topics)
	if second.Topics[0].Err != nil || len(m.img().Topic("a").Partitions) != 5 {
		t.Errorf("%+v", second)
	}
}

// Commands that are proposed at the same time choose different nodes.
func TestPlaceCountsComingPartitions(t *testing.T) {
	t.Parallel()
	m := cluster(t, 5)
	var coming [][]ident.NodeID
	var all []*Placement
	for i := range 20 {
		p := m.img().Place(&CreateTopics{Topics: []NewTopic{{
			Name: fmt.Sprint("t", i), ID: topicID(i + 1),
			Partitions: 1, ReplicationFactor: 2,
		}}}, coming)
		coming = append(coming, p.Nodes...)
		all = append(all, p)
	}
	for _, p := range all {
		m.must(p.Command)
	}
	replicas, leaders := spread(m.img())
	if width(leaders) > 0 || width(replicas) > 1 {
		t.Errorf("replicas %v, leaders %v", replicas, leaders)
	}
}
