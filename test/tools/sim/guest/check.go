//go:build integration

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/storage/segment"
	"chronik/test/lib/check/offline"
)

// checker compares every new observation with the earlier ones.
type checker struct {
	w      *world
	copies *copyCount

	mu     sync.Mutex
	seen   map[recordPosition]string // records that consumers have read
	leads  map[string]uint64
	images map[uint64]string
	homes  map[uint64]string
	starts map[string]logStart
	last   map[uint64]progress // progress of a replica in one run of its node
	stuck  map[string]time.Time
	steps  int
	quorum atomic.Int32 // a partition's record is on so many disks when it is acknowledged
	atRisk atomic.Int32 // the node that has a long fault, and may take no snapshot; -1: none
	filled atomic.Int32 // has a bit for each node whose disk was full, or that has got a snapshot since one was
}

// logStart is where a replica's log begins.
type logStart struct {
	offset  int64
	replica uint64
}

// progress is how far a replica has come in one run of its node.
type progress struct {
	run             *run
	commit, applied uint64
	stable          int64
}

func newChecker(w *world) *checker {
	c := &checker{
		w:      w,
		copies: newCopyCount(w),
		seen:   map[recordPosition]string{},
		leads:  map[string]uint64{},
		images: map[uint64]string{},
		homes:  map[uint64]string{},
		starts: map[string]logStart{},
		last:   map[uint64]progress{},
		stuck:  map[string]time.Time{},
	}
	c.quorum.Store(groupSize/2 + 1)
	c.atRisk.Store(-1)
	return c
}

// every: one of so many acknowledgements is searched for on the disks.
const every = 50

// ack checks that the nth acknowledged record would be on a majority's disks after a power loss now.
func (c *checker) ack(n int, at recordPosition, v string) {
	if n%every != 0 || c.w.failed() {
		return
	}
	c.w.count("acks looked for on disks", 1)
	held, corrupt := 0, 0
	var lost []error
	for i, h := range c.copies.count() {
		switch position := (offline.Position{Partition: at.partition, Offset: at.offset}); {
		case h.Records[position] == v:
			held++
		case c.copies.wasOnReplacedDisk(c.w.nodes[i], position, v):
			held++ // the disk was lost while the acknowledgement was on its way
		case c.w.nodes[i].disk.isFlipped() &&
			slices.ContainsFunc(h.Lost, func(err error) bool { return concerns(err, at.partition) }):
			corrupt++ // the record may be behind a flipped bit that no read has found yet
		}
		lost = append(lost, h.Lost...)
	}
	if held+corrupt < int(c.quorum.Load()) && at.offset >= c.w.load.deletedTo(at.partition) {
		c.w.fail("acknowledged is durable on a majority", "%v %.40s is on %d disks (%v)", at, v, held, lost)
	}
}

// concerns reports whether the loss of a disk affects a partition's replica, or all.
func concerns(lost error, partition int32) bool {
	return strings.Contains(lost.Error(), fmt.Sprintf(" %s-%d: ", topic, partition)) ||
		!strings.Contains(lost.Error(), " "+topic+"-")
}

// read checks one record that a consumer has read: the record at an offset never changes.
func (c *checker) read(at recordPosition, v string) {
	c.w.count("read", 1)
	if strings.HasPrefix(v, strayName) {
		c.w.fail("a wrong sequence is refused", "%v is %.40s", at, v)
	}
	if v == drillName {
		c.w.fail("the original gets no record of a restored cluster", "%v", at)
	}
	if strings.HasPrefix(v, copyName) {
		c.w.fail("the original has no record of its copy", "%v is %.40s", at, v)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if was, ok := c.seen[at]; ok && was != v {
		c.w.fail("a record never changes", "%v was %.40s, is %.40s", at, was, v)
	}
	c.seen[at] = v
}

// valueAt returns the value that consumers have read at a place.
func (c *checker) valueAt(at recordPosition) (v string, known bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, known = c.seen[at]
	return v, known
}

// imageEvery is the number of steps between two comparisons of the metadata, which are the most expensive check.
const imageEvery = 4

// step checks every node after each step.
func (c *checker) step() {
	c.steps++
	c.w.racks.step()
	c.w.load.consumers.step()
	c.w.load.shares.step()
	c.w.load.streams.step()
	c.w.tiers.step()
	c.w.witnesses.step()
	c.w.backfills.step()
	c.w.histories.step()
	for _, n := range c.w.nodes {
		r := n.current()
		if r == nil {
			continue
		}
		if ids := n.seesDemoted(); 2*len(ids) >= len(c.w.nodes) {
			c.w.fail("no majority is demoted", "node %d takes the nodes %v for demoted", n.id, ids)
		}
		r.look()
		r.countPlaces(c.w)
		src := r.b.Source()
		if c.steps%imageEvery == 0 {
			c.image(n, src.Cluster())
		}
		for _, row := range src.Replicas().Replicas {
			c.replica(n, r, row)
		}
	}
}

// replica checks one replica's row of /v1/replicas.
func (c *checker) replica(n *node, r *run, row api.Replica) {
	w := c.w
	c.mu.Lock()
	defer c.mu.Unlock()
	if row.State != "quarantined" &&
		(row.AppliedIndex > row.CommitIndex || row.CommitIndex > max(row.LastIndex, row.CheckpointIndex)) {
		w.fail("applied ≤ commit ≤ last", "node %d: %+v", n.id, row)
	}
	if row.State == "running" && !r.ended() {
		c.joins(n, row)
		c.start(n, row)
	}
	if row.Idle {
		w.count("replicas seen at rest", 1)
		if row.RaftGroup == metadata.MetaTopic || row.State != "running" || row.Role == "candidate" ||
			row.CommitIndex != row.LastIndex {
			w.fail("only what is whole rests", "node %d: %+v", n.id, row)
		}
	}
	if strings.Contains(row.Reason, segment.ErrCorrupt.Error()) {
		w.count("replicas seen corrupt", 1)
		isCause := func(f *fault) bool { return f.kind == "flip" || f.kind == "bad-disk" }
		if w.corruption == nil && !slices.ContainsFunc(w.plan, isCause) {
			w.fail("no corruption without a cause", "node %d: %+v", n.id, row)
		}
	}
	if row.State == "quarantined" && row.Role == "leader" {
		w.fail("a quarantined replica never leads", "node %d: %+v", n.id, row)
	}
	if row.Role == "leader" {
		key := row.RaftGroup + "/" + strconv.FormatUint(row.Term, 10)
		if was, ok := c.leads[key]; ok && was != row.ReplicaID {
			w.fail("one leader a term", "%s: replicas %d and %d", key, was, row.ReplicaID)
		}
		c.leads[key] = row.ReplicaID
		// A replica's id belongs to one disk. Only leaders count here, because a restored copy reports its old id until
		// it is detected.
		home := fmt.Sprintf("node %d disk %d", n.id, n.disk.number())
		if was, ok := c.homes[row.ReplicaID]; ok && was != home {
			w.fail("a replica id is of one disk", "replica %d of %s: %s, then %s", row.ReplicaID,
				row.RaftGroup, was, home)
		}
		c.homes[row.ReplicaID] = home
	}
	for _, f := range row.Followers {
		c.watch(row, f)
	}
	was := c.last[row.ReplicaID]
	if was.run == r && row.State != "quarantined" && (row.CommitIndex < was.commit || row.AppliedIndex < was.applied) {
		w.fail("commit and applied never go back", "node %d: commit %d, applied %d, then %+v", n.id, was.commit,
			was.applied, row)
	}
	stable := row.LastStableOffset
	if row.HighWatermark == 0 && was.run == r { // a halted replica has no offsets
		stable = was.stable
	}
	if w.load.txns != nil && (row.LastStableOffset > row.HighWatermark || (was.run == r && stable < was.stable)) {
		w.fail("the last stable offset never goes back", "node %d: %d, then %+v", n.id, was.stable, row)
	}
	c.last[row.ReplicaID] = progress{r, row.CommitIndex, row.AppliedIndex, stable}
}

// joins checks that a replica with a snapshot has the log from the snapshot's index on, or from before it.
func (c *checker) joins(n *node, row api.Replica) {
	if row.CheckpointIndex == 0 {
		return // none yet
	}
	if row.FirstIndex > row.CheckpointIndex+1 || row.CheckpointIndex > row.LastIndex {
		c.w.fail("the log joins its snapshot", "node %d: %+v", n.id, row)
	}
}

// start checks the start of a replica's log. A replica moves it by applying an entry, so it equals that of the others
// at the same index. A partition publishes the start of its log before its applied index, and no other goroutine runs
// in between.
func (c *checker) start(n *node, row api.Replica) {
	if row.Topic != topic || row.HighWatermark == 0 {
		return // not a partition, or one that is not created yet: the row contains 0
	}
	if c.filled.Load()&(1<<n.id) != 0 {
		return // it removes records before it has applied the entry (ADR 33)
	}
	key := row.RaftGroup + "/" + strconv.FormatUint(row.AppliedIndex, 10)
	was, ok := c.starts[key]
	switch {
	case !ok:
		c.starts[key] = logStart{row.LogStartOffset, row.ReplicaID}
	case was.offset != row.LogStartOffset:
		c.w.fail("log start moves only by apply",
			"node %d: replica %d of %s has log start %d at index %d, replica %d had %d",
			n.id, row.ReplicaID, row.RaftGroup, row.LogStartOffset, row.AppliedIndex, was.replica, was.offset)
	case was.replica != row.ReplicaID && was.offset > 0:
		c.w.count("moved log starts compared", 1)
	}
}

// waitTimeout is how long a connected follower may wait for a snapshot without progress.
const waitTimeout = 40 * time.Second

// watch checks that a follower in StateSnapshot has a running transfer, or a watchdog that ends the state. The time
// counts from when its disk has space.
func (c *checker) watch(row api.Replica, f api.Follower) {
	key := fmt.Sprintf("%d of %d in term %d", f.ReplicaID, row.ReplicaID, row.Term)
	excused := f.Node == c.atRisk.Load() || c.w.overload != nil || c.w.layout != nil
	lacksSpace := func(n *node) bool { return int32(n.id) == f.Node && n.disk.hasLessThan(diskReserve) }
	if f.State != "StateSnapshot" || !f.Alive || excused || slices.ContainsFunc(c.w.nodes, lacksSpace) {
		delete(c.stuck, key)
		return
	}
	since, ok := c.stuck[key]
	if !ok {
		c.stuck[key] = time.Now()
	} else if time.Since(since) > waitTimeout {
		c.w.fail("a snapshot comes to something", "%s: follower %s in StateSnapshot for %v", row.RaftGroup, key,
			time.Since(since))
	}
}

// image checks that nodes with the same metadata index have the same metadata.
func (c *checker) image(n *node, cl api.Cluster) {
	at := cl.MetaIndex
	cl.Node, cl.ObjectStore = 0, nil
	cl.Starting = ""
	for i := range cl.Nodes {
		cl.Nodes[i].Alive, cl.Nodes[i].Degradation = false, nil
		if m := cl.Nodes[i].Maintenance; m != nil {
			m.Seconds = 0
		}
	}
	if cl.UpgradeHold != nil {
		cl.UpgradeHold.Seconds = 0
	}
	forget := func(ps []api.Partition) {
		for i := range ps {
			ps[i].Leader, ps[i].Term = 0, 0
		}
	}
	forget(cl.Internal)
	for _, t := range cl.Topics {
		forget(t.Partitions)
	}
	b, err := json.Marshal(cl)
	if err != nil || at == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if was, ok := c.images[at]; ok && was != string(b) {
		c.w.fail("metadata of one index is the same everywhere", "node %d, index %d: %s, elsewhere %s", n.id, at, b,
			was)
	}
	c.images[at] = string(b)
}

// end checks the recovered cluster against everything that was acknowledged.
func (c *checker) end() {
	c.w.tiers.end()
	final := c.readAll()
	if c.w.failed() {
		return
	}
	l := c.w.load
	for at, v := range l.acked {
		if at.offset < l.deleted[at.partition] {
			continue
		}
		switch got, ok := final[at]; {
		case !ok:
			c.w.fail("nothing acknowledged is lost", "%v %.40s is gone", at, v)
		case got != v:
			c.w.fail("a record never changes", "%v was acknowledged as %.40s, is %.40s", at, v, got)
		}
	}
	c.order(final, "idempotent")
	c.order(final, rawName)
	for at, v := range c.seen {
		if got, ok := final[at]; at.offset >= l.deleted[at.partition] && (!ok || got != v) {
			c.w.fail("what was read stays", "%v was read as %.40s, is %.40s", at, v, got)
		}
	}
	if l.shares != nil {
		l.shares.end()
	}
	if l.growth != nil {
		l.growth.end()
	}
	if l.consumers != nil {
		l.consumers.end()
	}
	if l.streams != nil {
		l.streams.end()
	}
	if c.w.racks != nil {
		c.w.racks.end()
	}
	if l.txns != nil {
		l.txns.end()
	}
	if l.keys != nil {
		l.keys.end()
		c.w.await("digests of "+keys, convergence, func() error { return c.digest(keys, 0) })
	}
	if l.erasure != nil {
		l.erasure.end()
		c.w.await("digests of "+people, convergence, func() error { return c.digest(people, 0) })
	}
	if c.w.access != nil {
		c.w.access.end()
	}
	c.w.undone.end()
	c.digests()
	c.states()
	c.members()
	c.w.witnesses.end()
	c.remains()
	c.copies.end()
	c.rest()
}

// members checks that each group has exactly the voters and learners that the metadata names.
func (c *checker) members() {
	c.w.await("the groups are as the metadata names them", convergence, func() error {
		named := map[string]string{}
		cl := c.w.nodes[0].source().Cluster()
		for _, t := range cl.Topics {
			cl.Internal = append(cl.Internal, t.Partitions...)
		}
		for _, p := range cl.Internal {
			var ids []string
			for _, r := range p.Replicas {
				ids = append(ids, fmt.Sprint(r.ReplicaID, r.Learner))
			}
			named[p.RaftGroup] = fmt.Sprint(slices.Sorted(slices.Values(ids)))
		}
		for _, n := range c.w.nodes {
			for _, row := range n.source().Replicas().Replicas {
				if row.Role != "leader" {
					continue
				}
				ids := []string{fmt.Sprint(row.ReplicaID, false)}
				for _, f := range row.Followers {
					ids = append(ids, fmt.Sprint(f.ReplicaID, f.Learner))
				}
				if got := fmt.Sprint(slices.Sorted(slices.Values(ids))); got != named[row.RaftGroup] {
					return fmt.Errorf("%s has the members %s, the metadata names %s", row.RaftGroup, got,
						named[row.RaftGroup])
				}
				delete(named, row.RaftGroup)
			}
		}
		if len(named) > 0 {
			return fmt.Errorf("no leader of %v", named)
		}
		return nil
	})
}

// states compares the checkpoints of each group: some replicas reached their state by a
// snapshot, others by their log, and it must be the same, producers included.
func (c *checker) states() {
	type point struct {
		group ident.RaftGroupID
		index ident.Index
	}
	states := map[point][]byte{}
	for _, n := range c.w.nodes {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		_, err := n.source().Backups.TakeCheckpoint(ctx, "", -1, false)
		cancel()
		if err != nil {
			c.w.fail("converges", "node %d takes no checkpoints: %v", n.id, err)
			return
		}
	}
	for _, n := range c.w.nodes {
		mem := n.disk.durable()
		lives := map[string]bool{}
		for _, row := range n.source().Replicas().Replicas {
			lives[strconv.FormatUint(row.ReplicaID, 10)] = true
		}
		walk(mem, "data/replicas", func(name string) {
			if path.Base(name) != "checkpoint" {
				return
			}
			// The directory of an earlier replica only donates bytes, and nothing repairs it.
			if base := path.Dir(path.Dir(name)); !lives[base[strings.LastIndexByte(base, '.')+1:]] {
				return
			}
			ck, blob, err := checkpoint.Read(mem, path.Dir(name))
			if err != nil {
				c.w.fail("checkpoints are readable", "node %d: %v", n.id, err)
				return
			}
			at := point{ck.Group, ck.Point.Index}
			if was, ok := states[at]; ok && !bytes.Equal(was, blob) {
				c.w.fail("state by snapshot is state by replay", "node %d, %s, index %d: %x, elsewhere %x", n.id, name,
					at.index, blob, was)
			} else if ok {
				c.w.count("states compared", 1)
			}
			states[at] = blob
		})
	}
}

// endsOf asks until it gets an answer or ctx ends. Connections that a fault has broken end
// up to three seconds after the fault, and a leader may step down because of that.
func endsOf(ctx context.Context, adm *kadm.Client, topic string) (ends kadm.ListedOffsets, err error) {
	for {
		ends, err = adm.ListEndOffsets(ctx, topic)
		if err == nil {
			err = ends.Error()
		}
		if err == nil || ctx.Err() != nil {
			return ends, err
		}
		select {
		case <-time.After(step):
		case <-ctx.Done():
		}
	}
}

// readAll reads both partitions of the load to their ends.
func (c *checker) readAll() map[recordPosition]string {
	final := map[recordPosition]string{}
	for _, r := range c.readTopic(topic) {
		at := recordPosition{r.Partition, r.Offset}
		final[at] = string(r.Value)
		c.read(at, string(r.Value))
	}
	return final
}

// readTopic returns all records of a topic.
func (c *checker) readTopic(topic string, opts ...kgo.Opt) (all []*kgo.Record) {
	cl := c.w.client(append(opts, kgo.ConsumeTopics(topic), kgo.FetchMaxWait(time.Second))...)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), convergence)
	defer cancel()
	ends, err := endsOf(ctx, kadm.NewClient(cl), topic)
	if err != nil {
		c.w.fail("converges", "the ends of %s are not told: %v", topic, err)
		return nil
	}
	want, next := map[int32]int64{}, map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) { want[o.Partition] = o.Offset })
	for !reached(next, want) {
		fs := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			c.w.fail("converges", "%s is read to %v, the ends are %v: %v", topic, next, want, fs.Err())
			return nil
		}
		fs.EachRecord(func(r *kgo.Record) {
			all, next[r.Partition] = append(all, r), r.Offset+1
		})
	}
	return all
}

// order checks that the records of an idempotent producer appear once, in order.
func (c *checker) order(final map[recordPosition]string, producer string) {
	for p := range int32(partitions) {
		next := map[string]int{}
		seen := map[string]int64{}
		end := int64(0)
		for at := range final {
			if at.partition == p {
				end = max(end, at.offset+1)
			}
		}
		for off := c.w.load.deleted[p]; off < end; off++ {
			v, ok := final[recordPosition{p, off}]
			if !ok {
				continue // deleted, or in the same batch as the last deleted record
			}
			parts := strings.SplitN(v, "/", 4)
			if parts[0] != producer {
				continue
			}
			n, _ := strconv.Atoi(parts[2]) // the producer made this value
			if was, ok := seen[parts[2]]; ok {
				c.w.fail("an idempotent producer's records stand once", "partition %d: %s at %d and %d", p, parts[2],
					was, off)
			}
			seen[parts[2]] = off
			if n < next["n"] {
				c.w.fail("an idempotent producer's records stand in order", "partition %d: %d after %d", p, n,
					next["n"])
			}
			next["n"] = n
		}
	}
}

// digests compares the contents of the replicas. It also finds corruption that no read has found until now;
// then the replica is replaced, and all are compared again.
func (c *checker) digests() {
	for p := range int32(partitions) {
		c.w.await(fmt.Sprintf("digests of partition %d", p), convergence, func() error { return c.digest(topic, p) })
	}
}

func (c *checker) digest(topic string, p int32) error {
	from, to := int64(0), int64(-1)
	for _, n := range c.w.nodes {
		for _, r := range n.source().Replicas().Replicas {
			if r.Topic == topic && r.Partition == p {
				from = max(from, r.LogStartOffset)
				if to < 0 || r.HighWatermark < to {
					to = r.HighWatermark
				}
			}
		}
	}
	var sums []string
	var failed error
	var told nodeSet
	for i, n := range c.w.nodes {
		d, err := n.source().Digest(context.Background(), topic, p, from, to)
		if err == nil {
			sums, told = append(sums, d.SHA256), told|1<<i
		} else {
			failed = fmt.Errorf("node %d: %w", n.id, err)
		}
	}
	for _, s := range sums {
		if s != sums[0] && topic == keys { // a pass may have replaced files on some replicas only, for a moment
			return fmt.Errorf("the replicas differ: %v", sums)
		}
		if s != sums[0] {
			c.w.fail("replicas hold the same bytes", "%s-%d, %d to %d: %v", topic, p, from, to, sums)
		}
	}
	if c.w.lacksCopy(topic, p, told) {
		return fmt.Errorf("%d replicas have told: %w", len(sums), failed)
	}
	return nil
}

// rest waits until every group except the metadata group is idle. No earlier activity
// may have left a group active, or a node without contact. That can take as long as a pin lasts: if a leader made one
// for a follower and lost its term before it heard that the snapshot had arrived, the pin holds the log until it
// expires.
func (c *checker) rest() {
	c.w.await("idle groups rest", pinsEnd, func() error {
		for _, n := range c.w.nodes {
			src := n.source()
			if src == nil {
				return fmt.Errorf("node %d is down", n.id)
			}
			for _, r := range src.Replicas().Replicas {
				if r.RaftGroup != metadata.MetaTopic && !r.Idle {
					return fmt.Errorf("node %d: %s is awake: %+v", n.id, r.RaftGroup, r)
				}
			}
		}
		return nil
	})
}

// pinsEnd is how long a pin outlives a receiver that died: the PinExpiry of snapshots, and a little more.
const pinsEnd = 2*time.Minute + 10*time.Second

// remains waits until all running work has ended, and looks for files that must be gone then.
func (c *checker) remains() {
	c.w.await("pins and staging return to nothing", pinsEnd, func() error {
		for _, n := range c.w.nodes {
			if t := n.source().Transfers(); len(t) > 0 {
				return fmt.Errorf("node %d: %+v", n.id, t)
			}
			left := ""
			walk(n.disk.files(), "data/replicas", func(name string) {
				if strings.Contains(name, ".staging/") || n.isLeftByBackfill(name) {
					left = name
				}
			})
			if left != "" {
				return fmt.Errorf("node %d: %s", n.id, left)
			}
		}
		return nil
	})
}
