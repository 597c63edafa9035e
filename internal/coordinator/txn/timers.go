package txn

import (
	"maps"
	"time"

	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

const (
	// choresEvery is the time between two looks at all transactions that are not settled.
	choresEvery = time.Second
	// timeEvery is the longest time between two entries while there is a transaction that is not settled.
	timeEvery = 5 * time.Second
	// forgetEvery is the longest time between two searches for unused transactional ids.
	forgetEvery = 10 * time.Minute
	// forgetLook is the longest time until a changed txn.id_retention counts for that interval.
	forgetLook = time.Minute
	// atOnce bounds the transactions or ids in one entry.
	atOnce = 1000
)

// scheduleChores sets the timer of doChores while there is a transaction that is not settled.
func (c *Coordinator) scheduleChores() {
	if !c.chores {
		c.chores = true
		c.shard.At(time.Now().Add(choresEvery), c.doChores)
	}
}

// doChores looks at all transactions that are not settled in the log. It aborts those that last too long, sends the
// markers of decisions by an earlier leader or by a proposal without an answer, and settles transactions in the log.
// Each leadership begins with such a look.
func (c *Coordinator) doChores(time.Time) {
	c.chores = false
	st, now := c.sm.view(), c.sm.Now()
	maps.DeleteFunc(c.marking, func(n txnmarker.Number, _ *marking) bool { return st.numbered(n) == nil })
	var settled []txnmarker.Number
	for t := range st.unsettled() {
		c.follow(t)
		switch {
		case t.Phase == PhaseOpen && now-t.SinceMs >= int64(t.TimeoutMs):
			c.log.Info("transaction lasts too long and is aborted", "id", t.ID, "timeout",
				time.Duration(t.TimeoutMs)*time.Millisecond)
			c.expire(t)
		case c.isSettled(t.Number) && len(settled) < atOnce:
			settled = append(settled, t.Number)
		}
	}
	if len(settled) > 0 || mustWriteTime(st, now) {
		c.shard.Propose(encodeSettled(now, settled), func(raftgroup.Result, error) {}) // the next look repeats it
	}
}

// mustWriteTime reports whether the log needs an entry for the shard's time alone. A node that was away knows the time
// of the last entry only. If it becomes the leader, the time since that entry does not count.
func mustWriteTime(st *state, now int64) bool {
	return st.txns.Len() > 0 && now-st.nowMs >= timeEvery.Milliseconds()
}

// scheduleForget forgets unused transactional ids at every interval after the last search. They stay at most a tenth
// longer than txn.id_retention.
func (c *Coordinator) scheduleForget(last, now time.Time) {
	due := last.Add(min(forgetEvery, c.opt.Settings().TxnIDRetention/10))
	c.shard.At(now.Add(min(due.Sub(now), forgetLook)), func(now time.Time) {
		if !now.Before(due) {
			c.shard.Go(c.forgetUnused)
			last = now
		}
		c.scheduleForget(last, now)
	})
}

func (c *Coordinator) forgetUnused() {
	e := forgetEntry{beforeMs: c.sm.Now() - c.opt.Settings().TxnIDRetention.Milliseconds()}
	propose := func() {
		if len(e.ids) > 0 {
			data := encodeForget(c.sm.Now(), &e)
			c.shard.Do(func() { c.shard.Propose(data, func(raftgroup.Result, error) {}) }) // the next search repeats it
			e.ids = e.ids[:0]
		}
	}
	if e.beforeMs < 0 {
		return
	}
	for t := range c.sm.view().all() {
		if t.Phase == PhaseIdle && t.SinceMs <= e.beforeMs {
			if e.ids = append(e.ids, t.ID); len(e.ids) == atOnce {
				propose()
			}
		}
	}
	propose()
}
