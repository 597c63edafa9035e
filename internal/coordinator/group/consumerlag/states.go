package consumerlag

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/metric"
)

// This file reports the states other than api.LagCaughtUp and api.LagBehind.

const (
	// maxStateSeries and maxStateNotes are the bounds for each state.
	maxStateSeries, maxStateNotes = 1000, 3
	// maxBeyondEnd bounds the partitions that are known to be beyond the end. Further ones are unknown.
	maxBeyondEnd = 50_000
)

type topicState struct {
	groupTopic
	state string
}

// states counts the partitions of a sample.
type states struct {
	partitions map[topicState]int
	// topics has the keys of partitions by state, in the order of the positions.
	topics  map[string][]groupTopic
	dropped int
	refused topicState // the last one
}

func (s *states) add(key topicState) {
	if s.partitions == nil {
		s.partitions, s.topics = map[topicState]int{}, map[string][]groupTopic{}
	}
	switch {
	case s.partitions[key] > 0:
		s.partitions[key]++
	case len(s.topics[key.state]) < maxStateSeries:
		s.partitions[key], s.topics[key.state] = 1, append(s.topics[key.state], key.groupTopic)
	case key != s.refused:
		s.dropped, s.refused = s.dropped+1, key
	}
}

func (l *Lag) wasBeyondEnd(p *groupPosition) bool { return (*l.beyondEnd.Load())[p.key()] }

// sampleState judges a position, and adds its state to a sample.
func (l *Lag) sampleState(s *sample, p *groupPosition, in *timeline) (state string, lag int64) {
	of := in.span
	if !in.hasSpan {
		of.end = unknown
	}
	state, lag = p.facts(of).Judge()

	// A leader that was just elected can name an old end. So it takes two samples.
	if state == api.LagBeyondEnd {
		was := l.wasBeyondEnd(p)
		if (was || in.isCurrent) && len(s.beyondEnd) < maxBeyondEnd {
			s.beyondEnd = append(s.beyondEnd, p.key())
		}
		if !was {
			state = api.LagUnknown
		}
	}

	if state != api.LagCaughtUp && state != api.LagBehind {
		s.states.add(topicState{groupTopic{p.Group, p.Topic}, state})
	}
	return state, lag
}

// keepStates publishes the states of a sample, and removes its sums of 0 that lack a partition.
func (l *Lag) keepStates(s *sample) {
	beyondEnd := make(map[groupPartition]bool, len(s.beyondEnd))
	for _, key := range s.beyondEnd {
		beyondEnd[key] = true
	}
	l.beyondEnd.Store(&beyondEnd)

	// The state ends when the log has grown past the offset. Then only this line tells of the skipped records.
	before := l.states.Swap(s.states)
	for _, t := range s.states.topics[api.LagBeyondEnd] {
		if before.partitions[topicState{t, api.LagBeyondEnd}] == 0 {
			l.opt.Log.Warn("a group has committed beyond the end", "group", metric.Name(t.group), "topic", t.topic)
		}
	}

	for _, t := range slices.Concat(s.states.topics[api.LagUnknown], s.states.topics[api.LagBeyondEnd]) {
		if s.sums[t.group] == 0 {
			delete(s.sums, t.group)
		}
	}
}

func (s *states) collect(ch chan<- prometheus.Metric) {
	metric.Dropped(ch, "group_partitions", s.dropped)
	for key, n := range s.partitions {
		metric.Gauge(ch, "chronik_group_partitions{group,topic,state}",
			"Partitions in which a group has the state beyond_end, unsubscribed, unassigned, began_at_end, "+
				"not_fetched or unknown. The group's coordinator counts them every 10 s, and leaves out a count of 0.",
			n, metric.Name(key.group), key.topic, key.state)
	}
}

func (s *states) notes() (notes []api.GroupProblem) {
	add := func(state string, kind finding.Kind, text string) {
		for _, t := range s.topics[state][:min(len(s.topics[state]), maxStateNotes)] {
			p := kind.About(t.topic).Textf(text, t.topic)
			notes = append(notes, api.GroupProblem{Group: metric.Name(t.group), Problem: p})
		}
	}

	add(api.LagBeyondEnd, finding.OffsetBeyondEnd,
		"it has committed an offset beyond the end of %s, so its consumers can skip records")
	add(api.LagUnsubscribed, finding.UnsubscribedTopic, "it has offsets in %s, but no member subscribes to that topic")
	return notes
}

// describeTimeout is the time for which the description of a group waits for other nodes.
const describeTimeout = 500 * time.Millisecond

// Topics returns the facts that a client needs to judge a group here, and its lag in seconds of the last sample. With
// mayAsk, it asks for the first fetches that no sample has found yet.
func (l *Lag) Topics(ctx context.Context, name string, mayAsk bool) map[string]api.TopicLag {
	all, img := map[string]api.TopicLag{}, l.opt.Metadata.Image()
	id := shardOf(img, name)
	c := l.opt.Coordinators.Get(id)
	if c == nil {
		return all
	}

	members, committedBelow := c.Subscribers(name)
	for topic := range committedBelow {
		all[topic] = api.TopicLag{}
	}
	for _, t := range l.times.Load().ofGroup[name] {
		all[t.topic] = t.TopicLag
	}

	selfAssigned := c.SelfAssigned(name)
	isNew := l.summaries.awaitsAdoption(id)
	missing := &search{group: name, members: members}
	for topic, lag := range all {
		t := img.Topic(topic)
		if t == nil {
			continue
		}
		lag.Unsubscribed, lag.Mirrored = members.HaveLeft(topic), t.Mirroring.Live()
		lag.SelfAssigned = selfAssigned[topic]
		if below, ok := committedBelow[topic]; ok && int(below) < len(t.Partitions) && !lag.Unsubscribed {
			for _, p := range t.Partitions {
				key := groupPartition{name, topic, p.Partition}
				first := l.firstFetchOf(key, p.RaftGroup,
					members.Exist() || isNew || l.consumers.mayStartIn(name, p.RaftGroup, lag.SelfAssigned))
				lag.FirstFetches = append(lag.FirstFetches, first.Offset)
				if first.Offset == api.UnknownFetch && c.OffsetOf(name, topic, p.Partition) < 0 {
					first.misses = maxMisses // a description feeds no alert, so it shows the present
					missing.positions = append(missing.positions, searched{key, first, lag.SelfAssigned})
				}
			}
		}
		all[topic] = lag
	}

	if mayAsk && !isNew {
		ctx, cancel := context.WithTimeout(ctx, describeTimeout)
		defer cancel()
		l.askFetchers(ctx, []*search{missing})
		for _, p := range missing.positions {
			all[p.topic].FirstFetches[p.partition] = p.first.Offset
		}
	}
	l.addStandstills(name, all)
	return all
}
