// Package cutover lets mirrored topics take writes of their own. Package mirror has the rules, such as M22. A
// promotion has these steps, of which package copier does the third:
//
//  1. Promoting is committed. Writes wait from now on, unless they are forwarded.
//  2. The manager sees all partitions caught up, without open transactions and without direct writes for 10 s. It takes
//     the source's settings and commits CuttingOver. If that does not happen in time, it commits Following again.
//  3. Each leader waits for its forwarded writes, asks for the source's end, copies up to it, and ends its mirror with
//     an entry that names the end of the log. The waiting writes are appended.
//  4. The manager commits Promoted, with the offset at which each partition has cut over.
//
// A failover commits FailedOver, and each leader ends its mirror wherever the log ends.
package cutover

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/rollback"
	"chronik/internal/mirror/source"
	"chronik/internal/mirror/survey"
)

const (
	// quietFor is how long the source must have had no direct write before a topic cuts over.
	quietFor = 10 * time.Second
	// recordEvery is the time between two looks at the partitions while no topic cuts over.
	recordEvery = 5 * time.Second
)

// Promoter is the part of the manager that lets topics cut over, and looks after their source afterwards.
type Promoter struct {
	link     *link.Link
	manager  *link.Manager
	follower *survey.Follower
	reverter *rollback.Reverter
	// closing has the failures of the attempts to close topics in the source.
	closing link.TopicFailures

	// mu guards the other fields.
	mu sync.Mutex
	// sourceEnds has the source's ends of the partitions that have cut over (rule M22).
	sourceEnds map[source.Key]int64
	// lateTopic is the topic in which the newest late records were found, at lateAt.
	lateTopic string
	lateAt    time.Time
	// renewed are the topics that the source has created again after the cutover.
	renewed []string
	// harmful has the errors of the last repairClosed, by topic.
	harmful map[string]error
}

// NewPromoter returns a Promoter that does nothing before Run.
func NewPromoter(l *link.Link, m *link.Manager, f *survey.Follower, r *rollback.Reverter) *Promoter {
	return &Promoter{link: l, manager: m, follower: f, reverter: r}
}

// Run has a goroutine for each kind of work, so that a slow answer of the source delays no other kind.
func (pr *Promoter) Run(ctx context.Context) {
	task.Run(ctx, pr.watchPromotions, pr.watchTopics, pr.watchClosing)
}

// watchPromotions lets topics cut over when they are ready.
func (pr *Promoter) watchPromotions(ctx context.Context) {
	pr.manager.Poll(ctx, "promote-topics", func() (bool, error) {
		names := pr.link.Topics(func(c *metadata.Mirroring) bool { return c.State == metadata.Promoting })
		if len(names) == 0 {
			return false, nil
		}
		return true, pr.decide(ctx, names)
	})
}

// watchTopics records the progress of the partitions. It never asks the source, so a failover does not wait for it.
func (pr *Promoter) watchTopics(ctx context.Context) {
	var looked time.Time
	var err error
	pr.manager.Poll(ctx, "record-mirror-progress", func() (bool, error) {
		busy := len(pr.link.Topics(ending)) > 0
		if busy || (time.Since(looked) >= recordEvery && (err != nil || pr.dueToRecord())) {
			looked = time.Now()
			err = pr.record(ctx)
		}
		return busy, err
	})
}

// ending reports whether the leaders end their mirrors, and the metadata does not know yet that all have.
func ending(c *metadata.Mirroring) bool {
	return c.State == metadata.CuttingOver || (c.State == metadata.FailedOver && len(c.Ends) == 0)
}

// dueToRecord reports whether the metadata should learn that a topic is caught up.
func (pr *Promoter) dueToRecord() bool {
	return slices.ContainsFunc(pr.link.Opt.Metadata.Image().MirroredTopics(pr.link.Name), pr.staleCaughtUp)
}

// staleCaughtUp reports whether a new leader would need a newer CaughtUpAt: for its rate, and for rule M6.
func (pr *Promoter) staleCaughtUp(t *metadata.Topic) bool {
	if !link.IsFetching(t.Mirroring) {
		return false
	}
	set := pr.link.Opt.TopicValues(t.Configs)
	age := pr.link.Opt.Wall().Sub(time.UnixMilli(t.Mirroring.CaughtUpAt))
	return !t.Mirroring.Complete || (set.Compact && age > source.TombstoneTime(set.DeleteRetentionMs)/4)
}

// decide commits CuttingOver for the topics that are ready, and Following for those whose time is over.
func (pr *Promoter) decide(ctx context.Context, names []string) error {
	img, now := pr.link.Opt.Metadata.Image(), pr.link.Opt.Wall()
	all := pr.link.Opt.Gather(ctx, pr.link.Name, false)
	ready := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		t := img.Topic(name)
		return t == nil || t.Mirroring == nil || len(Obstacles(t.Mirroring, all.Partitions(t))) > 0
	})
	configs, hindrance := pr.lastLook(ctx, ready)
	return pr.manager.Commit(ctx, img, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		switch {
		case t.Mirroring.State != metadata.Promoting:
			return false
		case configs[t.Name] != nil:
			c.Mirroring.State, c.Configs = metadata.CuttingOver, configs[t.Name]
			if ms := t.Mirroring.Promotion.KeepMs; ms > 0 {
				rollback.KeepUntil(&c.Mirroring, now.Add(time.Duration(ms)*time.Millisecond))
				c.Mirroring.Promotion.KeepMs = 0
			}
			return true
		}
		why := append(Obstacles(t.Mirroring, all.Partitions(t)), hindrance[t.Name]...)
		c.Mirroring.State, c.Mirroring.Promotion = metadata.Following, metadata.Promotion{
			Failure: strings.Join(why, "; "),
		}
		return now.UnixMilli() >= t.Mirroring.Promotion.Until
	})
}

// record commits which topics have cut over, and which are caught up.
func (pr *Promoter) record(ctx context.Context) error {
	img, now := pr.link.Opt.Metadata.Image(), pr.link.Opt.Wall()
	all := pr.link.Opt.Gather(ctx, pr.link.Name, false)
	names := pr.link.Topics(func(c *metadata.Mirroring) bool { return ending(c) || link.IsFetching(c) })
	return pr.manager.Commit(ctx, img, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		if ending(t.Mirroring) {
			return complete(&c.Mirroring, all.Partitions(t))
		}
		return pr.staleCaughtUp(t) && recordCaughtUp(&c.Mirroring, all.Partitions(t), now)
	})
}

// lastLook takes the source's last changes of topics that are ready to cut over. It returns the settings of those that
// may cut over now, and the reasons of the others.
func (pr *Promoter) lastLook(
	ctx context.Context, ready []string,
) (configs map[string]map[string]string, hindrance map[string][]string) {
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	configs, layout, err := pr.follower.ReadSettings(ctx, ready)
	if err == nil && len(ready) > 0 {
		err = pr.follower.FollowErasures(ctx)
	}
	if err != nil {
		configs = nil
	}
	img, hindrance := pr.link.Opt.Metadata.Image(), map[string][]string{}
	for _, name := range ready {
		switch t := img.Topic(name); {
		case err != nil:
			hindrance[name] = []string{err.Error()}
		case t == nil || configs[name] == nil:
			hindrance[name] = []string{"the source does not name the settings of the topic"}
		case len(layout.Topics[name].Leaders) > len(t.Partitions):
			delete(configs, name)
			hindrance[name] = []string{"the topic has new partitions in the source"}
			_ = pr.follower.FollowTopics(ctx, []string{name}) // the next look repeats it
		}
	}
	return configs, hindrance
}

// complete notes where the partitions have cut over, if all have.
func complete(c *metadata.Mirroring, parts []api.MirrorPartition) bool {
	c.Ends = nil
	for i := range parts {
		if !parts[i].CutOver {
			return false
		}
		c.Ends = append(c.Ends, parts[i].End)
	}
	c.Stopped = metadata.Stop{}
	if c.State == metadata.CuttingOver {
		c.State = metadata.Promoted
	}
	return true
}

// recordCaughtUp notes that all partitions are caught up, if they are. The reports were asked for after now.
func recordCaughtUp(c *metadata.Mirroring, parts []api.MirrorPartition, now time.Time) bool {
	if slices.ContainsFunc(parts, func(p api.MirrorPartition) bool { return !p.CaughtUp }) {
		return false
	}
	c.Complete, c.CaughtUpAt = true, now.Add(-link.CaughtUpWithin).UnixMilli()
	return true
}

// Obstacles returns the events for which the cutover of a topic waits.
func Obstacles(c *metadata.Mirroring, parts []api.MirrorPartition) (all []string) {
	if c.Stopped.Reason != "" {
		return []string{"the copy has stopped: " + c.Stopped.Text}
	}
	var behind, open, writers []string
	quiet := math.Inf(1)
	for i := range parts {
		p := &parts[i]
		switch {
		case p.CutOver:
			continue
		case !p.CaughtUp:
			behind = append(behind, fmt.Sprint(p.Partition))
			continue
		case p.OpenTransaction && !c.Promotion.AbortOpen:
			open = append(open, fmt.Sprint(p.Partition))
		}
		quiet = min(quiet, p.QuietSeconds)
		if p.QuietSeconds < quietFor.Seconds() && p.Writer >= 0 {
			writers = append(writers, fmt.Sprint(p.Writer))
		}
	}
	if len(behind) > 0 {
		all = append(all, "these partitions are not caught up: "+link.List(behind))
	}
	if len(open) > 0 {
		all = append(all, "these partitions have an open transaction: "+link.List(open))
	}
	if quiet < quietFor.Seconds() && c.State == metadata.Promoting {
		text := fmt.Sprintf("the source has not been without writes for %v", quietFor)
		slices.Sort(writers)
		if len(writers) > 0 {
			text += "; the last ones came from the producer ids " + link.List(slices.Compact(writers))
		}
		all = append(all, text)
	}
	return all
}
