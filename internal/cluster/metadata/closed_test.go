package metadata

import (
	"errors"
	"testing"
)

// restoreOf returns a compacted topic that takes the place of a closed one.
func restoreOf(old *Topic) NewTopic {
	n := cloneOf(old, "c")
	n.Name, n.ID, n.Configs = old.Name, topicID(801), map[string]string{"cleanup.policy": "compact"}
	n.Origin.Load, n.RestoredAt, n.Replaces = true, 70_000, old.Closed
	return n
}

// TestOnlyAClosedTopicIsReplaced has rules K9 and K10.
func TestOnlyAClosedTopicIsReplaced(t *testing.T) {
	m := cluster(t, 1)
	open := m.topic("orders", 1, 1)
	if err := m.create(restoreOf(open)); !errors.Is(err, ErrTopicExists) {
		t.Errorf("in the place of an open topic: %v", err)
	}
	m.must(&CloseTopic{Topic: open.ID})
	first := m.img().Topic("orders")
	more := m.must(&CreatePartitions{Topics: []MorePartitions{{Name: "orders", Count: 2}}}).(*CreatePartitionsResult)
	if m.do(&CloseTopic{Topic: open.ID}).Err == nil || more.Topics[0].Err == nil {
		t.Error("a closed topic is closed again, or gets a partition")
	}
	m.must(&ReopenTopic{Topic: open.ID, Closed: first.Closed})
	if err := m.create(restoreOf(first)); !errors.Is(err, ErrStaleGeneration) {
		t.Errorf("after the topic was opened: %v", err)
	}
	m.must(&CloseTopic{Topic: open.ID})
	m.must(&ReopenTopic{Topic: open.ID, Closed: first.Closed}) // a late one
	if err := m.create(restoreOf(first)); !errors.Is(err, ErrStaleGeneration) {
		t.Errorf("after the topic was closed again: %v", err)
	}
	if err := m.create(restoreOf(m.img().Topic("orders"))); err != nil {
		t.Fatal(err)
	}
	restored := m.img().Topic("orders")
	if !restored.Hold.IsSingle() || len(m.img().HeldWithCluster()) > 0 || m.img().TopicByID(open.ID) != nil {
		t.Errorf("%+v", restored)
	}
	m.must(&ClearOrigin{restored.ID})
	m.must(&ReleaseTopics{[]TopicID{restored.ID}})
	if left := m.img().Topic("orders"); left.Origin != nil || left.Hold != nil {
		t.Errorf("after the release: %+v", left)
	}
}

func TestOnDemand(t *testing.T) {
	for _, other := range []Topic{
		{ID: topicID(1)},
		{ID: NewOnDemandID(), Configs: map[string]string{"retention.ms": "5"}},
		{ID: NewOnDemandID(), Mirroring: &Mirroring{}},
	} {
		if other.OnDemand() {
			t.Errorf("%+v counts as created on demand", other)
		}
	}
	var kept TopicID // the mark never changes
	if err := kept.UnmarshalText([]byte("AAAAAAAAAAAAAAAAautoDQ")); err != nil || !(&Topic{ID: kept}).OnDemand() {
		t.Errorf("%s lacks the mark of %s: %v", kept, NewOnDemandID(), err)
	}
}
