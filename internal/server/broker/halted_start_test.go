//go:build integration

package broker

import (
	"testing"
	"time"

	"chronik/internal/base/ident"
)

// loseCheckpoints stops nodes, and spoils both copies of a group's checkpoint there.
func (s *sectorSite) loseCheckpoints(g ident.RaftGroupID, nodes ...int) {
	names := map[int]string{}
	for _, node := range nodes {
		names[node] = s.takeCheckpoint(node, g)
	}
	s.Stop(nodes...)
	for node, name := range names {
		s.zero(node, name, nil, 100)
		s.zero(node, name+".copy", nil, 100)
	}
}

// The two replicas still vote, so the intact one leads, and they are replaced.
func TestTwoReplicasLoseTheirCheckpoints(t *testing.T) {
	for what, isMeta := range map[string]bool{"partition": false, "metadata": true} {
		t.Run(what, func(t *testing.T) {
			withSectorSite(t, 3, placedValue, func(s *sectorSite) {
				g, replaced := s.group(), 2
				if isMeta {
					g, replaced = ident.MetaRaftGroup, 0
				}
				s.loseCheckpoints(g, 2, 3)
				s.Start(2, 3)
				time.Sleep(10 * time.Second)
				s.wantHealed(replaced)
			})
		})
	}
}

func TestLostCheckpointBesideANodeThatIsDown(t *testing.T) {
	withSectorSite(t, 3, placedValue, func(s *sectorSite) {
		s.loseCheckpoints(s.group(), 2)
		s.Stop(3)
		s.Start(2)
		time.Sleep(5 * time.Second)
		s.add(1, smallValue)
		s.Start(3)
		s.wantHealed(1)
	})
}
