package topology

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
)

type (
	request     = kmsg.StreamsGroupHeartbeatRequestTopology
	requested   = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartition = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// join changes the keys of the topic "clicks", and joins it with the topic "users".
func join() *request {
	configs := []kmsg.TopicInfoConfig{{Key: "b", Value: "2"}, {Key: "a", Value: "1"}}
	return &request{Epoch: 3, Subtopologies: []requested{
		{SubtopologyID: "9", SourceTopics: []string{"clicks"}, RepartitionSinkTopics: []string{"keyed"}},
		{
			SubtopologyID: "10", SourceTopics: []string{"users"},
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "keyed"}},
			StateChangelogTopics:    []kmsg.TopicInfo{{Topic: "log", ReplicationFactor: 2, Configs: configs}},
			CopartitionGroups:       []copartition{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}},
		},
	}}
}

// changedJoin returns the topology of join after a change to its two subtopologies.
func changedJoin(change func(first, second *requested)) (*Topology, error) {
	r := join()
	change(&r.Subtopologies[0], &r.Subtopologies[1])
	return New(r)
}

func mustNew(t testing.TB, r *request) *Topology {
	t.Helper()
	topology, err := New(r)
	if err != nil {
		t.Fatal(err)
	}
	return topology
}

func TestInvalidTopologiesAreRefusedWithTheCause(t *testing.T) {
	for name, change := range map[string]func(a, b *requested){
		"pattern":         func(a, _ *requested) { a.SourceTopicRegex = []string{"c.*"} },
		"duplicate id":    func(a, _ *requested) { a.SubtopologyID = "10" },
		"long id":         func(a, _ *requested) { a.SubtopologyID = strings.Repeat("x", 256) },
		"no source":       func(a, _ *requested) { a.SourceTopics = nil },
		"invalid name":    func(a, _ *requested) { a.SourceTopics[0] = "a b" },
		"internal source": func(a, _ *requested) { a.SourceTopics[0] = "__consumer_offsets" },
		"no sink":         func(a, _ *requested) { a.RepartitionSinkTopics = nil },
		"cycle": func(a, _ *requested) {
			a.SourceTopics, a.RepartitionSourceTopics = nil, []kmsg.TopicInfo{{Topic: "keyed"}}
		},
		"many partitions":      func(_, b *requested) { b.RepartitionSourceTopics[0].NumPartitions = math.MaxInt32 },
		"negative partitions":  func(_, b *requested) { b.RepartitionSourceTopics[0].NumPartitions = -1 },
		"changelog partitions": func(_, b *requested) { b.StateChangelogTopics[0].NumPartitions = 4 },
		"negative factor":      func(_, b *requested) { b.StateChangelogTopics[0].ReplicationFactor = -2 },
		"duplicate setting":    func(_, b *requested) { b.StateChangelogTopics[0].Configs[0].Key = "a" },
		"source index":         func(_, b *requested) { b.CopartitionGroups[0].SourceTopics[0] = 1 },
		"repartition index":    func(_, b *requested) { b.CopartitionGroups[0].RepartitionSourceTopics[0] = -1 },
		"too large":            func(a, _ *requested) { a.SourceTopics[0] = strings.Repeat("x", MaxBytes) },
	} {
		_, err := changedJoin(change)
		testkit.GoldenErr(t, name, err)
	}
	_, err := New(&request{Subtopologies: make([]requested, 1001)})
	testkit.GoldenErr(t, "many subtopologies", err)
}

func TestDifferenceNamesWhatDiffers(t *testing.T) {
	group := mustNew(t, join())
	for name, change := range map[string]func(a, b *requested){
		"id":           func(a, _ *requested) { a.SubtopologyID = "8" },
		"sources":      func(a, _ *requested) { a.SourceTopics[0] = "taps" },
		"changelogs":   func(_, b *requested) { b.StateChangelogTopics = nil },
		"sinks":        func(_, b *requested) { b.RepartitionSinkTopics = []string{"more"} },
		"copartitions": func(_, b *requested) { b.CopartitionGroups = nil },
		"partitions":   func(_, b *requested) { b.RepartitionSourceTopics[0].NumPartitions = 7 },
		"factor":       func(_, b *requested) { b.StateChangelogTopics[0].ReplicationFactor = 3 },
		"settings":     func(_, b *requested) { b.StateChangelogTopics[0].Configs = nil },
	} {
		member, _ := changedJoin(change)
		if group.Equal(member) {
			t.Errorf("%s: the topologies are equal", name)
		}
		testkit.Golden(t, name, group.Difference(member))
	}
	same := join()
	slices.Reverse(same.Subtopologies[1].StateChangelogTopics[0].Configs)
	slices.Reverse(same.Subtopologies)
	same.Subtopologies[0].RepartitionSinkTopics = []string{}
	if member := mustNew(t, same); !group.Equal(member) || group.Difference(member) != "" {
		t.Errorf("the order counts: %s", group.Difference(member))
	}
	same.Epoch++
	testkit.Golden(t, "epoch", group.Difference(mustNew(t, same)))
}

func TestLookUps(t *testing.T) {
	topology := mustNew(t, join())
	if got := fmt.Sprint(topology.Topics()); got != "[clicks keyed log users]" {
		t.Error(got)
	}
	if i, ok := topology.Index("10"); i != 1 || !ok {
		t.Error(i, ok)
	}
	if _, ok := topology.Index("1"); ok {
		t.Error("found a subtopology that does not exist")
	}
}

var errCorrupt = errors.New("corrupt")

func decode(b []byte) (*Topology, error) {
	r := codec.NewReader(b, errCorrupt)
	topology := Decode(&r)
	return topology, r.End()
}

func TestEncodingStaysTheSame(t *testing.T) {
	const stored = "060201390106636c69636b7301056b65796564000000" +
		"023130010575736572730001056b6579656400000001036c6f6700040201610131016201320101000100"
	topology := mustNew(t, join())
	b := topology.Append(nil)
	if got := hex.EncodeToString(b); got != stored {
		t.Error(got)
	}
	if again, err := decode(b); err != nil || !again.Equal(topology) {
		t.Errorf("%+v: %v", again, err)
	}
	for n := range b {
		if _, err := decode(b[:n]); !errors.Is(err, errCorrupt) {
			t.Errorf("the first %d bytes: %v", n, err)
		}
	}
	b[len(b)-1] = 2 // a position in a copartition group
	if _, err := decode(b); !errors.Is(err, errCorrupt) {
		t.Errorf("an invalid topology: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	testkit.AddCorpus(f)
	example := mustNew(f, join())
	f.Add(example.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		topology, err := decode(b)
		if err != nil {
			return
		}
		if again, err := decode(topology.Append(nil)); err != nil || !again.Equal(topology) {
			t.Fatalf("%+v became %+v: %v", topology, again, err)
		}
		if (example.Difference(topology) == "") != example.Equal(topology) {
			t.Fatalf("Difference and Equal disagree about %+v", topology)
		}
		layout := topology.Resolve(func(string) int32 { return 2 })
		topology.Assign(layout.Tasks, 1, []Member{{Process: "a"}, {Process: "b"}})
	})
}
