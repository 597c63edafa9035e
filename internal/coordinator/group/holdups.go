package group

import (
	"maps"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/coordinator/group/nextgen"
)

// This file tells package consumerlag what a group waits for at present.

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Membership has the present members of a group.
type Membership struct {
	HasMembers bool
	// Awaited are the members for which a rebalance waits.
	Awaited []api.AwaitedMember

	// A classic rebalance stops all partitions, and another one only those of awaited members.
	allStoppedFor time.Duration
	stoppedFor    map[TopicPartition]time.Duration
	owners        map[TopicPartition]nextgen.Client
}

// RebalanceTime returns for how long a partition has been in a rebalance that still waits for members, or 0.
func (m *Membership) RebalanceTime(p TopicPartition) time.Duration {
	return max(m.allStoppedFor, m.stoppedFor[p])
}

// Owner returns the client of the member that has a partition.
func (m *Membership) Owner(p TopicPartition) (clientID, host string, ok bool) {
	client, ok := m.owners[p]
	return client.ID, client.Host, ok
}

// Membership returns the members of a group. It has none unless the Coordinator serves.
func (c *liveGroups) Membership(id string) *Membership {
	m := &Membership{stoppedFor: map[TopicPartition]time.Duration{}, owners: map[TopicPartition]nextgen.Client{}}
	c.shard.Do(func() {
		switch nextGen, classic := c.nextGen[id], c.groups[id]; {
		case c.refuse() != 0:
		case nextGen != nil:
			nextGen.addMembership(m)
		case classic != nil:
			classic.addMembership(m)
		}
	})
	return m
}

func awaited(id string, client nextgen.Client, step string, until time.Time) api.AwaitedMember {
	return api.AwaitedMember{
		Member: id, ClientID: client.ID, Host: client.Host, Step: step,
		SecondsLeft: int64(max(time.Until(until), 0) / time.Second),
	}
}

func (g *liveGroup) addMembership(to *Membership) {
	for _, m := range g.inOrder() {
		client := nextgen.Client{ID: m.clientID, Host: m.clientHost}
		switch {
		case g.state == PreparingRebalance && m.join == nil:
			to.Awaited = append(to.Awaited, awaited(m.id, client, api.StepJoin, g.phaseEnds))
		case g.state == CompletingRebalance && m.id == g.leader && !m.synced:
			to.Awaited = append(to.Awaited, awaited(m.id, client, api.StepAssign, g.phaseEnds))
		}

		assigned, _ := readAssignment(m.assignment) // the data of a custom assignor does not matter
		for _, t := range assigned {
			for _, number := range t.partitions {
				to.owners[TopicPartition{t.topic, number}] = client
			}
		}
	}

	if g.state == PreparingRebalance {
		for _, id := range slices.Sorted(maps.Keys(g.pending)) {
			to.Awaited = append(to.Awaited, awaited(id, nextgen.Client{}, api.StepJoin, g.pending[id]))
		}
	}
	if len(to.Awaited) > 0 {
		to.allStoppedFor = time.Since(g.rebalanceBegan)
	}
	to.HasMembers = len(g.members) > 0
}

func (g *nextGenGroup) addMembership(to *Membership) {
	stored, img := g.stored(), g.c.cluster.Image()
	if stored == nil {
		return
	}

	to.HasMembers = len(stored.Members) > 0
	for _, m := range stored.Members {
		step, since, limit := g.awaitedStep(m)
		held := m.Held()
		if step != "" {
			to.Awaited = append(to.Awaited, awaited(m.ID, m.Client, step, since.Add(limit)))
		}
		for i, p := range slices.Concat(held, m.TargetAssignment) {
			t := img.TopicByID(p.Topic)
			if t == nil {
				continue
			}
			key := TopicPartition{t.Name, p.Number}
			if step != "" {
				to.stoppedFor[key] = max(to.stoppedFor[key], time.Since(since))
			}
			if i < len(held) {
				to.owners[key] = m.Client
			}
		}
	}
}

// awaitedStep returns the step that a member must take, or "". session.late gives up on it after limit.
func (g *nextGenGroup) awaitedStep(m *nextgen.Member) (step string, since time.Time, limit time.Duration) {
	s, rebalance := g.sessions[m.ID], time.Duration(m.RebalanceMs)*time.Millisecond
	switch {
	case s == nil:
	case m.Away:
		return api.StepReturn, s.since, g.settings().session
	case len(m.Revoking) > 0 && slices.Equal(s.revoking, m.Revoking):
		return api.StepRevoke, s.revokingSince, rebalance
	case m.Classic != nil && !s.askedSince.IsZero():
		return api.StepJoin, s.askedSince, rebalance
	}
	return "", since, 0
}

// PendingOffsets returns the partitions in which an open transaction has an offset of a group, each with the producer
// of the oldest one.
func (c *offsetRequests) PendingOffsets(id string) map[TopicPartition]int64 {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	all, view := map[TopicPartition]int64{}, c.sm.st.viewIn(c.live.cluster)
	for k, offsets := range ofGroup(c.sm.st.pending, id) {
		if view.isPending(k) {
			all[TopicPartition{k.topic, k.partition}] = offsets[0].producer
		}
	}
	return all
}
