package health

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/api"
)

func TestRanges(t *testing.T) {
	many := []string{"a-0", "a-2", "b-0", "b-1", "c-5", "d-0", "d-1", "d-2"}
	for _, c := range []struct {
		groups []string
		want   string
	}{
		{nil, ""},
		{[]string{"__meta"}, "__meta"},
		{[]string{"a-0", "a-1"}, "a-0, a-1"},
		{[]string{"a-0", "a-1", "a-2", "a-4", "b-5"}, "a-0 to 2, a-4, b-5"},
		{many, "a-0, a-2, b-0, b-1, c-5 and 3 more"},
		{many[:5], "a-0, a-2, b-0, b-1, c-5"},
	} {
		if got := Ranges(c.groups); got != c.want {
			t.Errorf("%v: %q, want %q", c.groups, got, c.want)
		}
	}
}

func TestInternalPartitionsStandApart(t *testing.T) {
	groups := []string{"__consumer_offsets-0", "__meta", "a-0", "a-1", "a-2", "a-3", "a-4"}
	const want = "5 partitions and 2 internal ones: a-0, a-1, a-2, a-3, __meta and 2 more"
	if got := countPartitions(groups) + ": " + partitionNames(groups); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestRoughly(t *testing.T) {
	for seconds, want := range map[float64]string{
		0.6: "1 s", 89: "89 s", 90: "2 min", 3569: "59 min", 3599: "1 h 0 min", 16359: "4 h 33 min",
	} {
		if got := Roughly(seconds); got != want {
			t.Errorf("%v: %s, want %s", seconds, got, want)
		}
	}
}

// TestLongestText checks that no text is longer than a screen, also if thousands of partitions have the same problem.
// The fields name all of them.
func TestLongestText(t *testing.T) {
	const partitions, screen = 2000, 1000
	for name, change := range map[string]func(cl *api.Cluster, answers []Answer){
		"single replicas": func(cl *api.Cluster, _ []Answer) {
			for i := range cl.Topics {
				cl.Topics[i].Partitions[0].Replicas = cl.Topics[i].Partitions[0].Replicas[:1]
			}
		},
		"few replicas": func(cl *api.Cluster, _ []Answer) {
			for i := range cl.Topics {
				cl.Topics[i].Partitions[0].Replicas = cl.Topics[i].Partitions[0].Replicas[:2]
			}
		},
		"a dead node": func(cl *api.Cluster, answers []Answer) {
			cl.Nodes[0].Alive, answers[0] = false, Answer{Err: errors.New("connection refused")}
		},
		"no majority": func(cl *api.Cluster, answers []Answer) {
			for _, topic := range cl.Topics {
				answers[0].State.Replicas.WithoutQuorum = append(answers[0].State.Replicas.WithoutQuorum,
					api.MissingQuorum{
						RaftGroup: topic.Partitions[0].RaftGroup,
						Voters:    3,
						Present:   1,
						Missing:   []api.MissingVoter{{Node: 2}, {Node: 3}},
					})
			}
		},
		"moves": func(cl *api.Cluster, _ []Answer) {
			for i := range cl.Topics {
				cl.Topics[i].Partitions[0].Move = &api.Assignment{Nodes: []int32{1, 2, 9}}
			}
		},
	} {
		cl, answers := healthy()
		cl.ReplicationFactor = 3
		replicas := cl.Topics[0].Partitions[0].Replicas
		cl.Topics = nil
		for i := range partitions {
			topic := fmt.Sprintf("a-topic-with-a-name-of-usual-length-%d", i*2)
			cl.Topics = append(cl.Topics, api.Topic{
				Topic:      topic,
				Partitions: []api.Partition{{RaftGroup: topic + "-0", Leader: 1, Term: 2, Replicas: replicas}},
			})
		}
		change(cl, answers)
		all := 0
		for _, p := range Look(cl, answers).Problems {
			all = max(all, len(p.RaftGroups))
			for _, text := range []string{p.Text, p.Advice} {
				if len(text) > screen || strings.Contains(text, "\n") {
					t.Errorf("%s: %d bytes: %.300s", name, len(text), text)
				}
			}
		}
		if all != partitions {
			t.Errorf("%s: a problem names %d partitions, want %d", name, all, partitions)
		}
	}
}
