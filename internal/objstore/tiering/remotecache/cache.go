package remotecache

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/segment"
)

const (
	// PieceBytes is the most that one request fetches. It divides segment.PartBytes.
	PieceBytes = 4 << 20
	// keptFor is how long readers, indexes and failures are kept without a call, while their room is not needed.
	keptFor = 2 * time.Minute
	// tickEvery is how often the Cache removes old things, and lets waiting requests repeat their calls.
	tickEvery = time.Second
)

// Origin has the bytes of segments: the folder of the cluster in the object store, or other replicas.
type Origin interface {
	SegmentIndex(ctx context.Context, g ident.RaftGroupID, i segment.Info) (*segment.Index, error)
	ReadSegment(ctx context.Context, g ident.RaftGroupID, i segment.Info, p []byte, off int64) error
}

// Options of a Cache. Bytes, Origin and Log are needed.
type Options struct {
	// Bytes is the memory for pieces and indexes.
	Bytes int64
	// Origin may fail while the node starts.
	Origin func() (Origin, error)
	// Usable returns an error unless the node's store is that of the cluster (rule S30). Each fetch asks it first.
	Usable func() error
	// Cloning reports whether a segment may still be on its way into the group's folder, so that a missing object is no
	// loss. The Cache calls it each time it misses an object.
	Cloning func(g ident.RaftGroupID, i segment.Info) bool
	// Segments lists the segments of a group. Without it, reading ahead ends with a segment.
	Segments func(g ident.RaftGroupID) []segment.Info
	// Yield returns when n more bytes may be fetched without harm to producers.
	Yield func(ctx context.Context, n int) error
	Log   *slog.Logger
}

// Cache has the pieces and indexes of a node. Any goroutine may call its methods.
type Cache struct {
	opt     Options
	life    context.Context
	end     context.CancelFunc
	fetches sync.WaitGroup
	// indexSlots limits the fetches of indexes. The room limits those of pieces.
	indexSlots chan struct{}

	seconds      prometheus.Histogram
	fetchedBytes atomic.Int64

	mu         sync.Mutex
	pieceBytes int64
	lentBytes  int64 // of the pieces with loans
	indexBytes int64
	holders    []*reader // the readers with pieces, in the order in which they got them
	line       []*reader // the readers that wait for room
	indexes    map[pieceKey]*index
	failures   map[pieceKey]*failure
	errors     [causes]int64
	outage     outage
	ticks      *time.Timer // nil while the Cache is empty
	toWake     []*Stream   // by unlock
}

// pieceKey names a piece or the index of a segment.
type pieceKey struct {
	stream *Stream
	name   segmentName
	piece  int64 // its position divided by PieceBytes, or theIndex
}

const theIndex = -1

// segmentName names a segment within its group. It never stands for other bytes (rule S21).
type segmentName struct {
	base, term, count int64
	folder            segment.Folder
}

func nameOf(i segment.Info) segmentName { return segmentName{i.BaseOffset, i.Term, i.Count, i.Folder} }

// New returns an empty Cache.
func New(opt Options) *Cache {
	life, end := context.WithCancel(context.Background())
	return &Cache{
		opt: opt, life: life, end: end, indexSlots: make(chan struct{}, maxIndexFetches),
		indexes: map[pieceKey]*index{}, failures: map[pieceKey]*failure{},
		seconds: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "chronik_tier_read_seconds",
			Help:    "Time in which the object store delivers a piece of up to 4 MiB or an index.",
			Buckets: prometheus.ExponentialBuckets(0.002, 2, 14),
		}),
	}
}

// Close ends all fetches and waits for them. It accepts nil.
func (c *Cache) Close() {
	if c == nil {
		return
	}
	c.mu.Lock()
	c.end() // under the lock, so that no fetch begins afterwards
	if c.ticks != nil {
		c.ticks.Stop()
	}
	c.mu.Unlock()
	c.fetches.Wait()
}

// unlock releases the lock, and then wakes the partitions that have news.
func (c *Cache) unlock() {
	if c.ticks == nil && !c.isEmpty() && c.life.Err() == nil {
		c.ticks = time.AfterFunc(tickEvery, c.tick)
	}
	streams := c.toWake
	c.toWake = nil
	for _, s := range streams {
		s.due = false
	}
	c.mu.Unlock()
	for _, s := range streams {
		s.wake()
	}
}

func (c *Cache) isEmpty() bool {
	return len(c.holders)+len(c.line)+len(c.indexes)+len(c.failures) == 0
}

// wakeSoon makes unlock wake the partition of s.
func (c *Cache) wakeSoon(s *Stream) {
	if !s.due {
		s.due = true
		c.toWake = append(c.toWake, s)
	}
}

// tick removes old things. It also wakes the requests that wait. So their readers count as asking, however long a
// request waits.
func (c *Cache) tick() {
	c.mu.Lock()
	defer c.unlock()
	c.ticks = nil
	now := time.Now()
	for _, r := range slices.Concat(c.holders, c.line) {
		switch quiet := now.Sub(r.asked); {
		case quiet >= keptFor, r.inLine && quiet >= idleTimeout:
			c.remove(r)
		case !r.answered:
			c.wakeSoon(r.stream)
		}
	}
	c.removeIndexes(now.Add(-keptFor), func() bool { return false })
	maps.DeleteFunc(c.failures, func(_ pieceKey, f *failure) bool { return now.Sub(f.asked) >= keptFor })
	for at, f := range c.failures {
		if now.Sub(f.asked) < idleTimeout {
			c.wakeSoon(at.stream)
		}
	}
	c.admit(now)
}

// Trouble describes why readers of a group get no remote records with offsets from start on. bad is the first segment
// that a reader has needed in the last minutes, and that cannot be read. stalled is the error of a store for which a
// reader has waited for long, and still waits. It accepts nil.
func (c *Cache) Trouble(g ident.RaftGroupID, start int64) (bad layout.Unreadable, stalled error) {
	if c == nil {
		return bad, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for at, f := range c.failures {
		switch {
		case at.stream.group != g || f.segment.NextOffset <= start || f.cause == copying:
		case f.cause == unavailable:
			if f.failed.Sub(f.since) >= stalledAfter && time.Since(f.asked) < stalledAfter {
				stalled = f.err
			}
		case bad.State == "" || f.segment.BaseOffset < bad.Segment.BaseOffset:
			bad = layout.Unreadable{Segment: f.segment, State: stateOf(f.cause, f.err)}
		}
	}
	return bad, stalled
}

// Collect writes the metrics of remote reads. It accepts nil.
func (c *Cache) Collect(ch chan<- prometheus.Metric) {
	if c == nil {
		return
	}
	c.mu.Lock()
	used, waiting, errors := c.used(), len(c.line), c.errors
	c.mu.Unlock()
	c.seconds.Collect(ch)
	metric.Counter(ch, "chronik_tier_read_bytes_total", "Bytes of remote segments fetched from the object store.",
		c.fetchedBytes.Load())
	for cause, name := range causeNames {
		metric.Counter(ch, "chronik_tier_errors_total{cause}",
			"Failed reads of remote segments, by cause: `store`, `lost` (missing or in an archive class) or `damaged`.",
			errors[cause], name)
	}
	metric.Gauge(ch, "chronik_tier_cache_bytes", "Used memory of object_store.cache_bytes.", used)
	metric.Gauge(ch, "chronik_tier_queued_readers", "Remote readers that wait for free space in the cache.", waiting)
}
