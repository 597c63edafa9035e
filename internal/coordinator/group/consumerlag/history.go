package consumerlag

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/peers"
)

// methodHistory asks a node for the past lag of the groups that it coordinates or has coordinated. The answer has the
// samples of each group, the oldest first.
var methodHistory = peers.Method[historyRequest, map[string][]int64]{Name: "group.lag_history", Timeout: askTimeout}

type historyRequest struct {
	// Group is nil for all groups.
	Group *string `json:"group,omitempty"`
	// Due leaves out the records that are not due.
	Due bool `json:"due,omitempty"`
}

// steps returns the number of samples in the answer: the last hour of one group, or the last minutes of all.
func (r historyRequest) steps() int {
	if r.Group == nil {
		return recentSamples
	}
	return hourSamples
}

func (l *Lag) serveHistory(_ context.Context, r historyRequest) (map[string][]int64, error) {
	l.adding.Lock()
	defer l.adding.Unlock()
	all := l.past.history(r)
	if !r.Due {
		return all, nil
	}

	for name, delayed := range l.delayed.history(r) {
		subtract(all[name], delayed)
	}
	return all, nil
}

// subtract takes the records that were not due out of the samples of a group. Both end with the same sample.
func subtract(lags, delayed []int64) {
	n := min(len(delayed), len(lags))
	lags = last(lags, n)
	for i, part := range last(delayed, n) {
		lags[i] = max(unknown, lags[i]-max(0, part)) // a sample without delayed records is unknown there
	}
}

// unknownDelayed is more than each lag, so the rest of that lag is unknown.
const unknownDelayed = math.MaxInt64

// sampleDelayed adds the delayed records of a position to a sample. The leader's numbers are some seconds old. So it
// takes the due records from them, or each new delayed record would count as lag for that time.
func (l *Lag) sampleDelayed(s *sample, p *groupPosition, of span) {
	if _, sampled := s.sums[p.Group]; p.share == nil || !sampled || s.delayed[p.Group] == unknownDelayed {
		return
	}
	switch due, scheduled := l.opt.Due(p.Group, p.partition); {
	case !scheduled || p.lag(of) <= max(0, due):
	case due < 0:
		s.delayed[p.Group] = unknownDelayed
	default:
		s.delayed[p.Group] += p.lag(of) - due
	}
}

func (l *Lag) addHistory(s *sample) {
	l.adding.Lock()
	defer l.adding.Unlock()
	l.past.add(s.sums)
	l.delayed.add(s.delayed)
}

// history returns a copy of the samples of at most maxHistories groups.
func (l *lags) history(r historyRequest) map[string][]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	var names []string
	if r.Group == nil {
		names = slices.Sorted(maps.Keys(l.of))
	} else if l.of[*r.Group] != nil {
		names = []string{*r.Group}
	}
	all := map[string][]int64{}
	for _, name := range names[:min(len(names), maxHistories)] {
		all[name] = slices.Clone(last(l.of[name], r.steps()))
	}
	return all
}

// History asks all nodes for the lag of a group in the last hour. If group is nil, it asks for that of all groups in
// the last minutes. The nodes take their samples at different times, so a value may be one step older than its time.
// With due, the lag of share groups is that without the records that are not due.
func (l *Lag) History(ctx context.Context, group *string, due bool, now time.Time) api.LagHistory {
	r := historyRequest{group, due}
	out := api.LagHistory{StepSeconds: int(api.HistoryStep / time.Second), Groups: map[string]api.Series{}}
	for age := r.steps() - 1; age >= 0; age-- {
		out.Times = append(out.Times, now.Unix()-int64(age*out.StepSeconds))
	}
	for _, reply := range methodHistory.AskAll(ctx, l.opt.Self, r) {
		if reply.Err != nil { // the node is away
			out.Silent = append(out.Silent, int32(reply.Node))
			continue
		}
		merge(out.Groups, reply.Answer, r.steps())
	}
	return out
}

// merge adds the samples of a node to series of a length. Several nodes have samples of a group whose coordinator has
// changed.
func merge(into map[string]api.Series, node map[string][]int64, length int) {
	for name, samples := range node {
		if into[name] == nil {
			into[name] = slices.Repeat(api.Series{unknown}, length)
		}
		samples = last(samples, length)
		tail := into[name][length-len(samples):]
		for i, lag := range samples {
			tail[i] = max(tail[i], float64(lag))
		}
	}
}
