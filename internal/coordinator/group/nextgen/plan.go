package nextgen

import (
	"cmp"
	"hash/crc32"
	"iter"
	"maps"
	"slices"

	"chronik/internal/coordinator/group/assign"
)

// The names of the assignors. Share groups have only Simple, and Streams groups only Sticky.
const (
	Uniform = "uniform"
	Range   = "range"
	Simple  = "simple"
	Sticky  = "sticky"
)

var assignors = map[string]func(sizes []int32, members []assign.Member) [][]assign.Partition{
	Uniform: assign.Uniform, Range: assign.Range, Simple: assign.Share,
}

// Catalog is an immutable view of the cluster's topics.
type Catalog interface {
	Topic(name string) (Topic, bool)
	// Topics iterates over the topics that a client may describe, by name.
	Topics(c Client) iter.Seq[Topic]
	// Standbys returns the number of standby tasks that a Streams group has for each task with state.
	Standbys(group string) int
}

// Plan is a target assignment that is not stored yet.
type Plan struct {
	from     *Group
	assignor string
	topics   []Topic
	matches  uint32
	unready  bool
	targets  [][]Partition // for each member of from
}

// NewPlan computes the next target assignment of a group. It returns nil if the present one is still right. It may take
// long.
func NewPlan(g *Group, catalog Catalog) *Plan {
	if g.Kind == Streams {
		return planTasks(g, catalog)
	}
	r := resolver{catalog: catalog, topics: map[string]Topic{}, matched: map[matchKey][]string{}}
	for _, m := range g.Members {
		r.add(m)
	}
	p := &Plan{from: g, assignor: g.preferredAssignor(), matches: r.sum}
	for _, name := range slices.Sorted(maps.Keys(r.topics)) {
		if t := r.topics[name]; t.Partitions > 0 {
			p.topics = append(p.topics, t)
		}
	}
	if p.isInstalled() {
		return nil
	}
	p.assign(&r)
	return p
}

// isInstalled reports whether the group's target assignment is for the same members and topics.
func (p *Plan) isInstalled() bool {
	g := p.from
	return g.Epoch == g.AssignmentEpoch && p.matches == g.Matches && slices.Equal(p.topics, g.Topics)
}

// preferredAssignor returns the assignor that most members ask for.
func (g *Group) preferredAssignor() string {
	if g.Kind == Share {
		return Simple
	}
	votes := map[string]int{}
	for _, m := range g.Members {
		votes[m.Assignor]++
	}
	if votes[Range] > votes[Uniform] {
		return Range
	}
	return Uniform
}

// resolver finds the topics of subscriptions.
type resolver struct {
	catalog Catalog
	topics  map[string]Topic // by name; without partitions if there is no such topic
	matched map[matchKey][]string
	sum     uint32 // of all matches
}

type matchKey struct{ expression, user, host string }

func keyOf(m *Member) matchKey { return matchKey{m.Expression, m.Client.User, m.Client.Host} }

func (r *resolver) add(m *Member) {
	for _, name := range m.Topics {
		if _, known := r.topics[name]; !known {
			r.topics[name], _ = r.catalog.Topic(name)
		}
	}
	if _, known := r.matched[keyOf(m)]; known || m.Expression == "" {
		return
	}
	names, text := []string{}, []byte(m.Expression)
	if matches, err := Matcher(m.Expression); err == nil { // the heartbeat with an invalid one was refused
		for t := range r.catalog.Topics(m.Client) {
			if matches(t.Name) {
				r.topics[t.Name], names = t, append(names, t.Name)
				text = append(append(text, 0), t.Name...)
			}
		}
	}
	r.matched[keyOf(m)] = names
	r.sum += crc32.ChecksumIEEE(text) // the order of the members does not count
}

// assign runs the assignor. Static members come first and in the order of their instances, so that they get the same
// ranges after a restart.
func (p *Plan) assign(r *resolver) {
	sizes, byName, byID := make([]int32, len(p.topics)), map[string]int32{}, map[TopicID]int32{}
	for i, t := range p.topics {
		sizes[i], byName[t.Name], byID[t.ID] = t.Partitions, int32(i), int32(i)
	}
	all := slices.Clone(p.from.Members)
	slices.SortStableFunc(all, func(a, b *Member) int {
		if a.Instance == "" || b.Instance == "" {
			return cmp.Compare(b.Instance, a.Instance)
		}
		return cmp.Compare(a.Instance, b.Instance)
	})
	input := make([]assign.Member, len(all))
	for i, m := range all {
		input[i] = inputOf(m, r.matched[keyOf(m)], byName, byID)
	}
	p.targets = make([][]Partition, len(all))
	for i, list := range assignors[p.assignor](sizes, input) {
		target := make([]Partition, len(list))
		for j, a := range list {
			target[j] = Partition{p.topics[a.Topic].ID, a.Number}
		}
		slices.SortFunc(target, Compare)
		at, _ := search(p.from.Members, all[i].ID)
		p.targets[at] = target
	}
}

// inputOf returns a member with the positions of its topics in place of their names and ids.
func inputOf(m *Member, matched []string, byName map[string]int32, byID map[TopicID]int32) (in assign.Member) {
	for _, name := range slices.Concat(m.Topics, matched) {
		if i, ok := byName[name]; ok {
			in.Topics = append(in.Topics, i)
		}
	}
	slices.Sort(in.Topics)
	in.Topics = slices.Compact(in.Topics)
	for _, p := range m.TargetAssignment {
		if i, ok := byID[p.Topic]; ok {
			in.Has = append(in.Has, assign.Partition{Topic: i, Number: p.Number})
		}
	}
	slices.SortFunc(in.Has, func(a, b assign.Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
	return in
}

// Install returns the Change that makes a Plan the target assignment of a group, which may have changed since. It
// returns nil if the Plan is of no use any more.
func Install(g *Group, p *Plan) *Change {
	c := &Change{Head: g.Head, Base: g.Version, HasTopics: true, Topics: p.topics}
	c.Assignor, c.Matches, c.Unready = p.assignor, p.matches, p.unready
	if g.Kind == Streams && !slices.Equal(p.topics, g.Topics) {
		c.EndpointEpoch++
	}
	switch {
	case p.from.Topology != g.Topology: // rule C13
		return nil
	case p.from.Epoch > g.AssignmentEpoch:
		c.AssignmentEpoch = p.from.Epoch
	case p.from.Epoch == g.Epoch: // only the topics have changed
		c.Epoch++
		c.AssignmentEpoch = c.Epoch
	default:
		return nil
	}
	statics := map[string]int{} // a static member may have returned with another id
	for i, m := range p.from.Members {
		statics[m.Instance] = i
	}
	for _, m := range g.Members {
		at, planned := statics[m.Instance]
		if m.Instance == "" {
			at, planned = search(p.from.Members, m.ID)
			planned = planned && p.from.Members[at].Instance == ""
		}
		var target []Partition
		if planned && (g.Kind != Streams || !g.IsStale(m)) {
			target = p.targetFor(at, m)
		}
		if !slices.Equal(target, m.TargetAssignment) {
			next := *m
			next.TargetAssignment = target
			c.Put = append(c.Put, &next)
		}
	}
	return c
}

// targetFor returns the target assignment of the member at a position, which is m by now.
func (p *Plan) targetFor(at int, m *Member) []Partition {
	if was := &p.from.Members[at].Subscription; !was.equal(&m.Subscription) {
		return stillWanted(p.targets[at], p.topics, was, &m.Subscription)
	}
	return p.targets[at]
}
