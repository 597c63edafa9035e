// Package link has what all parts of a mirror share. A Link connects a node with the source, and a Manager serves the
// node that leads the metadata. The parts on different nodes learn of each other through a Report, and describe faults
// as a Finding. Package mirror has the rules, such as M26, and the lock order.
//
// The locks of this package are leaves: no other lock is taken under them, and no code of a caller runs there. So any
// part may call a Link while it holds its own lock, unless the method asks the source.
package link

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
)

const (
	// PassEvery is the time between two looks at the metadata without an event.
	PassEvery = time.Second
	// LayoutSoon is the pause after an error, until the source is asked for its leaders again.
	LayoutSoon = 250 * time.Millisecond
	// AskTimeout limits a request to the source that is no fetch.
	AskTimeout = 30 * time.Second
	// CheckTimeout limits the questions to the source for one check. The request goes on without an answer.
	CheckTimeout = 5 * time.Second
	// ProposeTimeout limits the wait for an entry that begins or ends a mirror.
	ProposeTimeout = 10 * time.Second
	// CaughtUpWithin is the time within which a mirrored partition that is caught up has had all records of the source.
	CaughtUpWithin = 10 * time.Second
	// StopDelay is how long the cause of a stop must last. A single broker may have old metadata.
	StopDelay = 15 * time.Second
	// AlarmAfter is how long an error that may pass by itself must last until the cluster is not healthy.
	AlarmAfter = 2 * StopDelay
)

// ErrStarting is the error for a mirror that has no link on this node yet.
var ErrStarting = errors.New("the mirror is starting")

// Link connects a node with the source of one mirror. It lives until the mirror is deleted or gets other addresses, or
// until the node stops. All methods may be called from any goroutine.
type Link struct {
	// New sets these fields, and they never change.
	Name string
	Opt  *Options
	Log  *slog.Logger
	Src  *source.Client

	// settings is read for each answer of the source, so it has no lock.
	settings atomic.Pointer[metadata.Mirror]

	ctx    context.Context
	cancel context.CancelFunc
	// mu orders Go and Stop, so that no task is added while Shutdown waits.
	mu    sync.Mutex
	tasks sync.WaitGroup
}

// New returns the link of a mirror. It ends with ctx, or with Stop. The caller closes src after Shutdown.
func New(ctx context.Context, opt *Options, mirror *metadata.Mirror, src *source.Client) *Link {
	l := &Link{Name: mirror.Name, Opt: opt, Log: opt.Log.With("mirror", mirror.Name), Src: src}
	l.ctx, l.cancel = context.WithCancel(ctx)
	l.settings.Store(mirror)
	return l
}

// Context returns a context that ends with the link.
func (l *Link) Context() context.Context { return l.ctx }

// Go runs a task on a goroutine, with the link's context. It returns false, and runs nothing, if the link has ended.
func (l *Link) Go(run func(context.Context)) (started bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.ctx.Err() != nil {
		return false
	}
	l.tasks.Go(func() { run(l.ctx) })
	return true
}

// Stop ends the link. It does not wait for the tasks.
func (l *Link) Stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancel()
}

// Shutdown ends the link, and waits for all tasks. The caller must hold no lock that a task takes.
func (l *Link) Shutdown() {
	// The context may have ended already. Stop still waits for a call of Go that has seen it alive.
	l.Stop()
	l.tasks.Wait()
}

// Settings returns the newest settings of the mirror. They are part of an Image, so nobody changes them.
func (l *Link) Settings() *metadata.Mirror { return l.settings.Load() }

// Reconfigure takes the mirror's settings from a newer Image. Settings with another source need a new Link.
func (l *Link) Reconfigure(mirror *metadata.Mirror) { l.settings.Store(mirror) }

// MirroringOf returns the Mirroring of a topic of this mirror; nil for other topics.
func (l *Link) MirroringOf(img *metadata.Image, topic string) *metadata.Mirroring {
	if t := img.Topic(topic); t != nil && t.Mirroring != nil && t.Mirroring.Mirror == l.Name {
		return t.Mirroring
	}
	return nil
}

// Topics returns the names of the mirror's topics whose Mirroring meets a condition.
func (l *Link) Topics(cond func(*metadata.Mirroring) bool) (names []string) {
	for _, t := range l.Opt.Metadata.Image().MirroredTopics(l.Name) {
		if cond(t.Mirroring) {
			names = append(names, t.Name)
		}
	}
	return names
}

// EndsInSource returns the source's ends of the partitions that have cut over; nil unless it names all.
func (l *Link) EndsInSource(ctx context.Context, t *metadata.Topic) (all []int64) {
	var asks []source.Ask
	for i := range t.Mirroring.Ends {
		asks = append(asks, source.Ask{Key: source.Key{Topic: t.Name, Partition: int32(i)}, Epoch: -1})
	}
	ends, _ := source.Offsets(ctx, l.Src, asks, source.Latest) // each partition has its error
	for _, end := range ends {
		if end.Err != nil {
			return nil
		}
		all = append(all, end.Offset)
	}
	return all
}
