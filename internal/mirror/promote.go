package mirror

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
)

// This file has the manager's part of the cutover. doc.go has the order of its steps.

const (
	// quietFor is how long the source must have had no direct write before a topic cuts over.
	quietFor = 10 * time.Second
	// cutoverEvery is the time between two looks at the partitions while a topic cuts over, and recordEvery that at
	// other times.
	cutoverEvery = 200 * time.Millisecond
	recordEvery  = 5 * time.Second
)

// poll calls step while this node is the manager: often if step reports work, and after changes of the metadata.
func (mg *manager) poll(ctx context.Context, step func() (busy bool)) {
	for {
		changed := mg.link.opt.Metadata.Changed()
		pause := passEvery
		if mg.leads() && step() {
			pause = cutoverEvery
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		case <-changed:
			task.Sleep(ctx, cutoverEvery/4)
		}
	}
}

// watchPromotions lets topics cut over when they are ready.
func (mg *manager) watchPromotions(ctx context.Context) {
	mg.poll(ctx, func() bool {
		names := mg.topics(func(c *metadata.Mirroring) bool { return c.State == metadata.Promoting })
		if len(names) > 0 {
			mg.decide(ctx, names)
		}
		return len(names) > 0
	})
}

// watchTopics records the progress of the partitions. It never asks the source, so a failover does not wait for it.
func (mg *manager) watchTopics(ctx context.Context) {
	var looked time.Time
	mg.poll(ctx, func() bool {
		busy := len(mg.topics(ending)) > 0
		if busy || time.Since(looked) >= recordEvery && mg.dueToRecord() {
			looked = time.Now()
			mg.record(ctx)
		}
		return busy
	})
}

// ending reports whether the leaders end their mirrors, and the metadata does not know yet that all have.
func ending(c *metadata.Mirroring) bool {
	return c.State == metadata.CuttingOver || c.State == metadata.FailedOver && len(c.Ends) == 0
}

// dueToRecord reports whether the metadata should learn that a topic is caught up.
func (mg *manager) dueToRecord() bool {
	return slices.ContainsFunc(mg.link.opt.Metadata.Image().MirroredTopics(mg.link.name), mg.staleCaughtUp)
}

// staleCaughtUp reports whether a new leader would need a newer CaughtUpAt: for its rate, and for rule M6.
func (mg *manager) staleCaughtUp(t *metadata.Topic) bool {
	if !isFetching(t.Mirroring) {
		return false
	}
	set := mg.link.opt.settings(t.Configs)
	age := mg.link.opt.Wall().Sub(time.UnixMilli(t.Mirroring.CaughtUpAt))
	return !t.Mirroring.Complete || set.Compact && age > tombstoneTime(set.DeleteRetentionMs)/4
}

// commit changes those of the named topics that still are as in img. The reports about the others are too old.
func (mg *manager) commit(
	ctx context.Context, img *metadata.Image, names []string,
	edit func(*metadata.Topic, *metadata.MirroringChange) bool,
) {
	l := mg.link
	_, err := l.opt.change(ctx, l.name, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		old := img.Topic(t.Name)
		return old != nil && old.Revision() == t.Revision() && edit(t, c)
	})
	if err != nil && ctx.Err() == nil {
		l.log.Warn("states of mirrored topics not committed yet", "err", err)
	}
}

// decide commits CuttingOver for the topics that are ready, and Following for those whose time is over.
func (mg *manager) decide(ctx context.Context, names []string) {
	img, now := mg.link.opt.Metadata.Image(), mg.link.opt.Wall()
	all := mg.operator.gather(ctx, mg.link.name, false)
	ready := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		t := img.Topic(name)
		return t == nil || t.Mirroring == nil || len(obstacles(t.Mirroring, all.partitions(t))) > 0
	})
	configs, hindrance := mg.lastLook(ctx, ready)
	mg.commit(ctx, img, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		switch {
		case t.Mirroring.State != metadata.Promoting:
			return false
		case configs[t.Name] != nil:
			c.Mirroring.State, c.Configs = metadata.CuttingOver, configs[t.Name]
			if ms := t.Mirroring.Promotion.KeepMs; ms > 0 {
				keep(&c.Mirroring, now.Add(time.Duration(ms)*time.Millisecond))
				c.Mirroring.Promotion.KeepMs = 0
			}
			return true
		}
		why := append(obstacles(t.Mirroring, all.partitions(t)), hindrance[t.Name]...)
		c.Mirroring.State, c.Mirroring.Promotion = metadata.Following, metadata.Promotion{
			Failure: strings.Join(why, "; "),
		}
		return now.UnixMilli() >= t.Mirroring.Promotion.Until
	})
}

// record commits which topics have cut over, and which are caught up.
func (mg *manager) record(ctx context.Context) {
	img, now := mg.link.opt.Metadata.Image(), mg.link.opt.Wall()
	all := mg.operator.gather(ctx, mg.link.name, false)
	names := mg.topics(func(c *metadata.Mirroring) bool { return ending(c) || isFetching(c) })
	mg.commit(ctx, img, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		if ending(t.Mirroring) {
			return complete(&c.Mirroring, all.partitions(t))
		}
		return mg.staleCaughtUp(t) && recordCaughtUp(&c.Mirroring, all.partitions(t), now)
	})
}

// lastLook takes the source's last changes of topics that are ready to cut over. It returns the settings of those that
// may cut over now, and the reasons of the others.
func (mg *manager) lastLook(
	ctx context.Context, ready []string,
) (configs map[string]map[string]string, hindrance map[string][]string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	configs, layout, err := mg.readSettings(ctx, ready)
	img, hindrance := mg.link.opt.Metadata.Image(), map[string][]string{}
	for _, name := range ready {
		switch t := img.Topic(name); {
		case err != nil:
			hindrance[name] = []string{err.Error()}
		case t == nil || configs[name] == nil:
			hindrance[name] = []string{"the source does not name the settings of the topic"}
		case len(layout.Topics[name].Leaders) > len(t.Partitions):
			delete(configs, name)
			hindrance[name] = []string{"the topic has new partitions in the source"}
			_ = mg.followTopics(ctx, []string{name}) // the next look repeats it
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
	c.Complete, c.CaughtUpAt = true, now.Add(-caughtUpWithin).UnixMilli()
	return true
}

// obstacles returns the events for which the cutover of a topic waits.
func obstacles(c *metadata.Mirroring, parts []api.MirrorPartition) (all []string) {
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
		all = append(all, "these partitions are not caught up: "+list(behind))
	}
	if len(open) > 0 {
		all = append(all, "these partitions have an open transaction: "+list(open))
	}
	if quiet < quietFor.Seconds() && c.State == metadata.Promoting {
		text := fmt.Sprintf("the source has not been without writes for %v", quietFor)
		slices.Sort(writers)
		if len(writers) > 0 {
			text += "; the last ones came from the producer ids " + list(slices.Compact(writers))
		}
		all = append(all, text)
	}
	return all
}
