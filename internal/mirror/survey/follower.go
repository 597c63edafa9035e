package survey

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
)

// Follower is the part of the manager that takes new topics, partitions and settings from the source.
type Follower struct {
	link *link.Link
	// settingsAt is the time of the last question for the settings. Only Follow uses it.
	settingsAt time.Time

	// mu guards the other fields.
	mu      sync.Mutex
	skipped []api.SkippedTopic
	// unreadable are those of the skipped topics for which the mirror's user lacks permissions.
	unreadable []string
	// hidden has the patterns for which the source may hide consumer groups.
	hidden  []string
	failure link.Failure
}

// NewFollower returns a Follower that has not asked the source yet.
func NewFollower(l *link.Link) *Follower { return &Follower{link: l} }

const notFollowing = "new topics and settings do not follow"

// Follow takes the source's new topics and erasures, and from time to time their settings.
func (f *Follower) Follow(ctx context.Context, mirror *metadata.Mirror) {
	err := f.FollowTopics(ctx, nil)
	if err == nil && time.Since(f.settingsAt) >= link.SettingsEvery {
		f.settingsAt = time.Now()
		err = f.followSettings(ctx)
	}
	err = cmp.Or(err, f.FollowErasures(ctx))

	f.mu.Lock()
	previous := f.failure.Record(err)
	f.mu.Unlock()
	f.link.LogAttempt(notFollowing, previous, err)

	if err == nil {
		f.watchHidden(ctx, mirror)
	}
}

// FollowTopics creates the topics and partitions that are new in the source. With names, it looks only at these.
func (f *Follower) FollowTopics(ctx context.Context, names []string) error {
	ctx, cancel := context.WithTimeout(ctx, 4*link.AskTimeout)
	defer cancel()
	l := f.link
	layout, err := l.Src.Layout(ctx, names)
	if err != nil {
		return err
	}
	img := l.Opt.Metadata.Image()
	sv := &Survey{Opt: l.Opt, Src: l.Src, Mirror: img.Mirror(l.Name), Img: img}
	if sv.Mirror == nil {
		return nil
	}
	if err := sv.Look(ctx, layout); err != nil {
		return err
	}
	_, err = sv.Submit(ctx)
	if names == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.skipped, f.unreadable = sv.Skipped, sv.Unreadable
	}
	return err
}

// watchHidden asks whether the source shows all consumer groups that the mirror selects.
func (f *Follower) watchHidden(ctx context.Context, mirror *metadata.Mirror) {
	ctx, cancel := context.WithTimeout(ctx, link.CheckTimeout)
	defer cancel()
	if hidden, err := f.link.Src.HiddenGroups(ctx, mirror.Groups); err == nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.hidden = hidden
	}
}

func (f *Follower) followSettings(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	names := f.link.Topics(link.IsFetching)
	configs, _, err := f.ReadSettings(ctx, names)
	if err != nil {
		return err
	}
	_, err = f.link.Opt.Change(ctx, f.link.Name, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Configs = configs[t.Name]
		return c.Configs != nil && link.IsFetching(t.Mirroring) && !t.SameSettings(c.Configs)
	})
	return err
}

// ReadSettings returns the settings that the mirrored topics should have, and the source's layout. Topics that the
// source has deleted or replaced have no settings.
func (f *Follower) ReadSettings(
	ctx context.Context, names []string,
) (configs map[string]map[string]string, layout source.Layout, err error) {
	if len(names) == 0 {
		return nil, layout, nil
	}
	l := f.link
	all, err := l.Src.Settings(ctx, names)
	if err != nil {
		return nil, layout, err
	}
	if layout, err = l.Src.Layout(ctx, names); err != nil {
		return nil, layout, err
	}
	img, configs := l.Opt.Metadata.Image(), map[string]map[string]string{}
	for name, settings := range all {
		t := img.Topic(name)
		same := t != nil && t.Mirroring != nil && link.CheckIdentity(t.Mirroring, layout.Topics[name]) == nil
		if same && settings.Err == nil {
			configs[name] = configsFor(l.Opt, settings)
		}
	}
	return configs, layout, nil
}

// Diagnose adds its findings to a report. copying is true if some topic is copied.
func (f *Follower) Diagnose(r *link.Report, copying bool) {
	f.mu.Lock()
	defer f.mu.Unlock()

	r.Manager.Skipped = slices.Clone(f.skipped)
	r.Manager.Hidden = slices.Clone(f.hidden)

	if err := f.failure.Err(); err != nil {
		r.Manager.Problem = notFollowing + ": " + err.Error()
		alarm := copying && f.failure.Lasts(link.AlarmAfter)
		r.Add(link.Finding{Text: r.Manager.Problem, Kind: api.MirrorSource, Alarm: alarm})
	} else if len(f.unreadable) > 0 {
		text := "the mirror's user lacks the permissions to copy " + link.List(f.unreadable)
		r.Add(link.Finding{Text: text, Kind: api.MirrorSource, Alarm: true})
	}

	if len(f.hidden) > 0 {
		r.Add(link.Finding{Text: HiddenGroupsText(f.hidden), Kind: api.MirrorSource, Alarm: copying})
	}
}

// HiddenGroupsText describes the patterns for which the source may hide consumer groups.
func HiddenGroupsText(patterns []string) string {
	return "the source may hide consumer groups: the mirror's user may not describe all with the pattern " +
		link.List(patterns) + ". The consumers of such a group would wait here"
}
