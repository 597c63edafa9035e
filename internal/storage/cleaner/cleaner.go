package cleaner

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
)

// Cleaner compacts the partitions that this node leads.
//
// It looks at them every log.cleaner.backoff.ms. A partition is due if the share of its records that no pass has
// covered is above min.cleanable.dirty.ratio, or if one of them arrived more than max.compaction.lag.ms ago. Due
// partitions take turns. One that is due only for its old tombstones gets a pass that removes nothing else.
//
// A pass covers only sealed segments. Therefore the cleaner also seals the active segment of a partition without new
// records, if the partition is due with this segment. So quiet topics are compacted, too.
type Cleaner struct {
	opt   Options
	limit *rate.Limiter          // nil: there is no limit
	wake  task.Signal            // begins a look
	looks chan (chan<- struct{}) // requests for a look, after which the sent channel is closed
	bytes atomic.Uint64          // read and written
	// passes are the goroutines of running passes.
	passes sync.WaitGroup

	mu    sync.Mutex
	parts map[ident.RaftGroupID]*cleaning
	stats cleanerStats
	// shortlist has the running and the most urgent partitions, if the last look found many that are due. While the
	// Image is the one of that look, their passes follow each other without a look at all partitions.
	shortlist []*cleaning
	looked    *metadata.Image
}

// cleanerStats count since the start of the node.
type cleanerStats struct {
	passes, failures uint64
	removed          int64 // bytes
	busy             time.Duration
}

// compacted is the part of a partition.Partition that compaction needs.
type compacted interface {
	Dirty(o partition.CompactOptions) partition.Dirty
	Seal(ctx context.Context) error
	Compact(ctx context.Context, o partition.CompactOptions) (partition.CompactResult, error)
}

// cleaning is the state of one partition. mu of the cleaner guards it.
type cleaning struct {
	partition compacted
	group     ident.RaftGroupID
	topic     string
	number    int32
	options   partition.CompactOptions
	dirty     partition.Dirty
	// quiet is the time of the first look that found the present end of the log.
	quiet    time.Time
	sealed   time.Time // when the cleaner last sealed the active segment
	overdue  bool
	minRatio float64
	held     bool // after a restore or recovery: only an administrator starts a pass
	// incomplete: the replica has the mark of a backfill or is a witness, so it compacts nothing (rule V6).
	incomplete bool

	// wanted is the end of the log at an administrator's last request. Passes follow each other until they are there.
	wanted   int64
	asked    bool      // by an administrator, for the next pass
	granted  bool      // the running pass is the one that was asked for
	running  time.Time // since; zero: no pass runs
	stop     context.CancelFunc
	moved    atomic.Int64 // bytes that the running pass has read and written
	failures int          // in a row
	err      error
	retry    time.Time // not before, after a failure
	last     *finishedPass
	turn     time.Time   // when the last pass began
	ended    task.Signal // when a pass has ended, or will not come
}

type finishedPass struct {
	partition.CompactResult
	at   time.Time
	took time.Duration
}

const (
	// quietLooks is how many looks a partition must have no new record before its active segment is sealed.
	quietLooks = 4
	// longestRetry is the longest delay after failed passes.
	longestRetry = 10 * time.Minute
)

func newCleaner(opt Options) *Cleaner {
	c := &Cleaner{
		opt: opt, looks: make(chan (chan<- struct{})), parts: map[ident.RaftGroupID]*cleaning{},
	}
	if most := int64(opt.Config.Log.Cleaner.IORate); most > 0 {
		c.limit = rate.NewLimiter(rate.Limit(most), int(min(most, math.MaxInt32)))
	}
	return c
}

// run looks for due partitions until ctx ends. It returns when no pass runs any more.
func (c *Cleaner) run(ctx context.Context) {
	defer c.passes.Wait()
	var looked chan<- struct{}
	for {
		woken := c.wake.Wait()
		c.look(ctx, time.Now())
		if looked != nil {
			close(looked)
			looked = nil
		}
		select {
		case <-ctx.Done():
			return
		case looked = <-c.looks:
		case <-woken:
		case <-time.After(c.opt.Config.Log.Cleaner.Backoff):
		}
	}
}

// look updates the state of all partitions, seals active segments, and starts passes.
func (c *Cleaner) look(ctx context.Context, now time.Time) {
	led := map[ident.RaftGroupID]bool{}
	waits := c.opt.Gate.Err() != nil
	img := c.opt.Metadata.Image()
	c.opt.led(img, func(p replicas.LedPartition, topic string, set topicconfig.Values) {
		if !set.Compact {
			return
		}
		led[p.RaftGroup] = true
		held := waits || c.opt.holdsCompaction(img, img.Topic(topic), set)
		c.update(ctx, img.Partition(p.RaftGroup), p, set, held, now)
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.shortlist = nil
	c.looked = img
	for id, part := range c.parts {
		if led[id] {
			continue
		}
		if part.stop != nil {
			part.stop() // another node leads the partition now
		} else {
			delete(c.parts, id)
			part.ended.Notify()
		}
	}
	refused := c.refusal() != ""
	if !refused {
		c.startDue(ctx, now)
	}
	for _, part := range c.parts {
		if (refused || part.incomplete) && part.isRequested() && part.running.IsZero() {
			part.asked, part.wanted = false, 0
			part.ended.Notify()
		}
	}
}

// refusal returns the reason why this node compacts nothing, "" without one.
func (c *Cleaner) refusal() string {
	switch {
	case !c.opt.Config.Log.Cleaner.Enable:
		return "log.cleaner.enable is false on this node"
	case c.opt.DiskTight():
		return "the disk is full"
	}
	return ""
}

func (c *Cleaner) update(
	ctx context.Context, mp *metadata.Partition, p replicas.LedPartition, set topicconfig.Values, held bool,
	now time.Time,
) {
	o := partition.CompactOptions{
		DeleteRetention: milliseconds(set.DeleteRetentionMs),
		MinLag:          milliseconds(set.MinCompactionLagMs),
		Date:            c.opt.Reached(),
		Deletes:         set.Delete,
		KeyBytes:        int64(c.opt.Config.Log.Cleaner.DedupeBuffer) / int64(c.opt.Config.Log.Cleaner.Threads),
	}
	dirty := p.Dirty(o)
	c.mu.Lock()
	part := c.parts[p.RaftGroup]
	if part == nil || part.partition != p.Partition {
		if part != nil { // of a replica that was replaced
			if part.stop != nil {
				part.stop()
			}
			part.ended.Notify()
		}
		part = &cleaning{quiet: now}
		c.parts[p.RaftGroup] = part
	}
	if dirty.End != part.dirty.End {
		part.quiet = now
	}
	part.partition = p.Partition
	part.group = p.RaftGroup
	part.topic = mp.Topic
	part.held = held
	part.incomplete = slices.ContainsFunc(mp.Replicas, func(r metadata.Replica) bool {
		return (r.Incomplete || r.Witness) && r.Node == c.opt.Node
	})
	part.number = mp.Partition
	part.options = o
	if dirty.Covered != part.dirty.Covered || dirty.Reach != part.dirty.Reach {
		part.ended.Notify() // retention or a new setting may have ended a request
	}
	part.dirty = dirty
	part.minRatio = set.MinDirtyRatio
	part.overdue = !dirty.Oldest.IsZero() && now.Sub(dirty.Oldest) > milliseconds(set.MaxCompactionLagMs)
	seal := part.shouldSeal(set, now, c.opt.Config.Log.Cleaner.Backoff)
	c.mu.Unlock()
	if !seal || c.refusal() != "" {
		return
	}
	short, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if err := p.Seal(short); err != nil {
		c.opt.Log.Debug("active segment not sealed yet", "topic", mp.Topic, "partition", mp.Partition, "err", err)
		return
	}
	dirty = p.Dirty(o)
	c.mu.Lock()
	defer c.mu.Unlock()
	part.dirty, part.sealed = dirty, now
}

// milliseconds returns a duration. Settings may be longer than the longest duration, which is 292 years.
func milliseconds(ms int64) time.Duration {
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// shouldSeal reports whether a pass needs the records of the active segment.
func (p *cleaning) shouldSeal(set topicconfig.Values, now time.Time, backoff time.Duration) bool {
	d := p.dirty
	switch {
	case d.Active == 0 || !p.running.IsZero():
		return false
	case d.ActiveFrom < p.wanted:
		return true
	case p.held || now.Sub(p.sealed) < backoff:
		return false
	case now.Sub(d.ActiveSince) > milliseconds(set.MaxCompactionLagMs):
		return true
	}
	return d.Sealable && now.Sub(p.quiet) >= quietLooks*backoff && d.RatioSealed() > set.MinDirtyRatio
}
