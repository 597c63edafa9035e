package controller

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/cluster/metadata"
)

// relieveAfter is how long a node must lead too much load before it passes on leaderships. It is longer than a burst
// stays in the rates (rateWindow and rateHolds), so a single burst never moves a leadership.
const relieveAfter = 5 * time.Minute

// relieve moves leaderships away from the nodes for which each look within relieveAfter has found a clear gain. After
// a move, all nodes wait that long again. Meanwhile the new leaders measure a whole window.
// The wait also starts again under a new leader of the metadata, and while the cluster is not calm.
func (m *mover) relieve(ctx context.Context, s situation) error {
	before := m.overloaded
	m.overloaded = map[ident.NodeID]time.Time{}
	// While others lead in the place of a node, the loads are not where the plan counts them.
	skipped := func(b *metadata.Broker) bool { return s.Alive(b.Node) && !b.Draining && m.skipped(b.Node) }
	if !s.calm() || slices.ContainsFunc(s.Image.Brokers(), skipped) {
		return nil
	}
	_, reliefs := s.Relieve(func(ident.NodeID) bool { return true })
	due := nodeSet{}
	for _, r := range reliefs {
		m.overloaded[r.Node] = cmp.Or(before[r.Node], time.Now())
		if time.Since(m.overloaded[r.Node]) >= relieveAfter {
			due[r.Node] = true
		}
	}
	if len(due) == 0 {
		return nil
	}
	changes, reliefs := s.Relieve(func(n ident.NodeID) bool { return due[n] })
	if len(reliefs) == 0 {
		return nil
	}
	for _, r := range reliefs {
		m.log.Info("a node leads too much load", "peer", int32(r.Node),
			"for", time.Since(before[r.Node]).Round(time.Second),
			"load", rateText(r.Load), "mean", rateText(r.Mean), "highest_after", rateText(r.After))
	}
	clear(m.overloaded)
	return m.assign(ctx, assignments(changes, ReasonRebalance), func(i int) {
		p, to := changes[i].Partition, changes[i].Nodes[0]
		if from := preferredLeader(p); from != to {
			m.relieved.Add(1)
			m.log.Info("moved a leadership to spread the load", "group", p.Name(), "from", int32(from), "to", int32(to),
				"load", rateText(s.Load(p.RaftGroup)))
		}
	})
}

func rateText(rate int64) string { return fmt.Sprintf("%.1fMB/s", float64(rate)/1e6) }

// Collect writes the metrics of the controller.
func (c *Controller) Collect(ch chan<- prometheus.Metric) {
	metric.Counter(ch, "chronik_broker_leaderships_moved_for_load_total",
		"Preferred leaders that this node has changed to spread the load, while it led the metadata.",
		c.mover.relieved.Load())
}
