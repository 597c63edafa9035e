package group

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/events"
	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
)

// Options configure a Coordinator. Zero fields take the default in brackets.
type Options struct {
	// InitialDelay is how long a rebalance of an empty consumer group waits for more
	// members after the last one joined. Negative: no wait. [500 ms]
	InitialDelay time.Duration
	// Settings returns the cluster settings in force, with the retention of offsets and the limits of classic groups
	// [their defaults].
	Settings func() *metadata.ClusterSettings
	// MaxMetadata bounds the metadata of a committed offset, in characters [4096].
	MaxMetadata int
	// RetentionInterval is the time between two scans for expired offsets [10 min].
	RetentionInterval time.Duration
	// Wall returns the date for commits; nil: time.Now. Sessions do not use it.
	Wall func() time.Time
	// Reached returns the date by which offsets and groups expire; nil: Wall.
	Reached func() time.Time
	Logger  *slog.Logger
	// Events gets the reasons of rebalances. All coordinators of a node share it. [one of its own]
	Events *events.History
	// BeforeCommit gets each position that a commit is about to replace, with the lock held. It may be nil.
	BeforeCommit func(CommittedOffset)
	// Cluster has the topics, and the settings of next-generation groups. With nil, there are neither such groups nor
	// bindings.
	Cluster Cluster
	// ReadMetadata returns when the Image is as new as the cluster's was at the call. With nil, it always is.
	ReadMetadata func(context.Context) error
	// Ends asks the leaders of partitions for their high watermarks, and leaves out those that do not answer soon. With
	// nil, a share group begins at the end that a partition has at its first fetch.
	Ends func([]*metadata.Partition) map[ident.RaftGroupID]int64
	// NodeMembers counts the members of next-generation groups in all coordinators of a node; nil: only in this one.
	NodeMembers *atomic.Int64
}

func (o Options) withDefaults() Options {
	o.InitialDelay = cmp.Or(o.InitialDelay, 500*time.Millisecond)
	if o.Settings == nil {
		o.Settings = new(metadata.Image).ClusterSettings
	}
	o.RetentionInterval = cmp.Or(o.RetentionInterval, 10*time.Minute)
	o.MaxMetadata = min(cmp.Or(o.MaxMetadata, 4096), maxString/utf8.UTFMax)
	o.Events = cmp.Or(o.Events, &events.History{})
	if o.Wall == nil {
		o.Wall = time.Now
	}
	if o.Reached == nil {
		o.Reached = o.Wall
	}
	if o.ReadMetadata == nil {
		o.ReadMetadata = func(context.Context) error { return nil }
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.NodeMembers == nil {
		o.NodeMembers = new(atomic.Int64)
	}
	return o
}

// Coordinator serves the consumer groups of one shard: sessions, rebalances and answers. It serves while its replica
// leads. A change that must outlive the leadership is proposed, and answered once it is applied.
//
// All methods may be called from any goroutine. Each answer is given by calling reply exactly once, now or later,
// without a lock held. Most methods are those of the parts.
type Coordinator struct {
	*leadership
	*liveGroups
	offsetRequests
	txnRequests
	adminRequests
	sweeper
	following
	shareStateRequests
	sm *StateMachine
}

// leadership is the lock, the timers and the log of the shard. All parts of a Coordinator share it.
type leadership struct {
	shard *shard.Shard // owns the lock of all live state
	wall  func() time.Time
	log   *slog.Logger
	// events is Options.Events.
	events *events.History
	// settings is Options.Settings.
	settings func() *metadata.ClusterSettings
}

// New returns the Coordinator of a shard whose replica is r and state machine sm.
func New(r shard.Replica, sm *StateMachine, opt Options) *Coordinator {
	opt = opt.withDefaults()
	lead := &leadership{wall: opt.Wall, log: opt.Logger, events: opt.Events, settings: opt.Settings}
	live := &liveGroups{
		rebalancing: rebalancing{leadership: lead, initialDelay: opt.InitialDelay},
		sm:          sm, groups: map[string]*liveGroup{},
		nextGenGroups: nextGenGroups{
			cluster: opt.Cluster, nextGen: map[string]*nextGenGroup{}, nodeMembers: opt.NodeMembers,
			planTurn: make(chan struct{}, 1), ends: opt.Ends,
		},
	}
	live.beforeCommit = opt.BeforeCommit
	commits := committer{lead, opt.MaxMetadata}
	c := &Coordinator{
		leadership: lead, liveGroups: live, sm: sm,
		offsetRequests:     offsetRequests{committer: commits, sm: sm, live: live, readMetadata: opt.ReadMetadata},
		txnRequests:        txnRequests{committer: commits, sm: sm, live: live},
		adminRequests:      adminRequests{lead, sm, live},
		following:          following{lead, sm, live},
		shareStateRequests: shareStateRequests{lead, sm, live},
		sweeper: sweeper{
			leadership: lead, sm: sm, live: live, interval: opt.RetentionInterval,
			turn: make(chan struct{}, 1), reached: opt.Reached,
		},
	}
	lead.shard = shard.New(r, &sm.Role, shard.Options{
		Load: c.load, Unload: c.unload, Timeout: proposeTimeout, Logger: opt.Logger,
	})
	lead.shard.Start()
	return c
}

// Close ends the Coordinator: waiting requests get NOT_COORDINATOR.
func (c *Coordinator) Close() { c.shard.Close() }

// load restores the live consumer groups from the replicated state. Members get a full
// session timeout to find their new coordinator, so that none has to rejoin.
func (c *Coordinator) load(term ident.Term) {
	st := c.sm.view()
	now := time.Now()
	st.groups.Scan(func(id string, g *groupState) bool {
		c.version = max(c.version, g.version())
		switch {
		case !g.hasMembers():
		case g.nextGen != nil:
			c.openNextGen(id, g.nextGen.Kind).updateSessions(g.nextGen.Whole())
		default:
			c.groups[id] = restore(g.meta, &c.rebalancing, now)
		}
		return true
	})
	c.confirmedAt = now
	c.dropTopics(nil)
	c.scheduleRetention(now)
	c.log.Info("loaded coordinator", "term", uint64(term), "groups", st.groups.Len(), "members", c.memberCount(),
		"offsets", st.offsets.Len())
}

// unload forgets all live consumer groups and answers the members that wait.
func (c *Coordinator) unload() {
	for _, g := range c.groups {
		for _, m := range g.members {
			g.answerJoin(m, joinError(m.id, errNotCoordinator))
			g.answerSync(m, syncResult{code: errNotCoordinator})
		}
		g.state = Dead
	}
	clear(c.groups)
	for _, g := range c.nextGen {
		g.fail(errNotCoordinator)
	}
	clear(c.nextGen)
	c.countMembers(0)
	c.ticking = false
	c.openFrom = nil
}

// refuse returns the code for requests while the Coordinator does not serve, else 0.
func (c *leadership) refuse() int16 { return codeOf(c.shard.Err()) }

// Ready reports whether the Coordinator serves.
func (c *leadership) Ready() bool {
	ready := false
	c.shard.Do(func() { ready = c.shard.Err() == nil })
	return ready
}

// Stats are numbers for metrics.
type Stats struct {
	Groups, Members, Offsets int
}

// Stats returns the shard's numbers: replicated consumer groups and offsets, live members.
func (c *Coordinator) Stats() Stats {
	c.sm.mu.RLock()
	s := Stats{Groups: c.sm.st.groups.Len(), Offsets: c.sm.st.offsets.Len()}
	c.sm.mu.RUnlock()
	c.shard.Do(func() { s.Members = c.memberCount() })
	return s
}

// propose appends an entry once the lock is released; done gets its error, or that of the result.
func (c *leadership) propose(data []byte, done func(error)) {
	c.shard.Propose(data, func(res raftgroup.Result, err error) {
		if err == nil {
			err, _ = res.(error)
		}
		done(err)
	})
}

// nowMs returns the leader's time in the form that entries contain.
func (c *leadership) nowMs() int64 { return c.wall().UnixMilli() }

// proposeTimeout bounds how long a client waits for a commit.
const proposeTimeout = 5 * time.Second
