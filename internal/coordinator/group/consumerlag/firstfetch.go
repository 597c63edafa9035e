package consumerlag

import (
	"context"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/fetchers"
)

// A consumer that began at the end of a quiet partition commits nothing there. Nor does one that fails at its first
// record. This file tells them apart: it asks the nodes at which offset the group's consumers first fetched.

// methodFetchers goes to all nodes, because consumers also fetch from followers and from former leaders.
var methodFetchers = peers.Method[[]fetchers.Question, fetchers.Answer]{Name: "partition.fetchers", Timeout: askTimeout}

const (
	// maxFirstFetches bounds the partitions of groups with members, and those of groups without.
	maxFirstFetches = 50_000
	// maxMisses is the number of samples after which a consumer that has not fetched is not just starting.
	maxMisses = 3
)

// firstFetch is where a group began in a partition. Its Offset may be api.NoFetch or api.UnknownFetch.
type firstFetch struct {
	fetchers.Found
	// misses counts the samples in which the leader knew no fetch.
	misses uint8
	// in tells the partition from that of a deleted topic with the same name.
	in ident.RaftGroupID
}

// search has partitions of a group without a committed offset.
type search struct {
	group     string
	members   group.Subscribers
	positions []searched
}

type searched struct {
	groupPartition
	first        firstFetch
	selfAssigned bool
}

// Fetchers returns the table for the fetch offsets of this node's connections.
func (l *Lag) Fetchers() *fetchers.Table { return l.fetchers }

func (l *Lag) serveFetchers(_ context.Context, questions []fetchers.Question) (fetchers.Answer, error) {
	return l.fetchers.Find(questions), nil
}

// firstFetchOf returns what is known. isExpected: the group has a consumer that should fetch.
func (l *Lag) firstFetchOf(key groupPartition, in ident.RaftGroupID, isExpected bool) firstFetch {
	f := (*l.firstFetches.Load())[key]
	if f.in != in {
		f = firstFetch{in: in}
	}
	switch {
	case f.Match != fetchers.None:
	case isExpected && f.misses < maxMisses:
		f.Offset = api.UnknownFetch
	default:
		f.Offset = api.NoFetch
	}
	return f
}

// addSearch adds a position whose first fetch is needed, and is known or can be found.
func (s *sample) addSearch(p *groupPosition) {
	if p.Offset >= 0 || p.share != nil || (!p.hasConsumers && p.first.Offset < 0) {
		return
	}
	if !s.searchQuota.take(series{active: p.active}, maxFirstFetches) {
		return
	}

	if n := len(s.searches); n == 0 || s.searches[n-1].group != p.Group {
		s.searches = append(s.searches, &search{group: p.Group, members: p.members})
	}
	last := s.searches[len(s.searches)-1]
	last.positions = append(last.positions, searched{p.key(), p.first, p.selfAssigned})
}

// findFirstFetches completes and keeps those of a sample, and forgets all others. It reports whether one has changed.
func (l *Lag) findFirstFetches(ctx context.Context, searches []*search) (changed bool) {
	changed = l.askFetchers(ctx, searches)
	all := make(map[groupPartition]firstFetch, len(*l.firstFetches.Load()))
	for _, s := range searches {
		for _, p := range s.positions {
			all[p.groupPartition] = p.first
		}
	}
	l.firstFetches.Store(&all)
	return changed
}

// askFetchers updates the positions of searches. It asks about a known first fetch only after a consumer has started.
func (l *Lag) askFetchers(ctx context.Context, searches []*search) (changed bool) {
	var questions []fetchers.Question
	var asked [][]*firstFetch
	ask := func(consumers []fetchers.Consumer, open []*firstFetch) {
		q := fetchers.Question{Consumers: consumers}
		for _, f := range open {
			q.Partitions = append(q.Partitions, f.in)
		}
		if len(open) > 0 {
			questions, asked = append(questions, q), append(asked, open)
		}
	}

	for _, s := range searches {
		var subscribed, selfAssigned []*firstFetch
		_, starts := l.consumers.has(s.group)
		for i := range s.positions {
			switch p := &s.positions[i]; {
			case p.first.Offset >= 0 && !starts:
			case p.selfAssigned:
				selfAssigned = append(selfAssigned, &p.first)
			default:
				subscribed = append(subscribed, &p.first)
			}
		}
		if len(subscribed)+len(selfAssigned) == 0 {
			continue
		}

		// Many applications have the default client id. So a fetch alone does not show that this group has a partition.
		consumers := l.consumers.list(s.group, s.members, l.now())
		ask(consumers, subscribed)
		for i, c := range consumers {
			ask(consumers[i:i+1], l.consumers.missedBy(s.group, c.Client, selfAssigned))
		}
	}
	if len(questions) == 0 {
		return false
	}

	replies := methodFetchers.AskAll(ctx, l.opt.Self, questions)
	for i, open := range asked {
		for j, f := range open {
			before := f.Offset
			f.take(bestOf(replies, i, j, l.opt.Leaders.Get(f.in).Node))
			changed = changed || f.Offset != before
		}
	}
	return changed
}

// bestOf returns the best answer about partition j of question i. isComplete: the leader has said all that it can.
func bestOf(
	replies []peers.Reply[fetchers.Answer], i, j int, leader ident.NodeID,
) (best fetchers.Found, isComplete bool) {
	for _, r := range replies {
		answered := r.Err == nil && i < len(r.Answer.Found) && j < len(r.Answer.Found[i])
		if answered {
			best = best.Or(r.Answer.Found[i][j])
		}
		if r.Node == leader {
			isComplete = answered && !r.Answer.Incomplete
		}
	}
	return best, isComplete
}

// take takes the answer of a sample. A known offset only falls, and only for a match that is convincing.
func (f *firstFetch) take(found fetchers.Found, isComplete bool) {
	isInTime := found.Match&^fetchers.SameHost == fetchers.InTime
	switch {
	case f.Match != fetchers.None:
		if found.Match > f.Match || (found.Match == f.Match && isInTime) {
			f.Offset, f.Match = min(f.Offset, found.Offset), found.Match
		}
	case found.Match != fetchers.None:
		f.Found = found
	case isComplete:
		if f.misses = min(f.misses+1, maxMisses); f.misses == maxMisses {
			f.Offset = api.NoFetch
		}
	}
}
