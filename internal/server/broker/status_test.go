package broker

import (
	"slices"
	"testing"

	"chronik/internal/base/api"
)

// TestReplicaBeforeItServes: a replica that was opened, and that clients cannot use yet, is shown with its records and
// size.
func TestReplicaBeforeItServes(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 1)
	c.start(1)
	c.serving(1)
	c.produce(0, 3)
	c.records(1, 3)
	s := c.b[1].session()
	group := s.meta.Image().TopicPartition("t", 0).RaftGroup
	s.served.remove(group, s.host.Replica(group).ID())
	rows := c.b[1].Source().Replicas().Replicas
	i := slices.IndexFunc(rows, func(r api.Replica) bool { return r.Topic == "t" })
	if i < 0 || rows[i].State != "running" || rows[i].HighWatermark != 3 || rows[i].SizeBytes == 0 {
		t.Errorf("%+v", rows)
	}
}
