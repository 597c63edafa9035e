package rebalance

import (
	"slices"
	"testing"

	"chronik/internal/base/api"
)

// TestProbeKeepsItsPartitions: the probe would undo each move that is only for the balance.
func TestProbeKeepsItsPartitions(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 3)
	m.topic(api.ProbeTopic, 3, 3)
	m.must(registration(4))
	s := State{Image: m.Image(), Cluster: healthy(m.Image())}
	if changes := slices.Concat(s.Even(), s.Leaders()); len(changes) > 0 {
		t.Errorf("for the balance: %+v", changes)
	}
	if changes, blocked := s.Evacuate(1); len(changes) != 3 {
		t.Errorf("for a drain: %+v, blocked %+v", changes, blocked)
	}
}
