package mirror

import (
	"context"
	"fmt"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
)

// This file keeps the way back of each partition as the metadata wants it, and runs its copy. doc.go has the rules.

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

// wantsWayBack reports whether a partition shall have the state of a way back. That of a reverted topic keeps it
// closed.
func wantsWayBack(t *metadata.Topic, p *partition.Partition) bool {
	return t != nil && (t.Mirroring.CopiesBack() || t.Mirroring.RefusesWrites()) && p.MirrorEnded()
}

// followsMetadata reports whether the way back of a partition is as its topic wants it.
func followsMetadata(t *metadata.Topic, p *partition.Partition) bool {
	if !wantsWayBack(t, p) {
		return p.Back().State().Version == 0
	}
	return p.Back().State().Revision == t.Revision()
}

// steerWayBack begins, closes, opens or ends the way back of a partition. It needs neither the source nor a link.
func (o *Options) steerWayBack(ctx context.Context, p *partition.Partition, group ident.RaftGroupID, term int32) error {
	return p.Back().Change(ctx, term, func(w *partition.WayBack) error {
		if err := o.ReadMetadata(ctx); err != nil { // after the state, which this change replaces (rule M33)
			return err
		}
		t, mp := o.Metadata.Image().TopicOf(group)
		if !wantsWayBack(t, p) {
			*w = partition.WayBack{}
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

// backCopy copies the new records of one partition to the source, during one leadership.
type backCopy struct {
	f      *fetchedPartition
	cancel context.CancelFunc
	// changed has a token if the topic's metadata has changed.
	changed chan struct{}
	// The link's lock guards these. stopped is the reason why the trouble needs an operator.
	trouble failure
	stopped string
	state   backState
}

// backState is the knowledge of a copy after a step.
type backState struct {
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

// steerCopy starts or ends the copy of the way back. The lock is held.
func (f *fetchedPartition) steerCopy() {
	wanted := !f.gone && f.topic.Mirroring.CopiesBack()
	switch {
	case wanted && f.back == nil:
		ctx, cancel := context.WithCancel(f.link.ctx)
		b := &backCopy{f: f, cancel: cancel, changed: make(chan struct{}, 1), state: backState{reachedAt: time.Now()}}
		f.back = b
		f.link.start(func() { b.run(ctx) })
	case !wanted && f.back != nil:
		f.back.cancel()
		f.back = nil
	}
}

func (b *backCopy) run(ctx context.Context) {
	f, news := b.f, make(chan struct{}, 1)
	watcher := partition.NewWatcher(func() { task.Nudge(news) })
	f.p.Watch(watcher)
	defer f.p.Unwatch(watcher)
	w := &backWriter{link: f.link, p: f.p, key: f.key, term: f.term, backState: backState{reachedAt: time.Now()}}
	for backoff := layoutSoon; ctx.Err() == nil; {
		f.link.mu.Lock()
		t := f.topic
		f.link.mu.Unlock()
		before := w.Offset
		pause, err := w.step(ctx, t)
		if ctx.Err() != nil || err == nil && pause == 0 && w.Offset == before {
			continue // only a write shows that a trouble is over
		}
		b.note(w, err)
		wake := news
		if err != nil {
			wake, pause, backoff = nil, backoff, min(2*backoff, maxBackoff)
		} else {
			backoff = layoutSoon
		}
		if pause == 0 {
			continue
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		case <-b.changed:
		case <-wake:
			if w.begun {
				b.noteNews(w)
			}
			task.Sleep(ctx, lingerFor)
		}
	}
}

// noteNews notes that the source had all records until now.
func (b *backCopy) noteNews(w *backWriter) {
	b.f.link.mu.Lock()
	defer b.f.link.mu.Unlock()
	w.reachedAt = time.Now()
	b.state.reachedAt = w.reachedAt
}

// note takes the result of a step.
func (b *backCopy) note(w *backWriter, err error) {
	l, key := b.f.link, b.f.key
	l.mu.Lock()
	defer l.mu.Unlock()
	lasted, stopped := b.trouble.lasts(stopDelay), stopReason(err)
	if stopped != lateWrite && !lasted { // a single broker may have old metadata
		stopped = ""
	}
	switch {
	case stopped != "" && b.stopped == "":
		l.log.Error("way back stopped", "topic", key.Topic, "partition", key.Partition, "cause", err)
	case err != nil && b.trouble.err == nil:
		l.log.Warn("way back waits", "topic", key.Topic, "partition", key.Partition, "err", err)
	case err == nil && (lasted || b.stopped != ""):
		l.log.Info("way back goes on", "topic", key.Topic, "partition", key.Partition)
	}
	b.trouble.set(err)
	b.stopped, b.state = stopped, w.backState
}

// describe returns the state for operators, and the revision of the topic at which the source has all records for good;
// 0 if there is none. The lock is held.
func (b *backCopy) describe(now time.Time) (_ *api.WayBackPartition, drained ident.Index) {
	p, saved := b.f.p, b.f.p.Back().State()
	at := saved.Anchor
	if b.state.at.Offset > at.Offset {
		at = b.state.at
	}
	if stop := b.state.stop; b.stopped == lateWrite && stop.copiedTo > at.Offset {
		at.Offset = stop.copiedTo
		at.Source = stop.sourceEnd
	}
	end := p.HighWatermark() // after the state, so that it is final if that is closed and no transaction is open
	row := &api.WayBackPartition{
		End: end, CopiedTo: at.Offset, SourceEnd: at.Source, LateRecords: max(b.state.late, at.Late), Reason: b.stopped,
	}
	if saved.Version == 0 { // it has not begun yet
		row.CopiedTo = cutoverOf(b.f.topic, b.f.mp, p)
		row.SourceEnd = row.CopiedTo
	}
	if row.CopiedTo < p.LastStable() {
		row.LagSeconds = now.Sub(b.state.reachedAt).Seconds()
	}
	if b.stopped != "" || b.trouble.lasts(maxBackoff) {
		row.Problem = b.trouble.err.Error()
	}
	if saved.Closed && saved.Offset == end && p.LastStable() == end && b.state.checked == saved.Revision {
		drained = saved.Revision
	}
	return row, drained
}

// describeReverted returns the last state of a partition's way back.
func describeReverted(p *partition.Partition) *api.WayBackPartition {
	at := p.Back().State()
	return &api.WayBackPartition{End: at.Offset, CopiedTo: at.Offset, SourceEnd: at.Source, LateRecords: at.Late}
}

// lateFrom returns an offset of the source before which it has no late record. The lock is held.
func (f *fetchedPartition) lateFrom() (offset int64) {
	if b := f.back; b != nil && b.stopped == lateWrite && b.state.stop.lateFrom > 0 {
		return b.state.stop.lateFrom
	}
	for _, a := range f.p.Back().Anchors() {
		if a.Late == 0 {
			offset = a.Source
		}
	}
	return offset
}

// wayBackAlarms returns the problems of the copies on this node.
func (l *link) wayBackAlarms() (all []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.partitions {
		if f.back == nil {
			continue
		}
		switch row, _ := f.back.describe(time.Now()); {
		case row.Reason != "":
			all = append(all, fmt.Sprintf("the way back of %s has stopped: %s", f.mp.Name(), row.Problem))
		case f.back.trouble.lasts(alarmAfter):
			all = append(all, fmt.Sprintf("the way back of %s waits: %s", f.mp.Name(), row.Problem))
		case row.LagSeconds > 2*alarmAfter.Seconds():
			all = append(all, fmt.Sprintf("the way back of %s is more than a minute behind", f.mp.Name()))
		}
	}
	return all
}

// backLinks has what the copies of a link share: the source's leaders, and the connections to them.
type backLinks struct {
	// asking has a token during a question for the layout. It guards the next three fields.
	asking  chan struct{}
	layout  source.Layout
	err     error
	askedAt time.Time

	mu sync.Mutex
	// idle has the connections to each broker that no copy uses. nil stands for one that is not open.
	idle map[string]chan *source.Conn
}

// sourceTopic returns a topic of the source as it was a moment ago; nil if the answer has lacked it.
func (l *link) sourceTopic(ctx context.Context, name string) (*source.Topic, error) {
	b := &l.back
	select {
	case b.asking <- struct{}{}:
	case <-ctx.Done():
		return nil, fmt.Errorf("the source does not name its leaders: %w", ctx.Err())
	}
	defer func() { <-b.asking }()
	if time.Since(b.askedAt) >= leadersFreshFor || b.err == nil && b.layout.Topics[name] == nil {
		b.layout, b.err = l.src.Layout(ctx, orEmpty(l.manager.topics((*metadata.Mirroring).CopiesBack)))
		b.askedAt = time.Now()
	}
	return b.layout.Topics[name], b.err
}

// withConn calls f with a connection to a broker. The number of connections bounds the memory for batches, too.
func (l *link) withConn(ctx context.Context, addr string, f func(*source.Conn) error) (err error) {
	l.back.mu.Lock()
	idle := l.back.idle[addr]
	if idle == nil {
		idle = make(chan *source.Conn, sendersPerBroker)
		for range sendersPerBroker {
			idle <- nil
		}
		l.back.idle[addr] = idle
	}
	l.back.mu.Unlock()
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
		if conn, err = l.src.Dial(ctx, addr); err != nil {
			return err
		}
	}
	return f(conn)
}

// close closes the connections after all copies have ended.
func (b *backLinks) close() {
	for _, idle := range b.idle {
		for range len(idle) {
			if conn := <-idle; conn != nil {
				_ = conn.Close()
			}
		}
	}
}
