package health

import (
	"fmt"
	"maps"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
)

// txnOpen is the state of a transaction whose outcome is not decided.
const txnOpen = "open"

// waiting is a set of transactions or coordinators, and the Raft groups that wait for them.
type waiting struct{ on, groups map[string]bool }

func (w *waiting) add(on string, groups ...string) {
	if w.on == nil {
		w.on, w.groups = map[string]bool{}, map[string]bool{}
	}
	w.on[on] = true
	for _, g := range groups {
		w.groups[g] = true
	}
}

func sorted(set map[string]bool) []string { return slices.Sorted(maps.Keys(set)) }

// txnProblems reports transactions that should have ended. Consumers with read_committed wait for them.
func (v *View) txnProblems() []api.Problem {
	var late, unapplied, lost waiting
	for _, t := range v.HangingTransactions {
		if t.State == txnOpen {
			late.add(t.TransactionalID, t.RaftGroups...)
		} else {
			unapplied.add(t.TransactionalID, t.RaftGroups...)
		}
	}
	stopped := map[string]bool{}
	for _, p := range v.Cluster.Internal {
		stopped[p.RaftGroup] = v.lacksMajority(p.RaftGroup) || v.isDown(p.Leader)
	}
	for _, r := range v.leaders {
		if t := r.OldestTransaction; t != nil && stopped[t.Coordinator] {
			lost.add(t.Coordinator, r.RaftGroup)
		}
	}
	var out []api.Problem
	report := func(w waiting, text, advice string) {
		out = append(out, finding.HangingTransaction.In(sorted(w.groups)...).Advise(advice).Text(text))
	}
	if ids := sorted(late.on); len(ids) > 0 {
		report(late, fmt.Sprintf("consumers with read_committed wait in %s for %s open longer than allowed: %s",
			names(sorted(late.groups)), count(len(ids), "transaction"), names(ids)),
			fmt.Sprintf("'chronik txn abort %s' ends it", ids[0]))
	}
	if ids := sorted(unapplied.on); len(ids) > 0 {
		groups := sorted(unapplied.groups)
		advice := "they end by themselves; if this takes longer than a minute, see the logs of the leaders of these " +
			"partitions"
		if slices.ContainsFunc(groups, v.lacksMajority) {
			advice = "they end by themselves when these partitions have a majority again"
		}
		report(unapplied, fmt.Sprintf("%s cannot end in %s: %s; their producers and consumers with read_committed wait",
			count(len(ids), "transaction"), partitionNames(groups), names(ids)), advice)
	}
	if coordinators := sorted(lost.on); len(coordinators) > 0 {
		report(lost, fmt.Sprintf("consumers with read_committed wait in %s for transactions whose coordinator has "+
			"stopped: %s",
			names(sorted(lost.groups)), names(coordinators)),
			"they continue when the coordinator has a majority and a leader again")
	}
	return out
}
