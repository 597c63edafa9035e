package kafka

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/group/topology"
	"chronik/internal/server/wire"
)

const (
	// problemMemory is how long a node remembers a problem of a Streams group after a member last met it.
	problemMemory = 10 * time.Minute
	// newTopicMemory is that time for an internal topic that may have lost its records.
	newTopicMemory = time.Hour
	// maxTroubled bounds the groups whose problems a node remembers.
	maxTroubled = 1000
)

// streamsProblems remembers why Streams groups do not run, and creates their internal topics. It is apart from the
// groups, because most of these problems end the members before an operator looks.
type streamsProblems struct {
	topics       *topicRequests
	coordinators *coordinators

	mu     sync.Mutex
	groups map[string]*troubled
}

// troubled is what a node remembers about one group.
type troubled struct {
	// notReadyAt is when a member last heard that topics are missing or have wrong numbers of partitions.
	notReadyAt time.Time
	// shutdownAt is when a member last asked for a shutdown, or heard of one.
	shutdownAt time.Time
	// newTopics are the internal topics that were created at newTopicsAt, when the group had offsets.
	newTopics   []string
	newTopicsAt time.Time
	creation
	refusal
}

// refusal is the last join that was refused for its topology.
type refusal struct {
	refusedAt time.Time
	// kept is the topology that the group had.
	kept *topology.Topology
	text string
}

// forget removes the groups whose members have met no problem for long. The lock is held.
func (s *streamsProblems) forget() {
	maps.DeleteFunc(s.groups, func(_ string, g *troubled) bool {
		return !g.creating && time.Since(g.newTopicsAt) > newTopicMemory &&
			min(time.Since(g.notReadyAt), time.Since(g.refusedAt), time.Since(g.shutdownAt)) > problemMemory
	})
}

// of returns the memory of a group, or nil if there is no room for it. The lock is held.
func (s *streamsProblems) of(id string) *troubled {
	if g := s.groups[id]; g != nil {
		return g
	}
	s.forget()
	for other, g := range s.groups {
		if len(s.groups) >= maxTroubled && !g.creating {
			delete(s.groups, other) // its next heartbeat brings it back
		}
	}
	if len(s.groups) < maxTroubled {
		s.groups[id] = &troubled{}
	}
	return s.groups[id]
}

// refused notes that a member could not join a group, because it has another topology.
func (s *streamsProblems) refused(r *wire.Request, id string, group, member *topology.Topology) {
	text := fmt.Sprintf("at %s, the client %.200q at %s was refused because its topology differs: %s",
		clockText(time.Now()), r.ClientID, clientHost(r)[1:], group.Difference(member))
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.of(id); g != nil {
		g.refusal = refusal{time.Now(), group, text}
	}
}

// shuttingDown notes that a member has asked for a shutdown, or has heard of one.
func (s *streamsProblems) shuttingDown(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.of(id); g != nil {
		g.shutdownAt = time.Now()
	}
}

// restarted notes that a first member has joined a group. An earlier refusal is then a thing of the past.
func (s *streamsProblems) restarted(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups[id]; g != nil {
		g.refusal = refusal{}
	}
}

func clockText(t time.Time) string { return t.UTC().Format(time.TimeOnly) + " UTC" }

// StreamsProblems returns the problems of the Streams groups that this node coordinates, if members have met them
// lately and they still exist. They are notes, because the fault of one application leaves the cluster healthy.
func (h *Handler) StreamsProblems() (all []baseapi.GroupProblem) {
	s := h.groups.streams
	s.mu.Lock()
	s.forget()
	ids := slices.Sorted(maps.Keys(s.groups))
	s.mu.Unlock()
	for _, id := range ids {
		c, err := s.coordinators.local(id)
		if err != nil {
			continue
		}
		if g, _ := c.NextGenGroup(id); g != nil && g.Kind == nextgen.Streams {
			for _, p := range s.find(g, s.layout(g)) {
				all = append(all, baseapi.GroupProblem{Group: id, Problem: p})
			}
		}
	}
	return all
}

// layout returns the layout of a group with the present topics.
func (s *streamsProblems) layout(g *nextgen.Group) topology.Layout {
	img := s.topics.cluster.Image()
	return g.Topology.Resolve(func(name string) int32 {
		if t := img.Topic(name); t != nil {
			return int32(len(t.Partitions))
		}
		return 0
	})
}

// remedies has the advice for each status of the topics.
var remedies = map[int8]string{
	topology.MissingSourceTopics: "create these topics, or correct their names in the application, and start it again",
	topology.IncorrectlyPartitionedTopics: "give joined topics the same number of partitions; if an internal topic " +
		"no longer fits its source, stop the application and reset it with kafka-streams-application-reset",
	topology.MissingInternalTopics: "give the application's user the permission to create these topics, or " +
		"correct their settings and replication factor in the application; the cluster tries again while the application runs",
}

// find returns the problems of one group.
func (s *streamsProblems) find(g *nextgen.Group, layout topology.Layout) (all []baseapi.Problem) {
	var known troubled
	s.mu.Lock()
	if p := s.groups[g.ID]; p != nil {
		known = *p
	}
	s.mu.Unlock()
	if g.Shutdown != "" {
		all = append(all, finding.StreamsShutdown.Textf("the member %.200q had a fatal error and has asked the "+
			"application to shut down, so each instance that starts ends in ERROR", g.Shutdown))
	}
	status, runs := layout.Status, len(g.Members) > 0
	switch {
	case status == nil || (!runs && time.Since(known.notReadyAt) > problemMemory):
	case status.Code != topology.MissingInternalTopics:
		all = append(all, cannotRun(status.Code, status.Detail))
	case known.failure != "": // without a failure, the topics exist in a moment
		all = append(all, cannotRun(status.Code, status.Detail+known.failure))
	}
	if runs && time.Since(known.refusedAt) <= problemMemory && known.kept.Equal(g.Topology.Topology) {
		all = append(all, finding.StreamsTopologyDiffers.Text(known.text))
	}
	if time.Since(known.newTopicsAt) <= newTopicMemory {
		all = append(all, finding.StreamsTopicIsNew.Textf("at %s, internal topics were created empty although the "+
			"group had offsets: %s", clockText(known.newTopicsAt), topology.Summary(known.newTopics)))
	}
	return all
}

func cannotRun(status int8, detail string) baseapi.Problem {
	return finding.StreamsNotReady.Advise(remedies[status]).
		Text("the Streams application cannot run: " + strings.TrimSuffix(detail, "."))
}
