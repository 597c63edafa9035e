package group

import (
	"fmt"
	"slices"
	"strings"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/group/topology"
)

// This file completes the answers to the members of a Streams group. Each status follows from the stored group and the
// metadata, so a new coordinator gives the same ones.

// StreamsAnswer has the parts of a HeartbeatAnswer that only Streams groups know.
type StreamsAnswer struct {
	// Group is the group after the heartbeat. It is nil after an error, and for a member that leaves.
	Group *nextgen.Group
	// Layout has the status of the topics, and Statuses has all others.
	Layout   topology.Layout
	Statuses []topology.Status
}

// lastLayout is the layout of a topology with the topics of an Image.
type lastLayout struct {
	topology.Layout
	of *nextgen.Topology
	in *metadata.Image
}

// layout returns the layout of the stored topology for the present topics. It is empty while either is unknown.
func (g *nextGenGroup) layout() *topology.Layout {
	stored := g.stored()
	if stored == nil || stored.Topology == nil || !g.c.cluster.Current() {
		return &topology.Layout{}
	}
	if img := g.c.cluster.Image(); img != g.lastLayout.in || stored.Topology != g.lastLayout.of {
		g.lastLayout = lastLayout{stored.Topology.Layout(catalog{img}), stored.Topology, img}
	}
	return &g.lastLayout.Layout
}

// listsUnknownTask reports whether a member lists a task that does not exist, and that it was not given.
func (g *nextGenGroup) listsUnknownTask(b *NextGenHeartbeat) bool {
	if b.Kind != nextgen.Streams || b.Op != nextgen.Heartbeat || len(b.Owned) == 0 {
		return false
	}
	stored, layout := g.stored(), g.layout()
	if layout.Tasks == nil || stored.Member(b.Member) == nil {
		return false
	}
	unknown := slices.DeleteFunc(slices.Clone(b.Owned), func(p nextgen.Partition) bool {
		return stored.Topology.Exists(p, layout)
	})
	return stored.LacksAny(b.Member, slices.Values(unknown))
}

// completeStreams adds the statuses to the answer for a member that stays.
func (g *nextGenGroup) completeStreams(now *nextgen.Group, a *HeartbeatAnswer) {
	if a.Member == nil || a.Member.Away || now.Topology == nil {
		return
	}
	layout := g.layout()
	a.StreamsAnswer = StreamsAnswer{now, *layout, g.statuses(now, a.Member, layout.Status == nil)}

	longest := g.settings().interval(heartbeatLong)
	switch {
	case layout.Status == nil && (now.Unready || !now.Settled(a.Member)):
		a.Interval = min(heartbeatNew, longest)
	case layout.Status == nil:
	case layout.Status.Code != topology.MissingInternalTopics:
		// The client waits for missing source topics for two intervals, and then fails.
		a.Interval = longest
	case now.Unready: // the client logs each answer with a status
		a.Interval = min(heartbeatShort, longest)
	}
}

// statuses returns the statuses of a member, except that of the topics. ready is false if these have one.
func (g *nextGenGroup) statuses(now *nextgen.Group, m *nextgen.Member, ready bool) (all []topology.Status) {
	add := func(code int8, format string, args ...any) {
		all = append(all, topology.Status{Code: code, Detail: fmt.Sprintf(format, args...)})
	}
	switch {
	case now.IsStale(m):
		add(topology.StaleTopology,
			"The member gets no tasks, because its topology has epoch %d and the group's has %d.",
			m.Streams.TopologyEpoch, now.Topology.Epoch)
	case now.Epoch > now.AssignmentEpoch && len(m.TargetAssignment) == 0, now.Unready && ready:
		add(topology.AssignmentDelayed, "The member gets its tasks with the next assignment of the group.")
	}
	if now.Shutdown != "" {
		add(topology.ShutdownApplication, "The member %s had a fatal error, and asks the whole application to stop.",
			now.Shutdown)
	}
	var missing []string
	for _, key := range g.c.cluster.Image().GroupSettings(g.id).RackAwareTags.Members() {
		if !slices.ContainsFunc(m.Streams.Tags, func(t nextgen.Tag) bool { return t.Key == key }) {
			missing = append(missing, "client.tag."+key)
		}
	}
	if len(missing) > 0 {
		add(topology.MissingClientTags, "The group asks for tags that the member lacks. Set %s in the application.",
			strings.Join(missing, ", "))
	}
	return all
}
