// Package groups moves consumer groups between the source of a mirror and this cluster. Their offsets follow the side
// on which they work, but wait at a Barrier for the records that were written before them. Members that join here wait
// until their group has left the source. Package mirror has the rules, such as M15.
package groups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/mirror/survey"
)

const (
	// followEvery is the time between two looks at the source's consumer groups.
	followEvery = 30 * time.Second
	// giveBackAfter is how long a consumer group must work only in the source until it belongs there again (rule M15).
	giveBackAfter = 5 * time.Minute
)

// Tracker follows the consumer groups of the shards that this node leads.
type Tracker struct {
	link     *link.Link
	follower *survey.Follower
	// followed holds the source's offsets, and writtenBack those that go there before the cutover.
	followed    Barrier[sourceGroup]
	writtenBack Barrier[localReading]

	mu      sync.Mutex
	of      map[string]*groupNotes
	listing link.Failure
}

// groupNotes are the observations about a consumer group. A new coordinator begins without any. Kafka does not
// say who has committed an offset, so a new one cannot tell a reset in the source from its predecessor's commit.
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
	problem      link.Failure
	writeFailure error
	blind        blindStart
	arrival
}

// saw takes the result of a look at the source. The lock is held.
func (g *Tracker) saw(id string, n *groupNotes, there remoteGroup) {
	n.problem.Record(there.Err)
	if there.Err != nil {
		return
	}
	known := n.blind.missed()
	n.there, n.seenAt = *there.Group, time.Now()
	n.blind.compare(there.Offsets)
	missed := n.blind.missed()
	if missed != known && missed != "" { // the write-back will replace them
		g.link.Log.Warn("consumer group has begun without the source's offsets", "consumer_group", id,
			"offsets", missed)
	}
}

// New returns a Tracker that follows nothing before Run.
func New(l *link.Link, f *survey.Follower) *Tracker {
	return &Tracker{
		link: l, follower: f, of: map[string]*groupNotes{},
		followed:    Barrier[sourceGroup]{link: l, direction: fromSource{l}},
		writtenBack: Barrier[localReading]{link: l, direction: toSource{l}},
	}
}

// notes calls f with the notes about a consumer group, under the lock.
func (g *Tracker) notes(id string, f func(*groupNotes)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.of[id]
	if n == nil {
		// An older commit was written back by the coordinator before, and the source may have moved on since.
		n = &groupNotes{written: g.link.Opt.Wall().Add(-giveBackAfter).UnixMilli(), shared: map[source.Key]int64{}}
		n.looking = make(chan struct{}, 1)
		g.of[id] = n
	}
	f(n)
}

// Local is a consumer group of this node that has offsets of the mirror's topics. It has only these.
type Local struct {
	id string
	c  *group.Coordinator
	group.Position
	// usedForOtherTopics: it was used here, but has no offset of these topics. Then Here is false, so it gets the
	// source's.
	usedForOtherTopics bool
}

// topics returns the topics of its offsets.
func (p *Local) topics() []string {
	topics := []string{}
	for i := range p.Offsets {
		topics = append(topics, p.Offsets[i].Topic)
	}
	return slices.Compact(topics)
}

// Position returns a consumer group with its offsets of the mirror's topics. ok is false if this node does not
// coordinate it.
func (g *Tracker) Position(img *metadata.Image, id string) (p Local, ok bool) {
	p = Local{id: id, c: g.link.Opt.Coordinator(img, id)}
	if p.c == nil {
		return p, false
	}
	p.Position, ok = p.c.Position(id)
	p.Offsets = slices.DeleteFunc(p.Offsets, func(o group.PartitionOffset) bool {
		return g.link.MirroringOf(img, o.Topic) == nil
	})
	if p.Here && p.Members == 0 && len(p.Offsets) == 0 {
		p.Here, p.usedForOtherTopics = false, true
	}
	return p, ok
}

// stored returns the consumer groups of this node that the mirror selects and that have offsets of its topics.
func (g *Tracker) stored(img *metadata.Image) (all []Local) {
	mirror := g.link.Settings()
	for _, c := range g.link.Opt.Coordinators.All() {
		if !c.Ready() {
			continue
		}
		for _, id := range c.Stored() {
			if !mirror.SelectsGroup(id) {
				continue
			}
			if p, ok := g.Position(img, id); ok && len(p.Offsets) > 0 {
				all = append(all, p)
			}
		}
	}
	return all
}

// Run copies offsets in both directions until ctx ends.
func (g *Tracker) Run(ctx context.Context) {
	var followed time.Time
	for range task.Every(ctx, WriteBackEvery) {
		img := g.link.Opt.Metadata.Image()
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
func (g *Tracker) keepAlive(ctx context.Context, img *metadata.Image) {
	opt, seen := g.link.Opt, time.Now()
	retention := opt.Metadata.Image().ClusterSettings().OffsetsRetention
	before := opt.Wall().Add(-min(retention/4, 24*time.Hour)).UnixMilli()
	for _, p := range g.stored(img) {
		old := slices.DeleteFunc(slices.Clone(p.Offsets), func(o group.PartitionOffset) bool {
			return o.CommitMs > before || !g.link.MirroringOf(img, o.Topic).Live()
		})
		if !p.Here && len(old) > 0 {
			g.store(ctx, p, old, false, seen)
		}
	}
}

// store proposes followed offsets that the source has had at the time seen, unless an arrival has stored newer ones.
func (g *Tracker) store(ctx context.Context, p Local, offsets []group.PartitionOffset, giveBack bool, seen time.Time) {
	var a *arrival
	g.notes(p.id, func(n *groupNotes) { a = &n.arrival })
	a.looking <- struct{}{}
	defer func() { <-a.looking }()
	if a.lookedAt.After(seen.Add(-ArrivalPause)) {
		return
	}
	err := p.c.Follow(ctx, p.id, offsets, giveBack || p.usedForOtherTopics)
	if err != nil && !errors.Is(err, group.ErrGroupIsLocal) {
		g.notes(p.id, func(n *groupNotes) { n.problem.Record(err) })
	}
}

// followAll looks at all consumer groups of the source. It returns false if the next look should come soon.
func (g *Tracker) followAll(ctx context.Context) bool {
	l, img := g.link, g.link.Opt.Metadata.Image()
	mirror := l.Settings()
	if len(mirror.Groups) == 0 || !slices.ContainsFunc(img.MirroredTopics(l.Name), followsOffsets) {
		g.followed.Hold(ctx, img, nil)
		return false
	}
	ids, err := g.list(ctx, mirror)
	g.mu.Lock()
	previous := g.listing.Record(err)
	g.mu.Unlock()
	l.LogAttempt("the source does not list its consumer groups", previous, err)
	if len(ids) == 0 && err != nil {
		return true
	}
	for _, p := range g.stored(img) { // those that the source has deleted lose their offsets
		ids[p.id] = true
	}
	img = l.Opt.Metadata.Image()
	maps.DeleteFunc(ids, func(id string, _ bool) bool { return l.Opt.Coordinator(img, id) == nil })
	g.forgetOthers(ids)
	var due []sourceGroup
	for some := range slices.Chunk(slices.Sorted(maps.Keys(ids)), source.GroupsAtOnce) {
		asking, cancel := context.WithTimeout(ctx, link.AskTimeout)
		seen := time.Now()
		there := g.look(asking, some)
		cancel()
		for _, id := range some {
			if s, differs := g.follow(id, there[id], seen); differs {
				due = append(due, s)
			}
		}
	}
	g.followed.Hold(ctx, img, due)
	return !slices.ContainsFunc(img.Coordinators, func(p *metadata.Partition) bool {
		return l.Opt.Leaders.Get(p.RaftGroup).Node == 0
	})
}

// followsOffsets reports whether the source's offsets of a topic still have a meaning here.
func followsOffsets(t *metadata.Topic) bool { return t.Mirroring.State != metadata.FailedOver }

// list returns the source's consumer groups that the mirror selects. It creates the coordinators for the first one.
func (g *Tracker) list(ctx context.Context, mirror *metadata.Mirror) (map[string]bool, error) {
	opt := g.link.Opt
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	types, err := g.link.Src.Groups(ctx)
	ids := map[string]bool{}
	for id, typ := range types {
		if mirror.SelectsGroup(id) && typ != "share" {
			ids[id] = true
		}
	}
	if img := opt.Metadata.Image(); len(ids) > 0 && len(img.Coordinators) == 0 {
		create := &metadata.CreateCoordinators{
			ReplicationFactor: availability.InternalFactor(img.DefaultFactor()), Avoid: opt.Avoided(img),
		}
		_, failed := opt.Submit(ctx, create)
		err = cmp.Or(failed, err)
	}
	return ids, err
}

// forgetOthers drops the notes about consumer groups that are gone, or have another coordinator.
func (g *Tracker) forgetOthers(ids map[string]bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.of, func(id string, n *groupNotes) bool {
		return !ids[id] && !n.recent() && (n.blind.at.IsZero() || time.Since(n.blind.at) > blindAlarmFor)
	})
}

// sourceGroup is a consumer group as the source has had it at the time seen.
type sourceGroup struct {
	id       string
	there    remoteGroup
	seen     time.Time
	giveBack bool
}

// follow takes a look at a consumer group. It reports whether the group belongs to the source (rule M15), and has other
// offsets there.
func (g *Tracker) follow(id string, there remoteGroup, seen time.Time) (_ sourceGroup, differs bool) {
	img := g.link.Opt.Metadata.Image()
	p, ok := g.Position(img, id)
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
	if there.Err != nil || (p.Here && !giveBack) {
		return sourceGroup{}, false
	}
	g.noteFollowed(img, id)
	ends := map[source.Key]int64{} // as they will be when the copy has caught up
	for key, o := range there.Offsets {
		ends[key] = o.Offset
		if c := g.link.MirroringOf(img, key.Topic); c != nil && key.Partition >= 0 && int(key.Partition) < len(c.Ends) {
			ends[key] = c.Ends[key.Partition]
		}
	}
	return sourceGroup{id, there, seen, giveBack}, giveBack || len(g.changes(img, p, there, ends)) > 0
}

func (g *Tracker) usedHere(p Local) bool {
	return p.Members > 0 || newestCommit(p.Offsets) > g.link.Opt.Wall().Add(-giveBackAfter).UnixMilli()
}

// storeFollowed stores the newest offsets of the source whose output is here (rule M35).
func (g *Tracker) storeFollowed(ctx context.Context) {
	due := g.followed.Release(ctx)
	if len(due) == 0 {
		return
	}
	ends := g.copiedEnds(ctx)
	for _, s := range due {
		img := g.link.Opt.Metadata.Image()
		p, ok := g.Position(img, s.id)
		giveBack := s.giveBack && !g.usedHere(p)
		if !ok || (p.Here && !giveBack) {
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
func (g *Tracker) changes(
	img *metadata.Image, p Local, there remoteGroup, ends map[source.Key]int64,
) (all []group.PartitionOffset) {
	follows := func(topic string) bool {
		c := g.link.MirroringOf(img, topic)
		same := c != nil && there.others[topic] == nil &&
			c.Stopped.Reason != link.StopDeleted && c.Stopped.Reason != link.StopReplaced
		return same && c.State != metadata.FailedOver && !c.RefusesCommits()
	}
	here := map[source.Key]group.Offset{}
	for _, o := range p.Offsets {
		key := source.Key{Topic: o.Topic, Partition: o.Partition}
		here[key] = o.Offset
		if _, ok := there.Offsets[key]; !ok && follows(o.Topic) && g.link.MirroringOf(img, o.Topic).Live() && !p.Here {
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

// remoteGroup is a consumer group of the source. It lacks the offsets of the topics in others, which is a result of
// Identify.
type remoteGroup struct {
	*source.Group
	others map[string]error
}

// look asks the source about consumer groups. It asks about their topics afterwards: so the offsets that remain, and
// those that are missing, belong to the topics that were copied.
func (g *Tracker) look(ctx context.Context, ids []string) map[string]remoteGroup {
	there, img := g.link.Src.Describe(ctx, ids), g.link.Opt.Metadata.Image()
	var names []string
	for id, group := range there {
		if group.Err != nil {
			continue
		}
		names = append(names, group.OffsetTopics()...)
		p, _ := g.Position(img, id) // without a coordinator it has no offsets
		names = append(names, p.topics()...)
	}
	others, _, err := g.link.Identify(ctx, names)
	all := make(map[string]remoteGroup, len(there))
	for id, group := range there {
		group.Err = cmp.Or(group.Err, err)
		maps.DeleteFunc(group.Offsets, func(key source.Key, _ source.Committed) bool {
			return others[key.Topic] != nil
		})
		all[id] = remoteGroup{group, others}
	}
	return all
}

// copiedEnds returns the offset after the source's records for each partition whose leader answers.
func (g *Tracker) copiedEnds(ctx context.Context) map[source.Key]int64 {
	all, ends := g.link.Opt.Gather(ctx, g.link.Name, false), map[source.Key]int64{}
	for _, t := range g.link.Opt.Metadata.Image().MirroredTopics(g.link.Name) {
		for _, p := range all.Partitions(t) {
			if p.Node != 0 || p.CutOver {
				ends[source.Key{Topic: t.Name, Partition: p.Partition}] = p.End
			}
		}
	}
	return ends
}
