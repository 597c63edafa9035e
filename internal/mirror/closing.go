package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

// This file makes the source refuse the records of producers, and only those (rule M25).
//
// Kafka applies max.message.bytes to the markers of transactions, too. So the limit is the size of a marker. A batch
// with up to 10 bytes of keys and values is no larger. But Kafka checks the size again after it has compressed a batch,
// gzip makes each batch larger than a marker, and markers are never compressed.

const (
	sizeSetting  = "max.message.bytes"
	codecSetting = "compression.type"
	markerBytes  = "78"
	closingCodec = "gzip"
	// harmfulBytes is the limit that release 0.6.0 has set. It refuses markers.
	harmfulBytes = "1"
)

// withoutClosing returns the settings of a source's topic without those that have closed it.
func withoutClosing(values map[string]source.Setting) map[string]source.Setting {
	size := values[sizeSetting]
	if !size.Own || size.Value != markerBytes && size.Value != harmfulBytes {
		return values
	}
	values = maps.Clone(values)
	delete(values, sizeSetting)
	if size.Value == markerBytes && values[codecSetting].Value == closingCodec {
		delete(values, codecSetting)
	}
	return values
}

// closeTopics closes topics in the source, or only lets the source check that. It returns the errors by topic, and the
// topics whose compression the source does not let it set.
func (l *link) closeTopics(ctx context.Context, names []string, dry bool) (errs map[string]error, bySize []string) {
	errs = l.src.Set(ctx, names, map[string]string{sizeSetting: markerBytes, codecSetting: closingCodec}, dry)
	bySize = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !refusal(errs[name]) || forbidden(errs[name])
	})
	maps.Copy(errs, l.src.Set(ctx, bySize, map[string]string{sizeSetting: markerBytes}, dry))
	return errs, slices.DeleteFunc(bySize, func(name string) bool { return errs[name] != nil })
}

// openTopics gives closed topics of the source the values that they have here, or only lets the source check that. It
// returns the topics that were closed, and the errors by topic.
func (l *link) openTopics(
	ctx context.Context, img *metadata.Image, names []string, dry bool,
) (closed []string, errs map[string]error) {
	all, err := l.src.Settings(ctx, names)
	errs = map[string]error{}
	for _, name := range names {
		errs[name] = cmp.Or(err, all[name].Err)
		values, open := map[string]string{}, withoutClosing(all[name].Values)
		for setting := range all[name].Values {
			if _, stays := open[setting]; !stays && img.Topic(name) != nil {
				values[setting] = img.Topic(name).Configs[setting]
			}
		}
		if len(values) > 0 {
			closed, errs[name] = append(closed, name), l.src.Set(ctx, []string{name}, values, dry)[name]
		}
	}
	return closed, errs
}

// openSources opens topics for their way back, and commits that. They are closed again when it ends.
func (mg *manager) openSources(ctx context.Context, names []string) {
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	l := mg.link
	others, _, unknown := l.identify(asking, names) // rule M26
	same := only(names, func(name string) bool { return unknown == nil && others[name] == nil })
	closed, errs := l.openTopics(asking, l.opt.Metadata.Image(), same, false)
	_, err := l.opt.change(ctx, l.name, same, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Mirroring.Back.Open = false
		c.Mirroring.Promotion.CloseSource = t.Mirroring.Promotion.CloseSource || slices.Contains(closed, t.Name)
		return errs[t.Name] == nil
	})
	mg.noteFailures(&mg.opening, names, func(name string) error {
		return cmp.Or(unknown, others[name], errs[name], err)
	})
}

// noteFailures records the results of an attempt for some topics, and forgets those of all other topics.
func (mg *manager) noteFailures(failures *map[string]failure, names []string, result func(name string) error) {
	mg.mu.Lock()
	defer mg.mu.Unlock()
	next := map[string]failure{}
	for _, name := range names {
		f := (*failures)[name]
		f.set(result(name))
		next[name] = f
	}
	*failures = next
}

// refusal reports whether the source has answered with an error that does not pass by itself.
func refusal(err error) bool {
	k, ok := errors.AsType[*kerr.Error](err)
	return ok && !k.Retriable
}

// limitsFollowers reports whether the source may apply max.message.bytes to its followers. Kafka did so before 2.6
// (KAFKA-9617), the release that also brought DescribeClientQuotas.
func (l *link) limitsFollowers() bool { return !l.src.Serves(kmsg.DescribeClientQuotas) }

// checkClosing returns an error if the source will refuse to close one of the topics, and the warnings otherwise.
func (l *link) checkClosing(ctx context.Context, names []string) (warnings []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	const unchecked = "the right to close topics in the source is not checked: %v"
	others, layout, err := l.identify(ctx, names)
	if err != nil {
		return []string{fmt.Sprintf(unchecked, err)}, nil
	}
	gone := only(names, func(name string) bool { return errors.Is(others[name], errDeleted) })
	if len(gone) > 0 {
		warnings = append(warnings, "the source has deleted these topics, so they are not closed: "+list(gone))
	}
	names = only(names, func(name string) bool { return !errors.Is(others[name], errDeleted) })
	errs, bySize := l.closeTopics(ctx, names, true)
	if denied := only(names, func(name string) bool { return forbidden(errs[name]) }); len(denied) > 0 {
		grant := l.opt.grants(l.settings(), "--operation AlterConfigs", "--topic", denied)[0]
		return nil, conflict("leave out --close-source, or give the right: "+grant,
			"nothing was changed: the mirror's user may not close these topics in the source: %s", list(denied))
	}
	for _, name := range names {
		if refusal(errs[name]) {
			return nil, conflict("leave out --close-source, and take the right to write from the producers there",
				"nothing was changed: the source refuses to close %s: %v", name, errs[name])
		}
		err = cmp.Or(err, errs[name])
	}
	if err != nil {
		warnings = append(warnings, fmt.Sprintf(unchecked, err))
	}
	if len(bySize) > 0 {
		warnings = append(warnings, "the source refuses compression.type=gzip, so it will still take records of up "+
			"to 10 bytes in "+list(bySize))
	}
	replicated := func(name string) bool { return layout.Topics[name] != nil && layout.Topics[name].Replicas > 1 }
	if l.limitsFollowers() && slices.ContainsFunc(names, replicated) {
		warnings = append(warnings, "Kafka before 2.6 cannot build a new replica of a closed topic: open or delete "+
			"the topic before you replace a disk there, or move partitions")
	}
	return warnings, nil
}

// only returns the names that meet a condition.
func only(names []string, cond func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !cond(name) })
}

// watchClosing closes promoted topics in the source, if the operator has asked for it. It opens those with a way back.
func (mg *manager) watchClosing(ctx context.Context) {
	var tried []string
	var triedAt, repairAt time.Time
	mg.poll(ctx, func() bool {
		closing := mg.topics((*metadata.Mirroring).ClosesSource)
		opening := mg.topics(func(c *metadata.Mirroring) bool { return c.Back.Open && c.State == metadata.Promoted })
		if names := slices.Concat(closing, []string{""}, opening); !slices.Equal(names, tried) ||
			time.Since(triedAt) >= lateEvery {
			tried, triedAt = names, time.Now()
			mg.closeSources(ctx, closing)
			mg.openSources(ctx, opening)
		}
		if time.Now().After(repairAt) {
			repairAt = time.Now().Add(mg.repairClosed(ctx))
		}
		return false
	})
}

var errLagging = errors.New("it is closed when its replicas there are in sync")

// closeSources closes topics, and commits that. A topic that the source has deleted needs no closing.
func (mg *manager) closeSources(ctx context.Context, names []string) {
	errs := mg.tryClosing(ctx, names)
	_, err := mg.link.opt.change(ctx, mg.link.name, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Mirroring.Promotion.CloseSource = false
		return t.Mirroring.ClosesSource() && (errs[t.Name] == nil || errors.Is(errs[t.Name], errDeleted))
	})
	mg.noteFailures(&mg.closing, names, func(name string) error { return cmp.Or(errs[name], err) })
}

// tryClosing closes the topics that may be closed now, and returns the errors of the others.
func (mg *manager) tryClosing(ctx context.Context, names []string) map[string]error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	l, errs := mg.link, map[string]error{}
	before, _ := l.src.Settings(ctx, names) // only for the log
	others, layout, err := l.identify(ctx, names)
	for _, name := range names {
		errs[name] = cmp.Or(err, others[name])
		if t := layout.Topics[name]; errs[name] == nil && (t == nil || t.Lagging && l.limitsFollowers()) {
			errs[name] = errLagging
		}
	}
	names = only(names, func(name string) bool { return errs[name] == nil })
	refused, _ := l.closeTopics(ctx, names, false)
	for _, name := range names {
		errs[name] = refused[name]
		if errs[name] == nil {
			had := before[name].Values
			l.log.Info("topic closed in the source", "topic", name, "former_max_message_bytes", had[sizeSetting].Value,
				"former_compression_type", had[codecSetting].Value)
		}
	}
	return errs
}

// repairClosed closes those promoted topics anew whose limit in the source refuses markers. It returns the time until
// the next look.
func (mg *manager) repairClosed(ctx context.Context) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	l := mg.link
	names := mg.topics(func(c *metadata.Mirroring) bool { return c.State == metadata.Promoted && c.Step() == "" })
	img := l.opt.Metadata.Image()
	names = only(names, func(name string) bool {
		t := img.Topic(name)
		return t != nil && t.Hold == nil // rule M27
	})
	settings, unread := l.src.Settings(ctx, names) // the old cluster may be switched off
	names = only(names, func(name string) bool {
		return settings[name].Values[sizeSetting] == source.Setting{Value: harmfulBytes, Own: true}
	})
	others, _, err := l.identify(ctx, names)
	names = only(names, func(name string) bool { return err == nil && others[name] == nil })
	errs, _ := l.closeTopics(ctx, names, false)
	for name, err := range errs {
		if err == nil {
			delete(errs, name)
			l.log.Warn("topic closed anew in the source, where max.message.bytes=1 made transactions hang; restart "+
				"its brokers if some still hang", "topic", name)
		}
	}
	mg.mu.Lock()
	defer mg.mu.Unlock()
	mg.harmful = errs
	if len(errs) > 0 || cmp.Or(unread, err) != nil {
		return topicsEvery
	}
	return settingsEvery
}
