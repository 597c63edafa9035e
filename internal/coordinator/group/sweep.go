package group

import (
	"fmt"
	"slices"
	"time"
)

// Limits of an entry that deletes offsets: their number, and about the bytes of their names.
const (
	sweepBatch = 1000
	sweepBytes = 1 << 20
)

// offsetFilter reports whether to delete an offset. It is called without a lock.
type offsetFilter func(st *state, k offsetKey, o *Offset) bool

// sweep is a scan that waits for its turn. Its state is that of the moment when it was
// requested. An offset that is committed again later has another time and stays. There is one
// exception: while a new leader's clock is behind the old leader's, all commits have the same
// time, and a commit between the scan and the deletion is deleted too.
type sweep struct {
	st     *state
	judged offsetFilter
	// byAge: the filter depends on the members. It holds only while they are the same as in st.
	byAge bool
}

// sweeper deletes offsets and consumer groups in the background.
type sweeper struct {
	*leadership
	sm   *StateMachine
	live *liveGroups // tells whether a consumer group is in use
	// interval is Options.RetentionInterval.
	interval time.Duration
	turn     chan struct{} // has one place: for the sweep that runs
	reached  func() time.Time
}

// DropTopics deletes the offsets of deleted topics in the background, and brings the bindings up to date. The
// Coordinator also does so when it begins to serve, and at each RetentionInterval.
//
// Offsets without a binding do not tell their topic. They are deleted only if justDeleted reports their topic's name,
// and they were committed before the call. justDeleted must not block, and may be nil.
func (c *sweeper) DropTopics(justDeleted func(topic string) bool) {
	c.shard.Do(func() { c.dropTopics(justDeleted) })
}

func (c *sweeper) dropTopics(justDeleted func(topic string) bool) {
	var offsets offsetView
	isGone := perTopic(func(group, topic string) bool {
		if b, bound := offsets.st.binding(group, topic); bound {
			return b.isGone(offsets.img, topic)
		}
		return justDeleted != nil && justDeleted(topic)
	})
	c.startSweep(func(st *state, k offsetKey, _ *Offset) bool {
		if offsets.st == nil {
			offsets = st.viewIn(c.live.cluster)
		}
		return isGone(k)
	}, false)
}

// startSweep deletes in the background the offsets for which v returns true. It scans the
// state of the moment of the call; apply keeps an offset that was committed again since.
func (c *sweeper) startSweep(v offsetFilter, byAge bool) {
	if c.shard.Err() != nil {
		return
	}
	sw := sweep{c.sm.view(), v, byAge}
	c.shard.Go(func() {
		c.turn <- struct{}{}
		defer func() { <-c.turn }()
		if c.Ready() {
			c.runSweep(sw)
		}
	})
}

func (c *sweeper) runSweep(sw sweep) {
	if !sw.byAge {
		c.sweepBindings(sw) // first, because a downgrade waits for it
	}

	offsets := deletions{c: c, kind: kindDeleteOffsets, sw: &sw}
	sw.st.offsets.Scan(func(key string, o *Offset) bool {
		if k := decodeKey(key); sw.judged(sw.st, k, o) {
			offsets.add(deleted{k, o.CommitMs})
		}
		return true
	})
	offsets.flush()
	bare := 0
	if sw.byAge {
		c.forgetProducers(sw.st)
		bare = c.sweepGroups(sw.st) // not with a topic: a clean-up deletes its groups next, and must find them
	} else {
		c.sweepPending(sw)
	}
	if offsets.total+bare > 0 {
		c.log.Info("deleted expired offsets", "offsets", offsets.total, "groups", bare,
			"consumer_group", fmt.Sprintf("%q", offsets.groups))
	}
}

// deletions collects offsets to delete, and proposes entries of a limited size.
type deletions struct {
	c           *sweeper
	kind        entryKind
	sw          *sweep
	ds          []deleted
	size, total int
	groups      []string // the first ones that have lost offsets, for the log
}

// loggedGroups bounds deletions.groups, because a flood leaves thousands of groups behind.
const loggedGroups = 10

func (d *deletions) add(o deleted) {
	d.ds = append(d.ds, o)
	d.size += len(o.key.group) + len(o.key.topic)
	if len(d.ds) == sweepBatch || d.size > sweepBytes {
		d.flush()
	}
}

func (d *deletions) flush() {
	c := d.c
	c.shard.Do(func() {
		if d.sw.byAge {
			d.ds = slices.DeleteFunc(d.ds, func(o deleted) bool { return !c.live.unchanged(o.key.group, d.sw.st) })
		}
		if c.shard.Err() == nil && len(d.ds) > 0 {
			d.total += len(d.ds)
			for _, o := range d.ds {
				if len(d.groups) < loggedGroups && !slices.Contains(d.groups, o.key.group) {
					d.groups = append(d.groups, o.key.group)
				}
			}
			c.propose(encodeDeleteOffsets(d.kind, c.nowMs(), d.ds), func(error) {})
		}
	})
	d.ds, d.size = d.ds[:0], 0
}

// sweepPending deletes the pending offsets of deleted topics. A transaction may commit them before the entry is
// applied, so the entry also deletes committed offsets of that time.
func (c *sweeper) sweepPending(sw sweep) {
	pending := deletions{c: c, kind: kindDropOffsets, sw: &sw}
	sw.st.pending.Scan(func(key string, ps []pendingOffset) bool {
		if newest := ps[len(ps)-1].offset; sw.judged(sw.st, decodeKey(key), newest) {
			pending.add(deleted{decodeKey(key), newest.CommitMs})
		}
		return true
	})
	pending.flush()
}

// forgetAfter is how long a shard remembers a producer after the end of its last transaction. An offset commit that was
// delayed for longer would open its transaction again, until its coordinator ends it once more.
const forgetAfter = 24 * time.Hour

// forgetProducers removes the producers that had no transaction for a day.
func (c *sweeper) forgetProducers(st *state) {
	var fs []forgotten
	flush := func() {
		c.shard.Do(func() {
			if c.shard.Err() == nil && len(fs) > 0 {
				c.propose(encodeForget(c.nowMs(), fs), func(error) {})
			}
		})
		fs = fs[:0]
	}
	before := c.reached().Add(-forgetAfter).UnixMilli()
	st.producers.Scan(func(id int64, p *producer) bool {
		if p.open.IsZero() && p.activeMs < before {
			if fs = append(fs, forgotten{id, p.ended}); len(fs) == sweepBatch {
				flush()
			}
		}
		return true
	})
	flush()
}

// sweepGroups deletes consumer groups that have neither members nor offsets.
func (c *sweeper) sweepGroups(st *state) int {
	n, emptyBeforeMs := 0, c.reached().Add(-c.settings().OffsetsRetention).UnixMilli()
	st.groups.Scan(func(id string, g *groupState) bool {
		if g.hasMembers() || g.offsets+g.pending > 0 || st.keptByShareState(id, emptyBeforeMs) {
			return true
		}
		c.shard.Do(func() {
			if c.shard.Err() == nil && c.live.unchanged(id, st) {
				n++
				c.live.dropSubscriptionMarks(st, id)
				c.live.delete(id, true, func(int16) {})
			}
		})
		return true
	})
	return n
}
