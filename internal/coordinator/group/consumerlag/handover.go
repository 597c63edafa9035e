package consumerlag

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

// After each sample, a coordinator writes a summary of what it has learned about a shard by watching. The shard's other
// replicas copy it at each of their samples, so it survives a crash. A node also copies all summaries before it gets
// ready, so they survive the fastest rolling restart. The next coordinator adopts the newest one.

// methodSummaries names the versions that a node has, by shard. The answer has the newer summaries of these shards.
var methodSummaries = peers.Method[map[ident.RaftGroupID]int64, map[ident.RaftGroupID]sentSummary]{
	Name: "group.lag_summaries", Timeout: askTimeout,
}

type sentSummary struct {
	Version int64  `json:"version"`
	AgeMs   int64  `json:"age_ms"`
	Data    []byte `json:"data"`
}

const (
	// maxSummaryBytes bounds the summaries of all shards. Each gets an equal share.
	maxSummaryBytes = 16 << 20
	// keepSummary is the age up to which a node keeps the summary of a shard of which it has no replica.
	keepSummary = 10 * time.Minute
)

type heldSummary struct {
	// version is above that of the summary before. It is at least the date, in case the coordinator has missed that one.
	version int64
	made    instant
	data    []byte
	// isAdopted: the tables of the Lag have its content.
	isAdopted bool
}

type summaries struct {
	mu sync.Mutex
	of map[ident.RaftGroupID]*heldSummary
	// dropped counts the records for which the last summaries of this node had no room.
	dropped atomic.Int64
}

func (all *summaries) awaitsAdoption(id ident.RaftGroupID) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.of[id]
	return s != nil && !s.isAdopted && len(s.data) > 0
}

func (all *summaries) version(id ident.RaftGroupID) int64 {
	all.mu.Lock()
	defer all.mu.Unlock()
	if s := all.of[id]; s != nil {
		return s.version
	}
	return 0
}

// put keeps a summary if it is the newest one.
func (all *summaries) put(id ident.RaftGroupID, s *heldSummary) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if old := all.of[id]; old == nil || old.version < s.version {
		all.of[id] = s
	}
}

func (l *Lag) serveSummaries(
	_ context.Context, versions map[ident.RaftGroupID]int64,
) (map[ident.RaftGroupID]sentSummary, error) {
	l.summaries.mu.Lock()
	defer l.summaries.mu.Unlock()
	newer := map[ident.RaftGroupID]sentSummary{}
	for id, s := range l.summaries.of {
		if version, wanted := versions[id]; wanted && s.version > version {
			newer[id] = sentSummary{s.version, (l.now() - s.made).Milliseconds(), s.data}
		}
	}
	return newer, nil
}

// Start copies the summaries of all shards. It waits for at most askTimeout, and never fails.
func (l *Lag) Start(ctx context.Context) error {
	l.copySummaries(ctx, metadata.RaftGroupsOf(l.opt.Metadata.Image().Coordinators))
	return nil
}

// copySummaries asks all nodes, because a shard's last coordinator may have no replica of it any more.
func (l *Lag) copySummaries(ctx context.Context, shards []ident.RaftGroupID) {
	if len(shards) == 0 {
		return
	}
	versions := map[ident.RaftGroupID]int64{}
	for _, id := range shards {
		versions[id] = l.summaries.version(id)
	}

	asked := l.now() // a silent node delays the replies, but not the answers in them
	for _, r := range methodSummaries.AskAll(ctx, l.opt.Self, versions) {
		for _, id := range shards {
			if s, ok := r.Answer[id]; ok && r.Err == nil {
				l.summaries.put(id, &heldSummary{version: s.Version, made: asked - millis(s.AgeMs), data: s.Data})
			}
		}
	}
}

// adoptSummaries continues the measurements of the shards that this node has begun to coordinate.
func (l *Lag) adoptSummaries(led []shard) {
	l.summaries.mu.Lock()
	defer l.summaries.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(l.summaries.of)) {
		held := l.summaries.of[id]
		leads := slices.ContainsFunc(led, func(s shard) bool { return s.id == id })
		if leads && !held.isAdopted && len(held.data) > 0 {
			if err := l.adopt(held.data, held.made); err != nil {
				l.opt.Log.Warn("malformed response of a peer", "method", methodSummaries.Name, "err", err)
			}
		}

		held.isAdopted = leads // the sample forgets the groups of the other shards
		if l.now()-held.made > keepSummary && l.opt.Coordinators.Get(id) == nil {
			delete(l.summaries.of, id)
		}
	}
}

type shardPartition struct{ shard, partition ident.RaftGroupID }

// addReader notes which part of a timeline a position needs.
func (s *sample) addReader(p *groupPosition, in *timeline) {
	key, next := shardPartition{p.shard.id, p.partition}, p.facts(in.span).Next()
	if lowest, ok := s.lowest[key]; !ok || next < lowest {
		s.lowest[key] = next
	}
}

// summarize writes the summaries of a sample, with the most important records first.
func (l *Lag) summarize(led []shard, s *sample, waits []wait) {
	img, now := l.opt.Metadata.Image(), l.now()
	room := maxSummaryBytes / max(1, len(img.Coordinators))
	writers := map[ident.RaftGroupID]*summaryWriter{}
	writer := func(id ident.RaftGroupID) *summaryWriter {
		if writers[id] == nil {
			writers[id] = &summaryWriter{now: now, room: room}
		}
		return writers[id]
	}

	for _, search := range s.searches {
		w := writer(shardOf(img, search.group))
		for _, p := range search.positions {
			w.firstFetch(p.groupPartition, p.first)
		}
	}
	for _, key := range s.beyondEnd {
		writer(shardOf(img, key.group)).keyed(recordBeyondEnd, key)
	}

	// The timelines get about half of the room.
	partitions := map[ident.RaftGroupID]int{}
	for key := range s.lowest {
		partitions[key.shard]++
	}
	byPartition := func(a, b shardPartition) int { return cmp.Compare(a.partition, b.partition) }
	for _, key := range slices.SortedFunc(maps.Keys(s.lowest), byPartition) {
		if t := l.timelines[key.partition]; len(t.marks) > 0 {
			limit := max(minMarks, room/2/markBytes/partitions[key.shard])
			writer(key.shard).timeline(t, t.since(s.lowest[key], limit))
		}
	}
	for _, w := range waits {
		if w.probe != nil && w.probe.final {
			writer(w.shard).probe(w.in.partition, w.from, w.probe)
		}
	}
	for _, o := range s.committed {
		if still, ok := l.standstills.get(o.groupPartition); ok {
			writer(shardOf(img, o.group)).standstill(o.groupPartition, still)
		}
	}

	dropped := int64(0)
	for _, one := range led {
		w := writer(one.id)
		version := max(l.summaries.version(one.id)+1, l.opt.Wall().UnixMilli())
		l.summaries.put(one.id, &heldSummary{version, now, w.data, true})
		dropped += w.dropped
	}
	l.summaries.dropped.Store(dropped)
}
