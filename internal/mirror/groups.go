package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/mirror/source"
)

const (
	// followEvery is the time between two looks at the source's consumer groups.
	followEvery = 30 * time.Second
	// giveBackAfter is how long a consumer group must work only in the source until it belongs there again (rule M15).
	giveBackAfter = 5 * time.Minute
	// groupsAtOnce is the number of consumer groups in one request to the source.
	groupsAtOnce = 200
)

// groups follows the consumer groups of the shards that this node leads.
type groups struct {
	link     *link
	operator *operator
	// followed holds the source's offsets, and writtenBack those that go there before the cutover.
	followed    barrier[sourceGroup]
	writtenBack barrier[localGroup]

	mu      sync.Mutex
	of      map[string]*groupNotes
	listing failure
}

// groupNotes are the observations about a consumer group. A new coordinator begins without any.
type groupNotes struct {
	// there is the consumer group in the source, as of seenAt.
	there  source.Group
	seenAt time.Time
	// onlyThereSince is the first of the looks in a row that have found members only in the source.
	onlyThereSince time.Time
	// written is the time of the newest commit here that need not be written back, ms.
	written int64
	// shared has the last offset of each partition that both sides have had. A higher one there is newer.
	shared map[source.Key]int64
	// problem is the error of the last look at it, and writeFailure that of the last commit in the source.
	problem      failure
	writeFailure error
	blind        blindStart
	arrival
}

// saw takes the result of a look at the source. The lock is held.
func (g *groups) saw(id string, n *groupNotes, there look) {
	n.problem.set(there.Err)
	if there.Err != nil {
		return
	}
	known := n.blind.missed()
	n.there, n.seenAt = *there.Group, time.Now()
	n.blind.compare(there.Offsets)
	missed := n.blind.missed()
	if missed != known && missed != "" { // the write-back will replace them
		g.link.log.Warn("consumer group has begun without the source's offsets", "consumer_group", id,
			"offsets", missed)
	}
}

func newGroups(l *link, o *operator) *groups {
	return &groups{
		link: l, operator: o, of: map[string]*groupNotes{},
		followed:    barrier[sourceGroup]{link: l, direction: fromSource{l}},
		writtenBack: barrier[localGroup]{link: l, direction: toSource{l}},
	}
}

// notes calls f with the notes about a consumer group, under the lock.
func (g *groups) notes(id string, f func(*groupNotes)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.of[id]
	if n == nil {
		// An older commit was written back by the coordinator before, and the source may have moved on since.
		n = &groupNotes{written: g.link.opt.Wall().Add(-giveBackAfter).UnixMilli(), shared: map[source.Key]int64{}}
		g.of[id] = n
	}
	f(n)
}

// coordinator returns the coordinator of a consumer group if it serves on this node, else nil.
func (o *Options) coordinator(img *metadata.Image, id string) *group.Coordinator {
	if len(img.Coordinators) == 0 {
		return nil
	}
	c := o.Coordinators.Get(img.Coordinators[metadata.ShardOf(id, int32(len(img.Coordinators)))].RaftGroup)
	if c == nil || !c.Ready() {
		return nil
	}
	return c
}

// local is a consumer group of this node that has offsets of the mirror's topics. It has only these.
type local struct {
	id string
	c  *group.Coordinator
	group.Position
	// stranger: it was used here, but has no offset of these topics. Then Here is false, so it gets the source's.
	stranger bool
}

// topics returns the topics of its offsets.
func (p *local) topics() []string {
	topics := []string{}
	for i := range p.Offsets {
		topics = append(topics, p.Offsets[i].Topic)
	}
	return slices.Compact(topics)
}

// position returns a consumer group with its offsets of the mirror's topics. ok is false if this node does not
// coordinate it.
func (g *groups) position(img *metadata.Image, id string) (p local, ok bool) {
	p = local{id: id, c: g.link.opt.coordinator(img, id)}
	if p.c == nil {
		return p, false
	}
	p.Position, ok = p.c.Position(id)
	p.Offsets = slices.DeleteFunc(p.Offsets, func(o group.PartitionOffset) bool {
		return g.mirroringOf(img, o.Topic) == nil
	})
	if p.Here && p.Members == 0 && len(p.Offsets) == 0 {
		p.Here, p.stranger = false, true
	}
	return p, ok
}

// mirroringOf returns the Mirroring of a topic of this mirror; nil for other topics.
func (g *groups) mirroringOf(img *metadata.Image, topic string) *metadata.Mirroring {
	if t := img.Topic(topic); t != nil && t.Mirroring != nil && t.Mirroring.Mirror == g.link.name {
		return t.Mirroring
	}
	return nil
}

// stored returns the consumer groups of this node that the mirror selects and that have offsets of its topics.
func (g *groups) stored(img *metadata.Image) (all []local) {
	mirror := g.link.settings()
	for _, c := range g.link.opt.Coordinators.All() {
		if !c.Ready() {
			continue
		}
		for _, id := range c.Stored() {
			if !mirror.SelectsGroup(id) {
				continue
			}
			if p, ok := g.position(img, id); ok && len(p.Offsets) > 0 {
				all = append(all, p)
			}
		}
	}
	return all
}

func (g *groups) run(ctx context.Context) {
	var followed time.Time
	for range task.Every(ctx, writeBackEvery) {
		img := g.link.opt.Metadata.Image()
		g.writeBack(ctx, img)
		if time.Since(followed) >= followEvery {
			g.keepAlive(ctx, img)
			if g.followAll(ctx) {
				followed = time.Now()
			}
		}
		g.storeFollowed(ctx)
	}
}

// keepAlive stores followed offsets again before they expire here (rule M16).
func (g *groups) keepAlive(ctx context.Context, img *metadata.Image) {
	opt, seen := g.link.opt, time.Now()
	before := opt.Wall().Add(-min(opt.OffsetsRetention/4, 24*time.Hour)).UnixMilli()
	for _, p := range g.stored(img) {
		old := slices.DeleteFunc(slices.Clone(p.Offsets), func(o group.PartitionOffset) bool {
			return o.CommitMs > before || !g.mirroringOf(img, o.Topic).Live()
		})
		if !p.Here && len(old) > 0 {
			g.store(ctx, p, old, false, seen)
		}
	}
}

// store proposes followed offsets that the source has had at the time seen, unless an arrival has stored newer ones.
func (g *groups) store(ctx context.Context, p local, offsets []group.PartitionOffset, giveBack bool, seen time.Time) {
	var a *arrival
	g.notes(p.id, func(n *groupNotes) { a = &n.arrival })
	a.looking.Lock()
	defer a.looking.Unlock()
	if a.lookedAt.After(seen.Add(-arrivalPause)) {
		return
	}
	err := p.c.Follow(ctx, p.id, offsets, giveBack || p.stranger)
	if err != nil && !errors.Is(err, group.ErrGroupIsLocal) {
		g.notes(p.id, func(n *groupNotes) { n.problem.set(err) })
	}
}

// followAll looks at all consumer groups of the source. It returns false if the next look should come soon.
func (g *groups) followAll(ctx context.Context) bool {
	l, img := g.link, g.link.opt.Metadata.Image()
	mirror := l.settings()
	if len(mirror.Groups) == 0 || !slices.ContainsFunc(img.MirroredTopics(l.name), followsOffsets) {
		g.followed.hold(ctx, img, nil)
		return false
	}
	ids, err := g.list(ctx, mirror)
	g.mu.Lock()
	l.note(&g.listing, "the source does not list its consumer groups", err)
	g.mu.Unlock()
	if len(ids) == 0 && err != nil {
		return true
	}
	for _, p := range g.stored(img) { // those that the source has deleted lose their offsets
		ids[p.id] = true
	}
	img = l.opt.Metadata.Image()
	maps.DeleteFunc(ids, func(id string, _ bool) bool { return l.opt.coordinator(img, id) == nil })
	g.forgetOthers(ids)
	var due []sourceGroup
	for some := range slices.Chunk(slices.Sorted(maps.Keys(ids)), groupsAtOnce) {
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		seen := time.Now()
		there := g.look(asking, some)
		cancel()
		for _, id := range some {
			if s, differs := g.follow(id, there[id], seen); differs {
				due = append(due, s)
			}
		}
	}
	g.followed.hold(ctx, img, due)
	return !slices.ContainsFunc(img.Coordinators, func(p *metadata.Partition) bool {
		return l.opt.Leaders.Get(p.RaftGroup).Node == 0
	})
}

// followsOffsets reports whether the source's offsets of a topic still have a meaning here.
func followsOffsets(t *metadata.Topic) bool { return t.Mirroring.State != metadata.FailedOver }

// list returns the source's consumer groups that the mirror selects. It creates the coordinators for the first one.
func (g *groups) list(ctx context.Context, mirror *metadata.Mirror) (map[string]bool, error) {
	opt := g.link.opt
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	types, err := g.link.src.Groups(ctx)
	ids := map[string]bool{}
	for id, typ := range types {
		if mirror.SelectsGroup(id) && typ != "share" {
			ids[id] = true
		}
	}
	if img := opt.Metadata.Image(); len(ids) > 0 && len(img.Coordinators) == 0 {
		create := &metadata.CreateCoordinators{ReplicationFactor: opt.Replication, Avoid: opt.Absent(img)}
		_, err = opt.Submit(ctx, create)
	}
	return ids, err
}

// forgetOthers drops the notes about consumer groups that are gone, or have another coordinator.
func (g *groups) forgetOthers(ids map[string]bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.of, func(id string, n *groupNotes) bool {
		return !ids[id] && !n.recent() && (n.blind.at.IsZero() || time.Since(n.blind.at) > blindAlarmFor)
	})
}

// sourceGroup is a consumer group as the source has had it at the time seen.
type sourceGroup struct {
	id       string
	there    look
	seen     time.Time
	giveBack bool
}

// follow takes a look at a consumer group. It reports whether the group belongs to the source (rule M15), and has other
// offsets there.
func (g *groups) follow(id string, there look, seen time.Time) (_ sourceGroup, differs bool) {
	img := g.link.opt.Metadata.Image()
	p, ok := g.position(img, id)
	if !ok {
		return sourceGroup{}, false
	}
	giveBack := false
	g.notes(id, func(n *groupNotes) {
		g.saw(id, n, there)
		if there.Err != nil {
			return
		}
		switch {
		case there.Members == 0 || p.Members > 0:
			n.onlyThereSince = time.Time{}
		case n.onlyThereSince.IsZero():
			n.onlyThereSince = seen
		default:
			giveBack = p.Here && !g.usedHere(p) && seen.Sub(n.onlyThereSince) >= giveBackAfter
		}
	})
	if there.Err != nil || p.Here && !giveBack {
		return sourceGroup{}, false
	}
	g.noteFollowed(img, id)
	ends := map[source.Key]int64{} // as they will be when the copy has caught up
	for key, o := range there.Offsets {
		ends[key] = o.Offset
		if c := g.mirroringOf(img, key.Topic); c != nil && key.Partition >= 0 && int(key.Partition) < len(c.Ends) {
			ends[key] = c.Ends[key.Partition]
		}
	}
	return sourceGroup{id, there, seen, giveBack}, giveBack || len(g.changes(img, p, there, ends)) > 0
}

func (g *groups) usedHere(p local) bool {
	return p.Members > 0 || newestCommit(p.Offsets) > g.link.opt.Wall().Add(-giveBackAfter).UnixMilli()
}

// storeFollowed stores the newest offsets of the source whose output is here (rule M35).
func (g *groups) storeFollowed(ctx context.Context) {
	due := g.followed.release(ctx)
	if len(due) == 0 {
		return
	}
	ends := g.operator.ends(ctx, g.link.name)
	for _, s := range due {
		img := g.link.opt.Metadata.Image()
		p, ok := g.position(img, s.id)
		giveBack := s.giveBack && !g.usedHere(p)
		if !ok || p.Here && !giveBack {
			continue
		}
		if changes := g.changes(img, p, s.there, ends); len(changes) > 0 || giveBack {
			g.store(ctx, p, changes, giveBack, s.seen)
		}
		g.noteFollowed(img, s.id)
	}
}

func newestCommit(offsets []group.PartitionOffset) (ms int64) {
	for i := range offsets {
		ms = max(ms, offsets[i].CommitMs)
	}
	return ms
}

// changes returns the offsets that differ between both sides. None is beyond the mirrored partition (rule M16), whose
// ends are in ends.
func (g *groups) changes(
	img *metadata.Image, p local, there look, ends map[source.Key]int64,
) (all []group.PartitionOffset) {
	follows := func(topic string) bool {
		c := g.mirroringOf(img, topic)
		same := c != nil && there.others[topic] == nil && c.Stopped.Reason != deleted && c.Stopped.Reason != replaced
		return same && c.State != metadata.FailedOver && !c.RefusesCommits()
	}
	here := map[source.Key]group.Offset{}
	for _, o := range p.Offsets {
		key := source.Key{Topic: o.Topic, Partition: o.Partition}
		here[key] = o.Offset
		if _, ok := there.Offsets[key]; !ok && follows(o.Topic) && g.mirroringOf(img, o.Topic).Live() && !p.Here {
			o.Offset.Offset = -1
			all = append(all, o)
		}
	}
	for key, c := range there.Offsets {
		end, known := ends[key]
		if !known || !follows(key.Topic) {
			continue
		}
		o := group.Offset{Offset: c.Offset, LeaderEpoch: c.Epoch, Metadata: c.Metadata}
		if o.Offset > end {
			o.Offset, o.LeaderEpoch = end, -1
		}
		old, ok := here[key]
		old.CommitMs = 0
		if !ok || old != o {
			all = append(all, group.PartitionOffset{Topic: key.Topic, Partition: key.Partition, Offset: o})
		}
	}
	return all
}

// report describes the consumer groups of this node, and the problem of their list if there is one.
func (g *groups) report(img *metadata.Image) (all []api.MirrorGroup, problem error) {
	seen := map[string]bool{}
	add := func(p local) {
		row := api.MirrorGroup{Group: p.id, Here: p.Here, MembersHere: p.Members, Topics: p.topics()}
		writesBack := slices.ContainsFunc(row.Topics, func(topic string) bool {
			return g.mirroringOf(img, topic).Live()
		})
		g.notes(p.id, func(n *groupNotes) {
			row.MembersThere, row.Problem = n.there.Members, g.problem(img, n, writesBack)
			if n.recent() {
				row.Waiting = n.reason
			}
			copied := only(n.there.Topics, func(topic string) bool { return g.mirroringOf(img, topic) != nil })
			row.Topics = orEmpty(slices.Compact(slices.Sorted(slices.Values(append(row.Topics, copied...)))))
		})
		all, seen[p.id] = append(all, row), true
	}
	for _, p := range g.stored(img) {
		add(p)
	}
	g.mu.Lock()
	problem = g.listing.err
	var further []string // they have no offsets here
	for id, n := range g.of {
		waits := n.recent() && n.reason != ""
		troubled := forbidden(n.problem.err) || !n.blind.at.IsZero() || g.leftBehind(img, n) != ""
		if (waits || troubled) && !seen[id] {
			further = append(further, id)
		}
	}
	g.mu.Unlock()
	for _, id := range only(further, g.link.settings().SelectsGroup) {
		if p, ok := g.position(img, id); ok {
			add(p)
		}
	}
	return all, problem
}
