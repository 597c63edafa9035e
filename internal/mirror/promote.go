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

// This file has the manager's part of the switch. doc.go has the order of its steps.

const (
	// quietFor is how long the source must have had no direct write before a topic switches.
	quietFor = 10 * time.Second
	// switchEvery is the time between two looks at the partitions while a topic switches, and recordEvery that at other
	// times.
	switchEvery = 200 * time.Millisecond
	recordEvery = 5 * time.Second
)

// poll calls step while this node is the manager: often if step reports work, and after changes of the metadata.
func (s *manager) poll(ctx context.Context, step func() (busy bool)) {
	for {
		changed := s.link.opt.Metadata.Changed()
		pause := passEvery
		if s.leads() && step() {
			pause = switchEvery
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		case <-changed:
			task.Sleep(ctx, switchEvery/4)
		}
	}
}

// watchPromotions lets topics switch when they are ready.
func (s *manager) watchPromotions(ctx context.Context) {
	s.poll(ctx, func() bool {
		names := s.topics(func(c *metadata.Copy) bool { return c.State == metadata.Promoting })
		if len(names) > 0 {
			s.decide(ctx, names)
		}
		return len(names) > 0
	})
}

// watchCopies records the progress of the partitions. It never asks the source, so a failover does not wait for it.
func (s *manager) watchCopies(ctx context.Context) {
	var looked time.Time
	s.poll(ctx, func() bool {
		busy := len(s.topics(ending)) > 0
		if busy || time.Since(looked) >= recordEvery && s.dueToRecord() {
			looked = time.Now()
			s.record(ctx)
		}
		return busy
	})
}

// ending reports whether the leaders end their mirrors, and the metadata does not know yet that all have.
func ending(c *metadata.Copy) bool {
	return c.State == metadata.Switching || c.State == metadata.FailedOver && len(c.Ends) == 0
}

// dueToRecord reports whether the metadata should learn that a topic is in step.
func (s *manager) dueToRecord() bool {
	return slices.ContainsFunc(s.link.opt.Metadata.Image().Copies(s.link.name), s.staleInStep)
}

// staleInStep reports whether a new leader would need a newer InStepAt: for its rate, and for rule M6.
func (s *manager) staleInStep(t *metadata.Topic) bool {
	if !copies(t.Copy) {
		return false
	}
	set := s.link.opt.Settings(t.Configs)
	age := s.link.opt.Wall().Sub(time.UnixMilli(t.Copy.InStepAt))
	return !t.Copy.Complete || set.Compact && age > tombstoneTime(set.DeleteRetentionMs)/4
}

// commit changes those of the named topics that still are as in img. The reports about the others are too old.
func (s *manager) commit(
	ctx context.Context, img *metadata.Image, names []string, edit func(*metadata.Topic, *metadata.CopyChange) bool,
) {
	l := s.link
	_, err := l.opt.change(ctx, l.name, names, func(t *metadata.Topic, c *metadata.CopyChange) bool {
		old := img.Topic(t.Name)
		return old != nil && old.Revision() == t.Revision() && edit(t, c)
	})
	if err != nil && ctx.Err() == nil {
		l.log.Warn("states of mirrored topics not committed yet", "err", err)
	}
}

// decide commits Switching for the topics that are ready, and Following for those whose time is over.
func (s *manager) decide(ctx context.Context, names []string) {
	img, now := s.link.opt.Metadata.Image(), s.link.opt.Wall()
	all := s.operator.gather(ctx, s.link.name, false)
	ready := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		t := img.Topic(name)
		return t == nil || t.Copy == nil || len(obstacles(t.Copy, all.partitions(t))) > 0
	})
	configs, hindrance := s.lastLook(ctx, ready)
	s.commit(ctx, img, names, func(t *metadata.Topic, c *metadata.CopyChange) bool {
		switch {
		case t.Copy.State != metadata.Promoting:
			return false
		case configs[t.Name] != nil:
			c.Copy.State, c.Configs = metadata.Switching, configs[t.Name]
			return true
		}
		why := append(obstacles(t.Copy, all.partitions(t)), hindrance[t.Name]...)
		c.Copy.State, c.Copy.Promotion = metadata.Following, metadata.Promotion{Failure: strings.Join(why, "; ")}
		return now.UnixMilli() >= t.Copy.Promotion.Until
	})
}

// record commits which topics have switched, and which are in step.
func (s *manager) record(ctx context.Context) {
	img, now := s.link.opt.Metadata.Image(), s.link.opt.Wall()
	all := s.operator.gather(ctx, s.link.name, false)
	names := s.topics(func(c *metadata.Copy) bool { return ending(c) || copies(c) })
	s.commit(ctx, img, names, func(t *metadata.Topic, c *metadata.CopyChange) bool {
		if ending(t.Copy) {
			return complete(&c.Copy, all.partitions(t))
		}
		return s.staleInStep(t) && recordInStep(&c.Copy, all.partitions(t), now)
	})
}

// lastLook takes the source's last changes of topics that are ready to switch. It returns the settings of those that
// may switch now, and the reasons of the others.
func (s *manager) lastLook(
	ctx context.Context, ready []string,
) (configs map[string]map[string]string, hindrance map[string][]string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	configs, layout, err := s.readSettings(ctx, ready)
	img, hindrance := s.link.opt.Metadata.Image(), map[string][]string{}
	for _, name := range ready {
		switch t := img.Topic(name); {
		case err != nil:
			hindrance[name] = []string{err.Error()}
		case t == nil || configs[name] == nil:
			hindrance[name] = []string{"the source does not name the settings of the topic"}
		case len(layout.Topics[name].Leaders) > len(t.Partitions):
			delete(configs, name)
			hindrance[name] = []string{"the topic has new partitions in the source"}
			_ = s.followTopics(ctx, []string{name}) // the next look repeats it
		}
	}
	return configs, hindrance
}

// complete notes where the partitions have switched, if all have.
func complete(c *metadata.Copy, parts []api.MirrorPartition) bool {
	c.Ends = nil
	for i := range parts {
		if !parts[i].Switched {
			return false
		}
		c.Ends = append(c.Ends, parts[i].End)
	}
	c.Stopped = metadata.Stop{}
	if c.State == metadata.Switching {
		c.State = metadata.Promoted
	}
	return true
}

// recordInStep notes that all partitions are in step, if they are. The reports were asked for after now.
func recordInStep(c *metadata.Copy, parts []api.MirrorPartition, now time.Time) bool {
	if slices.ContainsFunc(parts, func(p api.MirrorPartition) bool { return !p.InStep }) {
		return false
	}
	c.Complete, c.InStepAt = true, now.Add(-inStepWithin).UnixMilli()
	return true
}

// obstacles returns the events for which the switch of a topic waits.
func obstacles(c *metadata.Copy, parts []api.MirrorPartition) (all []string) {
	if c.Stopped.Reason != "" {
		return []string{"the copy has stopped: " + c.Stopped.Text}
	}
	var behind, open, writers []string
	quiet := math.Inf(1)
	for i := range parts {
		p := &parts[i]
		switch {
		case p.Switched:
			continue
		case !p.InStep:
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
		all = append(all, "these partitions are not in step: "+list(behind))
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
