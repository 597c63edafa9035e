package controller

import (
	"bytes"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
)

// singleNode returns a cluster of one node, with a topic "t" of four partitions that has asked for no factor.
func singleNode(t *testing.T, version feature.Version, defaultFactor int16) *model {
	m := newModel(t, 1)
	m.setVersion(metadata.ClusterVersion{Version: version})
	m.do(&metadata.CreateTopics{Topics: []metadata.NewTopic{{
		Name: "t", ID: metadata.TopicID{'t'}, Partitions: 4, ReplicationFactor: defaultFactor, ClampReplication: true,
	}}})
	return m
}

func (m *model) setVersion(v metadata.ClusterVersion) {
	m.do(&metadata.SetClusterVersion{ClusterVersion: v, Nodes: m.img().Nodes()})
}

// topicHas lets the mover finish, and checks the number of replicas of each partition.
func (m *model) topicHas(name string, replicas ...int) {
	m.t.Helper()
	m.settle()
	for i, p := range m.img().Topic(name).Partitions {
		if want := replicas[min(i, len(replicas)-1)]; len(p.ReplicaNodes()) != want || p.Move != nil {
			m.t.Errorf("%d nodes: %s is on %v (%+v), want %d replicas", len(m.img().Brokers()), p.Name(),
				p.ReplicaNodes(), p.Move, want)
		}
	}
}

func TestTopicsGrow(t *testing.T) {
	for factor, replicas := range map[int16][]int{2: {2, 2, 2, 2, 2}, 3: {1, 3, 3, 3, 3}, 5: {1, 3, 4, 5, 5}} {
		m := singleNode(t, feature.Latest, factor)
		m.do(&metadata.CreatePartitions{Topics: []metadata.MorePartitions{{Name: "t", Count: 40}}})
		m.topic("chosen", 2, 1)
		for i, want := range replicas {
			m.join(i + 2)
			m.topicHas("t", want)
			m.topicHas("chosen", 1)
		}
		if m.moved > movesAtOnce {
			t.Errorf("%d groups moved at once", m.moved)
		}
		if text := encodedImage(m); bytes.Contains(text, []byte("wanted_replicas")) {
			t.Errorf("the growth has not ended:\n%s", text)
		}
	}
}

func encodedImage(m *model) []byte {
	var b bytes.Buffer
	testkit.Must(m.img().WriteTo(&b))
	return b.Bytes()
}

func TestTopicsGrowToTheMinimum(t *testing.T) {
	m := singleNode(t, feature.Latest, 3)
	for asked, name := range map[int16]string{1: "low", 2: "impossible"} {
		topic := metadata.NewTopic{Name: name, ID: metadata.TopicID{name[0]}, Partitions: 1, ReplicationFactor: asked}
		metadata.MinReplication(3).Raise(m.img(), &topic)
		m.do(&metadata.CreateTopics{Topics: []metadata.NewTopic{topic}})
	}
	if m.img().Topic("impossible") != nil {
		t.Error("a topic has fewer replicas than its user has asked for")
	}

	m.join(2)
	m.join(3)
	m.topicHas("low", 3)
}

func TestGrowthSurvivesARestartAndADeadNode(t *testing.T) {
	m := singleNode(t, feature.Latest, 3)
	img := testkit.Must(metadata.ReadImage(bytes.NewReader(encodedImage(m))))
	if got := img.TopicPartition("t", 0).ReplicationFactor(); got != 3 {
		t.Errorf("after a restart, the factor is %d", got)
	}

	m.join(2)
	m.join(3)
	m.pass()
	m.pass()
	m.down[3] = time.Hour
	m.settle()
	delete(m.down, 3)
	m.topicHas("t", 3)
}

func TestAChosenFactorEndsTheGrowth(t *testing.T) {
	m := singleNode(t, feature.Latest, 3)
	assign := func(partition int32, nodes ...ident.NodeID) {
		a := metadata.NewAssignment{RaftGroup: m.img().TopicPartition("t", partition).RaftGroup, Nodes: nodes}
		m.do(&metadata.AssignReplicas{RaftGroups: []metadata.NewAssignment{a}})
	}
	m.do(&metadata.AssignReplicas{RaftGroups: keptFactors(m.img().Topic("t"), 1)[:1]})
	m.join(2)
	assign(1, 1, 2)
	assign(3, 2) // this one only moves
	m.topicHas("t", 1, 2, 1, 1)

	m.join(3)
	m.pass()
	assign(2) // cancels the move
	m.topicHas("t", 1, 2, 1, 3)
}

func TestGrowthWaitsForRoom(t *testing.T) {
	m := singleNode(t, feature.Latest, 3)
	m.join(2)
	m.join(3)
	m.conditions = map[ident.NodeID]availability.Condition{3: availability.Full}
	m.topicHas("t", 1)

	m.conditions = nil
	m.Limit = func(ident.NodeID) int { return 3 }
	m.topicHas("t", 3, 3, 3, 1)
	m.Limit = nil
	m.topicHas("t", 3)
}

// TestOlderVersionsStoreNoFactor: nodes of 0.10 must get the same Image.
func TestOlderVersionsStoreNoFactor(t *testing.T) {
	held, downgraded := singleNode(t, feature.V010, 3), singleNode(t, feature.Latest, 3)
	downgraded.setVersion(metadata.HeldAt(&feature.Hold{Version: feature.V010, Since: time.Now()}))
	for _, m := range []*model{held, downgraded} {
		if text := encodedImage(m); bytes.Contains(text, []byte("wanted_replicas")) {
			t.Errorf("release 0.10 cannot read the Image:\n%s", text)
		}
	}
}
