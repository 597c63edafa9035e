package mirror

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

// Intervals of the manager's questions to the source.
const (
	topicsEvery   = 30 * time.Second
	settingsEvery = 5 * time.Minute
	lateEvery     = 10 * time.Second
)

// manager does the work of a mirror that concerns the whole cluster, while this node leads the metadata. Its commands
// name the state that they have seen, so a manager that has lost the leadership does no harm.
type manager struct {
	link     *link
	operator *operator

	mu      sync.Mutex
	skipped []api.SkippedTopic
	// unreadable are those of the skipped topics for which the mirror's user lacks rights.
	unreadable []string
	// hidden has the patterns for which the source may hide consumer groups.
	hidden  []string
	failure failure
	// sourceEnds has the source's ends of the partitions that have cut over (rule M22).
	sourceEnds map[source.Key]int64
	// lateTopic is the topic in which the newest late records were found, at lateAt.
	lateTopic string
	lateAt    time.Time
	// renewed are the topics that the source has created anew after the cutover.
	renewed []string
	// closing has the errors of the attempts to close topics in the source, and harmful those of repairClosed.
	closing map[string]failure
	harmful map[string]error
	// opening has the errors of the attempts to open topics in the source for their way back, and unreturned those of
	// the attempts to commit their offsets there.
	opening    map[string]failure
	unreturned map[string]failure
	// moved describes an offset of each topic that somebody else has changed in the source.
	moved map[string]failure
}

func (mg *manager) leads() bool {
	return mg.link.opt.Leaders.Get(ident.MetaRaftGroup).Node == mg.link.opt.Node
}

// run has a goroutine for each kind of work, so that a slow answer of the source delays no other kind.
func (mg *manager) run(ctx context.Context) {
	task.Run(ctx, mg.watchSource, mg.watchPromotions, mg.watchTopics, mg.watchClosing, mg.watchWayBack)
}

func (mg *manager) watchSource(ctx context.Context) {
	var topics, settings, late time.Time // of the last questions
	var seen *metadata.Mirror
	due := func(last *time.Time, every time.Duration) bool {
		if time.Since(*last) < every {
			return false
		}
		*last = time.Now()
		return true
	}
	for range task.Every(ctx, passEvery) {
		if !mg.leads() {
			continue
		}
		if mirror := mg.link.settings(); due(&topics, topicsEvery) || mirror != seen {
			seen = mirror
			err := mg.followTopics(ctx, nil)
			if err == nil && due(&settings, settingsEvery) {
				err = mg.followSettings(ctx)
			}
			mg.mu.Lock()
			mg.link.note(&mg.failure, "new topics and settings do not follow", err)
			mg.mu.Unlock()
			if err == nil {
				mg.watchHidden(ctx, mirror)
			}
		}
		if due(&late, lateEvery) {
			mg.noteSourceEnds(ctx)
			mg.watchLate(ctx)
		}
	}
}

// followTopics creates the topics and partitions that are new in the source. With names, it looks only at these.
func (mg *manager) followTopics(ctx context.Context, names []string) error {
	ctx, cancel := context.WithTimeout(ctx, 4*askTimeout)
	defer cancel()
	l := mg.link
	layout, err := l.src.Layout(ctx, names)
	if err != nil {
		return err
	}
	img := l.opt.Metadata.Image()
	sv := &survey{opt: l.opt, src: l.src, mirror: img.Mirror(l.name), img: img}
	if sv.mirror == nil {
		return nil
	}
	if err := sv.look(ctx, layout); err != nil {
		return err
	}
	_, err = sv.submit(ctx)
	if names == nil {
		mg.mu.Lock()
		defer mg.mu.Unlock()
		mg.skipped, mg.unreadable = sv.skipped, sv.unreadable
	}
	return err
}

// watchHidden asks whether the source shows all consumer groups that the mirror selects.
func (mg *manager) watchHidden(ctx context.Context, mirror *metadata.Mirror) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if hidden, err := mg.link.src.HiddenGroups(ctx, mirror.Groups); err == nil {
		mg.mu.Lock()
		defer mg.mu.Unlock()
		mg.hidden = hidden
	}
}

// topics returns the names of the mirror's topics whose Mirroring meets a condition.
func (mg *manager) topics(cond func(*metadata.Mirroring) bool) (names []string) {
	for _, t := range mg.link.opt.Metadata.Image().MirroredTopics(mg.link.name) {
		if cond(t.Mirroring) {
			names = append(names, t.Name)
		}
	}
	return names
}

func (mg *manager) followSettings(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	names := mg.topics(isFetching)
	configs, _, err := mg.readSettings(ctx, names)
	if err != nil {
		return err
	}
	_, err = mg.link.opt.change(ctx, mg.link.name, names, func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Configs = configs[t.Name]
		return c.Configs != nil && isFetching(t.Mirroring) && !t.SameSettings(c.Configs)
	})
	return err
}

// readSettings returns the settings that the mirrored topics should have, and the source's layout. Topics that the
// source has deleted or replaced have no settings.
func (mg *manager) readSettings(
	ctx context.Context, names []string,
) (configs map[string]map[string]string, layout source.Layout, err error) {
	if len(names) == 0 {
		return nil, layout, nil
	}
	l := mg.link
	all, err := l.src.Settings(ctx, names)
	if err != nil {
		return nil, layout, err
	}
	if layout, err = l.src.Layout(ctx, names); err != nil {
		return nil, layout, err
	}
	img, configs := l.opt.Metadata.Image(), map[string]map[string]string{}
	for name, settings := range all {
		t := img.Topic(name)
		if t != nil && t.Mirroring != nil && identity(t.Mirroring, layout.Topics[name]) == nil && settings.Err == nil {
			configs[name] = l.opt.configs(settings)
		}
	}
	return configs, layout, nil
}

// watchLate asks for the source's ends of the topics that have cut over (rule M22).
func (mg *manager) watchLate(ctx context.Context) {
	var asks []source.Ask
	var atCutover []int64
	for _, t := range mg.link.opt.Metadata.Image().MirroredTopics(mg.link.name) {
		for i, end := range t.Mirroring.LateFrom() {
			asks = append(asks, source.Ask{Key: source.Key{Topic: t.Name, Partition: int32(i)}, Epoch: -1})
			atCutover = append(atCutover, end)
		}
	}
	if len(asks) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	ends, _ := source.Offsets(ctx, mg.link.src, asks, source.Latest) // the old cluster may be switched off
	names := mg.topics(func(c *metadata.Mirroring) bool { return len(c.LateFrom()) > 0 })
	others, _, err := mg.link.identify(ctx, names) // rule M26
	if err != nil {
		return
	}
	mg.mu.Lock()
	defer mg.mu.Unlock()
	mg.renewed = only(names, func(name string) bool { return errors.Is(others[name], errRenewed) })
	known := make(map[source.Key]int64, len(asks))
	for i, ask := range asks {
		known[ask.Key] = mg.sourceEnds[ask.Key]
		if ends[i].Err == nil && others[ask.Topic] == nil {
			known[ask.Key] = ends[i].Offset
		}
		if known[ask.Key] > max(atCutover[i], mg.sourceEnds[ask.Key]) {
			mg.lateTopic, mg.lateAt = ask.Topic, time.Now()
		}
	}
	mg.sourceEnds = known
}

// managerReport is the part of a report that only the manager has.
type managerReport struct {
	Software string             `json:"software,omitempty"`
	Problem  string             `json:"problem,omitempty"`
	Skipped  []api.SkippedTopic `json:"skipped,omitempty"`
	// SourceEnds has the source's ends of the topics with late writes. Closing has the errors of topics that stay open.
	SourceEnds map[string][]int64 `json:"source_ends,omitempty"`
	Closing    map[string]string  `json:"closing,omitempty"`
	// Notes has further problems of topics that have cut over. Hidden has patterns of consumer groups.
	Notes  map[string]string `json:"notes,omitempty"`
	Hidden []string          `json:"hidden,omitempty"`
}

// report returns nil unless this node is the manager.
func (mg *manager) report(img *metadata.Image) *managerReport {
	if !mg.leads() {
		return nil
	}
	mg.mu.Lock()
	defer mg.mu.Unlock()
	r := &managerReport{
		Software: mg.link.src.Software(), SourceEnds: map[string][]int64{}, Closing: map[string]string{},
		Skipped: slices.Clone(mg.skipped), Notes: map[string]string{}, Hidden: mg.hidden,
	}
	for _, name := range mg.renewed {
		r.Notes[name] = "the source has a new topic of this name, whose records are neither copied nor counted"
	}
	for name, err := range mg.harmful {
		r.Notes[name] = harmfulText(err)
	}
	if err := mg.failure.err; err != nil {
		r.Problem = "new topics and settings do not follow: " + err.Error()
	}
	for _, t := range img.MirroredTopics(mg.link.name) {
		ends := slices.Clone(t.Mirroring.LateFrom())
		for i := range ends {
			ends[i] = max(ends[i], mg.sourceEnds[source.Key{Topic: t.Name, Partition: int32(i)}])
		}
		if !slices.Equal(ends, t.Mirroring.LateFrom()) {
			r.SourceEnds[t.Name] = ends
		}
		if text := mg.wayBackProblem(t, 3*passEvery); text != "" {
			r.Notes[t.Name] = text
		}
		if err := mg.moved[t.Name].err; err != nil && t.Mirroring.Step() == metadata.Reverted {
			r.Notes[t.Name] = err.Error()
		}
		f := mg.closing[t.Name]
		if f.err != nil && t.Mirroring.ClosesSource() && (!errors.Is(f.err, errLagging) || f.lasts(stopDelay)) {
			r.Closing[t.Name] = f.err.Error()
		}
	}
	return r
}
