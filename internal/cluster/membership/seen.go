package membership

import (
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// missedAfter is the time after which clients no longer see a node that cannot be reached. A node restarts in less. If
// the nodes in Metadata changed meanwhile, librdkafka would wait for ever for a coordinator that went and came back.
// Kafka keeps a dead broker in its answers for up to 9 s. Package kafka names the clients that see no dead node at all.
const missedAfter = 10 * time.Second

// seenNodes records when this node last reached each of the others.
type seenNodes struct {
	mu      sync.Mutex
	began   time.Time
	reached map[ident.NodeID]time.Time
}

func newSeenNodes() *seenNodes { return &seenNodes{began: time.Now()} }

// look records the nodes that can be reached. It forgets those that were removed from the cluster.
func (s *seenNodes) look(nodes []*metadata.Broker, alive func(ident.NodeID) bool) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.reached
	s.reached = make(map[ident.NodeID]time.Time, len(nodes))
	for _, b := range nodes {
		if alive(b.Node) {
			s.reached[b.Node] = now
		} else if last, known := before[b.Node]; known {
			s.reached[b.Node] = last
		}
	}
}

// endedSilent records that the connection to a node ended because the node did not answer: its process stands still, or
// its machine is off. Requests of clients would wait there for their time limit. A process that ends closes its
// connections.
func (s *seenNodes) endedSilent(node ident.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reached == nil {
		s.reached = map[ident.NodeID]time.Time{}
	}
	s.reached[node] = time.Time{}
}

// lately reports whether a node was reached a short time ago. A node that has just started takes all
// for alive, because it has not reached them yet: after the restart of a whole cluster, the nodes come back one by one.
func (s *seenNodes) lately(node ident.NodeID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, known := s.reached[node]
	if !known {
		last = s.began
	}
	return time.Since(last) < missedAfter
}
