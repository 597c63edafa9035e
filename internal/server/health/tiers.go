package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// ClockSeconds is the difference from the clock of the object store at which a node is reported.
const ClockSeconds = 10

// clockProblems reports nodes whose clock differs from that of the object store. Such a node captures its partitions at
// another time than the others.
func (v *View) clockProblems(answers []Answer) (all []api.Problem) {
	const advice = "synchronize the clocks of the nodes and of the object store; else a restore with --at may have " +
		"only parts of some transactions"
	v.eachStore(answers, func(node int32, store *api.ObjectStore) {
		seconds, direction := store.ClockAheadSeconds, "ahead of"
		if seconds < 0 {
			seconds, direction = -seconds, "behind"
		}
		if seconds >= ClockSeconds {
			all = append(all, finding.Clock.On(node).Advise(advice).
				Textf("the clock of node %d is %d s %s that of the object store", node, seconds, direction))
		}
	})
	return all
}

// wrongStores reports the nodes that cannot use the store with the remote segments (rule S30).
func (v *View) wrongStores(answers []Answer) []caused {
	var nodes []int32
	var first *api.Tiers
	noneHasIt := true
	for i, r := range reports(answers) {
		switch {
		case r.Tiers == nil:
		case r.Tiers.Problem == "":
			noneHasIt = false
		default:
			nodes, first = append(nodes, v.Cluster.Nodes[i].ID), cmp.Or(first, r.Tiers)
		}
	}
	if first == nil {
		return nil
	}
	return because(first.Problem, finding.WrongStore.On(nodes...).RaiseIf(noneHasIt).Advise(first.Advice).
		Text(nodesText(nodes)+" can neither write nor read remote segments"))
}

// troubled are partitions with the same trouble, in the order of their names.
type troubled struct {
	groups []string
	bytes  int64
	// reason and advice are the first ones.
	reason, advice string
}

func (t *troubled) add(group string, bytes int64, reason string) {
	if !slices.Contains(t.groups[max(len(t.groups)-1, 0):], group) {
		t.groups = append(t.groups, group)
	}
	t.bytes, t.reason = t.bytes+bytes, cmp.Or(t.reason, reason)
}

// problems returns the finding about these partitions, if there are any. The text has a %s for their names.
func (t *troubled) problems(kind finding.Kind, text string) []caused {
	p := kind.In(t.groups...).AdviseIf(t.advice != "", t.advice).Textf(text, partitionNames(t.groups))
	return because(t.reason, ifAny(p)...)
}

// tierProblems reports remote segments that cannot be read, segments that do not become remote, and clones.
func (v *View) tierProblems() []caused {
	var rows []*api.Replica
	for i := range v.Replicas {
		if v.Replicas[i].Tier != nil {
			rows = append(rows, &v.Replicas[i])
		}
	}
	slices.SortStableFunc(rows, func(a, b *api.Replica) int { return cmp.Compare(a.RaftGroup, b.RaftGroup) })
	var lost, stalled, overdue, cloning troubled
	for _, r := range rows {
		t := r.Tier
		source := v.lostSource(r.RaftGroup)
		switch {
		case t.Lost != "" && source != "": // the segment is missing because it could not be copied
			lost.add(r.RaftGroup, 0, source)
			lost.advice = cmp.Or(lost.advice, lostSourceAdvice)
		case t.Lost != "": // followers serve readers, too
			lost.add(r.RaftGroup, 0, t.Lost)
			lost.advice = cmp.Or(lost.advice, t.Advice)
		case t.Stalled != "":
			stalled.add(r.RaftGroup, 0, t.Stalled)
			stalled.advice = cmp.Or(stalled.advice, t.Advice)
		}
		if v.leaders[r.RaftGroup] != r {
			continue
		}
		if t.Waiting.Overdue() {
			overdue.add(r.RaftGroup, t.Waiting.Bytes, t.Waiting.Problem)
		}
		if t.Cloning != nil && (t.Cloning.LeftBytes > 0 || !t.Cloning.Begun) {
			cloning.add(r.RaftGroup, t.Cloning.LeftBytes, t.Cloning.Problem)
		}
		if source != "" {
			cloning.advice = lostSourceAdvice
		}
	}
	overdue.reason = cmp.Or(overdue.reason, "the uploads have not caught up yet")
	return slices.Concat(
		lost.problems(finding.RemoteLost, "remote records of %s cannot be read"),
		stalled.problems(finding.RemoteStalled, "readers of remote records of %s are blocked"),
		overdue.problems(finding.Overdue, sizeText(overdue.bytes)+" of %s should be in the object store already"),
		v.cloneProblems(cloning))
}

const lostSourceAdvice = "put the objects of the source back; or find an intact recovery point with 'chronik backup " +
	"verify --all', and restore it with --at, and with --as under another name"

// lostSource returns the problem of a partition that is copied from a corrupt or missing backup of a topic, or "".
func (v *View) lostSource(group string) string {
	l := v.leaders[group]
	if l == nil || l.Tier == nil || len(v.Cluster.Ancestors) > 0 {
		return ""
	}
	if c := l.Tier.Cloning; c != nil && c.Lost {
		return c.Problem
	}
	return ""
}

// cloneProblems reports the partitions of cloned or restored topics, or of a restored cluster, that still need the
// objects of their source.
func (v *View) cloneProblems(t troubled) []caused {
	ancestors := v.Cluster.Ancestors
	if len(t.groups) == 0 && len(ancestors) == 0 {
		return nil
	}
	p := finding.Cloning.In(t.groups...).RaiseIf(t.reason != "").
		Textf("%s of %s are left to copy from their backup", sizeText(t.bytes), partitionNames(t.groups))
	if len(t.groups) == 0 {
		p.Text = "the copying of the remote segments from the old cluster has not ended yet"
	}
	if t.reason != "" {
		p.Text += ", and the copying is stuck"
		p.Advice = cmp.Or(t.advice, "remove that cause; the nodes keep trying, and readers of old records may wait")
	}
	if len(ancestors) > 0 {
		p.Advice = "keep the folder " + strings.Join(ancestors, " and the folder ") +
			" in the object store at least as long as this is reported: it has the only copy of the recovery points " +
			"and the deleted topics from before the restore"
	}
	return because(t.reason, p)
}

// sizeText writes a size in whole MB, or in GB.
func sizeText(bytes int64) string {
	if bytes >= 1e10 {
		return fmt.Sprintf("%d GB", bytes/1e9)
	}
	return fmt.Sprintf("%d MB", (bytes+1e6-1)/1e6)
}
