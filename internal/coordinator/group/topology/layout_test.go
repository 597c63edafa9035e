package topology

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

type counts = map[string]int32

// resolve describes a Layout: the tasks or the code of the status, and the missing topics. It compares the detail of a
// status with the golden file.
func resolve(t *testing.T, topology *Topology, existing counts) string {
	t.Helper()
	l := topology.Resolve(func(name string) int32 { return existing[name] })
	text := fmt.Sprint(l.Tasks)
	if l.Status != nil {
		text += fmt.Sprintf(" %d", l.Status.Code)
		testkit.GoldenStep(t, fmt.Sprint(existing), l.Status.Detail)
	}
	for _, topic := range l.Missing {
		text += fmt.Sprintf(" +%s:%d", topic.Name, topic.Partitions)
	}
	return text
}

func TestLayoutOfAJoin(t *testing.T) {
	same := func(_, _ *requested) {}
	apart := func(_, b *requested) { b.CopartitionGroups = nil }
	fixed := func(_, b *requested) { b.RepartitionSourceTopics[0].NumPartitions = 5 }
	twoSources := func(_, b *requested) {
		b.SourceTopics, b.CopartitionGroups[0].SourceTopics = []string{"users", "clicks"}, []int16{0, 1}
	}
	sourceAsLog := func(_, b *requested) { b.StateChangelogTopics[0].Topic = "users" }
	many := func(a, _ *requested) { a.SourceTopics = []string{"e", "d", "c", "b", "a", "a"} }
	sources := counts{"clicks": 8, "users": 3}
	for _, c := range []struct {
		change   func(a, b *requested)
		existing counts
		want     string
	}{
		{same, nil, "[] 1"},
		{many, sources, "[] 1"},
		{same, sources, "[] 3 +keyed:3 +log:3"},
		{apart, sources, "[] 3 +keyed:8 +log:8"},
		{sourceAsLog, sources, "[] 3 +keyed:3"},
		{same, counts{"clicks": 8, "users": 3, "keyed": 3}, "[] 3 +log:3"},
		{same, counts{"clicks": 8, "users": 3, "keyed": 3, "log": 3}, "[8 3]"},
		{fixed, sources, "[] 2"},
		{twoSources, sources, "[] 2"},
		{same, counts{"clicks": 8, "users": 4, "log": 3}, "[] 2"},
		{same, counts{"clicks": MaxTasks, "users": 1}, "[] 2"},
	} {
		topology, err := changedJoin(c.change)
		if err != nil {
			t.Fatal(err)
		}
		if got := resolve(t, topology, c.existing); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestLayoutOfJoinedRepartitionTopics(t *testing.T) {
	r := &request{Subtopologies: []requested{
		{SubtopologyID: "0", SourceTopics: []string{"a"}, RepartitionSinkTopics: []string{"x"}},
		{SubtopologyID: "1", SourceTopics: []string{"b"}, RepartitionSinkTopics: []string{"y"}},
		{
			SubtopologyID: "2", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "x"}, {Topic: "y"}},
			CopartitionGroups: []copartition{{RepartitionSourceTopics: []int16{0, 1}}},
		},
	}}
	check := func(existing counts, want string) {
		t.Helper()
		if got := resolve(t, mustNew(t, r), existing); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	check(counts{"a": 2, "b": 6}, "[] 3 +x:6 +y:6")
	check(counts{"a": 2, "b": 9, "x": 6, "y": 6}, "[2 9 6]") // a source has grown
	r.Subtopologies[2].RepartitionSourceTopics[0].NumPartitions = 4
	check(counts{"a": 2, "b": 6}, "[] 3 +x:4 +y:4")
}

func TestLayoutOfAJoinOnAForeignKey(t *testing.T) {
	both := []copartition{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}
	topology := mustNew(t, &request{Subtopologies: []requested{
		{SubtopologyID: "0", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "grouped"}}},
		{
			SubtopologyID: "1", SourceTopics: []string{"orders"}, RepartitionSinkTopics: []string{"ask", "grouped"},
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "answer"}}, CopartitionGroups: both,
		},
		{
			SubtopologyID: "2", SourceTopics: []string{"users"}, RepartitionSinkTopics: []string{"answer"},
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "ask"}}, CopartitionGroups: both,
		},
	}})
	const want = "[] 3 +answer:4 +ask:8 +grouped:4"
	if got := resolve(t, topology, counts{"orders": 4, "users": 8}); got != want {
		t.Error(got)
	}
}
