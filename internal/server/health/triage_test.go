package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// newIncident is a healthy cluster.
func newIncident() *backfilling {
	cl, answers := healthy()
	return &backfilling{cl, answers, &cl.Topics[0].Partitions[0]}
}

// causeKinds returns the kinds of each cause, with those of its effects in brackets.
func causeKinds(h *api.Health) string {
	kindsAt := func(indexes []int) (all []string) {
		for _, i := range indexes {
			all = append(all, h.Problems[i].Kind)
		}
		return all
	}
	var all []string
	for _, c := range Triage(h).Causes {
		all = append(all, fmt.Sprintf("%s%v", strings.Join(kindsAt(c.Problems), "+"), kindsAt(c.Effects)))
	}
	return strings.Join(all, " ")
}

func TestTriage(t *testing.T) {
	const yes, no, unknown = adminapi.AffectedYes, adminapi.AffectedNo, adminapi.AffectedUnknown
	for _, c := range []struct {
		name, affected, causes string
		change                 func(*backfilling)
	}{
		{"healthy", no, "", func(*backfilling) {}},
		{"a dead follower", no, "node_down[too_few_replicas]", func(b *backfilling) { b.kill(3) }},
		{"a dead leader", yes, "node_down[no_leader too_few_replicas]", func(b *backfilling) { b.kill(1) }},
		{"a lost majority", yes, "node_down+node_down[no_majority]", func(b *backfilling) {
			b.kill(2)
			b.kill(3)
			b.node(1).WithoutQuorum = []api.MissingQuorum{
				{RaftGroup: "t-0", Voters: 3, Present: 1, Missing: []api.MissingVoter{{Node: 2}, {Node: 3}}},
			}
		}},
		{"two faults", no, "node_down[too_few_replicas] backfilling[one_complete_copy]", func(b *backfilling) {
			b.kill(2)
			b.mark(3)
		}},
		{"a fault of another node", no, "node_starting[] receiving[]", func(b *backfilling) {
			b.node(2).Starting = "it opens its ports"
			b.node(3).Replicas[0].State = stateReceiving
		}},
		{"below min.insync.replicas", yes, "node_down[under_min_isr too_few_replicas]", func(b *backfilling) {
			b.kill(3)
			b.node(1).GroupProblems = BelowMinISR([]string{"t-0"}, []int32{3})
		}},
		{"an outdated report", no, "", func(b *backfilling) {
			b.node(1).GroupProblems = BelowMinISR([]string{"t-0"}, []int32{3})
		}},
		{"a node does not report", unknown, "node_unknown[]", func(b *backfilling) { b.answers[1] = Answer{} }},
		{"the leader starts", unknown, "node_starting[]", func(b *backfilling) { b.node(1).Starting = "it waits" }},
		{"a degraded leader", unknown, "node_sick[]", func(b *backfilling) {
			b.cl.Nodes[0].Degradation = &api.Degradation{Cause: api.DiskSlow, Demoted: true}
		}},
		{"a stop hook waits", no, "stop_waits[]", func(b *backfilling) {
			b.node(1).GroupProblems = []api.GroupProblem{{Problem: finding.StopWaits.On(1).Text("its text")}}
		}},
		{"lost schemas", yes, "schemas_lost[]", func(b *backfilling) {
			b.node(1).GroupProblems = []api.GroupProblem{{Problem: finding.SchemasLost.In("t-0").Text("its text")}}
		}},
		{"a warning of a later release", unknown, "new[]", func(b *backfilling) {
			b.node(1).GroupProblems = []api.GroupProblem{
				{Problem: api.Problem{Kind: "new", Level: api.LevelWarning, Text: "its text"}},
			}
		}},
	} {
		b := newIncident()
		c.change(b)
		h := &b.look().Health

		clients := Triage(h).Clients
		if got := causeKinds(h); clients.Affected != c.affected || got != c.causes {
			t.Errorf("%s: %+v with %q, want %s with %q", c.name, clients, got, c.affected, c.causes)
		}
		if topics := AffectedTopics(h.Problems); slices.Equal(topics, []string{"t"}) != (c.affected == yes) {
			t.Errorf("%s: the affected topics are %v", c.name, topics)
		}
		testkit.Golden(t, c.name, clients.Text+": "+clients.Reason)
	}
}

func TestUnderMinISRIsOneProblem(t *testing.T) {
	b := newIncident()
	b.kill(3)
	b.node(1).GroupProblems = BelowMinISR([]string{"t-0"}, []int32{3})
	b.node(2).GroupProblems = BelowMinISR([]string{"u-0", "u-1"}, []int32{3})

	problems := b.look().Problems
	if p := problems[0]; len(p.RaftGroups) != 3 || !slices.Equal(p.Topics, []string{"t", "u"}) {
		t.Errorf("%+v", problems)
	}
	golden(t, "problem", problems[:1])
}
