package rollback

import (
	"context"
	"fmt"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
)

// This file keeps the rollback of each partition as the metadata wants it, and runs its copy.

const (
	// lingerFor is how long a copy that has reached the end collects records for its next batch.
	lingerFor = 20 * time.Millisecond
	// saveEvery is the time between two anchors.
	saveEvery = time.Second
	// checkEvery is the time after which a copy without writes looks at the source's log again.
	checkEvery = 20 * time.Second
	// maxBackoff is the longest pause after errors.
	maxBackoff = 5 * time.Second
	// leadersFreshFor is how long the source's leaders and topic ids count for writes (rule M26).
	leadersFreshFor = 2 * time.Second
)

// isWanted reports whether a partition shall have the state of a rollback. That of a reverted topic keeps it
// closed.
func isWanted(t *metadata.Topic, p *partition.Partition) bool {
	return t != nil && (t.Mirroring.CopiesBack() || t.Mirroring.RefusesWrites()) && p.MirrorEnded()
}

// FollowsMetadata reports whether the rollback of a partition is as its topic wants it.
func FollowsMetadata(t *metadata.Topic, p *partition.Partition) bool {
	if !isWanted(t, p) {
		return p.Back().State().Version == 0
	}
	return p.Back().State().Revision == t.Revision()
}

// Steer begins, closes, opens or ends the rollback of a partition. It needs neither the source nor a link.
func Steer(ctx context.Context, o *link.Options, p *partition.Partition, group ident.RaftGroupID, term int32) error {
	return p.Back().Change(ctx, term, func(w *partition.RollbackCopy) error {
		if err := o.ReadMetadata(ctx); err != nil { // after the state, which this change replaces (rule M33)
			return err
		}
		t, mp := o.Metadata.Image().TopicOf(group)
		if !isWanted(t, p) {
			*w = partition.RollbackCopy{}
			return nil
		}
		if w.Version == 1 {
			end := cutoverOf(t, mp, p)
			w.Progress = partition.Progress{Anchor: partition.Anchor{Offset: end, Source: end}, Producer: -1}
		}
		w.Closed, w.Revision = t.Mirroring.RefusesWrites(), t.Revision()
		return nil
	})
}

// cutoverOf returns the offset at which a partition has cut over. Its log forgets that offset with its records.
func cutoverOf(t *metadata.Topic, mp *metadata.Partition, p *partition.Partition) int64 {
	if ends := t.Mirroring.Ends; int(mp.Partition) < len(ends) {
		return ends[mp.Partition]
	}
	return p.MirroredEnd(mp.FirstTerm)
}

// Copy copies the new records of one partition to the source, during one leadership.
type Copy struct {
	pool   *Pool
	p      *partition.Partition
	mp     *metadata.Partition
	cancel context.CancelFunc
	// changed has a token if the topic's metadata has changed.
	changed chan struct{}

	// mu guards status. SetTopic writes its topic, and the copy's goroutine writes the rest.
	mu     sync.Mutex
	status copyStatus
}

// copyStatus is what a copy shows to other goroutines. They work with a snapshot, so that its fields fit together.
type copyStatus struct {
	copyState
	topic   *metadata.Topic
	failure link.Failure
	// stopped is the reason why the failure needs an operator; "" if it may pass by itself.
	stopped string
}

// copyState is the knowledge of a copy after a step.
type copyState struct {
	at partition.Anchor
	// late counts the offsets of others in the source, also those that no operator has accepted.
	late int64
	// reachedAt is a time before which the source has all committed records.
	reachedAt time.Time
	// checked is the revision of the topic at the last look at the source's log.
	checked ident.Index
	// addr is the broker that the step has used; empty if the source has not named it.
	addr string
	// stop is valid while late records stop the copy.
	stop stopPosition
}

// stopPosition includes the own writes that the source has after the progress. It is only shown to operators, because
// the progress must stay before late records until they are accepted.
type stopPosition struct {
	copiedTo, sourceEnd int64
	// lateFrom is the source's offset of the first late record; 0 if there are earlier ones that were accepted.
	lateFrom int64
}

// Start begins the copy of a partition that this node leads in a term.
func (p *Pool) Start(led link.LedPartition, term int32) *Copy {
	ctx, cancel := context.WithCancel(p.link.Context())
	c := &Copy{
		pool: p, p: led.Partition, mp: led.Meta, cancel: cancel, changed: make(chan struct{}, 1),
		status: copyStatus{topic: led.Topic, copyState: copyState{reachedAt: time.Now()}},
	}

	// The copy has a context of its own, because Stop ends it before the link.
	p.link.Go(func(context.Context) { c.run(ctx, term) })
	return c
}

// Stop ends the copy. It does not wait for its goroutine.
func (c *Copy) Stop() { c.cancel() }

// SetTopic takes the topic's new metadata.
func (c *Copy) SetTopic(t *metadata.Topic) {
	c.mu.Lock()
	c.status.topic = t
	c.mu.Unlock()

	task.Nudge(c.changed)
}

func (c *Copy) snapshot() copyStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status
}

func (c *Copy) run(ctx context.Context, term int32) {
	news := make(chan struct{}, 1)
	watcher := partition.NewWatcher(func() { task.Nudge(news) })
	c.p.Watch(watcher)
	defer c.p.Unwatch(watcher)

	key := source.Key{Topic: c.mp.Topic, Partition: c.mp.Partition}
	w := &writer{pool: c.pool, p: c.p, key: key, term: term, copyState: copyState{reachedAt: time.Now()}}
	for failures := 0; ctx.Err() == nil; {
		before := w.Offset
		pause, err := w.step(ctx, c.snapshot().topic)
		if ctx.Err() != nil || (err == nil && pause == 0 && w.Offset == before) {
			continue // only a write shows that a failure is over
		}
		c.recordStep(w, err)

		wake := news
		if err != nil {
			wake = nil // new records must not shorten the pause
			failures++
			pause = task.BackoffAfter(failures, link.LayoutSoon, maxBackoff)
		} else {
			failures = 0
		}
		if pause == 0 {
			continue
		}

		select {
		case <-ctx.Done():
		case <-time.After(pause):
		case <-c.changed:
		case <-wake:
			if w.begun {
				c.recordCaughtUp(w)
			}
			task.Sleep(ctx, lingerFor)
		}
	}
}

// recordCaughtUp records that the source had all records until now.
func (c *Copy) recordCaughtUp(w *writer) {
	w.reachedAt = time.Now()

	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.reachedAt = w.reachedAt
}

// recordStep publishes the result of a step, and logs a change between copying, waiting and stopped.
func (c *Copy) recordStep(w *writer, err error) {
	// Only this goroutine writes the failure, so the snapshot stays valid.
	previous := c.snapshot()
	lasted := previous.failure.Lasts(link.StopDelay)
	stopped := stopReason(err)
	if stopped != link.StopLateWrite && !lasted { // a single broker may have old metadata
		stopped = ""
	}

	log, key := c.pool.link.Log, w.key
	switch {
	case stopped != "" && previous.stopped == "":
		log.Error("rollback copy stopped", "topic", key.Topic, "partition", key.Partition, "cause", err)
	case err != nil && previous.failure.Err() == nil:
		log.Warn("rollback copy waits", "topic", key.Topic, "partition", key.Partition, "err", err)
	case err == nil && (lasted || previous.stopped != ""):
		log.Info("rollback copy goes on", "topic", key.Topic, "partition", key.Partition)
	}

	// A reader must never see a stop without its error and its position.
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.failure.Record(err)
	c.status.stopped = stopped
	c.status.copyState = w.copyState
}

// describe returns the state for operators, and the revision of the topic at which the source has all records for good;
// 0 if there is none. s is a snapshot from before the call.
func (c *Copy) describe(s *copyStatus, now time.Time) (_ *api.RollbackCopyPartition, drained ident.Index) {
	p, saved := c.p, c.p.Back().State()
	at := saved.Anchor
	if s.at.Offset > at.Offset {
		at = s.at
	}
	if s.stopped == link.StopLateWrite && s.stop.copiedTo > at.Offset {
		at.Offset = s.stop.copiedTo
		at.Source = s.stop.sourceEnd
	}

	end := p.HighWatermark() // after the state, so that it is final if that is closed and no transaction is open
	row := &api.RollbackCopyPartition{
		End: end, CopiedTo: at.Offset, SourceEnd: at.Source, LateRecords: max(s.late, at.Late), Reason: s.stopped,
	}
	if saved.Version == 0 { // it has not begun yet
		row.CopiedTo = cutoverOf(s.topic, c.mp, p)
		row.SourceEnd = row.CopiedTo
	}
	if row.CopiedTo < p.LastStable() {
		row.LagSeconds = now.Sub(s.reachedAt).Seconds()
	}
	if s.stopped != "" || s.failure.Lasts(maxBackoff) {
		row.Problem = s.failure.Err().Error()
	}

	if saved.Closed && saved.Offset == end && p.LastStable() == end && s.checked == saved.Revision {
		drained = saved.Revision
	}
	return row, drained
}

// DescribePartition adds the rollback to the report of a partition. c is nil if no copy runs.
func DescribePartition(r *link.PartitionReport, led link.LedPartition, c *Copy) {
	back := led.Partition.Back()
	r.Removed = r.CutOver && !back.HasAllFrom(cutoverOf(led.Topic, led.Meta, led.Partition))

	var status copyStatus
	if c != nil {
		status = c.snapshot()
		r.RollbackCopy, r.Drained = c.describe(&status, time.Now())
		r.Checked = status.checked
	} else if led.Topic.Mirroring.Step() == metadata.Reverted {
		at := back.State()
		r.RollbackCopy = &api.RollbackCopyPartition{
			End: at.Offset, CopiedTo: at.Offset, SourceEnd: at.Source, LateRecords: at.Late,
		}
	}

	switch {
	case r.RollbackCopy == nil || r.RollbackCopy.LateRecords == 0:
	case status.stopped == link.StopLateWrite && status.stop.lateFrom > 0:
		r.LateFrom = status.stop.lateFrom
	default:
		for _, a := range back.Anchors() {
			if a.Late == 0 {
				r.LateFrom = a.Source
			}
		}
	}
}

// Diagnose adds the problem of the copy to a report.
func (c *Copy) Diagnose(r *link.Report) {
	status := c.snapshot()
	row, _ := c.describe(&status, time.Now())

	var text string
	switch {
	case row.Reason != "":
		text = " has stopped: " + row.Problem
	case status.failure.Lasts(link.AlarmAfter):
		text = " waits: " + row.Problem
	case row.LagSeconds > 2*link.AlarmAfter.Seconds():
		text = " is more than a minute behind"
	default:
		return
	}
	r.Add(link.Finding{Text: "the rollback copy of " + c.mp.Name() + text, Kind: api.MirrorRollbackCopy, Alarm: true})
}

// Unreached returns the broker that the copy has not reached for some time, if there is one.
func (c *Copy) Unreached(d time.Duration) (addr string, ok bool) {
	status := c.snapshot()
	return status.addr, status.failure.Lasts(d) && source.IsUnanswered(status.failure.Err())
}

// Pool has what the copies of a link share: the source's leaders, and the connections to them.
type Pool struct {
	link *link.Link
	// asking has a token during a question for the layout. It guards the next three fields.
	asking  chan struct{}
	layout  source.Layout
	err     error
	askedAt time.Time

	mu sync.Mutex
	// idle has the connections to each broker that no copy uses. nil stands for one that is not open.
	idle map[string]chan *source.Conn
}

// NewPool returns a Pool without connections.
func NewPool(l *link.Link) *Pool {
	return &Pool{link: l, asking: make(chan struct{}, 1), idle: map[string]chan *source.Conn{}}
}

// sourceTopic returns a topic of the source as it was a moment ago; nil if the answer has lacked it.
func (p *Pool) sourceTopic(ctx context.Context, name string) (*source.Topic, error) {
	select {
	case p.asking <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("the source does not name its leaders: %w", ctx.Err())
	}
	defer func() { <-p.asking }()
	if time.Since(p.askedAt) >= leadersFreshFor || (p.err == nil && p.layout.Topics[name] == nil) {
		p.layout, p.err = p.link.Src.Layout(ctx, link.OrEmpty(p.link.Topics((*metadata.Mirroring).CopiesBack)))
		p.askedAt = time.Now()
	}
	return p.layout.Topics[name], p.err
}

// withConn calls f with a connection to a broker. The number of connections bounds the memory for batches, too.
func (p *Pool) withConn(ctx context.Context, addr string, f func(*source.Conn) error) (err error) {
	p.mu.Lock()
	idle := p.idle[addr]
	if idle == nil {
		idle = make(chan *source.Conn, source.SendersPerBroker)
		for range source.SendersPerBroker {
			idle <- nil
		}
		p.idle[addr] = idle
	}
	p.mu.Unlock()
	var conn *source.Conn
	select {
	case conn = <-idle:
	case <-ctx.Done():
		return fmt.Errorf("%s is too slow: %w", addr, ctx.Err())
	}
	defer func() { idle <- conn }()
	if conn != nil && (conn.Worn() || conn.Failed()) {
		_ = conn.Close()
		conn = nil
	}
	if conn == nil {
		if conn, err = p.link.Src.Dial(ctx, addr); err != nil {
			return err
		}
	}
	return f(conn)
}

// Close closes the connections after all copies have ended.
func (p *Pool) Close() {
	for _, idle := range p.idle {
		for range len(idle) {
			if conn := <-idle; conn != nil {
				_ = conn.Close()
			}
		}
	}
}
