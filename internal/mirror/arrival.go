package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/mirror/source"
)

// This file holds the first consumers of a consumer group that join here, until it has left the source (rule M15).

const (
	// arrivalPause is the time between two looks at the source, and arrivalTimeout limits one.
	arrivalPause   = 500 * time.Millisecond
	arrivalTimeout = 2 * time.Second
	// arrivalOver is the time without a consumer after which the next one begins a new wait.
	arrivalOver = time.Minute
)

// arrival is the wait of a consumer group's members.
type arrival struct {
	// looking is held during a look at the source, so that all members share it. It also guards lookedAt.
	looking  turn
	lookedAt time.Time

	// The lock of groups guards these: the first and the last look, and the reason to wait. That is empty if there is
	// none.
	since, last time.Time
	reason      string
}

func (a *arrival) recent() bool { return !a.last.IsZero() && time.Since(a.last) < arrivalOver }

// turn is a lock that may be held during requests. A wait for a sync.Mutex would stop the virtual time of tests.
type turn struct {
	once  sync.Once
	taken chan struct{}
}

// Lock implements sync.Locker.
func (t *turn) Lock() {
	t.once.Do(func() { t.taken = make(chan struct{}, 1) })
	t.taken <- struct{}{}
}

// Unlock implements sync.Locker.
func (t *turn) Unlock() { <-t.taken }

// AwaitArrival returns when a new consumer of topics may join its consumer group here. If it must wait for longer than
// hold, the error has a code after which the client asks again.
func (m *Mirrors) AwaitArrival(ctx context.Context, id string, topics []string, hold time.Duration) error {
	until := time.Now().Add(hold)
	for _, mirror := range m.opt.Metadata.Image().Mirrors() {
		for mirror.SelectsGroup(id) && !m.mayJoin(ctx, mirror, id, topics) {
			if m.opt.coordinator(m.opt.Metadata.Image(), id) == nil {
				return kerr.NotCoordinator
			}
			if time.Now().After(until) || !task.Sleep(ctx, arrivalPause) {
				return kerr.CoordinatorLoadInProgress
			}
		}
	}
	return nil
}

func (m *Mirrors) mayJoin(ctx context.Context, mirror *metadata.Mirror, id string, topics []string) bool {
	if l := m.link(mirror.Name); l != nil {
		return l.groups.mayJoin(ctx, id, topics)
	}
	copied := func(t *metadata.Topic) bool { return slices.Contains(topics, t.Name) }
	return !slices.ContainsFunc(m.opt.Metadata.Image().MirroredTopics(mirror.Name), copied) // its link starts soon
}

// mayJoin reports whether a consumer with this subscription may join now. It stores the source's last offsets first.
func (g *groups) mayJoin(ctx context.Context, id string, subscribed []string) bool {
	img := g.link.opt.Metadata.Image()
	p, ok := g.position(img, id)
	if len(subscribed) == 0 && !p.Here { // a consumer with a pattern may name its topics later
		for _, o := range p.Offsets {
			subscribed = append(subscribed, o.Topic)
		}
	}
	subscribed = slices.DeleteFunc(slices.Clone(subscribed), func(topic string) bool {
		c := g.mirroringOf(img, topic)
		return c == nil || c.State == metadata.FailedOver
	})
	if len(subscribed) > 0 && p.Silent && len(p.Offsets) == 0 {
		return false // its stored members may be lost. It gets the source's offsets when they are removed
	}
	if p.Here {
		g.noteBlindStart(p, subscribed, true)
		subscribed = slices.DeleteFunc(subscribed, func(topic string) bool { return !g.mirroringOf(img, topic).Live() })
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
		if !a.recent() || a.reason == "" && time.Since(a.last) > arrivalPause {
			a.since = time.Now()
		}
		a.last = time.Now()
	})
	a.looking.Lock()
	defer a.looking.Unlock()
	if time.Since(a.lookedAt) >= arrivalPause {
		reason := g.arrive(ctx, id, subscribed)
		a.lookedAt = time.Now()
		g.notes(id, func(n *groupNotes) { n.reason, n.last = reason, time.Now() })
	}
	may := false
	g.notes(id, func(n *groupNotes) { may = n.reason == "" })
	return may
}

// arrive asks the source about a consumer group, and takes its offsets. It returns the reason to wait, or "".
func (g *groups) arrive(ctx context.Context, id string, subscribed []string) string {
	l := g.link
	asking, cancel := context.WithTimeout(ctx, arrivalTimeout)
	defer cancel()
	there := g.look(asking, []string{id})[id]
	img := l.opt.Metadata.Image()
	p, ok := g.position(img, id)
	var overdue bool
	g.notes(id, func(n *groupNotes) {
		overdue = time.Since(n.since).Milliseconds() >= l.settings().GroupWaitMs
		g.saw(id, n, there)
	})
	live := slices.ContainsFunc(subscribed, func(topic string) bool { return g.mirroringOf(img, topic).Live() })
	sourceRuns := live && !p.stranger || kerr.IsRetriable(there.Err) // such an error comes from one of its brokers
	needsAnswer := sourceRuns && !p.Here && !overdue
	switch {
	case !ok || ctx.Err() != nil:
		return "its coordinator changes"
	case there.Err != nil && (!needsAnswer || forbidden(there.Err)):
		if !p.Here && (live || forbidden(there.Err)) {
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
		if err := there.others[topic]; err != nil && !errors.Is(err, errDeleted) && !overdue {
			return fmt.Sprintf("its offsets of %s are not known: %v", topic, err)
		}
	}
	if key, lacks := g.lacking(img, there, subscribed); lacks && !overdue {
		_ = l.manager.followTopics(ctx, []string{key.Topic}) // the next look repeats it
		return fmt.Sprintf("the copy of %s lacks partition %d", key.Topic, key.Partition)
	}
	return g.takeOffsets(ctx, p, there, subscribed)
}

// lacking returns a partition that has an offset in the source, and is so new that the mirrored topic lacks it.
func (g *groups) lacking(img *metadata.Image, there look, subscribed []string) (source.Key, bool) {
	for key := range there.Offsets {
		copied := slices.Contains(subscribed, key.Topic) && isFetching(g.mirroringOf(img, key.Topic))
		if copied && img.TopicPartition(key.Topic, key.Partition) == nil {
			return key, true
		}
	}
	return source.Key{}, false
}

// takeOffsets stores the source's offsets when the mirrored partition has reached them. It returns the reason to wait,
// or "".
func (g *groups) takeOffsets(ctx context.Context, p local, there look, subscribed []string) string {
	ends := g.operator.ends(ctx, g.link.name)
	img := g.link.opt.Metadata.Image()
	for key, c := range there.Offsets {
		mp := img.TopicPartition(key.Topic, key.Partition)
		if mp == nil || !slices.Contains(subscribed, key.Topic) {
			continue
		}
		end, known := ends[key]
		if !known {
			return fmt.Sprintf("%s has no leader", mp.Name())
		}
		if isFetching(g.mirroringOf(img, key.Topic)) && c.Offset > end && !g.beyondSource(ctx, key, c.Offset) {
			return fmt.Sprintf("the copy of %s has not reached its offset %d", mp.Name(), c.Offset)
		}
	}
	if changes := g.changes(img, p, there, ends); len(changes) > 0 {
		if err := p.c.Follow(ctx, p.id, changes, p.stranger); err != nil && !errors.Is(err, group.ErrGroupIsLocal) {
			return fmt.Sprintf("its offsets are not stored yet: %v", err)
		}
	}
	g.noteFollowed(img, p.id)
	return ""
}

// beyondSource reports whether the source's log ends before an offset. The mirror would never reach it.
func (g *groups) beyondSource(ctx context.Context, key source.Key, offset int64) bool {
	ctx, cancel := context.WithTimeout(ctx, arrivalTimeout)
	defer cancel()
	ends, _ := source.Offsets(ctx, g.link.src, []source.Ask{{Key: key, Epoch: -1}}, source.Latest) // it has the error
	return ends[0].Err == nil && ends[0].Offset < offset
}
