package nextgen

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// This file has the decisions that only Streams groups need, with the rules C12 and C13.

// StreamsMember has the parts of a member that only Streams groups know. It is immutable.
type StreamsMember struct {
	// Process is the id of the application's instance. Each of its threads is a member.
	Process       string
	TopologyEpoch int32
	// Endpoint is the address for interactive queries. It may be nil.
	Endpoint *Endpoint
	Tags     []Tag
	// Stored are the tasks whose state it had on its disk when it joined. They have the form of active tasks.
	Stored []Partition
}

// Endpoint is an address of an application.
type Endpoint struct {
	Host string
	Port uint16
}

// Tag describes a member, for example by its zone.
type Tag struct{ Key, Value string }

// StreamsRequest has the parts of a Request that only Streams groups know.
type StreamsRequest struct {
	// Only a join sets TopologyEpoch and Stored.
	StreamsMember
	// Topology is nil unless the member joins.
	Topology *Topology
	// Shutdown asks all members to stop.
	Shutdown bool
}

// after returns the member's parts after a request. It returns s itself if nothing changes.
func (s *StreamsMember) after(r *Request) *StreamsMember {
	next := r.Streams.StreamsMember
	if r.Op == Join {
		return &next
	}
	sameEndpoint := next.Endpoint == nil || (s.Endpoint != nil && *s.Endpoint == *next.Endpoint)
	if next.Tags == nil {
		next.Tags = s.Tags
	}
	if sameEndpoint && slices.Equal(next.Tags, s.Tags) {
		return s
	}
	return &StreamsMember{s.Process, s.TopologyEpoch, cmp.Or(next.Endpoint, s.Endpoint), next.Tags, s.Stored}
}

// samePlace reports whether the assignor sees no difference between two members. Both are nil in other groups.
func (s *StreamsMember) samePlace(o *StreamsMember) bool {
	return s == o || (s.Process == o.Process && s.TopologyEpoch == o.TopologyEpoch)
}

// IsStale reports whether a member has an older topology than its Streams group. It gets no tasks, because their ids
// may mean something else to it.
func (g *Group) IsStale(m *Member) bool { return m.Streams.TopologyEpoch < g.Topology.Epoch }

// handleStreams is handle for a Streams group.
func (d *draft) handleStreams(r *Request) Answer {
	s, first := r.Streams, r.Op == Join && !d.has(func(*Member) bool { return true })
	switch m := d.member(r.Member); {
	case s == nil: // it comes from the coordinator, an operator or a classic member
	case r.Op == Join && !first && s.Topology.Epoch >= d.topology.Epoch:
		if !d.topology.Equal(s.Topology.Topology) { // rule C13
			return Answer{Err: kerr.InvalidRequest, Expected: d.topology}
		}
	case r.Op == Heartbeat && m != nil && s.Process != "" && s.Process != m.Streams.Process: // rule C12
		return Answer{Err: kerr.FencedMemberEpoch}
	}
	a := d.handleMember(r)
	if a.Err != nil {
		return a
	}
	if first {
		d.topology = s.Topology
	}
	if s != nil && s.Shutdown {
		d.shutdown = cmp.Or(d.shutdown, r.Member)
	}
	if d.shutdown != "" && !d.has(func(m *Member) bool { return !m.Away }) {
		d.shutdown = "" // all have stopped, so the application may start again
	}
	return a
}

func (d *draft) has(match func(*Member) bool) bool {
	for m := range d.all {
		if match(m) {
			return true
		}
	}
	return false
}

// changesEndpoint reports whether a member with an endpoint is added, altered or removed.
func (d *draft) changesEndpoint() bool {
	hasOne := func(m *Member) bool { return m != nil && m.Streams != nil && m.Streams.Endpoint != nil }
	for id, m := range d.changed {
		if hasOne(m) || hasOne(d.g.Member(id)) {
			return true
		}
	}
	return false
}

// inProcess returns the tasks that other members have in the process of m, in both roles (rule C12). It is nil unless
// the group is a Streams group. old is the member whose place m takes; it may be nil.
func (d *draft) inProcess(old, m *Member) map[Partition]bool {
	if m.Streams == nil {
		return nil
	}
	all := map[Partition]bool{}
	for o := range d.all {
		if o != old && o.Streams.Process == m.Streams.Process {
			for _, held := range slices.Concat(o.Assigned, o.Revoking) {
				all[held.Partition], all[held.otherRole()] = true, true
			}
		}
	}
	return all
}

// resume leaves a member that joins again those tasks that it may have in its present process.
func (d *draft) resume(old, m *Member) {
	if m.Streams.TopologyEpoch < d.topology.Epoch {
		m.TargetAssignment = nil
	}
	taken := d.inProcess(old, m)
	m.Assigned = slices.DeleteFunc(slices.Clone(m.Assigned), func(o Owned) bool { return taken[o.Partition] })
	m.Revoking = nil
}

// The role of a task changes with one answer, so that its member keeps the state. The old role is then in Revoking.

// keeps reports whether a member goes on with a partition. A standby task runs until its member gets the active one.
func (m *Member) keeps(p Partition) bool {
	becomesActive := m.Streams != nil && p.IsStandby() && contains(m.TargetAssignment, p.active())
	return becomesActive || contains(m.TargetAssignment, p)
}

// demote assigns the standby tasks that a member shall have in place of active tasks that it gives back.
func (m *Member) demote() {
	for _, o := range m.Revoking {
		if !o.IsStandby() && contains(m.TargetAssignment, o.otherRole()) {
			m.Assigned = append(m.Assigned, Owned{o.otherRole(), m.Epoch})
		}
	}
	slices.SortFunc(m.Assigned, compareOwned)
}

// promote takes back the standby tasks that a member has just got as active tasks.
func (m *Member) promote(r *Request) {
	all := m.Assigned
	m.Assigned = nil
	for _, o := range all {
		switch _, isActive := find(all, o.active()); {
		case !o.IsStandby() || !isActive:
			m.Assigned = append(m.Assigned, o)
		case r.owns(o):
			m.Revoking = append(m.Revoking, o)
		}
	}
}
