// Package copier fetches the records of the mirrored partitions that a node leads, and answers their clients. Writes
// are refused, held until the cutover, or forwarded to the source. Package mirror has the rules, such as M4.
//
// The lock of the link guards its fetched partitions and fetchers. A fetcher is one goroutine, with one connection to a
// broker of the source. A fetched partition belongs to one fetcher at a time. Its turn changes when an answer on its
// way has become useless. After the cutover, a fetched partition starts and stops its rollback.Copy.
package copier

import (
	"context"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/rollback"
	"chronik/internal/raft/snapshot"
)

// Node has what the copiers of a node share. It answers the clients of mirrored partitions.
type Node struct {
	gates
	promises promises
	inFlight inFlight
}

// NewNode returns a Node. of returns the copier of a mirror; nil if it has not started.
func NewNode(opt *link.Options, of func(mirror string) *Copier) *Node {
	return &Node{gates: gates{opt: opt, copier: of, of: map[ident.RaftGroupID]*gate{}}}
}

// AddMethods adds the methods that other nodes call.
func (n *Node) AddMethods(methods peers.Methods) {
	methodReach.Name.Handle(methods.Methods, n.serveReach)
}

// Copier copies the partitions of one mirror that this node leads.
type Copier struct {
	*link.Link
	inFlight *inFlight
	yield    *snapshot.Yield
	pool     *rollback.Pool
	// stale has a token if a fetched partition needs the source's layout.
	stale chan struct{}
	// progress is notified when the source has answered a fetch, and when a partition has applied an answer.
	progress task.Signal
	// cutOff has the nodes that do not reach the source, with the time of their last question.
	cutOff leaders.Vetoes

	// The link's lock guards the other fields.
	partitions map[ident.RaftGroupID]*fetchedPartition
	fetchers   map[fetcherKey]*fetcher
	senders    map[senderKey]*sender
	// stopping has the topics whose stop is on its way to the metadata.
	stopping map[string]bool
	// layout is the failure of the last question for the layout.
	layout link.Failure
	// resumeAt is the time from which first copies may fetch again, because of the mirror's MaxRate.
	resumeAt time.Time
	rate     meter
}

// New returns a Copier without partitions.
func New(n *Node, l *link.Link) *Copier {
	return &Copier{
		Link: l, inFlight: &n.inFlight, yield: l.Opt.Yield(), pool: rollback.NewPool(l), stale: make(chan struct{}, 1),
		partitions: map[ident.RaftGroupID]*fetchedPartition{}, fetchers: map[fetcherKey]*fetcher{},
		senders: map[senderKey]*sender{}, stopping: map[string]bool{},
	}
}

// Run watches the source's brokers until ctx ends.
func (c *Copier) Run(ctx context.Context) { task.Run(ctx, c.followLayout, c.watchReach) }

// Close waits for the goroutines of a link that has ended.
func (c *Copier) Close() {
	c.Mu.Lock() // a start that has seen the living context is over after this
	clear(c.partitions)
	c.Mu.Unlock()
	c.Tasks.Wait()
	c.pool.Close()
}

// layoutEvery is the time between two questions for the source's leaders.
const layoutEvery = 30 * time.Second

// Lead takes the newest settings, and the partitions that this node leads now.
func (c *Copier) Lead(mirror *metadata.Mirror, led []link.LedPartition) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Mirror = mirror
	kept := make(map[ident.RaftGroupID]*fetchedPartition, len(led))
	for _, p := range led {
		f := c.partitions[p.Meta.RaftGroup]
		if _, term := p.Partition.Leader(); f == nil || f.p != p.Partition || f.term != term {
			f = newFetchedPartition(c, p, term)
		}
		f.setTopic(p.Topic)
		kept[p.Meta.RaftGroup] = f
	}
	for group, f := range c.partitions {
		if kept[group] != f {
			f.gone = true
			f.steer()
			f.steerRollback()
		}
	}
	c.partitions = kept
	for _, f := range kept {
		f.steer()
		f.steerRollback()
	}
}

// wantLayout makes the link ask for the source's leaders soon.
func (c *Copier) wantLayout() { task.Nudge(c.stale) }

// followLayout keeps the source's leader of each fetched partition up to date.
func (c *Copier) followLayout(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.stale:
		case <-time.After(layoutEvery):
		}
		pause := link.LayoutSoon
		if !c.locate(ctx) {
			pause = time.Second
		}
		task.Sleep(ctx, pause)
	}
}

// locate asks for the leaders of the topics that are copied. It reports whether all fetched partitions have one now.
func (c *Copier) locate(ctx context.Context) bool {
	var asked []*fetchedPartition
	topics := map[string]bool{}
	c.Mu.Lock()
	for _, f := range c.partitions {
		if f.active() {
			asked = append(asked, f)
			topics[f.key.Topic] = true
		}
	}
	if len(asked) == 0 {
		c.layout = link.Failure{}
	}
	c.Mu.Unlock()
	if len(asked) == 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, link.AskTimeout)
	defer cancel()
	layout, err := c.Src.Layout(ctx, slices.Sorted(maps.Keys(topics)))
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Note(&c.layout, "the source does not name its leaders", err)
	if err != nil {
		return false
	}
	all := true
	for _, f := range asked {
		f.locate(layout.Topics[f.key.Topic])
		all = all && f.leader.Addr != ""
	}
	return all
}

// stop commits that the copy of a fetched partition's topic needs an operator (rule M5). The lock is held. If the
// command fails, the fetched partition finds the cause again.
func (c *Copier) stop(f *fetchedPartition, stop metadata.Stop) {
	topic := f.key.Topic
	if c.stopping[topic] {
		return
	}
	c.stopping[topic] = true
	edit := func(t *metadata.Topic, change *metadata.MirroringChange) bool {
		change.Mirroring.Stopped = stop
		return link.IsFetching(t.Mirroring) && t.CreatedAt == f.createdAt
	}
	c.Start(func() {
		changed, err := c.Opt.Change(c.Ctx, c.Name, []string{topic}, edit)
		switch {
		case len(changed) > 0:
			c.Log.Error("mirror stopped", "topic", topic, "reason", stop.Reason, "cause", stop.Text)
		case err != nil && c.Ctx.Err() == nil:
			c.Log.Warn("mirror not stopped yet", "topic", topic, "cause", stop.Text, "err", err)
		}
		task.Sleep(c.Ctx, link.PassEvery) // until the fetched partitions have the new state
		c.Mu.Lock()
		defer c.Mu.Unlock()
		delete(c.stopping, topic)
	})
}

// meter measures a rate over the last seconds.
type meter struct {
	since      time.Time
	sum, ended float64
}

const meterStep = 3 * time.Second

func (m *meter) add(n int64) {
	m.perSecond()
	m.sum += float64(n)
}

func (m *meter) perSecond() float64 {
	if took := time.Since(m.since); took >= meterStep {
		*m = meter{since: time.Now(), ended: m.sum / took.Seconds()}
	}
	return m.ended
}
