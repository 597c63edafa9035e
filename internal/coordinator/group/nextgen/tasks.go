package nextgen

import (
	"cmp"
	"crypto/sha256"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/coordinator/group/assign"
	"chronik/internal/coordinator/group/topology"
)

// This file lets the tasks of a Streams group be partitions. The topic id of a task is a hash of its subtopology's id.
// Its last byte is 0 for an active task, and 1 for a standby task.

const roleByte = len(TopicID{}) - 1

// Task returns an active or a standby task.
func Task(subtopology string, number int32, standby bool) Partition {
	sum, p := sha256.Sum256([]byte(subtopology)), Partition{Number: number}
	copy(p.Topic[:roleByte], sum[:])
	if standby {
		return p.otherRole()
	}
	return p
}

// IsStandby reports whether a task is a standby task. It has no meaning for the partition of a topic.
func (p Partition) IsStandby() bool { return p.Topic[roleByte] == 1 }

// otherRole returns the standby task for an active one, and the active task for a standby one.
func (p Partition) otherRole() Partition {
	p.Topic[roleByte] ^= 1
	return p
}

func (p Partition) active() Partition {
	p.Topic[roleByte] = 0
	return p
}

// Topology is the topology of a Streams group, with the ids of its tasks. It is immutable.
type Topology struct {
	*topology.Topology
	ids     []TopicID          // of the active tasks, for each subtopology
	indexes map[TopicID]int32  // the other way round
	readers map[string]TopicID // of the active tasks that read a topic
}

// NewTopology computes the ids for a topology.
func NewTopology(t *topology.Topology) *Topology {
	all := &Topology{Topology: t, indexes: map[TopicID]int32{}, readers: map[string]TopicID{}}
	for i := range t.Subtopologies {
		id := Task(t.Subtopologies[i].ID, 0, false).Topic
		all.ids, all.indexes[id] = append(all.ids, id), int32(i)
		for _, name := range t.Subtopologies[i].Inputs() {
			all.readers[name] = id
		}
	}
	return all
}

// Inputs returns the topics that the tasks read, in order.
func (t *Topology) Inputs() []string { return slices.Sorted(maps.Keys(t.readers)) }

// Reader returns the topic id of the active tasks that read a topic. It is zero if there are none.
func (t *Topology) Reader(topic string) TopicID { return t.readers[topic] }

// Layout returns the numbers of tasks for the topics of a catalog, or the reason why there are none.
func (t *Topology) Layout(catalog Catalog) topology.Layout {
	return t.Resolve(func(name string) int32 {
		found, _ := catalog.Topic(name)
		return found.Partitions
	})
}

// byRole returns the tasks of a list in the form of package topology. It leaves out those of other topologies.
func (t *Topology) byRole(list []Partition) (active, standby []topology.Task) {
	for _, p := range list {
		switch i, known := t.indexes[p.active().Topic]; {
		case known && p.IsStandby():
			standby = append(standby, topology.Task{Topic: i, Number: p.Number})
		case known:
			active = append(active, topology.Task{Topic: i, Number: p.Number})
		}
	}
	slices.SortFunc(active, assign.Compare)
	slices.SortFunc(standby, assign.Compare)
	return active, standby
}

// Tasks returns the tasks of a list by subtopology. No result is nil.
func (t *Topology) Tasks(list []Partition) (active, standby []kmsg.TaskIDs) {
	named := func(tasks []topology.Task) []kmsg.TaskIDs {
		all := []kmsg.TaskIDs{}
		for i, task := range tasks {
			if i == 0 || task.Topic != tasks[i-1].Topic {
				all = append(all, kmsg.TaskIDs{SubtopologyID: t.Subtopologies[task.Topic].ID})
			}
			last := &all[len(all)-1]
			last.Partitions = append(last.Partitions, task.Number)
		}
		return all
	}
	a, s := t.byRole(list)
	return named(a), named(s)
}

// Exists reports whether a task is one of a layout that is ready.
func (t *Topology) Exists(p Partition, layout *topology.Layout) bool {
	i, known := t.indexes[p.active().Topic]
	return known && p.Number >= 0 && p.Number < layout.Tasks[i]
}

// InputsOf returns the numbers of the partitions that some tasks of a Streams group read, by topic.
func (g *Group) InputsOf(tasks []kmsg.TaskIDs) map[string][]int32 {
	byName := func(t Topic, name string) int { return cmp.Compare(t.Name, name) }
	all := map[string][]int32{}
	for _, of := range tasks {
		i, _ := g.Topology.Index(of.SubtopologyID)
		for _, name := range g.Topology.Subtopologies[i].Inputs() {
			at, exists := slices.BinarySearchFunc(g.Topics, name, byName)
			for _, n := range of.Partitions {
				if exists && n < g.Topics[at].Partitions { // a topic may be smaller than others of its subtopology
					all[name] = append(all[name], n)
				}
			}
		}
	}
	return all
}

// planTasks is NewPlan for a Streams group. No member has a task while the topics do not fit the topology.
func planTasks(g *Group, catalog Catalog) *Plan {
	t, standbys := g.Topology, catalog.Standbys(g.ID)
	layout := t.Layout(catalog)
	p := &Plan{from: g, assignor: Sticky, unready: layout.Status != nil, targets: make([][]Partition, len(g.Members))}
	p.matches = crc32.ChecksumIEEE(appendNumbers(appendNumbers(nil, int32(standbys)), layout.Tasks...))
	for _, name := range t.Inputs() {
		if found, ok := catalog.Topic(name); ok {
			p.topics = append(p.topics, found)
		}
	}
	if p.isInstalled() {
		return nil
	}
	var input []topology.Member
	var positions []int
	for at, m := range g.Members {
		if !p.unready && !g.IsStale(m) {
			in := topology.Member{Process: m.Streams.Process}
			in.Active, in.Standby = t.byRole(m.TargetAssignment)
			if g.Unready { // the targets are empty, but a member may not have heard of that yet
				in.Active, in.Standby = t.byRole(m.Held())
			}
			in.Stored, _ = t.byRole(m.Streams.Stored)
			input, positions = append(input, in), append(positions, at)
		}
	}
	if len(input) > 0 {
		for i, a := range t.Assign(layout.Tasks, standbys, input) {
			p.targets[positions[i]] = t.join(a)
		}
	}
	return p
}

// join returns the active and the standby tasks of an assignment in one list.
func (t *Topology) join(a topology.Assignment) (all []Partition) {
	for _, task := range a.Active {
		all = append(all, Partition{t.ids[task.Topic], task.Number})
	}
	for _, task := range a.Standby {
		all = append(all, Partition{t.ids[task.Topic], task.Number}.otherRole())
	}
	slices.SortFunc(all, Compare)
	return all
}
