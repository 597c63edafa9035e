package health

import (
	"cmp"
	"fmt"
	"slices"

	"chronik/internal/base/api"
)

// shownGroupProblems bounds the problems of groups in one verdict.
const shownGroupProblems = 20

// groupProblems reports the problems that nodes have found in groups. Several nodes may find the same one, each in the
// partitions that it leads. Of the problems of one kind in a group, only those with the worst level are reported.
func groupProblems(answers []Answer) (all []api.Problem) {
	var found []api.GroupProblem
	for _, r := range reports(answers) {
		found = append(found, r.GroupProblems...)
	}
	found = mergeSubjects(found)
	order := func(a, b api.GroupProblem) int {
		return cmp.Or(cmp.Compare(rank(a.Level), rank(b.Level)), cmp.Compare(a.Group, b.Group),
			cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Text, b.Text))
	}
	slices.SortStableFunc(found, order)
	worst := map[[2]string]string{}
	for i, p := range found {
		key := [2]string{p.Group, p.Kind}
		worst[key] = cmp.Or(worst[key], p.Level)
		if p.Level != worst[key] {
			continue
		}
		if i == 0 || order(found[i-1], p) != 0 {
			if p.Group != "" { // lost schemas and racks concern no group
				p.Text, p.ConsumerGroup = fmt.Sprintf("group %q: %s", p.Group, p.Text), p.Group
			}
			all = append(all, p.Problem)
			all[len(all)-1].RaftGroups, all[len(all)-1].Nodes = nil, nil // other verdicts use the same report
		}
		last := &all[len(all)-1]
		last.RaftGroups = append(last.RaftGroups, p.RaftGroups...)
		last.Nodes = append(last.Nodes, p.Nodes...)
	}
	for i, p := range all {
		all[i].RaftGroups, all[i].Nodes = distinct(p.RaftGroups), distinct(p.Nodes)
	}
	if more := len(all) - shownGroupProblems; more > 0 {
		all = all[:shownGroupProblems]
		all[len(all)-1].Text += fmt.Sprintf("; groups have %s", count(more, "further problem"))
	}
	return all
}

// mergeSubjects makes one problem of those with the same subject. It adds up invalid records. Other problems keep the
// text of the first node.
func mergeSubjects(found []api.GroupProblem) (merged []api.GroupProblem) {
	places := map[[4]string]int{}
	for _, p := range found {
		key := [4]string{p.Group, p.Kind, p.Level, p.Subject}
		i, known := places[key]
		if !known || p.Subject == "" {
			places[key] = len(merged)
			merged = append(merged, p)
			continue
		}

		sum := &merged[i]
		sum.Nodes, sum.RaftGroups = slices.Concat(sum.Nodes, p.Nodes), slices.Concat(sum.RaftGroups, p.RaftGroups)
		if sum.Invalid != nil && p.Invalid != nil && p.Client != nil && sum.Client != nil && len(sum.Topics) > 0 {
			addInvalid(sum, &p)
		}
	}
	return merged
}

// addInvalid adds the invalid records of another node. The details are those of the most recent batch.
func addInvalid(sum, p *api.GroupProblem) {
	total := *sum.Invalid // other verdicts use the same report
	if p.Invalid.IdleSeconds < total.IdleSeconds {
		total, sum.Client = *p.Invalid, p.Client
	}
	total.Records, total.Known = sum.Invalid.Records+p.Invalid.Records, max(sum.Invalid.Known, p.Invalid.Known)
	sum.Invalid, sum.Text = &total, total.Text(sum.Topics[0], sum.Client, nodesText(sum.Nodes), len(sum.Nodes))
}

// nameTopics gives the problems of partitions their first topics.
func nameTopics(problems []api.Problem) {
	for i := range problems {
		p := &problems[i]
		if len(p.Topics) > 0 {
			continue
		}
		for _, group := range p.RaftGroups {
			if len(p.Topics) == shownNames {
				break
			}
			topic, partition := cutPartition(group)
			if partition >= 0 && !isInternal(topic) && !slices.Contains(p.Topics, topic) {
				p.Topics = append(p.Topics, topic)
			}
		}
	}
}
