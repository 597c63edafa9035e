package kafka

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"chronik/internal/coordinator/group/topology"
	"chronik/internal/server/wire"
)

const (
	// problemMemory is how long a node remembers a problem of a Streams group after a member last met it.
	problemMemory = 10 * time.Minute
	// maxTroubled bounds the groups whose problems a node remembers.
	maxTroubled = 1000
)

// streamsProblems remembers why Streams groups do not run, and creates their internal topics. It is apart from the
// groups, because most of these problems end the members before an operator looks.
type streamsProblems struct {
	topics       *topicRequests
	coordinators *coordinators

	mu     sync.Mutex // taken under the locks of shards
	groups map[string]*troubled
}

// troubled is what a node remembers about one group.
type troubled struct {
	// notReadyAt is when a member last heard that topics are missing or have wrong numbers of partitions.
	notReadyAt time.Time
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

func (g *troubled) forgotten() bool {
	return !g.creating && min(time.Since(g.notReadyAt), time.Since(g.refusedAt)) > problemMemory
}

// of returns the memory of a group, or nil if there is no room for it. The lock is held.
func (s *streamsProblems) of(id string) *troubled {
	if g := s.groups[id]; g != nil {
		return g
	}
	maps.DeleteFunc(s.groups, func(_ string, g *troubled) bool { return g.forgotten() })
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
	text := fmt.Sprintf("the client %.200q at %s was refused because its topology differs: %s", r.ClientID,
		clientHost(r)[1:], group.Difference(member))
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.of(id); g != nil {
		g.refusal = refusal{time.Now(), group, text}
	}
}
