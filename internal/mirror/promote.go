package mirror

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"chronik/internal/admin"
	"chronik/internal/metadata"
	"chronik/internal/task"
)

// This file has the steward's part of the switch. doc.go has the order of its steps.

const (
	// quietFor is how long the source must have had no direct write before a topic switches.
	quietFor = 10 * time.Second
	// switchEvery is the time between two looks at the partitions while a topic switches, and recordEvery that at other
	// times.
	switchEvery = 200 * time.Millisecond
	recordEvery = 5 * time.Second
)

// watchSwitches takes the topics through their states.
func (s *steward) watchSwitches(ctx context.Context) {
	var looked, closed time.Time
	for {
		changed := s.link.opt.Metadata.Changed()
		pause := passEvery
		if s.leads() {
			switching := len(s.topics(underWay)) > 0
			if switching || time.Since(looked) >= recordEvery && s.dueToRecord() {
				looked = time.Now()
				s.advance(ctx)
			}
			if switching {
				pause, closed = switchEvery, time.Time{}
			}
			if time.Since(closed) >= lateEvery {
				closed = time.Now()
				s.closeSources(ctx)
			}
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

// underWay reports whether a switch has begun and is not complete.
func underWay(c *metadata.Copy) bool {
	return c.State == metadata.Promoting || c.State == metadata.Switching ||
		c.State == metadata.FailedOver && len(c.Ends) == 0
}

// dueToRecord reports whether the metadata should learn that a topic is in step.
func (s *steward) dueToRecord() bool {
	return slices.ContainsFunc(s.link.opt.Metadata.Image().Copies(s.link.name), s.staleInStep)
}

// staleInStep reports whether a new leader would need a newer InStepAt: for its rate, and for rule M6.
func (s *steward) staleInStep(t *metadata.Topic) bool {
	if !copies(t.Copy) {
		return false
	}
	set := s.link.opt.Settings(t.Configs)
	age := s.link.opt.Wall().Sub(time.UnixMilli(t.Copy.InStepAt))
	return !t.Copy.Complete || set.Compact && age > tombstoneTime(set.DeleteRetentionMs)/4
}

// advance commits the next state of each topic that has reached one.
func (s *steward) advance(ctx context.Context) {
	l := s.link
	img, now := l.opt.Metadata.Image(), l.opt.Wall()
	all := s.operator.gather(ctx, l.name, false)
	var names, ready []string
	for _, t := range img.Copies(l.name) {
		names = append(names, t.Name)
		if t.Copy.State == metadata.Promoting && len(obstacles(t, all.partitions(t))) == 0 {
			ready = append(ready, t.Name)
		}
	}
	configs, hindrance := s.lastLook(ctx, ready)
	_, err := l.opt.change(ctx, l.name, names, func(t *metadata.Topic, c *metadata.CopyChange) bool {
		if old := img.Topic(t.Name); old == nil || old.Revision() != t.Revision() {
			return false // the reports are older than this state
		}
		parts := all.partitions(t)
		switch {
		case t.Copy.State == metadata.Promoting && configs[t.Name] != nil:
			c.Copy.State, c.Configs = metadata.Switching, configs[t.Name]
		case t.Copy.State == metadata.Promoting && now.UnixMilli() >= t.Copy.Promotion.Until:
			why := append(obstacles(t, parts), hindrance[t.Name]...)
			c.Copy.State, c.Copy.Promotion = metadata.Following, metadata.Promotion{Failure: strings.Join(why, "; ")}
		case t.Copy.State != metadata.Promoting && underWay(t.Copy):
			return complete(&c.Copy, parts)
		default:
			return s.staleInStep(t) && recordInStep(&c.Copy, parts, now)
		}
		return true
	})
	if err != nil && ctx.Err() == nil {
		l.log.Warn("states of mirrored topics not committed yet", "err", err)
	}
}

// lastLook takes the source's last changes of topics that are ready to switch. It returns the settings of those that
// may switch now, and the reasons of the others.
func (s *steward) lastLook(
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
func complete(c *metadata.Copy, parts []admin.MirrorPartition) bool {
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
func recordInStep(c *metadata.Copy, parts []admin.MirrorPartition, now time.Time) bool {
	if slices.ContainsFunc(parts, func(p admin.MirrorPartition) bool { return !p.InStep }) {
		return false
	}
	c.Complete, c.InStepAt = true, now.Add(-inStepWithin).UnixMilli()
	return true
}

// obstacles returns the events for which the switch of a topic waits.
func obstacles(t *metadata.Topic, parts []admin.MirrorPartition) (all []string) {
	if t.Copy.Stopped.Reason != "" {
		return []string{"the copy has stopped: " + t.Copy.Stopped.Text}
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
		case p.OpenTransaction && !t.Copy.Promotion.AbortOpen:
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
	if quiet < quietFor.Seconds() && t.Copy.State == metadata.Promoting {
		text := fmt.Sprintf("the source has not been without writes for %v", quietFor)
		slices.Sort(writers)
		if len(writers) > 0 {
			text += "; the last ones came from the producer ids " + list(slices.Compact(writers))
		}
		all = append(all, text)
	}
	return all
}
