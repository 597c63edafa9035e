package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/mirror/copier"
	"chronik/internal/mirror/cutover"
	"chronik/internal/mirror/diagnosis"
	"chronik/internal/mirror/groups"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/rollback"
	"chronik/internal/mirror/survey"
)

// Mirrors does the work of all mirrors on one node.
type Mirrors struct {
	opt link.Options
	*operator
	*copier.Node

	mu      sync.Mutex
	running map[string]*parts
	// proposing has the groups for which propose runs.
	proposing map[ident.RaftGroupID]bool
	tasks     sync.WaitGroup
}

// New returns Mirrors that copy nothing before Run.
func New(opt link.Options) *Mirrors {
	m := &Mirrors{opt: opt, running: map[string]*parts{}, proposing: map[ident.RaftGroupID]bool{}}
	linkOf := lookup(m, func(p *parts) *link.Link { return p.link })
	m.operator = &operator{Inspector: diagnosis.New(&m.opt, linkOf), opt: &m.opt, link: linkOf}
	m.Node = copier.NewNode(&m.opt, lookup(m, func(p *parts) *copier.Copier { return p.copier }))
	return m
}

// lookup returns a function that finds one part of a mirror; nil if the mirror has not started.
func lookup[Part any](m *Mirrors, pick func(*parts) *Part) func(mirror string) *Part {
	return func(mirror string) *Part {
		if p := m.partsOf(mirror); p != nil {
			return pick(p)
		}
		return nil
	}
}

// AddMethods adds the methods that other nodes call.
func (m *Mirrors) AddMethods(methods peers.Methods) {
	link.MethodReport.Handle(methods, m.serveReport)
	m.Inspector.AddMethods(methods)
	m.Node.AddMethods(methods)
	rollback.AddMethods(methods, &m.opt, lookup(m, func(p *parts) *rollback.Offsets { return p.offsets }))
}

// partsOf returns this node's parts of a mirror; nil if it has none at present.
func (m *Mirrors) partsOf(name string) *parts {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.running[name]
}

func (m *Mirrors) allParts() []*parts {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.running))
}

// idlePassEvery is the time between two passes without an event if there is no mirror.
const idlePassEvery = 30 * time.Second

// Run works until ctx ends.
func (m *Mirrors) Run(ctx context.Context) {
	defer m.tasks.Wait()
	var pause time.Duration
	m.opt.Jobs.Run(ctx, jobs.Job{
		Name: "start-mirrors", Failure: "mirror not started", Severity: jobs.Severe,
		Pause:  func() time.Duration { return pause },
		Wake:   []jobs.Event{m.opt.Metadata.Changed, m.opt.Leaders.Changed},
		Settle: m.opt.Settle,
		Do: func(ctx context.Context) error {
			img := m.opt.Metadata.Image()
			err := m.keepLinks(ctx, img)
			pause = idlePassEvery
			if busy := m.pass(ctx, img); busy {
				pause = link.PassEvery
			}
			return err
		},
	})
}

// pass gives each copier the partitions that this node leads. It reports whether there is any work.
func (m *Mirrors) pass(ctx context.Context, img *metadata.Image) (busy bool) {
	led := map[string][]link.LedPartition{}
	isCopy := func(t *metadata.Topic) bool { return t.Mirroring != nil || t.Partitions[0].FirstTerm != 0 }
	for _, p := range m.opt.Partitions.LedOf(img, isCopy) {
		t, mp := img.TopicOf(p.RaftGroup)
		if t == nil || mp.FirstTerm == 0 {
			continue
		}
		if p.IsMirror() && !t.Mirroring.Live() {
			_, term := p.Leader()
			m.propose(ctx, p.RaftGroup, func(ctx context.Context) error { return m.Abandon(ctx, p, term) })
			busy = true
		}
		if !rollback.FollowsMetadata(t, p.Partition) {
			_, term := p.Leader()
			m.propose(ctx, p.RaftGroup, func(ctx context.Context) error {
				return rollback.Steer(ctx, &m.opt, p.Partition, p.RaftGroup, term)
			})
			busy = true
		}
		if t.Mirroring != nil {
			led[t.Mirroring.Mirror] = append(led[t.Mirroring.Mirror],
				link.LedPartition{Partition: p.Partition, Meta: mp, Topic: t})
		}
	}
	for _, one := range m.allParts() {
		one.copier.Lead(img.Mirror(one.link.Name), led[one.link.Name])
		busy = true
	}
	m.Prune(img)
	return busy
}

// keepLinks starts and stops links, so that each mirror has one with its present addresses.
func (m *Mirrors) keepLinks(ctx context.Context, img *metadata.Image) (failed error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, one := range m.running {
		if now := img.Mirror(name); now == nil || !sameSource(now, one.link.Settings()) {
			one.link.Stop()
			delete(m.running, name)
		}
	}
	for _, mirror := range img.Mirrors() {
		if m.running[mirror.Name] != nil {
			continue
		}
		one, err := m.newParts(ctx, mirror)
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("mirror %s: %w", mirror.Name, err))
			continue
		}
		m.running[mirror.Name] = one
		m.tasks.Go(one.run)
	}
	return failed
}

func sameSource(a, b *metadata.Mirror) bool {
	return a.Cluster == b.Cluster && a.Login == b.Login && slices.Equal(a.From, b.From) &&
		maps.Equal(a.Resolve, b.Resolve)
}

// propose runs a change of a partition on a goroutine, unless another one runs. The next pass repeats it if needed.
func (m *Mirrors) propose(ctx context.Context, group ident.RaftGroupID, change func(context.Context) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.proposing[group] {
		return
	}
	m.proposing[group] = true
	m.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, link.ProposeTimeout)
		defer cancel()
		switch err := change(ctx); {
		case err == nil:
		case errors.Is(ctx.Err(), context.DeadlineExceeded):
			m.opt.Log.Warn("partition of a mirror not changed in time", "group", uint64(group), "err", err)
		case ctx.Err() == nil: // the leadership has moved, or another change was first
			m.opt.Log.Debug("partition of a mirror not changed yet", "group", uint64(group), "err", err)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.proposing, group)
	})
}

// parts has the parts of one mirror on this node.
type parts struct {
	link    *link.Link
	copier  *copier.Copier
	groups  *groups.Tracker
	offsets *rollback.Offsets
	// These work while this node leads the metadata.
	manager  *link.Manager
	follower *survey.Follower
	promoter *cutover.Promoter
	reverter *rollback.Reverter
}

func (m *Mirrors) newParts(ctx context.Context, mirror *metadata.Mirror) (*parts, error) {
	src, err := m.opt.Connect(mirror)
	if err != nil {
		return nil, err
	}
	l := link.New(ctx, &m.opt, mirror, src)

	p := &parts{link: l, copier: copier.New(m.Node, l), manager: link.NewManager(l)}
	p.follower = survey.NewFollower(l)
	p.reverter = rollback.NewReverter(l, p.manager)
	p.promoter = cutover.NewPromoter(l, p.manager, p.follower, p.reverter)
	p.groups = groups.New(l, p.follower)
	p.offsets = rollback.NewOffsets(l, p.groups)
	return p, nil
}

// run works until the link ends.
func (p *parts) run() {
	task.Run(p.link.Context(), p.copier.Run, p.groups.Run, p.watchSource, p.promoter.Run, p.reverter.Run)

	// The copier waits for the link's tasks, which use the source.
	p.copier.Close()
	p.link.Src.Close()
}

// watchSource asks the manager's regular questions to the source, one after another.
func (p *parts) watchSource(ctx context.Context) {
	var topicsAt, lateAt time.Time // of the last questions
	var seen *metadata.Mirror
	var err error // of the last commit
	job := p.manager.Job("watch-source", func(ctx context.Context) error {
		due := time.Since(topicsAt) >= link.TopicsEvery
		if due {
			topicsAt = time.Now()
		}
		if mirror := p.link.Settings(); due || mirror != seen {
			seen = mirror
			p.follower.Follow(ctx, mirror)
		}
		if time.Since(lateAt) >= link.LateEvery {
			lateAt = time.Now()
			err = p.reverter.NoteSourceEnds(ctx)
			p.promoter.WatchLate(ctx)
		}
		return err
	})
	job.Delay = link.PassEvery
	p.link.Opt.Jobs.Run(ctx, job)
}
