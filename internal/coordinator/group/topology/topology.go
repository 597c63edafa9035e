package topology

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrExpression is the error for source topics that a regular expression names. Kafka 4.4 refuses them too.
var ErrExpression = errors.New("regular expressions for source topics are not supported with group.protocol=streams; " +
	"name the topics, or use group.protocol=classic")

// Topology is the topology of an application. Its empty lists are nil.
type Topology struct {
	Epoch int32
	// Subtopologies are ordered by id. Ids that are numbers are in the order of these numbers.
	Subtopologies []Subtopology
}

// Subtopology is a part of a topology whose tasks all do the same work.
type Subtopology struct {
	ID string
	// Sources are the topics of users that it reads. Sinks are the repartition topics that it writes.
	Sources, Sinks []string
	// Repartitions are the repartition topics that it reads. Changelogs have its state.
	Repartitions, Changelogs []Internal
	Copartitions             []Copartition
}

// Internal is a repartition topic or a changelog topic.
type Internal struct {
	Name string
	// Partitions is 0 in a topology that leaves the number to the cluster.
	Partitions int32
	// Replication is 0 or -1 for the cluster's default.
	Replication int16
	// Configs are ordered by key.
	Configs []Config
}

// Config is a setting of an internal topic.
type Config struct{ Key, Value string }

// Copartition is a copartition group: inputs that need the same number of partitions, because they are joined. It has
// positions in the lists of its subtopology.
type Copartition struct{ Sources, Repartitions []int16 }

// New returns the topology of a heartbeat, or the reason why no group can have it.
func New(from *kmsg.StreamsGroupHeartbeatRequestTopology) (*Topology, error) {
	t := &Topology{Epoch: from.Epoch}
	for _, s := range from.Subtopologies {
		if len(s.SourceTopicRegex) > 0 {
			return nil, ErrExpression
		}
		sub := Subtopology{
			ID: s.SubtopologyID, Sources: clone(s.SourceTopics), Sinks: clone(s.RepartitionSinkTopics),
			Repartitions: internals(s.RepartitionSourceTopics), Changelogs: internals(s.StateChangelogTopics),
		}
		for _, c := range s.CopartitionGroups {
			group := Copartition{clone(c.SourceTopics), clone(c.RepartitionSourceTopics)}
			sub.Copartitions = append(sub.Copartitions, group)
		}
		t.Subtopologies = append(t.Subtopologies, sub)
	}
	slices.SortFunc(t.Subtopologies, func(a, b Subtopology) int { return compareIDs(a.ID, b.ID) })
	if size := len(t.Append(nil)); size > MaxBytes {
		return nil, fmt.Errorf("the topology has %d bytes, at most %d are allowed", size, MaxBytes)
	}
	if err := t.check(); err != nil {
		return nil, err
	}
	return t, nil
}

// clone returns a copy of a list, or nil if it is empty.
func clone[T any](list []T) []T { return append([]T(nil), list...) }

func internals(from []kmsg.TopicInfo) (all []Internal) {
	for _, info := range from {
		topic := Internal{Name: info.Topic, Partitions: info.NumPartitions, Replication: info.ReplicationFactor}
		for _, c := range info.Configs {
			topic.Configs = append(topic.Configs, Config{c.Key, c.Value})
		}
		slices.SortFunc(topic.Configs, func(a, b Config) int { return cmp.Compare(a.Key, b.Key) })
		all = append(all, topic)
	}
	return all
}

func compareIDs(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// Index returns the position of a subtopology, and whether it exists.
func (t *Topology) Index(id string) (int32, bool) {
	compare := func(s Subtopology, id string) int { return compareIDs(s.ID, id) }
	i, ok := slices.BinarySearchFunc(t.Subtopologies, id, compare)
	return int32(i), ok
}

// Topics returns the sorted names of all topics in the topology.
func (t *Topology) Topics() (all []string) {
	for _, s := range t.Subtopologies {
		all = append(all, slices.Concat(s.Inputs(), s.Sinks, names(s.Changelogs))...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Inputs returns the topics that the subtopology reads.
func (s *Subtopology) Inputs() []string { return slices.Concat(s.Sources, names(s.Repartitions)) }

// Stateful reports whether the tasks of the subtopology have state, and so can have standby tasks.
func (s *Subtopology) Stateful() bool { return len(s.Changelogs) > 0 }

func names(topics []Internal) (all []string) {
	for _, topic := range topics {
		all = append(all, topic.Name)
	}
	return all
}

// Equal reports whether two topologies are the same, with their epochs. Each may be nil.
func (t *Topology) Equal(o *Topology) bool { return reflect.DeepEqual(t, o) }

// Difference says in words where the topology of a member first differs from t, which is that of its group. It is empty
// if they are equal.
func (t *Topology) Difference(member *Topology) string {
	const format = "the member has %s %.300s, and the group has %.300s"
	if a, b := member.ids(), t.ids(); !slices.Equal(a, b) {
		return fmt.Sprintf(format, "the subtopologies", fmt.Sprint(a), fmt.Sprint(b))
	}
	for i, s := range t.Subtopologies {
		theirs := member.Subtopologies[i].parts()
		for j, ours := range s.parts() {
			if !reflect.DeepEqual(ours.value, theirs[j].value) {
				return fmt.Sprintf("in subtopology %s, "+format, s.ID, ours.name, fmt.Sprint(theirs[j].value),
					fmt.Sprint(ours.value))
			}
		}
	}
	if t.Epoch != member.Epoch {
		return fmt.Sprintf(format, "the topology epoch", fmt.Sprint(member.Epoch), fmt.Sprint(t.Epoch))
	}
	return ""
}

func (t *Topology) ids() (all []string) {
	for _, s := range t.Subtopologies {
		all = append(all, s.ID)
	}
	return all
}

// part is a property of a subtopology, with its name for users.
type part struct {
	name  string
	value any
}

// parts returns all properties. The names of topics come before their details, so that a comparison reaches the details
// only if both lists are equally long.
func (s *Subtopology) parts() []part {
	all := []part{
		{"the source topics", s.Sources},
		{"the repartition topics", names(s.Repartitions)},
		{"the changelog topics", names(s.Changelogs)},
		{"the sink topics", s.Sinks},
		{"the copartition groups", s.Copartitions},
	}
	for _, topic := range slices.Concat(s.Repartitions, s.Changelogs) {
		all = append(all, part{"for " + topic.Name + " the number of partitions", topic.Partitions},
			part{"for " + topic.Name + " the replication factor", topic.Replication},
			part{"for " + topic.Name + " the settings", topic.Configs})
	}
	return all
}
