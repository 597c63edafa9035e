package nextgen

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Op is the purpose of a Request.
type Op byte

// Ops.
const (
	Heartbeat Op = iota // a member shows that it is alive
	Join                // the first heartbeat of a member, the first one after it was fenced, or JoinGroup
	Leave               // the member leaves, or is removed
	Pause               // a static member leaves, and its partitions wait for it
	Verify              // Heartbeat or SyncGroup of a classic member: it changes nothing
)

// MaxBytes bounds the members of a group without their partitions, so that the whole group fits into an entry.
const MaxBytes = 48 << 20

// Request is a request of a member. Its empty and nil fields mean "as before".
type Request struct {
	Op       Op
	Member   string
	Epoch    int32
	Instance string
	Rack     string
	Client   Client
	// RebalanceMs is negative for "as before".
	RebalanceMs          int32
	Topics               []string // in order
	Expression, Assignor *string
	// Owned are the partitions that the member has, in order. With nil it has all that it was given.
	Owned []Partition
	// Classic is not nil for JoinGroup.
	Classic *Classic
	// Streams is not nil for StreamsGroupHeartbeat.
	Streams *StreamsRequest
	// Replaces is the id of a static member whose process is gone or sends this Join, which takes over its instance.
	Replaces string
	// MaxSize is the most members that the group may have after this Join. 0 means no limit.
	MaxSize int
}

// owns reports whether the member may still read a partition that it was given.
func (r *Request) owns(o Owned) bool {
	return (r.Op != Join && r.Owned == nil) || contains(r.Owned, o.Partition)
}

// Answer is the result of a Request.
type Answer struct {
	Err *kerr.Error
	// Member is the member after the request; nil if it is gone.
	Member *Member
	// Assign is true if the answer must contain the member's partitions.
	Assign bool
	// NewEpoch is true for the first request of a Change that needs a new group epoch, and for those after it.
	NewEpoch bool
	// Expected is the group's topology if a member is refused because it has another one.
	Expected *Topology
}

// draft collects the effects of requests on a group.
type draft struct {
	g *Group
	// changed has the members that differ from those of g; nil for one that is removed.
	changed map[string]*Member
	// newEpoch is true if the group needs a new target assignment.
	newEpoch bool
	bytes    int // of all members; 0: not counted yet
	// topology and shutdown are those of a Streams group after the requests.
	topology *Topology
	shutdown string
}

func draftOf(g *Group) draft { return draft{g: g, topology: g.Topology, shutdown: g.Shutdown} }

// Quick answers a request without a Change. ok is false if the request needs one, or must wait for the Change that is
// on its way. That may be nil.
func Quick(g *Group, onItsWay *Change, r *Request) (a Answer, ok bool) {
	if r.Op != Heartbeat && r.Op != Verify {
		return a, false
	}
	if onItsWay != nil && onItsWay.Touches(r.Member) { // rule C3
		return a, false
	}
	d := draftOf(g)
	a = d.handle(r)
	unlisted := func(o Owned) bool { return !contains(r.Owned, o.Partition) }
	if a.Assign && g.Kind != Share && slices.ContainsFunc(a.Member.Assigned, unlisted) { // rule C4
		return a, false
	}
	return a, len(d.changed) == 0 && d.shutdown == g.Shutdown
}

// Next returns the Change for requests, and the answers that are valid once it is applied.
func Next(g *Group, requests []*Request, nowMs int64) (*Change, []Answer) {
	d := draftOf(g)
	answers := make([]Answer, len(requests))
	for i, r := range requests {
		answers[i] = d.handle(r)
		answers[i].NewEpoch = d.newEpoch
	}
	c := d.change()
	if d.newEpoch {
		c.Epoch++
	}
	switch {
	case len(merge(g.Members, c)) > 0:
		c.EmptySinceMs = 0
	case len(g.Members) > 0 || d.newEpoch:
		c.AssignmentEpoch, c.Matches, c.EmptySinceMs = c.Epoch, 0, nowMs
		c.HasTopics, c.Topics, c.Unready = true, nil, false
	}
	if g.Version == 0 { // it is not stored yet
		c.Put, c.Removed = merge(g.Members, c), nil
		if !c.HasTopics {
			c.HasTopics, c.Topics = true, g.Topics
		}
	}
	return c, answers
}

func (d *draft) change() *Change {
	c := &Change{Head: d.g.Head, Base: d.g.Version}
	c.Shutdown = d.shutdown
	if d.topology != d.g.Topology || c.Base == 0 {
		c.Topology = d.topology
	}
	if d.changesEndpoint() {
		c.EndpointEpoch++
	}
	for _, id := range slices.Sorted(maps.Keys(d.changed)) {
		if m := d.changed[id]; m != nil {
			c.Put = append(c.Put, m)
		} else {
			c.Removed = append(c.Removed, id)
		}
	}
	return c
}

func (d *draft) member(id string) *Member {
	if m, ok := d.changed[id]; ok {
		return m
	}
	return d.g.Member(id)
}

// all iterates over the members, in no order.
func (d *draft) all(yield func(*Member) bool) {
	for _, m := range d.g.Members {
		if _, changed := d.changed[m.ID]; !changed && !yield(m) {
			return
		}
	}
	for _, m := range d.changed {
		if m != nil && !yield(m) {
			return
		}
	}
}

// static returns the member with an instance id, or nil.
func (d *draft) static(instance string) *Member {
	if instance == "" {
		return nil
	}
	for m := range d.all {
		if m.Instance == instance {
			return m
		}
	}
	return nil
}

func (d *draft) set(id string, m *Member) {
	if d.changed == nil {
		d.changed = map[string]*Member{}
	}
	d.changed[id] = m
}

func (d *draft) handle(r *Request) Answer {
	if d.g.Kind == Streams {
		return d.handleStreams(r)
	}
	return d.handleMember(r)
}

func (d *draft) handleMember(r *Request) Answer {
	if r.Op == Join {
		return d.join(r)
	}
	old, err := d.identify(r)
	if err != nil {
		return Answer{Err: err}
	}
	switch {
	case r.Op == Leave:
		d.set(old.ID, nil)
		d.newEpoch = true
		return Answer{}
	case (old.Classic != nil) != (r.Op == Verify): // it uses the other protocol
		return Answer{Err: kerr.UnknownMemberID}
	case r.Op == Pause && old.Instance == "": // franz-go does not repeat the instance id of a static one
		return Answer{Err: kerr.InvalidRequest}
	case r.Op == Pause:
		m := *old
		m.Away, m.Revoking = true, nil
		d.set(m.ID, &m)
		return Answer{Member: &m}
	case r.Op == Verify && r.Epoch != old.Epoch:
		return Answer{Err: kerr.IllegalGeneration}
	case r.Op == Verify:
		return Answer{Member: old}
	case !r.knowsEpoch(old):
		return Answer{Err: kerr.FencedMemberEpoch}
	}
	return d.update(old, r)
}

// identify returns the member that a request names. An operator names a static one only by its instance.
func (d *draft) identify(r *Request) (*Member, *kerr.Error) {
	m := d.member(r.Member)
	if m != nil && (r.Instance == "" || r.Instance == m.Instance) {
		return m, nil
	}
	switch m = d.static(r.Instance); {
	case m == nil:
		return nil, kerr.UnknownMemberID
	case r.Op == Leave && r.Member == "":
		return m, nil
	}
	return nil, kerr.FencedInstanceID
}

// knowsEpoch reports whether a heartbeat has the member's epoch, or has only missed the answer with it (rule C8).
func (r *Request) knowsEpoch(m *Member) bool {
	if m.Away || (r.Epoch != m.Epoch && r.Epoch != m.Previous) {
		return false
	}
	unassigned := func(p Partition) bool {
		_, ok := find(m.Assigned, p)
		if !ok && m.Streams != nil && p.IsStandby() { // the missed answer may have made it active
			_, ok = find(m.Assigned, p.active())
		}
		return !ok
	}
	return r.Epoch == m.Epoch || !slices.ContainsFunc(r.Owned, unassigned)
}

// join adds a member, or lets one begin again. A static member goes on with the partitions of its instance.
func (d *draft) join(r *Request) Answer {
	old, before := d.member(r.Member), d.static(r.Instance)
	if before != nil && before != old {
		// The classic protocol always lets the newer instance win.
		gone := before.Away || before.ID == r.Replaces || before.Classic != nil || r.Classic != nil
		switch {
		case old != nil || (r.Classic != nil && !r.Classic.New):
			return Answer{Err: kerr.FencedInstanceID}
		case !gone:
			return Answer{Err: kerr.UnreleasedInstanceID}
		}
		old = before
	}
	if r.Classic != nil && !d.hasCommonProtocol(r.Classic, old) {
		return Answer{Err: kerr.InconsistentGroupProtocol}
	}
	return d.update(old, r)
}

// update stores the wishes of a request, and moves its member towards the target assignment. old is nil for a new
// member.
func (d *draft) update(old *Member, r *Request) Answer {
	var m Member
	if old != nil {
		m = *old
	}
	m.take(r)
	otherWishes := old == nil || !m.sameWishes(old)
	if old == nil && d.isFull(r.MaxSize) {
		return Answer{Err: kerr.GroupMaxSizeReached}
	}
	if (otherWishes || r.Op == Join || m.Streams != old.Streams) && !d.fits(old, &m) {
		return Answer{Err: kerr.GroupMaxSizeReached}
	}
	if otherWishes {
		d.newEpoch = true
		if old != nil && m.Streams == nil {
			m.TargetAssignment = stillWanted(m.TargetAssignment, d.g.Topics, &old.Subscription, &m.Subscription)
		}
	}
	if r.Op == Join && old != nil && m.Streams != nil {
		d.resume(old, &m)
	}
	if r.Op == Join || r.Epoch == m.Epoch { // else it first gets the answer that it has missed (rule C8)
		d.reconcile(old, &m, r)
	}
	switch {
	case old != nil && old.ID != m.ID:
		d.set(old.ID, nil)
	case old != nil && m.equal(old):
		return Answer{Member: old, Assign: r.asksForAssignment(old)}
	}
	stored := m // only a changed member leaves the stack
	d.set(m.ID, &stored)
	return Answer{Member: &stored, Assign: r.asksForAssignment(&m) || !slices.Equal(m.Assigned, old.Assigned)}
}

// take stores the fields of a request that are not "as before". A join has no such fields.
func (m *Member) take(r *Request) {
	m.ID, m.Client = r.Member, r.Client
	if r.Op == Join {
		m.Instance, m.Rack, m.Subscription = r.Instance, "", Subscription{}
		m.Classic, m.Away = r.Classic, false
	}
	if r.Rack != "" {
		m.Rack = r.Rack
	}
	if r.RebalanceMs >= 0 {
		m.RebalanceMs = r.RebalanceMs
	}
	if r.Topics != nil {
		m.Topics = r.Topics
	}
	if r.Expression != nil {
		m.Expression = *r.Expression
	}
	if r.Assignor != nil {
		m.Assignor = *r.Assignor
	}
	if r.Streams != nil {
		m.Streams = m.Streams.after(r)
	}
}

// sameWishes reports whether a target assignment for one member is right for the other one.
func (m *Member) sameWishes(o *Member) bool {
	samePermissions := m.Client.User == o.Client.User && m.Client.Host == o.Client.Host
	same := m.Instance == o.Instance && m.Streams.samePlace(o.Streams)
	return same && m.Subscription.equal(&o.Subscription) && (m.Expression == "" || samePermissions)
}

// asksForAssignment reports whether the member may not know its partitions. After a failed heartbeat, clients send
// their subscription again.
func (r *Request) asksForAssignment(m *Member) bool {
	if r.Op == Join || r.Epoch != m.Epoch || r.Topics != nil || r.Expression != nil {
		return true
	}
	return r.Owned != nil && !slices.EqualFunc(m.Assigned, r.Owned, func(o Owned, p Partition) bool {
		return o.Partition == p
	})
}

// isFull reports whether the group has maxSize members or more. 0 means no limit.
func (d *draft) isFull(maxSize int) bool {
	if maxSize == 0 || len(d.g.Members)+len(d.changed) < maxSize {
		return false
	}
	return len(slices.Collect(d.all)) >= maxSize
}

// fits reports whether the group stays below MaxBytes if m takes the place of old, and counts it then.
func (d *draft) fits(old, m *Member) bool {
	if d.bytes == 0 {
		for o := range d.all {
			d.bytes += o.bytes()
		}
	}
	more := m.bytes()
	if old != nil {
		more -= old.bytes()
	}
	if more > 0 && d.bytes+more > MaxBytes {
		return false
	}
	d.bytes += more
	return true
}

// stillWanted returns the partitions of a target assignment that are surely still subscribed after the subscription has
// changed.
func stillWanted(target []Partition, topics []Topic, was, now *Subscription) []Partition {
	wanted := map[TopicID]bool{}
	for _, t := range topics {
		_, named := slices.BinarySearch(now.Topics, t.Name)
		_, wasNamed := slices.BinarySearch(was.Topics, t.Name)
		wanted[t.ID] = named || (!wasNamed && now.Expression == was.Expression)
	}
	return slices.DeleteFunc(slices.Clone(target), func(p Partition) bool { return !wanted[p.Topic] })
}

// reconcile takes the steps towards the target assignment that are possible for a member now. m takes the place of
// old, which may be nil.
func (d *draft) reconcile(old, m *Member, r *Request) {
	g := d.g
	if g.reached(m) || slices.ContainsFunc(m.Revoking, r.owns) {
		return
	}
	var kept, lost []Owned
	for _, o := range m.Assigned {
		if m.keeps(o.Partition) {
			kept = append(kept, o)
		} else {
			lost = append(lost, o)
		}
	}
	m.Assigned, m.Revoking = kept, nil
	if g.Kind != Share && slices.ContainsFunc(lost, r.owns) {
		m.Revoking = lost
		if g.Kind == Streams {
			m.demote()
		}
		return
	}
	taken := d.inProcess(old, m)
	for _, p := range m.TargetAssignment {
		if _, has := find(kept, p); !has && g.isFree(p) && !taken[p] {
			m.Assigned = append(m.Assigned, Owned{p, g.AssignmentEpoch})
		}
	}
	slices.SortFunc(m.Assigned, compareOwned)
	if g.Kind == Streams {
		m.promote(r)
	}
	if m.Epoch != g.AssignmentEpoch {
		m.Previous, m.Epoch = m.Epoch, g.AssignmentEpoch
	}
}
