package rebalance

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
)

// inRacks returns a cluster with a node for each letter.
func inRacks(t *testing.T, racks string) *cluster {
	m := newCluster(t, len(racks))
	for i, rack := range racks {
		r := registration(i + 1)
		r.Rack = string(rack)
		m.must(r)
	}
	return m
}

// prefer sets leader.racks for a topic, or with "" for the cluster.
func (m *cluster) prefer(topic, racks string) {
	r := metadata.AlterResource{Type: metadata.ResourceTopic, Name: topic}
	if topic == "" {
		r.Type = metadata.ResourceBroker
	}
	r.Ops = []metadata.ConfigAlterOp{{Name: topicconfig.LeaderRacks, Value: &racks}}
	m.must(&metadata.AlterConfigs{Resources: []metadata.AlterResource{r}})
}

func TestLeadersInRacks(t *testing.T) {
	for value, want := range map[string][2][3]int{ // how often each node is the first, and the second
		"b":   {{0, 12, 0}, {6, 0, 6}},
		"c,a": {{0, 0, 12}, {12, 0, 0}},
		"a+c": {{6, 0, 6}, {6, 0, 6}},
		"x,b": {{0, 12, 0}, {6, 0, 6}},
	} {
		m := inRacks(t, "abc")
		m.create("t", slices.Repeat([][]ident.NodeID{{1, 2, 3}}, 12)...)
		m.create("exempt", slices.Repeat([][]ident.NodeID{{1, 2, 3}}, 6)...)
		m.prefer("", value)
		m.prefer("exempt", "")
		s := State{Image: m.Image(), Cluster: healthy(m.Image())}
		s.Load = func(ident.RaftGroupID) int64 { return 1 << 25 }
		m.store(s.Leaders())
		s.Image = m.Image()
		places := func(topic string) (n [2][3]int) {
			for _, p := range s.Image.Topic(topic).Partitions {
				n[0][p.TargetNodes()[0]-1]++
				n[1][p.TargetNodes()[1]-1]++
			}
			return n
		}
		if places("t") != want || places("exempt")[0] != [3]int{2, 2, 2} {
			t.Errorf("%s: %v, want %v; the exempt topic has %v", value, places("t"), want, places("exempt"))
		}
		if again, _ := s.Relieve(everyone); len(again)+len(s.Even()) > 0 || s.LeaderImbalance() != nil {
			t.Errorf("%s: the balancer is not content: %v, %v, %v", value, again, s.Even(), s.LeaderImbalance())
		}
	}
}

// TestEvenKeepsPreferredRacks: no partition is led in a worse rack than it could be before, and a second plan is empty.
func TestEvenKeepsPreferredRacks(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		racks := rapid.StringMatching("[a-d]{3,6}").Draw(rt, "racks")
		m := inRacks(t, racks)
		scatter(rt, m, len(racks))
		for topic := range m.Image().Topics() {
			m.prefer(topic.Name, rapid.SampledFrom([]string{"", "a", "b,a", "a+b,c"}).Draw(rt, "value"))
		}
		before := m.Image()
		m.store(State{Image: before, Cluster: healthy(before)}.Even())
		for topic := range before.Topics() {
			wanted := topicconfig.ParseRacks(before.LeaderRacks(topic.Configs))
			for _, p := range topic.Partitions {
				nodes := m.Image().Partition(p.RaftGroup).TargetNodes()
				for _, n := range slices.Concat(nodes, p.ReplicaNodes()) {
					if wanted.Rank(before.RackOf(n)) < wanted.Rank(before.RackOf(nodes[0])) {
						rt.Fatalf("%s goes from %v to %v", p.Name(), p.ReplicaNodes(), nodes)
					}
				}
			}
		}
		if again := (State{Image: m.Image(), Cluster: healthy(m.Image())}).Even(); len(again) > 0 {
			rt.Fatalf("a second plan: %v", again)
		}
	})
}
