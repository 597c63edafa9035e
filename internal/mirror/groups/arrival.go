package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
)

// This file holds the first consumers of a consumer group that join here, until it has left the source (rule M15).

const (
	// ArrivalPause is the time between two looks at the source, and arrivalTimeout limits one.
	ArrivalPause   = 500 * time.Millisecond
	arrivalTimeout = 2 * time.Second
	// arrivalOver is the time without a consumer after which the next one begins a new wait.
	arrivalOver = time.Minute
)

// arrival is the wait of a consumer group's members.
type arrival struct {
	// looking has a token during a look at the source, so that all members share it. It also guards lookedAt. A wait
	// for a sync.Mutex would stop the virtual time of tests.
	looking  chan struct{}
	lookedAt time.Time

	// The lock of groups guards these: the first and the last look, and the reason to wait. That is empty if there is
	// none.
	since, last time.Time
	reason      string
}

func (a *arrival) recent() bool { return !a.last.IsZero() && time.Since(a.last) < arrivalOver }

// MayJoin reports whether a consumer with this subscription may join now. It stores the source's last offsets first.
func (g *Tracker) MayJoin(ctx context.Context, id string, subscribed []string) bool {
	img := g.link.Opt.Metadata.Image()
	p, ok := g.Position(img, id)
	if len(subscribed) == 0 && !p.Here { // a consumer with a pattern may name its topics later
		for _, o := range p.Offsets {
			subscribed = append(subscribed, o.Topic)
		}
	}
	subscribed = slices.DeleteFunc(slices.Clone(subscribed), func(topic string) bool {
		c := g.link.MirroringOf(img, topic)
		return c == nil || c.State == metadata.FailedOver
	})
	if len(subscribed) > 0 && p.Silent && len(p.Offsets) == 0 {
		return false // its stored members may be lost. It gets the source's offsets when they are removed
	}
	if p.Here {
		g.noteBlindStart(p, subscribed, true)
		subscribed = slices.DeleteFunc(subscribed, func(topic string) bool {
			return !g.link.MirroringOf(img, topic).Live()
		})
	}
	switch {
	case len(subscribed) == 0 || p.Members > 0:
		return true
	case !ok:
		return false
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
	if time.Since(a.lookedAt) >= ArrivalPause {
		reason := g.arrive(ctx, id, subscribed)
		a.lookedAt = time.Now()
		g.notes(id, func(n *groupNotes) { n.reason, n.last = reason, time.Now() })
	}
	may := false
	g.notes(id, func(n *groupNotes) { may = n.reason == "" })
	return may
}

// arrive asks the source about a consumer group, and takes its offsets. It returns the reason to wait, or "".
func (g *Tracker) arrive(ctx context.Context, id string, subscribed []string) string {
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
	live := slices.ContainsFunc(subscribed, func(topic string) bool { return g.link.MirroringOf(img, topic).Live() })
	sourceRuns := (live && !p.usedForOtherTopics) || kerr.IsRetriable(there.Err) // a broker has sent that error
	needsAnswer := sourceRuns && !p.Here && !overdue
	switch {
	case !ok || ctx.Err() != nil:
		return "its coordinator changes"
	case there.Err != nil && (!needsAnswer || source.Forbidden(there.Err)):
		if !p.Here && (live || source.Forbidden(there.Err)) {
			g.noteBlindStart(p, subscribed, false)
		}
		return "" // the old cluster may be switched off
	case there.Err != nil:
		return fmt.Sprintf("the source does not answer: %v", there.Err)
	case there.Members > 0 && !overdue:
		return "it has members in the source"
	case p.Here:
		return ""
	}
	for _, topic := range subscribed {
		if err := there.others[topic]; err != nil && !errors.Is(err, link.ErrDeleted) && !overdue {
			return fmt.Sprintf("its offsets of %s are not known: %v", topic, err)
		}
	}
	if key, lacks := g.lacking(img, there, subscribed); lacks && !overdue {
		_ = g.follower.FollowTopics(ctx, []string{key.Topic}) // the next look repeats it
		return fmt.Sprintf("the copy of %s lacks partition %d", key.Topic, key.Partition)
	}
	return g.takeOffsets(ctx, p, there, subscribed)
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
	if changes := g.changes(img, p, there, ends); len(changes) > 0 {
		err := p.c.Follow(ctx, p.id, changes, p.usedForOtherTopics)
		if err != nil && !errors.Is(err, group.ErrGroupIsLocal) {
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
