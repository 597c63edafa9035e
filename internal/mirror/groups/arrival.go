package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
)

// This file holds the first consumers of a group that read a topic here, until the group has left the source and its
// offsets are here (rules M15 and M37).

const (
	// ArrivalPause is the time between two looks at the source, and arrivalTimeout limits one.
	ArrivalPause   = 500 * time.Millisecond
	arrivalTimeout = 2 * time.Second
	// arrivalOver is the time without a consumer after which the next one begins a new wait.
	arrivalOver = time.Minute
)

// arrival is the wait of a consumer group's members.
type arrival struct {
	// looking has a token during a look at the source, so that all members share it. It also guards the time and
	// the topics of the last look. A wait for a sync.Mutex would stop the virtual time of tests.
	looking   chan struct{}
	lookedAt  time.Time
	lookedFor []string

	// The lock of groups guards these: the first and the last look, and the reason to wait. That is empty if there is
	// none.
	since, last time.Time
	reason      string
	// admitted has the topics for which the present members have waited. It has the same lock.
	admitted []string
}

func (a *arrival) recent() bool { return !a.last.IsZero() && time.Since(a.last) < arrivalOver }

// MayJoin reports whether a consumer with this subscription may join now. It stores the source's last offsets first.
func (g *Tracker) MayJoin(ctx context.Context, id string, subscribed []string) bool {
	img := g.link.Opt.Metadata.Image()
	p, ok := g.Position(img, id)
	if len(subscribed) == 0 && !p.Here { // a consumer with a pattern may name its topics later
		subscribed = p.topics()
	}
	subscribed = g.withSourceOffsets(img, subscribed)
	switch {
	case len(subscribed) == 0:
		return true
	case !ok:
		return false
	case p.Silent && len(p.Offsets) == 0:
		return false // its stored members may be lost. It gets the source's offsets when they are removed
	}

	follows := p.following(false)
	if p.Members > 0 {
		return g.admits(ctx, id, link.Filter(subscribed, follows))
	}
	g.notes(id, func(n *groupNotes) { n.admitted = nil })
	return g.admits(ctx, id, link.Filter(subscribed, func(topic string) bool {
		return follows(topic) || g.link.MirroringOf(img, topic).Live()
	}))
}

// MayFetch reports whether a consumer group may get its offsets of these topics now. A member can get a further topic
// without joining again, so the source's last offsets of such a topic are stored first.
func (g *Tracker) MayFetch(ctx context.Context, id string, topics []string) bool {
	img := g.link.Opt.Metadata.Image()
	topics = g.withSourceOffsets(img, topics)
	if len(topics) == 0 {
		return true
	}
	p, ok := g.Position(img, id)
	if !ok || p.Members == 0 || p.Share {
		return true // the coordinator has the answer
	}

	var admitted []string
	g.notes(id, func(n *groupNotes) { admitted = n.admitted })
	own := p.ownTopics()
	return g.admits(ctx, id, link.Filter(topics, func(topic string) bool {
		return p.Subscribes(topic) && !own[topic] && !slices.Contains(admitted, topic)
	}))
}

// withSourceOffsets returns those of the topics for which the source's offsets have a meaning.
func (g *Tracker) withSourceOffsets(img *metadata.Image, topics []string) []string {
	return link.Filter(topics, func(topic string) bool {
		return g.link.MirroringOf(img, topic) != nil && followsOffsets(img.Topic(topic))
	})
}

// admits reports whether a group may begin to read topics. The members that ask at the same time share a look.
func (g *Tracker) admits(ctx context.Context, id string, topics []string) (may bool) {
	if len(topics) == 0 {
		return true
	}
	var a *arrival
	g.notes(id, func(n *groupNotes) {
		a = &n.arrival
		if !a.recent() || (a.reason == "" && time.Since(a.last) > ArrivalPause) {
			a.since = time.Now()
		}
		a.last = time.Now()
	})

	a.looking <- struct{}{}
	defer func() { <-a.looking }()
	isNew := func(topic string) bool { return !slices.Contains(a.lookedFor, topic) }
	if time.Since(a.lookedAt) >= ArrivalPause || slices.ContainsFunc(topics, isNew) {
		reason := g.arrive(ctx, id, topics)
		a.lookedAt, a.lookedFor = time.Now(), topics
		g.notes(id, func(n *groupNotes) { n.reason, n.last = reason, time.Now() })
	}

	g.notes(id, func(n *groupNotes) {
		may = n.reason == ""
		if may {
			n.admitted = slices.Compact(slices.Sorted(slices.Values(slices.Concat(n.admitted, topics))))
		}
	})
	return may
}

// arrive asks the source about a group, and takes its offsets. It returns the reason to wait, or "".
func (g *Tracker) arrive(ctx context.Context, id string, topics []string) string {
	l := g.link
	asking, cancel := context.WithTimeout(ctx, arrivalTimeout)
	defer cancel()
	there := g.look(asking, []string{id})[id]
	img := l.Opt.Metadata.Image()
	p, ok := g.Position(img, id)
	var overdue bool
	g.notes(id, func(n *groupNotes) {
		overdue = time.Since(n.since).Milliseconds() >= l.Settings().GroupWaitMs
		g.saw(id, n, there)
	})
	if !ok || ctx.Err() != nil {
		return "its coordinator changes"
	}

	own := p.ownTopics()
	unread := link.Filter(topics, func(topic string) bool { return !own[topic] })
	sharesTopic := slices.ContainsFunc(topics, func(topic string) bool { return slices.Contains(there.Topics, topic) })
	switch {
	case there.Err != nil:
		return g.arriveUnseen(p, unread, there.Err, overdue)
	case there.Members > 0 && (!p.Here || sharesTopic) && !overdue:
		return "it has members in the source"
	case len(unread) == 0:
		return ""
	}

	for _, topic := range unread {
		if err := there.others[topic]; err != nil && !errors.Is(err, link.ErrDeleted) && !overdue {
			return fmt.Sprintf("its offsets of %s are not known: %v", topic, err)
		}
	}
	if key, lacks := g.lacking(img, there, unread); lacks && !overdue {
		_ = g.follower.FollowTopics(ctx, []string{key.Topic}) // the next look repeats it
		return fmt.Sprintf("the copy of %s lacks partition %d", key.Topic, key.Partition)
	}
	return g.takeOffsets(ctx, p, there, unread)
}

// arriveUnseen returns the reason to wait for a group that the source does not show, or "". unread are the topics that
// it has not read here.
func (g *Tracker) arriveUnseen(p Local, unread []string, err error, overdue bool) string {
	have := p.topics()
	missing := link.Filter(unread, func(topic string) bool { return !slices.Contains(have, topic) })
	if source.Forbidden(err) {
		if len(missing) == 0 {
			return ""
		}
		// The source has the answer, and an operator can get it. So this wait has no end.
		return "the mirror's user may not read its offsets of " + link.List(missing) + " in the source"
	}

	if p.Here {
		unread = missing // older offsets are better than a stop of its other topics
	}
	img := g.link.Opt.Metadata.Image()
	live := slices.ContainsFunc(unread, func(topic string) bool { return g.link.MirroringOf(img, topic).Live() })
	sourceRuns := live || kerr.IsRetriable(err) // a broker has sent that error
	if len(unread) > 0 && sourceRuns && !overdue {
		return fmt.Sprintf("the source does not answer: %v", err)
	}
	if live {
		g.noteBlindStart(p.id, missing)
	}
	return "" // the old cluster may be switched off
}

// lacking returns a partition that has an offset in the source, and is so new that the mirrored topic lacks it.
func (g *Tracker) lacking(img *metadata.Image, there remoteGroup, subscribed []string) (source.Key, bool) {
	for key := range there.Offsets {
		copied := slices.Contains(subscribed, key.Topic) && link.IsFetching(g.link.MirroringOf(img, key.Topic))
		if copied && img.TopicPartition(key.Topic, key.Partition) == nil {
			return key, true
		}
	}
	return source.Key{}, false
}

// takeOffsets stores the source's offsets when the mirrored partition has reached them. It returns the reason to wait,
// or "".
func (g *Tracker) takeOffsets(ctx context.Context, p Local, there remoteGroup, subscribed []string) string {
	ends := g.copiedEnds(ctx)
	img := g.link.Opt.Metadata.Image()
	for key, c := range there.Offsets {
		mp := img.TopicPartition(key.Topic, key.Partition)
		if mp == nil || !slices.Contains(subscribed, key.Topic) {
			continue
		}
		end, known := ends[key]
		if !known {
			return fmt.Sprintf("%s has no leader", mp.Name())
		}
		fetching := link.IsFetching(g.link.MirroringOf(img, key.Topic))
		if fetching && c.Offset > end && !g.beyondSource(ctx, key, c.Offset) {
			return fmt.Sprintf("the copy of %s has not reached its offset %d", mp.Name(), c.Offset)
		}
	}

	follows := p.following(false)
	wanted := func(topic string) bool { return follows(topic) || slices.Contains(subscribed, topic) }
	if changes := g.changes(img, p, there, ends, wanted); len(changes) > 0 {
		if err := p.propose(ctx, changes, there.Share, false); err != nil {
			return fmt.Sprintf("its offsets are not stored yet: %v", err)
		}
	}
	g.noteFollowed(img, p.id)
	return ""
}

// beyondSource reports whether the source's log ends before an offset. The mirror would never reach it.
func (g *Tracker) beyondSource(ctx context.Context, key source.Key, offset int64) bool {
	ctx, cancel := context.WithTimeout(ctx, arrivalTimeout)
	defer cancel()
	ends, _ := source.Offsets(ctx, g.link.Src, []source.Ask{{Key: key, Epoch: -1}}, source.Latest) // it has the error
	return ends[0].Err == nil && ends[0].Offset < offset
}
