//go:build integration

package main

import (
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/test/lib/check/offline"
)

// nodeSet has bit i for the node at index i.
type nodeSet uint16

func (s nodeSet) len() int { return bits.OnesCount16(uint16(s)) }

func (s nodeSet) String() string {
	var ids []int
	for ; s != 0; s &= s - 1 {
		ids = append(ids, bits.TrailingZeros16(uint16(s))+1)
	}
	return fmt.Sprint(ids)
}

// copyCount follows the copies of acknowledged records. A disk has a copy if a power loss would leave the record in a
// segment file, in a remote segment or in the raftlog.
type copyCount struct {
	w *world

	mu sync.Mutex
	// holders and holdings, by topic, and serials are those of the last count.
	holders  map[string]map[recordPosition]nodeSet
	holdings map[string][]offline.Holding
	serials  []int
	// witnessed has the nodes that have had the witness of a partition since the count before.
	witnessed map[partitionID]nodeSet
	// lostMeanwhile has the disks that were lost while a node received its present snapshots. It had chosen before what
	// it omits.
	lostMeanwhile map[int]nodeSet
	// lasting has the acknowledged records that never go, for other topics than the load's.
	lasting map[string]map[recordPosition]string
}

func newCopyCount(w *world) *copyCount {
	return &copyCount{
		w: w, holders: map[string]map[recordPosition]nodeSet{}, lostMeanwhile: map[int]nodeSet{},
		lasting:  map[string]map[recordPosition]string{copies: {}, keys: {}},
		holdings: map[string][]offline.Holding{},
	}
}

// follow adds an acknowledged record that neither a deletion nor compaction removes. Each topic costs another
// read of all disks, so only the parts backfill and signals count these records.
func (c *copyCount) follow(r *kgo.Record) {
	if c.w.backfill == nil && c.w.signals == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lasting[r.Topic][recordPosition{r.Partition, r.Offset}] = string(r.Value)
	c.w.count("records of "+r.Topic+" whose copies are counted", 1)
}

// movingKinds are the faults that take replicas away from nodes.
var movingKinds = []string{"move", "replication", "drain", "rebalance"}

// hasMoved reports whether a change of replicas was requested in this run.
func (w *world) hasMoved() bool {
	return slices.ContainsFunc(movingKinds, func(kind string) bool { return w.counted("fault "+kind) > 0 })
}

// count reads all disks as they are at this moment, and checks that no copy has gone without a reason. It returns what
// they have of the load's topic.
func (c *copyCount) count() []offline.Holding {
	c.mu.Lock()
	defer c.mu.Unlock()

	// All disks are copied first, because the nodes may run while one is read. A read changes its copy.
	names := slices.DeleteFunc([]string{topic, copies, keys}, func(name string) bool {
		return name != topic && len(c.lasting[name]) == 0
	})
	left := map[string][]*vfs.MemFS{}
	var serials []int
	var destroyed nodeSet
	receiving := c.w.nodesThat((*node).isReceiving)
	for i, n := range c.w.nodes {
		for _, name := range names {
			left[name] = append(left[name], n.disk.durableWithoutDropped())
		}
		serials = append(serials, n.disk.number())
		if n.disk.mayForget() || (c.serials != nil && c.serials[i] != serials[i]) {
			destroyed |= 1 << i
		}
	}
	c.serials = serials

	c.witnessed = c.w.witnesses.takeSeen()
	load := c.read(topic, left[topic])
	c.compare(topic, c.w.load.holdersIn(load), load, destroyed)
	for _, name := range names[1:] {
		all := c.read(name, left[name])
		c.compare(name, holdersOf(c.lasting[name], all), all, destroyed)
	}

	for i := range c.w.nodes {
		if c.lostMeanwhile[i] |= destroyed; receiving&(1<<i) == 0 {
			delete(c.lostMeanwhile, i)
		}
	}
	c.w.count("counts of copies", 1)
	return load
}

func (n *node) isReceiving() bool {
	return slices.ContainsFunc(n.replicas(), func(r *raftgroup.Replica) bool {
		return r.Status().State == raftgroup.StateReceiving
	})
}

// read returns what each disk has of a topic.
func (c *copyCount) read(name string, disks []*vfs.MemFS) (all []offline.Holding) {
	for i, mem := range disks {
		all = append(all, c.w.nodes[i].holding(name, mem))
	}
	return all
}

// holding returns what a copy of the node's disk has of a topic.
func (n *node) holding(name string, mem *vfs.MemFS) offline.Holding {
	return offline.Read(mem, offline.Options{
		Node: ident.NodeID(n.id), Dir: "data", Topic: name, FileBytes: logFileBytes, MaxBytes: 1 << 20,
		Store: n.w.tiers.objects(), LogDir: n.cfg.Raftlog.Dir,
	})
}

// onReplacedDisks returns the nodes that have had a record on a disk which is lost.
func (c *copyCount) onReplacedDisks(name string, at recordPosition) nodeSet {
	return c.w.nodesThat(func(n *node) bool {
		return slices.ContainsFunc(n.disk.replaced(), func(d *replacedDisk) bool {
			_, had := d.holding(n, name).Records[offline.Position{Partition: at.partition, Offset: at.offset}]
			return had || d.wasHarmed
		})
	})
}

// wasOnReplacedDisk reports whether a lost disk of a node had a record of the load.
func (c *copyCount) wasOnReplacedDisk(n *node, at offline.Position, value string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(n.disk.replaced(), func(d *replacedDisk) bool {
		return d.holding(n, topic).Records[at] == value
	})
}

// holding returns what the disk of n had of a topic. The caller holds copyCount.mu.
func (d *replacedDisk) holding(n *node, name string) offline.Holding {
	if _, isRead := d.holdings[name]; !isRead {
		d.holdings[name] = n.holding(name, d.mem.CrashClone(vfs.CrashCloneCfg{}))
	}
	return d.holdings[name]
}

// compare judges the copies of a topic's records that have gone since the last count. Those of destroyed disks may.
func (c *copyCount) compare(name string, now map[recordPosition]nodeSet, all []offline.Holding, destroyed nodeSet) {
	before := c.holders[name]

	// ends has the offset after the last acknowledged record of each disk. A snapshot may omit the records of unapplied
	// entries (rule V5), and later ones return first. So in an incomplete replica, only the records count that its
	// checkpoint had before.
	wasApplied := func(i int, at recordPosition) bool {
		return before[at]&(1<<i) != 0 && at.offset < c.holdings[name][i].Checkpointed[at.partition]
	}
	ends := make([][partitions]int64, len(all))
	for at, holders := range now {
		for i := range all {
			if holders&(1<<i) != 0 && (!all[i].Incomplete[at.partition] || wasApplied(i, at)) {
				ends[i][at.partition] = max(ends[i][at.partition], at.offset+1)
			}
		}
	}

	for at, holders := range now {
		gone := before[at] &^ holders &^ destroyed
		if gone == 0 {
			continue
		}
		// A witness may drop what all replicas have had, even if one of their disks is lost before the file goes.
		dropped, lost := gone&c.witnessed[partitionID{name, at.partition}], destroyed
		if dropped != 0 && (holders|lost).len() < int(c.w.check.quorum.Load()) {
			lost |= c.onReplacedDisks(name, at)
		}
		gone &^= dropped

		for i, h := range all {
			if gone&(1<<i) == 0 {
				continue
			}
			lost |= c.lostMeanwhile[i]
			// A move takes all records of a replica. A new leader may cut off the end of a log, in which a repeated
			// record can have the offset that it gets later.
			if at.offset < ends[i][at.partition] || (!c.w.hasMoved() && !hasPartition(h, at.partition)) {
				c.w.fail("no copy goes without a reason", "%s: %v was on the nodes %v, and is on %v (%v)", name, at,
					before[at], holders, h.Lost)
			}
		}
		if (holders | lost).len() < int(c.w.check.quorum.Load()) {
			c.w.fail("a change of replicas leaves each record on a majority",
				"%s: %v was on the nodes %v, and is on %v", name, at, before[at], holders)
		}
		c.w.count("copies that were moved or cut off", 1)
	}
	c.holders[name], c.holdings[name] = now, all
}

func hasPartition(h offline.Holding, partition int32) bool {
	for at := range h.Records {
		if at.Partition == partition {
			return true
		}
	}
	return h.Incomplete[partition]
}

// holdersIn returns the disks that have each acknowledged record that was not deleted.
func (l *load) holdersIn(all []offline.Holding) map[recordPosition]nodeSet {
	l.mu.Lock()
	defer l.mu.Unlock()
	holders := holdersOf(l.acked, all)
	maps.DeleteFunc(holders, func(at recordPosition, _ nodeSet) bool { return at.offset < l.deleted[at.partition] })
	return holders
}

// holdersOf returns the disks that have each record.
func holdersOf(records map[recordPosition]string, all []offline.Holding) map[recordPosition]nodeSet {
	holders := map[recordPosition]nodeSet{}
	for at, v := range records {
		holders[at] = 0
		for i, h := range all {
			if h.Records[offline.Position{Partition: at.partition, Offset: at.offset}] == v {
				holders[at] |= 1 << i
			}
		}
	}
	return holders
}

// end checks that each record has all its copies, and that no replica has the mark.
func (c *copyCount) end() {
	if !c.w.await("all replicas are complete", convergence, c.w.whole) {
		return
	}

	// The replica that a flipped bit has hit may be replaced, and its directory stays for a while.
	var flipped nodeSet
	for i, n := range c.w.nodes {
		if n.disk.isFlipped() {
			flipped |= 1 << i
		}
	}

	c.count()
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, records := range c.holders {
		for at, holders := range records {
			if c.w.lacksCopy(name, at.partition, holders|flipped) {
				c.w.fail("at the end each replica has each record", "%s: %v is on the nodes %v", name, at, holders)
			}
		}
	}
}
