package restore

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/txn"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/txnmarker"
)

// agreement finds the transactions that a set of states splits, and the offsets that may be ahead of their output
// (rule P12). Nothing says to which partitions the program of a group writes, so each partition counts as its output.
type agreement struct {
	img *metadata.Image
	// outcomes has the decisions that the coordinators remember.
	outcomes map[txnmarker.TxnRef]*txn.Txn
	// progress has the producers of each partition, and of each shard of the offsets.
	progress map[ident.RaftGroupID]map[int64]txnmarker.Progress
	// commits has the last commits of each shard, in Unix milliseconds.
	commits map[ident.RaftGroupID]map[group.Committer]int64
	// reach has the time up to which a partition has all records. It is zero if that is unknown. A partition without
	// an entry lacks none.
	reach map[ident.RaftGroupID]time.Time
	// captured is the newest date of a shard with offsets. It is zero in a recovery.
	captured time.Time
}

func newAgreement(img *metadata.Image) *agreement {
	return &agreement{
		img: img, outcomes: map[txnmarker.TxnRef]*txn.Txn{}, reach: map[ident.RaftGroupID]time.Time{},
		progress: map[ident.RaftGroupID]map[int64]txnmarker.Progress{},
		commits:  map[ident.RaftGroupID]map[group.Committer]int64{},
	}
}

// add takes the state of a group as it was found.
func (a *agreement) add(p *metadata.Partition, state raftgroup.StateMachine) {
	switch sm := state.(type) {
	case *txn.StateMachine:
		for _, t := range sm.Outcomes() {
			a.outcomes[txnmarker.TxnRef{Shard: p.Partition, Number: t.Number}] = t
		}
	case *partition.StateMachine:
		a.progress[p.RaftGroup] = sm.Transactions()
	case *group.StateMachine:
		a.progress[p.RaftGroup] = sm.Transactions()
		a.commits[p.RaftGroup] = sm.LastCommits()
	}
}

// limitCommits says that a shard was captured at a time, or so much later. Later dates come from a wrong clock.
func (a *agreement) limitCommits(shard ident.RaftGroupID, at time.Time, late time.Duration) {
	if len(a.commits[shard]) > 0 && at.After(a.captured) {
		a.captured = at
	}
	for c, ms := range a.commits[shard] {
		if ms > at.Add(late).UnixMilli() {
			a.commits[shard][c] = at.UnixMilli()
		}
	}
}

// committed reports whether the coordinator remembers the commit of a transaction.
func (a *agreement) committed(ref txnmarker.TxnRef) bool {
	return a.outcomes[ref] != nil && a.outcomes[ref].Committed
}

// gap is a participant that lacks a transaction which others may have.
type gap struct {
	in       *metadata.Partition
	producer int64
	number   txnmarker.Number
}

func (a *agreement) gaps() (all []gap) {
	ended := map[int64]txnmarker.Number{}
	for _, producers := range a.progress {
		for id, p := range producers {
			if p.Ended.After(ended[id]) {
				ended[id] = p.Ended
			}
		}
	}
	// An open transaction without a known outcome is aborted, although it has ended in another participant.
	for g, producers := range a.progress {
		for id, p := range producers {
			if !p.Open.IsZero() && a.outcomes[p.Open] == nil && !p.Open.After(ended[id]) {
				all = append(all, gap{a.img.Partition(g), id, p.Open.Number})
			}
		}
	}
	// A transaction is committed, although one of its participants has not seen it.
	for ref, t := range a.outcomes {
		id := t.Marker(ref.Shard).ProducerID
		for _, g := range t.Participants {
			if a.progress[g] != nil && t.Committed && !a.has(g, id, ref.Number) {
				all = append(all, gap{a.img.Partition(g), id, ref.Number})
			}
		}
	}
	return all
}

// has reports whether a participant has the end of a producer's transaction, or will get its commit.
func (a *agreement) has(g ident.RaftGroupID, producer int64, n txnmarker.Number) bool {
	p := a.progress[g][producer]
	return !n.After(p.Ended) || (!n.After(p.Open.Number) && a.committed(p.Open))
}

// gapsByProducer returns the transactions that may be split.
func (a *agreement) gapsByProducer() (all []Split) {
	lacking := map[int64][]string{}
	for _, g := range a.gaps() {
		lacking[g.producer] = append(lacking[g.producer], g.in.Name())
	}
	for _, id := range slices.Sorted(maps.Keys(lacking)) {
		all = append(all, Split{Producer: id, Partitions: sortedSet(lacking[id])})
	}
	return all
}

// ahead returns nil if rule P12 holds.
func (a *agreement) ahead() *Ahead {
	out := a.aheadByDate()
	for _, g := range a.gaps() {
		for shard, commits := range a.commits {
			if g.in.Kind != ident.KindPartition || !a.has(shard, g.producer, g.number) {
				continue
			}
			for c := range commits { // a shard does not keep the group of a producer
				if !c.Share {
					out.Groups = append(out.Groups, c.Group)
				}
			}
			out.Partitions = append(out.Partitions, g.in.Name())
			out.Momentary = false
		}
	}
	if len(out.Groups) == 0 {
		return nil
	}
	out.Groups = sortedSet(out.Groups)
	out.Partitions = sortedSet(out.Partitions)
	return &out
}

// aheadByDate finds the groups that have committed after the time that a partition reaches.
func (a *agreement) aheadByDate() (out Ahead) {
	if len(a.reach) == 0 {
		return out
	}
	oldest := slices.MinFunc(slices.Collect(maps.Values(a.reach)), time.Time.Compare).UnixMilli()
	newest := oldest
	for _, commits := range a.commits {
		for c, ms := range commits {
			if ms > oldest && (c.Pending.IsZero() || a.committed(c.Pending)) {
				out.Groups = append(out.Groups, c.Group)
				newest = max(newest, ms)
			}
		}
	}
	for g, at := range a.reach {
		if at.UnixMilli() < newest {
			out.Partitions = append(out.Partitions, a.img.Partition(g).Name())
		}
	}
	out.Momentary = oldest >= a.captured.UnixMilli() && !a.captured.IsZero()
	return out
}

// offsetsFit reports whether no offset is ahead, and no transaction with offsets is split.
func (a *agreement) offsetsFit() bool {
	for _, g := range a.gaps() {
		for shard := range a.commits {
			if _, known := a.progress[shard][g.producer]; known || shard == g.in.RaftGroup {
				return false
			}
		}
	}
	return a.ahead() == nil
}

func sortedSet[T cmp.Ordered](items []T) []T {
	slices.Sort(items)
	return slices.Compact(items)
}
