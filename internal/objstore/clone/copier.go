package clone

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// This file decides which partitions this node works on, and which segment is copied next. job.go has the work.

const (
	// segmentsAtOnce and partsAtOnce limit the copies of a node. A segment that passes through it holds one part.
	segmentsAtOnce = 8
	partsAtOnce    = 32
	// A replica becomes ready a moment after the event that announces it. So the pauses between passes begin short.
	shortestPause = 10 * time.Millisecond
	longestPause  = time.Second
	// These bound the pause of a partition after a failure.
	shortestRetry = 25 * time.Millisecond
	longestRetry  = 2 * time.Second
	// lostAfter is the pause of a segment without a source.
	lostAfter = time.Minute
)

// copier does steps 4 and 5 for the partitions that this node leads.
type copier struct {
	opt *Options
	// These have a token for each partition that is being opened, and for each part and each load under way.
	opening, parts, loading chan struct{}
	work                    task.Signal

	mu     sync.Mutex // also guards the jobs
	jobs   map[ident.RaftGroupID]*job
	copied int64 // bytes
}

func newCopier(opt *Options) *copier {
	return &copier{
		opt: opt, jobs: map[ident.RaftGroupID]*job{},
		opening: make(chan struct{}, atOnce), parts: make(chan struct{}, partsAtOnce),
		loading: make(chan struct{}, loadsAtOnce),
	}
}

// unfinished returns the topics that may lack remote segments.
func unfinished(img *metadata.Image) (topics []*metadata.Topic) {
	for t := range img.Topics() {
		if t.Origin != nil || len(img.Tiers.Ancestors) > 0 {
			topics = append(topics, t)
		}
	}
	return topics
}

func (c *copier) run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for range segmentsAtOnce {
		tasks.Go(func() { c.copySegments(ctx) })
	}
	for pause := shortestPause; ; {
		image := c.opt.Metadata.Changed()
		var leaders <-chan struct{}
		var later <-chan time.Time
		img := c.opt.Metadata.Image()
		topics := unfinished(img)
		if len(topics) > 0 {
			leaders, later = c.opt.Leaders.Changed(), time.After(pause)
		}
		for _, j := range c.pass(ctx, img, topics) {
			tasks.Go(func() {
				c.open(j)
				c.load(j)
			})
		}
		select {
		case <-ctx.Done():
			return
		case <-later:
			pause = task.NextBackoff(pause, shortestPause, longestPause)
			continue
		case <-image:
		case <-leaders:
		}
		pause = shortestPause
		task.Sleep(ctx, pause) // events come in groups
	}
}

// pass keeps a job for each partition of these topics that this node leads. It returns the new ones.
func (c *copier) pass(ctx context.Context, img *metadata.Image, topics []*metadata.Topic) (started []*job) {
	defer c.work.Notify() // pauses end
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.jobs
	c.jobs = make(map[ident.RaftGroupID]*job, len(old))
	for _, t := range topics {
		for _, mp := range t.Partitions {
			p := c.opt.Partitions.Get(mp.RaftGroup)
			epoch, leads := leadership(p)
			if !leads {
				continue
			}
			j := old[mp.RaftGroup]
			if j != nil && j.p == p && j.epoch == epoch && j.img.Folder() == img.Folder() {
				delete(old, mp.RaftGroup)
				j.forgetRemoved()
			} else {
				j = &job{opt: c.opt, img: img, origin: t.Origin, mp: mp, p: p, epoch: epoch}
				j.ctx, j.cancel = context.WithCancel(ctx)
				started = append(started, j)
			}
			c.jobs[mp.RaftGroup] = j
		}
	}
	for _, j := range old {
		j.cancel()
	}
	return started
}

// leadership returns the epoch in which this node leads a partition, which may be nil.
func leadership(p *partition.Partition) (epoch int32, leads bool) {
	if p == nil {
		return 0, false
	}
	awaiting := p.Awaiting() // first, so that one of both is true while the partition begins
	leads, epoch = p.Leader()
	return epoch, awaiting || leads
}

// open lets a partition begin, and finds the segments that it lacks.
func (c *copier) open(j *job) {
	for {
		select {
		case c.opening <- struct{}{}:
		case <-j.ctx.Done():
			return
		}
		lacking, err := j.open()
		<-c.opening
		c.mu.Lock()
		pause := j.note(err)
		j.listed = err == nil
		for _, i := range slices.Backward(lacking) {
			j.left = append(j.left, &item{Info: i})
		}
		c.mu.Unlock()
		if err == nil || !task.Sleep(j.ctx, pause) {
			c.work.Notify()
			return
		}
	}
}

// copySegments copies one segment after another until ctx ends.
func (c *copier) copySegments(ctx context.Context) {
	for ctx.Err() == nil {
		work := c.work.Wait()
		if j, it := c.take(); j != nil {
			c.settle(j, it, j.copySegment(it.Info, c.parts))
			continue
		}
		select {
		case <-work:
		case <-ctx.Done():
		}
	}
}

// take returns the next segment: one for which a reader waits, or the newest of the partition with the fewest copies
// under way.
func (c *copier) take() (best *job, chosen *item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, j := range c.jobs {
		it := j.next(now)
		switch {
		case it == nil:
		case chosen == nil, it.wanted && !chosen.wanted, it.wanted == chosen.wanted && j.busy < best.busy:
			best, chosen = j, it
		}
	}
	if best != nil {
		chosen.busy = true
		best.busy++
	}
	return best, chosen
}

// settle records the outcome of a copy.
func (c *copier) settle(j *job, it *item, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	it.busy = false
	j.busy--
	switch {
	case err == nil:
		c.copied += it.Size
		j.left = slices.DeleteFunc(j.left, func(other *item) bool { return other == it })
		j.note(nil)
		c.work.Notify() // the segment may be loaded now
	case layout.IsLoss(err):
		if it.lost == nil {
			c.opt.Log.Error("a segment cannot be copied: the object store has lost its source", "partition",
				j.mp.Name(), "from", it.BaseOffset, "to", it.NextOffset-1, "err", err)
		}
		it.lost, it.rests = err, time.Now().Add(lostAfter)
	default:
		j.rests = time.Now().Add(j.note(err))
	}
}

// Copying reports whether a missing segment may still be copied. The leader then copies it before others.
func (c *copier) Copying(g ident.RaftGroupID, i segment.Info) bool {
	img := c.opt.Metadata.Image()
	mp := img.Partition(g)
	if mp == nil {
		return false
	}
	if t := img.TopicByID(mp.TopicID); len(img.Tiers.Ancestors) == 0 && (t == nil || t.Origin == nil) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	j := c.jobs[g]
	return j == nil || j.want(i)
}

// Progress returns the state of a copy. It is nil unless this node leads the partition, and its topic has an origin or
// the cluster has ancestors.
func (c *copier) Progress(g ident.RaftGroupID) *api.CloneProgress {
	c.mu.Lock()
	defer c.mu.Unlock()
	if j := c.jobs[g]; j != nil {
		return new(j.progress())
	}
	return nil
}

// Collect writes the metrics.
func (c *copier) Collect(ch chan<- prometheus.Metric) {
	c.mu.Lock()
	left, stuck := int64(0), 0
	for _, j := range c.jobs {
		p := j.progress()
		left += p.LeftBytes
		stuck += metric.Bool(p.Problem != "")
	}
	copied := c.copied
	c.mu.Unlock()
	metric.Gauge(ch, "chronik_tier_copy_left_bytes",
		"Bytes that this node has yet to copy for cloned and restored topics, and for a restored cluster.", left)
	metric.Gauge(ch, "chronik_tier_copy_failing_partitions",
		"Partitions whose copy fails, because the object store does not answer or has lost objects.", stuck)
	metric.Counter(ch, "chronik_tier_copied_bytes_total", "Bytes of the segments that this node has copied.", copied)
}
