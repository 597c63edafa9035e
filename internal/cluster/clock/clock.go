// Package clock compares the clocks of the nodes, so that a single wrong one removes nothing too early.
//
// Each node asks all others for their dates. It lets each answer run on with its monotonic clock, so a step of its own
// date does not change them. The last answer of a node that is down still counts.
//
//   - E1: Data expires at a date that this node and a majority of the known clocks have reached.
//   - E2: One clock is no majority, unless the cluster has one node.
//   - E3: A date that is stored is the node's own, unless the other clocks contradict it. In doubt it is the later one,
//     because that keeps the data longer.
//
// The answers are only in memory. A node asks again before it serves clients.
package clock

import (
	"context"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
)

const (
	// tolerance is the difference from which a clock is wrong.
	tolerance    = 10 * time.Second
	compareEvery = 5 * time.Second
	// answerTimeout is also the largest error of a reading.
	answerTimeout = 2 * time.Second
)

// methodDate asks a node for the date of its own clock, in Unix milliseconds.
var methodDate = peers.Method[struct{}, int64]{Name: "clock.date", Timeout: answerTimeout}

// reading is the date that a clock had at a monotonic time.
type reading struct{ date, at time.Time }

func (r reading) dateAt(now time.Time) time.Time { return r.date.Add(now.Sub(r.at)) }

// Clock has the date of the cluster.
type Clock struct {
	wall func() time.Time
	wake chan struct{}

	mu     sync.Mutex
	others map[ident.NodeID]reading
	// own is this node's reading at the last comparison, and ahead is its error then.
	own   reading
	ahead time.Duration
	// alone is set if no other date can be expected (rule E2).
	alone bool
}

// New returns a Clock that knows only the node's own date, which wall returns.
func New(wall func() time.Time) *Clock { return &Clock{wall: wall, wake: make(chan struct{}, 1)} }

// AddMethods adds the method that other nodes call.
func (c *Clock) AddMethods(m peers.Methods) {
	methodDate.Handle(m, func(context.Context, struct{}) (int64, error) { return c.wall().UnixMilli(), nil })
}

// Run compares the clocks until ctx ends.
func (c *Clock) Run(ctx context.Context, self peers.Self) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-time.After(compareEvery):
		}
		c.Compare(ctx, self)
	}
}

// CompareSoon has Run compare the clocks without its pause.
func (c *Clock) CompareSoon() { task.Nudge(c.wake) }

// Compare asks the other nodes for their dates.
func (c *Clock) Compare(ctx context.Context, self peers.Self) {
	if self.Metadata.Image().ClusterID == "" {
		return
	}
	own := c.read()
	c.store(own, task.Map(otherNodes(self), func(node ident.NodeID) peers.Reply[reading] {
		ms, err := methodDate.Ask(ctx, self, node, struct{}{})
		if err == nil && time.Since(own.at) > answerTimeout { // this process was frozen
			err = context.DeadlineExceeded
		}
		return peers.Reply[reading]{Node: node, Answer: reading{time.UnixMilli(ms), time.Now()}, Err: err}
	}))
}

// otherNodes includes the founders that have not registered yet. Otherwise the first node would be alone (rule E2).
func otherNodes(self peers.Self) []ident.NodeID {
	nodes, meta := self.Others(), self.Metadata.Image().Partition(ident.MetaRaftGroup)
	if meta == nil {
		return nodes
	}
	for _, r := range meta.Replicas {
		if r.Node != self.Node && !slices.Contains(nodes, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// read reads the node's own clock. The date has no monotonic part, which would hide a step.
func (c *Clock) read() reading { return reading{c.wall().Round(0), time.Now()} }

// store keeps the result of a comparison. There is a reply for each other node of the cluster.
func (c *Clock) store(own reading, replies []peers.Reply[reading]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.others
	c.own = own
	c.others = map[ident.NodeID]reading{}
	c.alone = len(replies) == 0
	for _, r := range replies {
		switch last, known := before[r.Node]; {
		case r.Err == nil:
			c.others[r.Node] = r.Answer
		case known:
			c.others[r.Node] = last
		}
	}
	switch earlier, later := c.medians(own); {
	case own.date.Sub(earlier) >= tolerance:
		c.ahead = own.date.Sub(earlier)
	case later.Sub(own.date) >= tolerance:
		c.ahead = -later.Sub(own.date)
	default:
		c.ahead = 0
	}
}

// medians returns the two dates in the middle of the known ones. They are the same if the number of these is odd.
func (c *Clock) medians(own reading) (earlier, later time.Time) {
	dates := append(make([]time.Time, 0, 16), own.date)
	for _, r := range c.others {
		dates = append(dates, r.dateAt(own.at))
	}
	slices.SortFunc(dates, time.Time.Compare)
	return dates[(len(dates)-1)/2], dates[len(dates)/2]
}

// Reached returns the date by which data expires (rule E1). Without a majority it is the beginning of 1970, so that
// nothing is old.
func (c *Clock) Reached() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.others) == 0 && !c.alone {
		return time.UnixMilli(0)
	}
	own := c.read()
	if earlier, _ := c.medians(own); earlier.Before(own.date) {
		return earlier
	}
	return own.date
}

// Now returns the date to store with data that expires later (rule E3).
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := c.read()
	_, later := c.medians(own)
	if own.date.Sub(later).Abs() < tolerance {
		return own.date
	}
	// The other clocks may have made the same step. That happens when a machine wakes from sleep.
	if own.date.Sub(c.own.dateAt(own.at)) >= tolerance && own.date.After(later) {
		c.CompareSoon()
		return own.date
	}
	return later
}

// Ahead returns the node's clock minus that of the cluster, at the last comparison. It is 0 for a clock that is right.
func (c *Clock) Ahead() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ahead.Round(time.Second)
}
