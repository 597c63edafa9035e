// Package link has what all parts of a mirror share. A Link connects a node with the source, and a Manager serves the
// node that leads the metadata. The parts on different nodes learn of each other through a Report, and describe faults
// as a Finding. Package mirror has the rules, such as M26.
package link

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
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

// Link connects a node with the source of one mirror.
type Link struct {
	Name string
	Opt  *Options
	Log  *slog.Logger
	Src  *source.Client
	// Ctx ends when the mirror is deleted or gets other addresses, and when the node stops.
	Ctx   context.Context
	Tasks sync.WaitGroup

	// Mu guards Mirror, and the state of all partitions that this node copies in either direction. No request and no
	// proposal is made under it.
	Mu     sync.Mutex
	Mirror *metadata.Mirror
}

// LedPartition is a partition of a mirror that this node leads.
type LedPartition struct {
	Partition *partition.Partition
	Meta      *metadata.Partition
	Topic     *metadata.Topic
}

// Start runs f on a goroutine, unless the link has ended. The lock is held.
func (l *Link) Start(f func()) bool {
	if l.Ctx.Err() != nil {
		return false
	}
	l.Tasks.Go(f)
	return true
}

// Settings returns the newest settings of the mirror.
func (l *Link) Settings() *metadata.Mirror {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.Mirror
}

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

// IsFetching reports whether the leaders of a topic fetch from the source.
func IsFetching(c *metadata.Mirroring) bool {
	return c.Live() && c.State != metadata.Paused && c.Stopped == metadata.Stop{}
}

// BeforeCutover reports whether no partition of the topic can have taken writes of clients.
func BeforeCutover(c *metadata.Mirroring) bool { return c.Live() && c.State != metadata.CuttingOver }

// MayCopyBack reports whether a topic has a rollback, or is about to get one. Its leaders may have newer metadata.
func MayCopyBack(c *metadata.Mirroring) bool { return c.CopiesBack() || c.Promotion.KeepMs > 0 }

// IsPartial reports whether the copy of a topic has never caught up, or never will again.
func IsPartial(c *metadata.Mirroring) bool {
	return !c.Complete || slices.Contains([]string{StopDeleted, StopReplaced, StopDiverged}, c.Stopped.Reason)
}

// Reasons why a mirrored topic stops.
const (
	StopDiverged = "diverged"
	StopDeleted  = "deleted"
	StopReplaced = "replaced"
	StopTooOld   = "too old"
	StopRefused  = "refused"
	StopDamaged  = "damaged"
	// StopLateWrite stops only a rollback: the source has records of others.
	StopLateWrite = "late records"
)

// Mutex is a lock that may be held during requests. A wait for a sync.Mutex would stop the virtual time of tests.
type Mutex struct {
	once  sync.Once
	taken chan struct{}
}

// Lock implements sync.Locker.
func (t *Mutex) Lock() {
	t.once.Do(func() { t.taken = make(chan struct{}, 1) })
	t.taken <- struct{}{}
}

// Unlock implements sync.Locker.
func (t *Mutex) Unlock() { <-t.taken }

// ReadWaiting repeats a read of p while its records are on their way from the object store.
func ReadWaiting(
	ctx context.Context, p *partition.Partition, read func() (partition.ReadResult, error),
) (partition.ReadResult, error) {
	var news task.Signal
	w := partition.NewWatcher(news.Notify)
	p.Watch(w)
	defer p.Unwatch(w)
	for range task.Changes(ctx, news.Wait) {
		if res, err := read(); !errors.Is(err, partition.ErrFetching) {
			return res, err
		}
	}
	return partition.ReadResult{}, ctx.Err()
}
