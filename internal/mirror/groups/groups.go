// Package groups moves consumer groups between the source of a mirror and this cluster. Their offsets follow the side
// on which they read a topic, but wait at a Barrier for the records that were written before them. Members that join
// here wait until their group has left the source. Share groups move in the same way, with their start offsets.
// Package mirror has the rules, such as M15.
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
	// used is true if it has been used here, perhaps for other topics. Here is true only if it has members, or offsets
	// of its own in the mirror's topics.
	used bool
}

// topics returns the topics of its offsets.
func (p *Local) topics() []string {
	topics := []string{}
	for i := range p.Offsets {
		topics = append(topics, p.Offsets[i].Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// Own returns the offsets that are not the source's.
func (p *Local) Own() []group.PartitionOffset {
	return slices.DeleteFunc(slices.Clone(p.Offsets), func(o group.PartitionOffset) bool { return o.Followed })
}

// ownTopics returns the set of the topics that it has read here, as far as its offsets show.
func (p *Local) ownTopics() map[string]bool {
	own := map[string]bool{}
	for _, o := range p.Own() {
		own[o.Topic] = true
	}
	return own
}

// following returns a function that reports whether the group's offsets of a topic follow the source (rule M37). With
// giveBack, all do.
func (p *Local) following(giveBack bool) func(topic string) bool {
	own := p.ownTopics()
	return func(topic string) bool { return giveBack || (!own[topic] && !p.Subscribes(topic)) }
}

// propose stores offsets of the source in the way that suits the group.
func (p *Local) propose(ctx context.Context, offsets []group.PartitionOffset, share, giveBack bool) error {
	if share {
		return p.c.FollowShare(ctx, p.id, offsets, giveBack)
	}
	if !p.used || giveBack {
		if err := p.c.Follow(ctx, p.id, offsets, giveBack); !errors.Is(err, group.ErrGroupIsLocal) {
			return err
		}
	}
	return p.c.FollowTopics(ctx, p.id, offsets)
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
	p.used, p.Here = p.Here, p.Members > 0 || len(p.Own()) > 0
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
	var promoted []string // the promoted topics at that time
	for range task.Every(ctx, WriteBackEvery) {
		img := g.link.Opt.Metadata.Image()
		g.writeBack(ctx, img)

		// The source may be switched off soon after a cutover, so that one does not wait for the next look.
		names := g.link.Topics(func(c *metadata.Mirroring) bool { return c.State == metadata.Promoted })
		if time.Since(followed) >= followEvery || !slices.Equal(names, promoted) {
			g.keepAlive(ctx, img)
			if g.followAll(ctx) {
				followed, promoted = time.Now(), names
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
		follows := p.following(false)
		old := slices.DeleteFunc(slices.Clone(p.Offsets), func(o group.PartitionOffset) bool {
			return o.CommitMs > before || !follows(o.Topic) || !g.link.MirroringOf(img, o.Topic).Live()
		})
		if !p.Share && len(old) > 0 { // start offsets do not expire
			g.store(p.id, seen, func() error { return p.propose(ctx, old, false, false) })
		}
	}
}

// store proposes followed offsets that the source has had at the time seen, unless an arrival has stored newer ones.
func (g *Tracker) store(id string, seen time.Time, propose func() error) {
	var a *arrival
	g.notes(id, func(n *groupNotes) { a = &n.arrival })
	a.looking <- struct{}{}
	defer func() { <-a.looking }()
	if a.lookedAt.After(seen.Add(-ArrivalPause)) {
		return
	}
	if err := propose(); err != nil {
		g.notes(id, func(n *groupNotes) { n.problem.Record(err) })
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
	for id := range types {
		if mirror.SelectsGroup(id) {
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

// follow takes a look at a consumer group. It reports whether the source has other offsets of the topics that follow it
// (rules M15 and M37).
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
	if there.Err != nil {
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
	differs = giveBack || len(g.changes(img, p, there, ends, p.following(false))) > 0
	return sourceGroup{id, there, seen, giveBack}, differs
}

func (g *Tracker) usedHere(p Local) bool {
	return p.Members > 0 || newestCommit(p.Own()) > g.link.Opt.Wall().Add(-giveBackAfter).UnixMilli()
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
		if !ok {
			continue
		}
		giveBack := s.giveBack && !g.usedHere(p)
		if changes := g.changes(img, p, s.there, ends, p.following(giveBack)); len(changes) > 0 || giveBack {
			g.store(s.id, s.seen, func() error { return p.propose(ctx, changes, s.there.Share, giveBack) })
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

// changes returns the offsets of the wanted topics that differ between both sides. None is beyond the mirrored
// partition (rule M16), whose ends are in ends.
func (g *Tracker) changes(
	img *metadata.Image, p Local, there remoteGroup, ends map[source.Key]int64, wanted func(topic string) bool,
) (all []group.PartitionOffset) {
	follows := func(topic string) bool {
		c := g.link.MirroringOf(img, topic)
		same := c != nil && there.others[topic] == nil &&
			c.Stopped.Reason != link.StopDeleted && c.Stopped.Reason != link.StopReplaced
		return same && wanted(topic) && c.State != metadata.FailedOver && !c.RefusesCommits()
	}
	here := map[source.Key]group.Offset{}
	for _, o := range p.Offsets {
		key := source.Key{Topic: o.Topic, Partition: o.Partition}
		if o.Followed {
			here[key] = o.Offset
		}
		if _, ok := there.Offsets[key]; !ok && follows(o.Topic) && g.link.MirroringOf(img, o.Topic).Live() && !p.used {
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
		if !ok || old.Offset != o.Offset || old.LeaderEpoch != o.LeaderEpoch || old.Metadata != o.Metadata {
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
