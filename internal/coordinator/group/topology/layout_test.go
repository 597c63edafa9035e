package topology

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type counts = map[string]int32

// resolve describes a Layout: the tasks or the status, and the missing topics.
func resolve(topology *Topology, existing counts) string {
	l := topology.Resolve(func(name string) int32 { return existing[name] })
	text := fmt.Sprint(l.Tasks)
	if l.Status != nil {
		text += fmt.Sprintf(" %d %s", l.Status.Code, l.Status.Detail)
	}
	for _, topic := range l.Missing {
		text += fmt.Sprintf(" +%s:%d", topic.Name, topic.Partitions)
	}
	return text
}

func TestLayoutOfAJoin(t *testing.T) {
	const missing, unequal = "[] 3 Internal topics are missing: ", "[] 2 Following topics do not have the same number"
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
		{same, nil, "[] 1 Source topics clicks, users are missing."},
		{many, sources, "[] 1 Source topics a, b, c and 2 additional topics are missing."},
		{same, sources, missing + "keyed, log +keyed:3 +log:3"},
		{apart, sources, missing + "keyed, log +keyed:8 +log:8"},
		{sourceAsLog, sources, missing + "keyed +keyed:3"},
		{same, counts{"clicks": 8, "users": 3, "keyed": 3}, missing + "log +log:3"},
		{same, counts{"clicks": 8, "users": 3, "keyed": 3, "log": 3}, "[8 3]"},
		{fixed, sources, unequal + " of partitions: [{users=3, keyed=5}]"},
		{twoSources, sources, unequal + " of partitions: [{users=3, clicks=8}]"},
		{
			same,
			counts{"clicks": 8, "users": 4, "log": 3},
			"[] 2 Existing topic log has different number of partitions: expected 4, found 3",
		},
		{
			same,
			counts{"clicks": MaxTasks, "users": 1},
			"[] 2 The partitions of the topics make 100001 tasks, at most 100000 are allowed.",
		},
	} {
		topology, err := changedJoin(c.change)
		if err != nil {
			t.Fatal(err)
		}
		if got := resolve(topology, c.existing); got != c.want {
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
		if got := resolve(mustNew(t, r), existing); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	check(counts{"a": 2, "b": 6}, "[] 3 Internal topics are missing: x, y +x:6 +y:6")
	check(counts{"a": 2, "b": 9, "x": 6, "y": 6}, "[2 9 6]") // a source has grown
	r.Subtopologies[2].RepartitionSourceTopics[0].NumPartitions = 4
	check(counts{"a": 2, "b": 6}, "[] 3 Internal topics are missing: x, y +x:4 +y:4")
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
	const want = "[] 3 Internal topics are missing: answer, ask, grouped +answer:4 +ask:8 +grouped:4"
	if got := resolve(topology, counts{"orders": 4, "users": 8}); got != want {
		t.Error(got)
	}
}
