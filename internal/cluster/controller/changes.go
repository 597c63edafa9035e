package controller

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/ordered"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
)

const (
	// quickEvery is the shortest time between two rounds. Each round looks at the groups that have lately taken a step.
	quickEvery = 10 * time.Millisecond
	// slowMost bounds the other unfinished groups that get a look in each reconcileEvery. They take turns.
	slowMost = 1000
	// eventsMost bounds the groups that get a look in one round because of events.
	eventsMost = 5000
	// askEvery is the time between two questions to a node that creates replicas.
	askEvery = 50 * time.Millisecond
)

// changes brings the members of the groups that this node leads to those of the Image. It knows which groups are
// unfinished, so a round costs nothing for the others.
type changes struct {
	c    *Controller
	feed *metadata.Feed
	wake chan struct{}
	// coming is the number of replacements that wait or run. It is 0 while none makes progress.
	coming atomic.Int64
	// unfinished is set while open has a group.
	unfinished atomic.Bool

	mu     sync.Mutex
	events ordered.Map[ident.RaftGroupID, bool] // the groups that need a look
	// created has the last answer of each node, see progress.Created. asking has the nodes with an open question.
	created map[ident.NodeID]ident.ReplicaID
	asking  nodeSet

	// The fields of run's goroutine.
	img    *metadata.Image
	absent []ident.NodeID
	open   map[ident.RaftGroupID]*change
	// Each unfinished group is in one of these, unless it waits in the window.
	quick, slow ordered.Map[ident.RaftGroupID, *change]
	slowFrom    ident.RaftGroupID
	window      window
	beganAt     time.Time // of the last replacement
	failed      summary
	// These are the times of the last look at slow groups, at the clients of waiting groups, and at all groups.
	slowAt, clientsAt, allAt time.Time
}

func newChanges(c *Controller) *changes {
	return &changes{
		c: c, feed: c.metadata.Follow(), wake: make(chan struct{}, 1), created: map[ident.NodeID]ident.ReplicaID{},
		asking: nodeSet{}, open: map[ident.RaftGroupID]*change{}, window: window{lanes: map[ident.NodeID]*lane{}},
	}
}

// GroupChanged is called when this node has begun to lead a group, and when the members of a group have changed.
func (c *Controller) GroupChanged(group ident.RaftGroupID) {
	if c.leaders.Get(group).Node == c.node {
		c.changes.note(group)
	}
}

// note asks for a look at a group.
func (cs *changes) note(group ident.RaftGroupID) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.events.Set(group, true)
	task.Nudge(cs.wake)
}

// many reports whether many replacements are on their way.
func (cs *changes) many() bool { return cs.coming.Load() > singlesMost }

// run makes rounds until ctx ends. The Image must have been current.
func (cs *changes) run(ctx context.Context) {
	for {
		changed := cs.c.metadata.Changed()
		cs.round(ctx)
		if !task.Sleep(ctx, max(quickEvery, time.Duration(cs.quick.Len())*pauseEach)) {
			return
		}
		if cs.quick.Len() > 0 {
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-cs.wake:
		case <-time.After(reconcileEvery):
		}
	}
}

// round looks at the metadata group, then at the work that has begun, and only then begins further work.
func (cs *changes) round(ctx context.Context) {
	cs.learn()
	cs.look(ctx, ident.MetaRaftGroup)
	for _, g := range ordered.Keys(&cs.quick) {
		cs.look(ctx, g)
	}
	if time.Since(cs.slowAt) >= reconcileEvery {
		cs.slowAt = time.Now()
		cs.lookAtSlow(ctx)
		cs.failed.write(cs.c.log.Warn, "membership not changed yet")
	}
	for _, g := range cs.takeEvents() {
		cs.look(ctx, g)
	}
	cs.hurryForClients()
	cs.askCreated(ctx)
	cs.beginReplacements(ctx)
	coming := 0
	if cs.advancing() {
		coming = cs.window.active + cs.window.waiting
	}
	cs.coming.Store(int64(coming))
	cs.unfinished.Store(len(cs.open) > 0)
}

// beginReplacements begins as many as the window allows. They restore votes, so they never give way to clients.
func (cs *changes) beginReplacements(ctx context.Context) {
	for {
		t := cs.window.next(len(cs.img.Brokers()))
		if t == nil {
			return
		}

		cs.window.begin(t)
		cs.beganAt = time.Now()
		cs.open[t.group].steppedAt = cs.beganAt
		cs.look(ctx, t.group)
	}
}

// YieldsToProducers reports whether large snapshots or backfills have waited lately to leave room for producers.
func (c *Controller) YieldsToProducers() bool {
	return c.opt.Snapshots.IsHeldBack() && (c.changes.unfinished.Load() || backfills(c.opt.Metadata.Image()))
}

// backfills reports whether any replica of the cluster is incomplete.
func backfills(img *metadata.Image) bool {
	for p := range img.RaftGroups() {
		if len(p.Incomplete()) > 0 {
			return true
		}
	}
	return false
}

// advancing reports whether a replacement has begun lately.
func (cs *changes) advancing() bool { return time.Since(cs.beganAt) < stallAfter }

// learn takes the new Image, and notes the groups that it concerns, or that a node concerns which has come or gone.
func (cs *changes) learn() {
	news := cs.feed.Take()
	cs.img = news.Image
	for _, g := range news.Groups {
		if cs.open[g] != nil || cs.c.leading(g) != nil {
			cs.note(g)
		}
	}
	if news.All || time.Since(cs.allAt) >= checkEvery(cs.img) {
		cs.allAt = time.Now()
		for _, r := range cs.c.groups.Replicas() {
			if r.IsLeader() {
				cs.note(r.Group())
			}
		}
	}
	var absent []ident.NodeID
	for _, b := range cs.img.Brokers() {
		if b.Node != cs.c.node && !cs.c.connections.Connected(b.Node) {
			absent = append(absent, b.Node)
		}
	}
	if !slices.Equal(absent, cs.absent) {
		cs.absent = absent
		for g := range cs.open {
			cs.note(g)
		}
	}
}

func (cs *changes) takeEvents() (groups []ident.RaftGroupID) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for range min(cs.events.Len(), eventsMost) {
		g, _ := cs.events.Min()
		cs.events.Delete(g)
		groups = append(groups, g)
	}
	if cs.events.Len() > 0 {
		task.Nudge(cs.wake)
	}
	return groups
}

// lookAtSlow looks at the next groups that have not taken a step lately.
func (cs *changes) lookAtSlow(ctx context.Context) {
	var groups []ident.RaftGroupID
	cs.slow.Ascend(cs.slowFrom, func(g ident.RaftGroupID, _ *change) bool {
		groups, cs.slowFrom = append(groups, g), g+1
		return len(groups) < slowMost
	})
	if len(groups) < slowMost {
		cs.slowFrom = 0
	}
	for _, g := range groups {
		cs.look(ctx, g)
	}
}

// hurryForClients gives priority to the waiting groups that have got clients.
func (cs *changes) hurryForClients() {
	if cs.window.waiting == 0 || time.Since(cs.clientsAt) < pauseMost {
		return
	}
	cs.clientsAt = time.Now()
	for _, ch := range cs.open {
		if ch.ticket != nil && ch.replica.InDemand() {
			cs.window.hurry(ch.ticket)
		}
	}
}

// askCreated finds out which replicas the nodes have created. A group with a learner that does not exist yet would stay
// awake, and take a place in the window.
func (cs *changes) askCreated(ctx context.Context) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(cs.window.lanes)) {
		l := cs.window.lanes[node]
		l.created = cs.created[node]
		if cs.asking[node] || !l.awaitsCreation() {
			continue
		}
		cs.asking[node] = true
		cs.c.tasks.Go(func() {
			p := cs.c.askProgress(ctx, node)
			cs.mu.Lock()
			cs.created[node] = max(cs.created[node], p.Created)
			cs.mu.Unlock()
			task.Nudge(cs.wake)
			task.Sleep(ctx, askEvery)
			cs.mu.Lock()
			delete(cs.asking, node)
			cs.mu.Unlock()
			task.Nudge(cs.wake)
		})
	}
}
