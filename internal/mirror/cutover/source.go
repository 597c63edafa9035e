package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
)

// This file closes topics in the source after their cutover, and watches them for late records.

// watchClosing closes promoted topics in the source, if the operator has asked for it. It opens those with a rollback.
func (pr *Promoter) watchClosing(ctx context.Context) {
	var tried []string
	var triedAt, repairAt time.Time
	var err error
	pr.manager.Poll(ctx, "close-sources", func() (bool, error) {
		closing := pr.link.Topics((*metadata.Mirroring).ClosesSource)
		opening := pr.link.Topics(func(c *metadata.Mirroring) bool {
			return c.Back.Open && c.State == metadata.Promoted
		})
		names := slices.Concat(closing, []string{""}, opening)
		if !slices.Equal(names, tried) || time.Since(triedAt) >= link.LateEvery {
			tried, triedAt = names, time.Now()
			err = pr.closeSources(ctx, closing)
			pr.reverter.OpenSources(ctx, opening)
		}
		if time.Now().After(repairAt) {
			repairAt = time.Now().Add(pr.repairClosed(ctx))
		}
		return false, err
	})
}

var errLagging = errors.New("it is closed when its replicas there are in sync")

// closeSources closes topics, and commits that. A topic that the source has deleted needs no closing. The error is
// that of the commit.
func (pr *Promoter) closeSources(ctx context.Context, names []string) error {
	errs := pr.tryClosing(ctx, names)
	_, err := pr.link.Opt.Change(ctx, pr.link.Name, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Mirroring.Promotion.CloseSource = false
		return t.Mirroring.ClosesSource() && (errs[t.Name] == nil || errors.Is(errs[t.Name], link.ErrDeleted))
	})

	results := make(map[string]error, len(names))
	for _, name := range names {
		results[name] = cmp.Or(errs[name], err)
	}
	pr.closing.Record(results)
	return err
}

// tryClosing closes the topics that may be closed now, and returns the errors of the others.
func (pr *Promoter) tryClosing(ctx context.Context, names []string) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	l, errs := pr.link, map[string]error{}
	before, _ := l.Src.Settings(ctx, names) // only for the log
	others, layout, err := l.Identify(ctx, names)
	for _, name := range names {
		errs[name] = cmp.Or(err, others[name])
		if t := layout.Topics[name]; errs[name] == nil && (t == nil || (t.Lagging && l.Src.LimitsFollowers())) {
			errs[name] = errLagging
		}
	}
	names = link.Filter(names, func(name string) bool { return errs[name] == nil })
	refused, _ := l.Src.CloseTopics(ctx, names, false)
	for _, name := range names {
		errs[name] = refused[name]
		if errs[name] == nil {
			had := before[name].Values
			l.Log.Info("topic closed in the source", "topic", name,
				"former_max_message_bytes", had[source.SizeSetting].Value,
				"former_compression_type", had[source.CodecSetting].Value)
		}
	}
	return errs
}

// repairClosed closes those promoted topics anew whose limit in the source refuses markers. It returns the time until
// the next look.
func (pr *Promoter) repairClosed(ctx context.Context) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	l := pr.link
	names := pr.link.Topics(func(c *metadata.Mirroring) bool { return c.State == metadata.Promoted && c.Step() == "" })
	img := l.Opt.Metadata.Image()
	names = link.Filter(names, func(name string) bool {
		t := img.Topic(name)
		return t != nil && t.Hold == nil // rule M27
	})
	settings, unread := l.Src.Settings(ctx, names) // the old cluster may be switched off
	names = link.Filter(names, func(name string) bool {
		return settings[name].Values[source.SizeSetting] == source.Setting{Value: source.HarmfulBytes, Own: true}
	})
	others, _, err := l.Identify(ctx, names)
	names = link.Filter(names, func(name string) bool { return err == nil && others[name] == nil })
	errs, _ := l.Src.CloseTopics(ctx, names, false)
	for name, err := range errs {
		if err == nil {
			delete(errs, name)
			l.Log.Warn("topic closed again in the source, where max.message.bytes=1 made transactions hang; restart "+
				"its brokers if some still hang", "topic", name)
		}
	}

	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.harmful = errs
	if len(errs) > 0 || cmp.Or(unread, err) != nil {
		return link.TopicsEvery
	}
	return link.SettingsEvery
}

// WatchLate asks for the source's ends of the topics that have cut over (rule M22).
func (pr *Promoter) WatchLate(ctx context.Context) {
	var asks []source.Ask
	var atCutover []int64
	for _, t := range pr.link.Opt.Metadata.Image().MirroredTopics(pr.link.Name) {
		for i, end := range t.Mirroring.LateFrom() {
			asks = append(asks, source.Ask{Key: source.Key{Topic: t.Name, Partition: int32(i)}, Epoch: -1})
			atCutover = append(atCutover, end)
		}
	}
	if len(asks) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	ends, _ := source.Offsets(ctx, pr.link.Src, asks, source.Latest) // the old cluster may be switched off
	names := pr.link.Topics(func(c *metadata.Mirroring) bool { return len(c.LateFrom()) > 0 })
	others, _, err := pr.link.Identify(ctx, names) // rule M26
	if err != nil {
		return
	}

	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.renewed = link.Filter(names, func(name string) bool { return errors.Is(others[name], link.ErrRenewed) })
	known := make(map[source.Key]int64, len(asks))
	for i, ask := range asks {
		known[ask.Key] = pr.sourceEnds[ask.Key]
		if ends[i].Err == nil && others[ask.Topic] == nil {
			known[ask.Key] = ends[i].Offset
		}
		if known[ask.Key] > max(atCutover[i], pr.sourceEnds[ask.Key]) {
			pr.lateTopic, pr.lateAt = ask.Topic, time.Now()
		}
	}
	pr.sourceEnds = known
}

// lateShownFor is how long the cluster is not healthy after the source has got a late record.
const lateShownFor = 10 * time.Minute

// Diagnose adds its findings to a report.
func (pr *Promoter) Diagnose(img *metadata.Image, r *link.Report) {
	closing := pr.closing.Snapshot()
	pr.mu.Lock()
	defer pr.mu.Unlock()

	for _, name := range pr.renewed {
		r.Manager.Notes[name] = "the source has a new topic of this name, whose records are neither copied nor counted"
	}
	for name, err := range pr.harmful {
		text := "max.message.bytes=1 makes transactions hang in the source, and cannot be changed: " + err.Error()
		r.Manager.Notes[name] = text
		r.Add(link.Finding{Text: name + ": " + text, Kind: api.MirrorSource, Alarm: true})
	}

	for _, t := range img.MirroredTopics(pr.link.Name) {
		ends := slices.Clone(t.Mirroring.LateFrom())
		for i := range ends {
			ends[i] = max(ends[i], pr.sourceEnds[source.Key{Topic: t.Name, Partition: int32(i)}])
		}
		if !slices.Equal(ends, t.Mirroring.LateFrom()) {
			r.Manager.SourceEnds[t.Name] = ends
		}

		// Replicas that lag for a moment are normal, so they are shown only if that lasts.
		f := closing[t.Name]
		briefLag := errors.Is(f.Err(), errLagging) && !f.Lasts(link.StopDelay)
		if f.Err() != nil && t.Mirroring.ClosesSource() && !briefLag {
			r.Manager.Closing[t.Name] = f.Err().Error()
			text := fmt.Sprintf("the source still takes writes to %s: %v", t.Name, f.Err())
			r.Add(link.Finding{Text: text, Kind: api.MirrorSource, Alarm: f.Lasts(link.AlarmAfter)})
		}
	}

	if !pr.lateAt.IsZero() && time.Since(pr.lateAt) < lateShownFor {
		text := "the source has got records for " + pr.lateTopic + " after the cutover, which are not copied"
		r.Add(link.Finding{Text: text, Kind: api.MirrorLate, Alarm: true})
	}
}
