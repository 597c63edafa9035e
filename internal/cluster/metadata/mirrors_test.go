package metadata

import (
	"bytes"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/topicconfig"
)

const firstTermOfMirrors = 1_000_007

// mirrored returns a cluster with the mirror "old" and its topic "orders".
func mirrored(t *testing.T) *meta {
	m := cluster(t, 3)
	m.must(&PutMirror{Mirror{Name: "old", From: []string{"a:1"}, Cluster: "source", Topics: []string{"*"}}})
	if err := m.mirrored("orders", 0); err != nil {
		t.Fatal(err)
	}
	return m
}

// mirrored creates a topic of the mirror "old". It replaces the one with this revision.
func (m *meta) mirrored(name string, replaces int) *Error {
	return m.must(&CreateTopics{Topics: []NewTopic{{
		Name: name, ID: topicID(900 + len(name)), Partitions: 2, ReplicationFactor: 3, FirstTerm: firstTermOfMirrors,
		Configs: map[string]string{"retention.ms": "5"}, Replaces: ident.Index(replaces),
		Mirroring: &Mirroring{Mirror: "old", Via: []string{"source"}, State: Following},
	}}}).(*CreateTopicsResult).Topics[0].Err
}

// change returns the command that gives a topic another state.
func (m *meta) change(name string, state MirrorState) *MirrorTopics {
	c := *m.img().Topic(name).Mirroring
	c.State = state
	return &MirrorTopics{Topics: []MirroringChange{{Name: name, Mirroring: c}}}
}

func TestPatterns(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pattern := rapid.StringMatching(`[ab*]{0,6}`).Draw(t, "pattern")
		name := rapid.StringMatching(`[ab]{0,6}`).Draw(t, "name")
		want := regexp.MustCompile("^" + strings.ReplaceAll(pattern, "*", ".*") + "$").MatchString(name)
		if got := matches(pattern, name); got != want {
			t.Fatalf("%q matches %q: %v", pattern, name, got)
		}
	})
	m := Mirror{Topics: []string{"*"}, Exclude: []string{"tmp-*"}}
	if !m.Selects("_schemas") || m.Selects("__consumer_offsets") || m.Selects("tmp-1") || m.SelectsGroup("g") {
		t.Error("the mirror selects other names than its patterns")
	}
}

func TestOnlyTheSourceChangesAMirror(t *testing.T) {
	m := mirrored(t)
	changes := func() []error {
		grown := m.must(&CreatePartitions{Topics: []MorePartitions{{Name: "orders", Count: 3}}})
		return []error{
			alter(m, ResourceTopic, "orders", false, op("retention.ms", OpSet, "6")),
			asError(grown.(*CreatePartitionsResult).Topics[0].Err),
			asError(m.must(&DeleteTopics{Topics: []TopicRef{{Name: "orders"}}}).(*DeleteTopicsResult).Topics[0].Err),
		}
	}
	for i, err := range changes() {
		if !errors.Is(err, ErrMirrored) {
			t.Errorf("change %d of a mirror: %v", i, err)
		}
	}
	m.must(m.change("orders", Promoted))
	if errs := changes(); errors.Join(errs...) != nil {
		t.Errorf("changes after the switch: %v", errs)
	}
	if m.img().Mirror("old").Selects("orders") {
		t.Error("the mirror would copy the deleted topic again")
	}
}

// Kafka's tools set throttles while they move replicas, also those of a mirror.
func TestThrottlesOfAMirrorStay(t *testing.T) {
	m, throttle := mirrored(t), topicconfig.Throttles[0]
	if err := alter(m, ResourceTopic, "orders", false, op(throttle, OpSet, "0:1")); err != nil {
		t.Fatal(err)
	}
	cmd := m.change("orders", Following)
	cmd.Topics[0].Configs = map[string]string{}
	m.must(cmd)
	if got := m.img().Topic("orders").Configs; !maps.Equal(got, map[string]string{throttle: "0:1"}) {
		t.Errorf("the settings are %v", got)
	}
}

func TestOldDecisionsAboutMirrorsChangeNothing(t *testing.T) {
	m := mirrored(t)
	if err := m.mirrored("carts", 0); err != nil {
		t.Fatal(err)
	}
	seen, mirror := m.img().Topic("orders").Revision(), *m.img().Mirror("old")
	both := &MirrorTopics{Topics: slices.Concat(m.change("carts", Paused).Topics, m.change("orders", Paused).Topics)}
	m.must(m.change("orders", CuttingOver))
	m.must(&PutMirror{mirror})
	grow := &CreatePartitions{Topics: []MorePartitions{{Name: "orders", Count: 3, FirstTerm: 5, Revision: seen}}}
	for what, err := range map[string]error{
		"states":     m.do(both).Err,
		"recopy":     asError(m.mirrored("orders", int(seen))),
		"partitions": asError(m.must(grow).(*CreatePartitionsResult).Topics[0].Err),
		"mirror":     m.do(&PutMirror{mirror}).Err,
	} {
		if !errors.Is(err, ErrStaleGeneration) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if state := m.img().Topic("carts").Mirroring.State; state != Following {
		t.Errorf("a part of the refused command has made carts %s", state)
	}
}

func TestMirroredTopicReplacesATopic(t *testing.T) {
	m := mirrored(t)
	before := m.img()
	if err := m.mirrored("orders", 0); !errors.Is(asError(err), ErrTopicExists) {
		t.Fatalf("without the revision: %v", err)
	}
	old := before.Topic("orders")
	if err := m.mirrored("orders", int(old.Revision())); err != nil {
		t.Fatal(err)
	}
	now, gone := m.img().Topic("orders"), old.Partitions[0]
	if now.ID != old.ID || !m.img().Retired(gone.RaftGroup, gone.Replicas[0].ID) {
		t.Errorf("the topic has the id %s and the group %d", now.ID, now.Partitions[0].RaftGroup)
	}
	if names := DeletedTopics(before, m.img()); len(names) > 0 {
		t.Errorf("the consumer groups would lose their offsets of %v", names)
	}
	p := now.Partitions[1]
	founder := Wanted{Partition: p, Replica: p.Replicas[0], Founder: true}
	if term := founder.Spec().FirstTerm; term != firstTermOfMirrors {
		t.Errorf("a founder begins in term %d", term) // rule M2
	}

	m.must(m.change("orders", FailedOver))
	before = m.img()
	if err := m.mirrored("orders", int(before.Topic("orders").Revision())); err != nil {
		t.Fatal(err)
	}
	if names := DeletedTopics(before, m.img()); len(names) != 1 {
		t.Errorf("the consumer groups would keep their offsets of a topic that had its own records: %v", names)
	}
}

func TestTopicsOutliveTheirMirror(t *testing.T) {
	m := mirrored(t)
	m.must(&DeleteMirror{Name: "old"})
	b := encoded(t, m.img())
	if m.img().Topic("orders").Mirroring != nil || !bytes.Contains(b, []byte(`"first_term":`)) {
		t.Errorf("the Image is\n%s", b)
	}
	if err := m.mirrored("carts", 0); !errors.Is(asError(err), ErrUnknownMirror) {
		t.Errorf("a topic of the deleted mirror: %v", err)
	}
}
