package topology

import (
	"errors"
	"fmt"
	"slices"

	"chronik/internal/cluster/metadata"
)

// Limits of a topology.
const (
	// MaxBytes bounds its encoding.
	MaxBytes = 4 << 20
	// MaxTasks bounds its active tasks.
	MaxTasks = 100_000

	maxSubtopologies = 1000
	maxID            = 255
)

// reserved are the topics in which Kafka keeps its own state.
var reserved = []string{metadata.OffsetsTopic, "__transaction_state", "__share_group_state"}

// check returns the reason why a topology cannot run, whatever topics exist. Stored topologies must pass it too, so a
// stricter rule belongs in New.
func (t *Topology) check() error {
	if n := len(t.Subtopologies); n > maxSubtopologies {
		return fmt.Errorf("the topology has %d subtopologies, at most %d are allowed", n, maxSubtopologies)
	}
	for i, s := range t.Subtopologies {
		if len(s.ID) > maxID {
			return fmt.Errorf("the id of a subtopology has %d bytes, at most %d are allowed", len(s.ID), maxID)
		}
		if i > 0 && compareIDs(t.Subtopologies[i-1].ID, s.ID) >= 0 {
			return fmt.Errorf("the id of subtopology %s is used twice or is out of order", s.ID)
		}
		if err := s.check(); err != nil {
			return fmt.Errorf("subtopology %s: %w", s.ID, err)
		}
	}
	for _, name := range t.Topics() {
		if err := metadata.CheckTopicName(name); err != nil {
			return fmt.Errorf("the topology names a topic that cannot exist: %w", err)
		}
		if slices.Contains(reserved, name) {
			return fmt.Errorf("a topology cannot use %s, which is an internal topic of Kafka", name)
		}
	}
	counts := t.repartitionCounts(func(string) int32 { return 1 })
	for _, s := range t.Subtopologies {
		for _, topic := range s.Repartitions {
			if counts[topic.Name] == 0 {
				return fmt.Errorf("the number of partitions of the repartition topic %s is unknown: no subtopology "+
					"writes it, or only a cycle of subtopologies that reads no source topic", topic.Name)
			}
		}
	}
	return nil
}

func (s *Subtopology) check() error {
	if len(s.Sources)+len(s.Repartitions) == 0 {
		return errors.New("it reads no topic")
	}
	for _, topic := range s.Changelogs {
		if topic.Partitions != 0 {
			return fmt.Errorf("the changelog topic %.249s must leave its number of partitions open, but asks for %d",
				topic.Name, topic.Partitions)
		}
	}
	for _, topic := range slices.Concat(s.Repartitions, s.Changelogs) {
		if err := topic.check(); err != nil {
			return fmt.Errorf("the topic %.249s %w", topic.Name, err)
		}
	}
	for _, c := range s.Copartitions {
		if outside(c.Sources, len(s.Sources)) || outside(c.Repartitions, len(s.Repartitions)) {
			return errors.New("a copartition group names a topic that the subtopology does not read")
		}
	}
	return nil
}

func outside(positions []int16, length int) bool {
	return slices.ContainsFunc(positions, func(i int16) bool { return i < 0 || int(i) >= length })
}

func (topic *Internal) check() error {
	if topic.Partitions < 0 || topic.Partitions > metadata.MaxPartitions {
		return fmt.Errorf("asks for %d partitions, but a topic has 1 to %d", topic.Partitions, metadata.MaxPartitions)
	}
	if topic.Replication < -1 {
		return fmt.Errorf("asks for the replication factor %d", topic.Replication)
	}
	for i, c := range topic.Configs {
		if i > 0 && topic.Configs[i-1].Key >= c.Key {
			return fmt.Errorf("has the setting %.249s twice or out of order", c.Key)
		}
	}
	return nil
}
