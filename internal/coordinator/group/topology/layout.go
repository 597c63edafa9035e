package topology

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Kafka's codes for the status in the answer to a heartbeat.
const (
	StaleTopology int8 = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
)

// Status tells the members why their group does not run.
type Status struct {
	Code   int8
	Detail string
}

// Layout is what a topology needs with the topics that exist.
type Layout struct {
	// Tasks has the number of tasks of each subtopology. It is nil unless Status is nil.
	Tasks  []int32
	Status *Status
	// Internal has the internal topics with their numbers of partitions, by name. Missing are those to be created. Both
	// are nil if a source topic is missing, or a topic has a wrong number of partitions.
	Internal, Missing []Internal
}

// Resolve returns the Layout for the topics that exist. The function partitions returns 0 for any other topic. The
// details of a status begin with Kafka's words, because users search for them.
func (t *Topology) Resolve(partitions func(topic string) int32) Layout {
	var absent []string
	for _, s := range t.Subtopologies {
		absent = append(absent, s.Sources...)
	}
	absent = slices.DeleteFunc(absent, func(name string) bool { return partitions(name) > 0 })
	if len(absent) > 0 {
		slices.Sort(absent)
		detail := "Source topics " + Summary(slices.Compact(absent)) + " are missing."
		return Layout{Status: &Status{MissingSourceTopics, detail}}
	}
	r := resolver{existing: partitions, decided: t.repartitionCounts(partitions)}
	for _, s := range t.Subtopologies {
		for _, c := range s.Copartitions {
			r.align(&s, c)
		}
	}
	l, problem := r.layout(t)
	switch {
	case problem != "":
		return Layout{Status: &Status{IncorrectlyPartitionedTopics, problem}}
	case len(l.Missing) > 0:
		l.Tasks = nil
		l.Status = &Status{MissingInternalTopics, "Internal topics are missing: " + Summary(names(l.Missing))}
	}
	return l
}

// Summary joins the first entries of a list of topics, and counts the others.
func Summary(topics []string) string {
	const shown = 3
	if len(topics) <= shown {
		return strings.Join(topics, ", ")
	}
	return fmt.Sprintf("%s and %d additional topics", strings.Join(topics[:shown], ", "), len(topics)-shown)
}

// repartitionCounts returns the number of partitions of each repartition topic, before copartition groups count. Unless
// the topology fixes it, it is that of the largest input of the topic's writer.
//
// Subtopologies may form a cycle, as those of a join on a foreign key do. So the first subtopology with any known input
// is always next, and its other inputs do not count. Kafka and the classic protocol count in this way too, so the
// topics that they have created fit.
func (t *Topology) repartitionCounts(partitions func(topic string) int32) map[string]int32 {
	counts, readers := map[string]int32{}, map[string][]int{}
	largest := make([]int32, len(t.Subtopologies)) // of the known inputs; -1 after the subtopology's turn
	for i, s := range t.Subtopologies {
		for _, name := range s.Sources {
			largest[i] = max(largest[i], partitions(name))
		}
		for _, topic := range s.Repartitions {
			readers[topic.Name] = append(readers[topic.Name], i)
		}
	}
	decide := func(name string, count int32) {
		if count == 0 || counts[name] > 0 {
			return
		}
		counts[name] = count
		for _, i := range readers[name] {
			if largest[i] >= 0 {
				largest[i] = max(largest[i], count)
			}
		}
	}
	for _, s := range t.Subtopologies {
		for _, topic := range s.Repartitions {
			decide(topic.Name, topic.Partitions)
		}
	}
	for {
		i := slices.IndexFunc(largest, func(n int32) bool { return n > 0 })
		if i < 0 {
			return counts
		}
		count := largest[i]
		largest[i] = -1
		for _, name := range t.Subtopologies[i].Sinks {
			decide(name, count)
		}
	}
}

// resolver has the numbers of partitions of the topics that exist, and those that the repartition topics shall have.
type resolver struct {
	existing func(topic string) int32
	decided  map[string]int32
}

// count returns the number of partitions that an input shall have.
func (r *resolver) count(name string) int32 { return cmp.Or(r.decided[name], r.existing(name)) }

// align gives the repartition topics of a copartition group the number of partitions of its source topic, or else of a
// topic whose number is fixed, or else of its largest topic.
func (r *resolver) align(s *Subtopology, c Copartition) {
	var source, fixed, largest int32
	if len(c.Sources) > 0 {
		source = r.existing(s.Sources[c.Sources[0]])
	}
	for _, i := range c.Repartitions {
		topic := s.Repartitions[i]
		fixed = max(fixed, topic.Partitions)
		largest = max(largest, cmp.Or(r.existing(topic.Name), r.decided[topic.Name]))
	}
	for _, i := range c.Repartitions {
		topic := s.Repartitions[i]
		r.decided[topic.Name] = cmp.Or(topic.Partitions, source, fixed, largest)
	}
}

// unequal returns the detail for a copartition group whose topics differ in their partitions, or else nothing.
func (r *resolver) unequal(s *Subtopology, c Copartition) string {
	var topics []string
	for _, i := range c.Sources {
		topics = append(topics, s.Sources[i])
	}
	for _, i := range c.Repartitions {
		topics = append(topics, s.Repartitions[i].Name)
	}
	for _, name := range topics {
		if first := topics[0]; r.count(name) != r.count(first) {
			return fmt.Sprintf("Following topics do not have the same number of partitions: [{%s=%d, %s=%d}]", first,
				r.count(first), name, r.count(name))
		}
	}
	return ""
}

// layout counts the tasks, and compares the internal topics with those that exist. It returns the detail of the first
// wrong number of partitions.
func (r *resolver) layout(t *Topology) (l Layout, problem string) {
	l.Tasks = make([]int32, len(t.Subtopologies))
	total := 0
	for i, s := range t.Subtopologies {
		for _, c := range s.Copartitions {
			problem = cmp.Or(problem, r.unequal(&s, c))
		}
		for _, name := range s.Inputs() {
			l.Tasks[i] = max(l.Tasks[i], r.count(name))
		}
		total += int(l.Tasks[i])
		for _, topic := range s.Repartitions {
			topic.Partitions = r.decided[topic.Name]
			l.Internal = append(l.Internal, topic)
		}
		for _, topic := range s.Changelogs {
			topic.Partitions = l.Tasks[i]
			l.Internal = append(l.Internal, topic)
		}
	}
	if total > MaxTasks {
		return l, fmt.Sprintf("The partitions of the topics make %d tasks, at most %d are allowed.", total, MaxTasks)
	}
	for _, topic := range l.Internal {
		if found := r.existing(topic.Name); found > 0 && found != topic.Partitions && problem == "" {
			problem = fmt.Sprintf("Existing topic %s has different number of partitions: expected %d, found %d",
				topic.Name, topic.Partitions, found)
		}
	}
	slices.SortStableFunc(l.Internal, func(a, b Internal) int { return cmp.Compare(a.Name, b.Name) })
	l.Internal = slices.CompactFunc(l.Internal, func(a, b Internal) bool { return a.Name == b.Name })
	for _, topic := range l.Internal {
		if r.existing(topic.Name) == 0 {
			l.Missing = append(l.Missing, topic)
		}
	}
	return l, problem
}
