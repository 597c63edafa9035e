package health

import (
	"fmt"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func TestGroupProblemsAreMergedAndBounded(t *testing.T) {
	problem := func(group, level, partition string) api.GroupProblem {
		return api.GroupProblem{Group: group, Problem: api.Problem{
			Kind: "k", Level: level, Text: "it waits", Advice: "help it", RaftGroups: []string{partition},
		}}
	}
	one, two := &api.State{}, &api.State{}
	for i := range shownGroupProblems + 1 {
		one.Replicas.GroupProblems = append(one.Replicas.GroupProblems, problem(fmt.Sprint(i), api.LevelNote, "t-0"))
	}
	one.Replicas.GroupProblems = append(one.Replicas.GroupProblems, problem("jobs", api.LevelWarning, "t-1"))
	two.Replicas.GroupProblems = append(two.Replicas.GroupProblems, problem("jobs", api.LevelWarning, "t-0"))
	got := groupProblems([]Answer{{State: one}, {}, {State: two}})
	want := api.Problem{
		Kind: "k", Level: api.LevelWarning, Text: `group "jobs": it waits`, Advice: "help it",
		RaftGroups: []string{"t-0", "t-1"}, ConsumerGroup: "jobs",
	}
	if fmt.Sprint(got[0]) != fmt.Sprint(want) {
		t.Errorf("the first problem is %v", got[0])
	}
	if len(got) != shownGroupProblems {
		t.Errorf("%d problems", len(got))
	}
	golden(t, "the last", got[len(got)-1:])
}

func TestNotesOfSeveralNodesAreMerged(t *testing.T) {
	note := func(node int32, subject, client string, records, idle int64) Answer {
		a := Answer{State: &api.State{}}
		p := api.GroupProblem{Subject: subject, Problem: api.Problem{
			Kind: "k", Level: api.LevelNote, Text: fmt.Sprint("the text of node ", node), Nodes: []int32{node},
			Topics: []string{"t"}, Client: &api.ProblemClient{ClientID: client},
		}}
		if records > 0 {
			p.Invalid = &api.InvalidRecords{Action: "refused", Records: records, IdleSeconds: idle, Cause: "of " + client}
		}
		a.State.Replicas.GroupProblems = []api.GroupProblem{p}
		return a
	}
	answers := []Answer{
		note(1, "a", "a-1", 1, 9), note(2, "a", "a-2", 20, 5), note(3, "a", "a-3", 300, 7),
		note(4, "b", "b", 0, 0), note(5, "b", "b", 0, 0),
		note(6, "", "old", 0, 0), note(7, "", "old", 0, 0), // an older release sends no subject
	}
	for range 2 { // the reports stay as they are
		got := ""
		for _, p := range groupProblems(answers) {
			got += fmt.Sprintf("%s %v %s\n", p.Text, p.Nodes, p.Client.ClientID)
		}
		testkit.Golden(t, "text, nodes and client", got)
	}
}

func TestProblemsNameTheirTopics(t *testing.T) {
	problems := []api.Problem{
		{RaftGroups: []string{metaGroup, "__coordinator-1", "a-1-0", "a-1-1", "b-0", "c-0", "d-0", "e-0", "f-0"}},
		{RaftGroups: []string{"a-0"}, Topics: []string{"own"}},
	}
	nameTopics(problems)
	if got := fmt.Sprint(problems[0].Topics, problems[1].Topics); got != "[a-1 b c d e] [own]" {
		t.Error(got)
	}
}
