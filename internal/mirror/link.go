package mirror

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/partition"
)

const (
	// layoutEvery is the time between two questions for the source's leaders. After an error, it is layoutSoon.
	layoutEvery = 30 * time.Second
	layoutSoon  = 250 * time.Millisecond
	// askTimeout limits a request to the source that is no fetch.
	askTimeout = 30 * time.Second
)

// link is the part of a node in one mirror.
type link struct {
	name     string
	opt      *Options
	log      *slog.Logger
	src      *source.Client
	inFlight *inFlight
	yield    *snapshot.Yield
	groups   *groups
	manager  *manager
	// ctx ends when the mirror is deleted or gets other addresses, and when the node stops.
	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	// stale has a token if a fetched partition needs the source's layout.
	stale chan struct{}
	// progress is notified when the source has answered a fetch, and when a partition has applied an answer.
	progress task.Signal
	// cutOff has the nodes that do not reach the source, with the time of their last question.
	cutOff leaders.Vetoes
	// back and offsets serve the ways back.
	back    backLinks
	offsets returnOffsets

	mu         sync.Mutex
	mirror     *metadata.Mirror
	partitions map[ident.RaftGroupID]*fetchedPartition
	fetchers   map[fetcherKey]*fetcher
	senders    map[senderKey]*sender
	// stopping has the topics whose stop is on its way to the metadata.
	stopping map[string]bool
	// layout is the failure of the last question for the layout.
	layout failure
	// resumeAt is the time from which first copies may fetch again, because of the mirror's MaxRate.
	resumeAt time.Time
	rate     meter
}

// ledPartition is a partition of a mirror that this node leads.
type ledPartition struct {
	p     *partition.Partition
	mp    *metadata.Partition
	topic *metadata.Topic
}

func newLink(ctx context.Context, m *Mirrors, mirror *metadata.Mirror) (*link, error) {
	src, err := m.opt.connect(mirror)
	if err != nil {
		return nil, err
	}
	l := &link{
		name: mirror.Name, opt: &m.opt, log: m.opt.Log.With("mirror", mirror.Name), src: src, inFlight: &m.inFlight,
		yield: m.opt.Yield(), stale: make(chan struct{}, 1), mirror: mirror,
		partitions: map[ident.RaftGroupID]*fetchedPartition{},
		fetchers:   map[fetcherKey]*fetcher{}, senders: map[senderKey]*sender{}, stopping: map[string]bool{},
		back: backLinks{asking: make(chan struct{}, 1), idle: map[string]chan *source.Conn{}},
	}
	l.ctx, l.cancel = context.WithCancel(ctx)
	l.groups = newGroups(l, m.operator)
	l.offsets.barrier = barrier[groupOffset]{link: l, direction: toSource{l}}
	l.manager = &manager{link: l, operator: m.operator}
	return l, nil
}

// run works until the link is cancelled.
func (l *link) run() {
	task.Run(l.ctx, l.followLayout, l.watchReach, l.groups.run, l.manager.run)
	l.mu.Lock() // a start that has seen the living context is over after this
	clear(l.partitions)
	l.mu.Unlock()
	l.tasks.Wait()
	l.back.close()
	l.src.Close()
}

// start runs f on a goroutine, unless the link has ended. The lock is held.
func (l *link) start(f func()) bool {
	if l.ctx.Err() != nil {
		return false
	}
	l.tasks.Go(f)
	return true
}

func (l *link) settings() *metadata.Mirror {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mirror
}

// lead takes the newest settings, and the partitions that this node leads now.
func (l *link) lead(mirror *metadata.Mirror, led []ledPartition) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mirror = mirror
	kept := make(map[ident.RaftGroupID]*fetchedPartition, len(led))
	for _, p := range led {
		f := l.partitions[p.mp.RaftGroup]
		if _, term := p.p.Leader(); f == nil || f.p != p.p || f.term != term {
			f = newFetchedPartition(l, p, term)
		}
		f.setTopic(p.topic)
		kept[p.mp.RaftGroup] = f
	}
	for group, f := range l.partitions {
		if kept[group] != f {
			f.gone = true
			f.steer()
			f.steerCopy()
		}
	}
	l.partitions = kept
	for _, f := range kept {
		f.steer()
		f.steerCopy()
	}
}

// wantLayout makes the link ask for the source's leaders soon.
func (l *link) wantLayout() { task.Nudge(l.stale) }

// followLayout keeps the source's leader of each fetched partition up to date.
func (l *link) followLayout(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.stale:
		case <-time.After(layoutEvery):
		}
		pause := layoutSoon
		if !l.locate(ctx) {
			pause = time.Second
		}
		task.Sleep(ctx, pause)
	}
}

// locate asks for the leaders of the topics that are copied. It reports whether all fetched partitions have one now.
func (l *link) locate(ctx context.Context) bool {
	var asked []*fetchedPartition
	topics := map[string]bool{}
	l.mu.Lock()
	for _, f := range l.partitions {
		if f.active() {
			asked, topics[f.key.Topic] = append(asked, f), true
		}
	}
	if len(asked) == 0 {
		l.layout = failure{}
	}
	l.mu.Unlock()
	if len(asked) == 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	layout, err := l.src.Layout(ctx, slices.Sorted(maps.Keys(topics)))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.note(&l.layout, "the source does not name its leaders", err)
	if err != nil {
		return false
	}
	all := true
	for _, f := range asked {
		f.locate(layout.Topics[f.key.Topic])
		all = all && f.leader.Addr != ""
	}
	return all
}

// failure is an error that repeats, and the time of the first one.
type failure struct {
	err   error
	since time.Time
}

// lasts reports whether the error has repeated for this long.
func (f *failure) lasts(d time.Duration) bool { return f.err != nil && time.Since(f.since) >= d }

// age returns how long the error has repeated; 0 without one.
func (f *failure) age() time.Duration {
	if f.err == nil {
		return 0
	}
	return time.Since(f.since)
}

// set records the result of an attempt.
func (f *failure) set(err error) {
	if f.err == nil {
		f.since = time.Now()
	}
	f.err = err
}

// note records the result of an attempt. It logs the first error of a row, and its end.
func (l *link) note(f *failure, text string, err error) {
	switch {
	case l.ctx.Err() != nil:
	case err != nil && f.err == nil:
		l.log.Warn("mirror waits", "reason", text, "err", err)
	case err == nil && f.err != nil:
		l.log.Info("mirror goes on", "after", text, "waited", time.Since(f.since).Round(time.Millisecond))
	}
	f.set(err)
}

// Reasons why a mirrored topic stops.
const (
	diverged = "diverged"
	deleted  = "deleted"
	replaced = "replaced"
	tooOld   = "too old"
	refused  = "refused"
	damaged  = "damaged"
)

// forbidden reports whether the source refuses the mirror's user.
func forbidden(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.GroupAuthorizationFailed)
}

// stop commits that the copy of a fetched partition's topic needs an operator (rule M5). The lock is held. If the
// command fails, the fetched partition finds the cause again.
func (l *link) stop(f *fetchedPartition, stop metadata.Stop) {
	topic := f.key.Topic
	if l.stopping[topic] {
		return
	}
	l.stopping[topic] = true
	edit := func(t *metadata.Topic, c *metadata.MirroringChange) bool {
		c.Mirroring.Stopped = stop
		return isFetching(t.Mirroring) && t.CreatedAt == f.createdAt
	}
	l.start(func() {
		changed, err := l.opt.change(l.ctx, l.name, []string{topic}, edit)
		switch {
		case len(changed) > 0:
			l.log.Error("mirror stopped", "topic", topic, "reason", stop.Reason, "cause", stop.Text)
		case err != nil && l.ctx.Err() == nil:
			l.log.Warn("mirror not stopped yet", "topic", topic, "cause", stop.Text, "err", err)
		}
		task.Sleep(l.ctx, passEvery) // until the fetched partitions have the new state
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.stopping, topic)
	})
}

// meter measures a rate over the last seconds.
type meter struct {
	since      time.Time
	sum, ended float64
}

const meterStep = 3 * time.Second

func (m *meter) add(n int64) {
	m.perSecond()
	m.sum += float64(n)
}

func (m *meter) perSecond() float64 {
	if took := time.Since(m.since); took >= meterStep {
		*m = meter{since: time.Now(), ended: m.sum / took.Seconds()}
	}
	return m.ended
}
