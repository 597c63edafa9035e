package txn

import (
	"errors"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/storage/txnmarker"
)

// Pauses before markers are repeated, and the number of markers that a participant gets at once.
const (
	minMarkPause  = 50 * time.Millisecond
	maxMarkPause  = 5 * time.Second
	markersAtOnce = 1000
)

// marking is a decided transaction whose markers this leader has sent.
type marking struct {
	id   string // the transactional id
	left int    // participants that have not applied their marker
}

// outbox has the markers for one participant, in the order in which the transactions were decided. One batch of them is
// on its way at a time, so that those that come meanwhile share the next entry of the participant's log.
type outbox struct {
	waiting []txnmarker.Marker
	batch   int           // the number of those that were sent last
	sending bool          // the first ones are on their way
	pausing bool          // they are repeated later
	pause   time.Duration // the last one; 0: the last attempt succeeded
}

// follow sends the markers of a decided transaction, once in each leadership. t is an applied state, so no marker is
// sent for an outcome that may still change (correctness rule T2).
func (c *Coordinator) follow(t *Txn) {
	if t.Phase == PhaseIdle {
		return
	}
	c.scheduleChores()
	if c.marking[t.Number] != nil || !t.Phase.Decided() {
		return
	}
	c.marking[t.Number] = &marking{id: t.ID, left: len(t.Participants)}
	c.count(t)
	for _, g := range t.Participants {
		c.mark(g, t.Marker(c.opt.Shard))
	}
}

// isSettled reports whether every participant has applied its marker.
func (c *Coordinator) isSettled(n txnmarker.Number) bool {
	m := c.marking[n]
	return m != nil && m.left == 0
}

// mark sends a marker to a participant.
func (c *Coordinator) mark(g ident.RaftGroupID, m txnmarker.Marker) {
	o := c.markers[g]
	if o == nil {
		o = &outbox{}
		c.markers[g] = o
	}
	o.waiting = append(o.waiting, m)
	c.sendMarkers(g, o)
}

// sendMarkers sends the markers that wait for a participant, unless a batch is on its way or is repeated later.
func (c *Coordinator) sendMarkers(g ident.RaftGroupID, o *outbox) {
	if o.sending || o.pausing || len(o.waiting) == 0 {
		return
	}
	if o.pause == 0 { // a repeat has the same markers, so that a node that has applied them late knows it
		o.batch = min(len(o.waiting), markersAtOnce)
	}
	ms := o.waiting[:o.batch:o.batch]
	o.sending = true
	c.shard.Later(func() {
		c.opt.Mark(g, ms, func(err error) {
			c.shard.Do(func() {
				if c.markers[g] == o { // else the leadership has ended
					c.marked(g, o, ms, err)
				}
			})
		})
	})
}

// marked handles the result of a batch.
func (c *Coordinator) marked(g ident.RaftGroupID, o *outbox, ms []txnmarker.Marker, err error) {
	o.sending = false
	if err != nil && !errors.Is(err, ErrGone) {
		c.repeatLater(g, o, err)
		return
	}
	o.waiting, o.pause = o.waiting[len(ms):], 0
	if len(o.waiting) == 0 {
		delete(c.markers, g)
	}
	c.sendMarkers(g, o)
	for _, m := range ms {
		c.applied(m.Number)
	}
}

// applied counts a participant that has applied its marker. After the last one, the id's next transaction may begin.
func (c *Coordinator) applied(n txnmarker.Number) {
	m := c.marking[n]
	if m == nil || m.left == 0 { // the participant had asked for the marker
		return
	}
	m.left--
	if m.left > 0 {
		return
	}
	held := c.held[m.id]
	delete(c.held, m.id)
	for _, q := range held {
		c.do(q)
	}
}

func (c *Coordinator) repeatLater(g ident.RaftGroupID, o *outbox, err error) {
	pause := task.NextBackoff(o.pause, minMarkPause, maxMarkPause)
	if pause == maxMarkPause && o.pause < pause {
		c.log.Warn("a participant does not end its transactions yet", "participant", uint64(g), "markers",
			len(o.waiting), "err", err)
	}
	o.pausing, o.pause = true, pause
	c.shard.At(time.Now().Add(o.pause), func(time.Time) {
		if c.markers[g] == o {
			o.pausing = false
			c.sendMarkers(g, o)
		}
	})
}

// LeadersChanged sends the markers at once that would be repeated later: their participants may have leaders now.
func (c *Coordinator) LeadersChanged() {
	c.shard.Do(func() {
		for g, o := range c.markers {
			o.pausing = false
			c.sendMarkers(g, o)
		}
	})
}
