package metadata

import (
	"fmt"

	"chronik/internal/base/api"
)

// MinReplication is the setting cluster.min_replication_factor. Like a Limit, it is checked before a proposal, and apply
// does not know it. The default factor is never lower, so a topic that gets that one needs no check.
type MinReplication int

// MinReplication returns the value in force.
func (i *Image) MinReplication() MinReplication {
	return MinReplication(i.ClusterSettings().MinReplication)
}

// DefaultFactor returns cluster.replication_factor, the number of replicas of a topic that asks for none.
func (i *Image) DefaultFactor() int16 { return int16(i.ClusterSettings().ReplicationFactor) }

// Of returns the fewest replicas that a topic may get. A small cluster gives it one on each node. The probe chooses its
// own nodes, and stores nothing of value.
func (m MinReplication) Of(img *Image, topic string) int {
	if topic == api.ProbeTopic {
		return 1
	}
	return max(1, img.DefaultReplication(int(m)))
}

// Raise gives a new topic the minimum if it asks for less. In a smaller cluster, the topic grows to it later. An
// invalid factor stays, for its refusal.
func (m MinReplication) Raise(img *Image, t *NewTopic) {
	asked := int(t.ReplicationFactor)
	isValid := asked > 0 && (t.ClampReplication || asked <= m.Of(img, t.Name))
	if isValid && asked < int(m) && t.Name != api.ProbeTopic {
		t.ReplicationFactor, t.ClampReplication = int16(m), true
	}
}

// Refusal returns why a partition cannot get exactly so many replicas, or "". p is nil for a new topic. An existing
// partition that has fewer than the minimum may keep its number, or get more.
func (m MinReplication) Refusal(img *Image, topic string, p *Partition, replicas int) string {
	if replicas >= m.Of(img, topic) || (p != nil && replicas >= len(p.TargetNodes())) {
		return ""
	}
	return fmt.Sprintf("replication factor %d is too low: cluster.min_replication_factor is %d", replicas, m)
}
