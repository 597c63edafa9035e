package health

import (
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/api"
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
	if first := fmt.Sprint(got[0]); first != `{k warning group "jobs": it waits help it [] [t-0 t-1]}` {
		t.Errorf("the first problem is %s", first)
	}
	if n := len(got); n != shownGroupProblems || !strings.HasSuffix(got[n-1].Text, "2 further problems") {
		t.Errorf("%d problems, the last is %q", n, got[n-1].Text)
	}
}
