package nextgen

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"sync"
)

// Kind is the kind of a next-generation group.
type Kind byte

// Kinds.
const (
	Consumer Kind = 1
	Share    Kind = 2
	Streams  Kind = 3
)

// String returns Kafka's name for the type of such groups.
func (k Kind) String() string {
	return [...]string{Consumer: "consumer", Share: "share", Streams: "streams"}[k]
}

// TopicID is the id of a topic.
type TopicID = [16]byte

// Topic is a topic as a target assignment has seen it.
type Topic struct {
	ID         TopicID
	Name       string
	Partitions int32
}

// Partition names a partition, or a task of a Streams group. All lists of partitions are in the order of Compare.
type Partition struct {
	Topic  TopicID
	Number int32
}

// Compare orders partitions by topic and number.
func Compare(a, b Partition) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Number, b.Number))
}

func contains(list []Partition, p Partition) bool {
	_, ok := slices.BinarySearchFunc(list, p, Compare)
	return ok
}

// Owned is a partition that a member has had since an epoch.
type Owned struct {
	Partition
	Since int32
}

func compareOwned(a, b Owned) int { return Compare(a.Partition, b.Partition) }

func find(list []Owned, p Partition) (Owned, bool) {
	i, ok := slices.BinarySearchFunc(list, Owned{Partition: p}, compareOwned)
	if !ok {
		return Owned{}, false
	}
	return list[i], true
}

// Partitions returns the partitions of a list without their epochs.
func Partitions(list []Owned) []Partition {
	all := make([]Partition, len(list))
	for i := range list {
		all[i] = list[i].Partition
	}
	return all
}

// ByTopic iterates over the topics of a list, with the numbers of their partitions.
func ByTopic(list []Partition) iter.Seq2[TopicID, []int32] {
	return func(yield func(TopicID, []int32) bool) {
		var numbers []int32
		for i, p := range list {
			numbers = append(numbers, p.Number)
			if i+1 < len(list) && list[i+1].Topic == p.Topic {
				continue
			}
			if !yield(p.Topic, numbers) {
				return
			}
			numbers = nil
		}
	}
}

// Head is the part of a Group that each Change replaces.
type Head struct {
	ID   string
	Kind Kind
	// Version orders the Changes of a group. It is 0 before the first one.
	Version uint64
	// Epoch is at least AssignmentEpoch, which is at least the epoch of each member.
	Epoch, AssignmentEpoch int32
	// Assignor has computed the target assignment.
	Assignor string
	// Matches is a checksum of the topics that the members' expressions have matched for the target assignment. In a
	// Streams group, it covers the numbers of tasks and of standby tasks.
	Matches uint32
	// EmptySinceMs is the time at which the last member has left; 0 while there are members.
	EmptySinceMs int64

	// The other fields are zero except in a Streams group.

	// Unready is true if the target assignment is empty because the topics do not fit the topology.
	Unready bool
	// Shutdown is the id of the member that has asked all members to stop, or "".
	Shutdown string
	// EndpointEpoch rises when the partitions behind the members' endpoints may have changed.
	EndpointEpoch int32
}

// Group is a next-generation group. It is immutable.
type Group struct {
	Head
	// Topics are those of the target assignment, by name.
	Topics []Topic
	// Members are ordered by id.
	Members []*Member
	// Topology is nil except in a stored Streams group.
	Topology *Topology

	once      sync.Once
	misplaced map[Partition]bool
}

// New returns a group without members that is not stored yet. Its epochs go on from an earlier one.
func New(id string, kind Kind, epoch int32) *Group {
	epoch = max(epoch, 1) // 0 is the epoch of a join
	assignor := [...]string{Consumer: Uniform, Share: Simple, Streams: Sticky}[kind]
	return &Group{Head: Head{ID: id, Kind: kind, Epoch: epoch, AssignmentEpoch: epoch, Assignor: assignor}}
}

// Client describes the program behind a member.
type Client struct {
	ID, Host string
	// User is the encoded acl.Principal whose permissions count for its expression; empty if it has all permissions.
	User string
}

// Subscription has the wishes of a member. A change of it needs a new target assignment.
type Subscription struct {
	Topics     []string // in order
	Expression string   // a regular expression for more topics; empty: none
	Assignor   string   // empty: any
}

func (s *Subscription) equal(o *Subscription) bool {
	return s.Expression == o.Expression && s.Assignor == o.Assignor && slices.Equal(s.Topics, o.Topics)
}

// Member is a member of a Group. It is immutable.
type Member struct {
	ID       string
	Instance string // empty unless the member is static
	Rack     string
	Client   Client
	Subscription
	// RebalanceMs is the time that it may take to give partitions back.
	RebalanceMs int32
	// Classic is nil unless the member uses the classic protocol.
	Classic *Classic
	// Streams is nil except in a Streams group.
	Streams *StreamsMember

	Epoch, Previous int32
	// Away is true for a static member that has left. Its partitions wait for its return.
	Away bool
	// Assigned are its partitions. It also still has those in Revoking, and must give them back.
	Assigned, Revoking []Owned
	// TargetAssignment has the partitions that it shall have.
	TargetAssignment []Partition
}

func (m *Member) equal(o *Member) bool {
	names := m.Instance == o.Instance && m.Rack == o.Rack && m.Client == o.Client
	wishes := m.Subscription.equal(&o.Subscription) && m.RebalanceMs == o.RebalanceMs && m.Classic == o.Classic &&
		m.Streams == o.Streams
	epochs := m.Epoch == o.Epoch && m.Previous == o.Previous && m.Away == o.Away
	partitions := slices.Equal(m.Assigned, o.Assigned) && slices.Equal(m.Revoking, o.Revoking) &&
		slices.Equal(m.TargetAssignment, o.TargetAssignment)
	return names && wishes && epochs && partitions
}

// Held returns the partitions that are assigned to the member, and those that it must give back.
func (m *Member) Held() []Partition {
	all := Partitions(slices.Concat(m.Assigned, m.Revoking))
	slices.SortFunc(all, Compare)
	return all
}

// holds returns a partition that is assigned to the member, or that it must give back.
func (m *Member) holds(p Partition) (Owned, bool) {
	if o, ok := find(m.Assigned, p); ok {
		return o, true
	}
	return find(m.Revoking, p)
}

func search(members []*Member, id string) (int, bool) {
	return slices.BinarySearchFunc(members, id, func(m *Member, id string) int { return cmp.Compare(m.ID, id) })
}

func byID(a, b *Member) int { return cmp.Compare(a.ID, b.ID) }

// Member returns a member by its id, or nil.
func (g *Group) Member(id string) *Member {
	if i, ok := search(g.Members, id); ok {
		return g.Members[i]
	}
	return nil
}

// reached reports whether a member has the epoch and all partitions of the target assignment, and no others.
func (g *Group) reached(m *Member) bool {
	same := func(o Owned, p Partition) bool { return o.Partition == p }
	return m.Epoch == g.AssignmentEpoch && len(m.Revoking) == 0 && slices.EqualFunc(m.Assigned,
		m.TargetAssignment, same)
}

// Settled reports whether the target assignment is up to date, and the member has reached it.
func (g *Group) Settled(m *Member) bool { return g.Epoch == g.AssignmentEpoch && g.reached(m) }

// State returns the state of the group by Kafka's name.
func (g *Group) State() string {
	switch {
	case len(g.Members) == 0:
		return "Empty"
	case g.Kind == Share:
		return "Stable"
	case g.Unready:
		return "NotReady"
	case g.Epoch > g.AssignmentEpoch:
		return "Assigning"
	case slices.ContainsFunc(g.Members, func(m *Member) bool { return m.Away || !g.reached(m) }):
		return "Reconciling"
	}
	return "Stable"
}

// Subscribed returns a function that reports whether a member may subscribe to a topic.
func (g *Group) Subscribed() func(topic string) bool {
	if g.Kind == Streams {
		return func(topic string) bool { return len(g.Members) > 0 && g.Topology.Reader(topic) != TopicID{} }
	}
	all, unresolved := map[string]bool{}, false
	for _, t := range g.Topics {
		all[t.Name] = true
	}
	for _, m := range g.Members {
		unresolved = unresolved || (m.Expression != "" && g.Epoch > g.AssignmentEpoch)
		for _, name := range m.Topics {
			all[name] = true
		}
	}
	return func(topic string) bool { return unresolved || all[topic] }
}

// isFree reports whether a partition of a member's target assignment may be given to it. Target assignments do not
// overlap, so another member can have the partition only outside its own one. Several members may have the same standby
// task.
func (g *Group) isFree(p Partition) bool {
	if g.Kind == Share || (g.Kind == Streams && p.IsStandby()) {
		return true
	}
	g.once.Do(func() {
		g.misplaced = map[Partition]bool{}
		for _, m := range g.Members {
			for _, list := range [][]Owned{m.Assigned, m.Revoking} {
				for _, o := range list {
					if !contains(m.TargetAssignment, o.Partition) {
						g.misplaced[o.Partition] = true
					}
				}
			}
		}
	})
	return !g.misplaced[p]
}
