//go:build integration

package main

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
)

const (
	corruptionEvery = 6 // seeds
	// healsWithin is the time from the start until all partitions take writes.
	healsWithin = 10 * time.Second
	// faultsOfDisk is the number of faults that are tried on each disk.
	faultsOfDisk = 6
	// payloadsLost is in the result of every run, so that a sweep notices if it stays 0.
	payloadsLost = "payloads lost to corruption"
)

// moments are those at which the power fails.
var moments = []string{
	"load", "rejoin", "rejoin", "backfill", "backfill", "stale-leader", "stale-leader", "no-copy",
	oneDisk, oneDisk, oneDisk,
}

// hasCorruption reports whether a run has the part corruption. The parts overload, layout and 'degraded' go first.
func (o *options) hasCorruption() bool {
	if o.always[0] == "" && o.plan == nil {
		return o.seed%corruptionEvery == 2
	}
	return slices.Contains(o.always, "corruption")
}

// corruption is a run in which all nodes lose power, and files of each kind get bad sectors on all of them.
type corruption struct {
	w      *world
	rng    *rand.Rand
	moment string
	// group is that of the watched partition.
	group ident.RaftGroupID
	// wiped counts as no copy, because it may not vote yet.
	wiped *node
	// stale has led the watched partition while it was cut off, or is 0.
	stale int
	// isTorn: the power cut has kept only some of the last blocks.
	isTorn bool
	// clean has the disks before the corruption, and disks what they have now.
	clean []*vfs.MemFS
	disks []inventory
}

func newCorruption(w *world) *corruption {
	c := &corruption{w: w, rng: w.rand("corruption")}
	c.moment = moments[c.rng.IntN(len(moments))]
	if i := slices.IndexFunc(moments, func(m string) bool { return slices.Contains(w.opt.always, "at-"+m) }); i >= 0 {
		c.moment = moments[i]
	}
	return c
}

func (c *corruption) passUpTo(d time.Duration) {
	time.Sleep(time.Duration(c.rng.Int64N(int64(step))))
	c.w.pass(time.Duration(c.rng.Int64N(int64(d))))
}

func (c *corruption) cutPower() {
	percent := []int{0, 50, 100}[c.rng.IntN(3)]
	c.w.say("the power fails", "moment", c.moment, "percent", percent)
	c.w.racks.excuse()
	c.w.cutPower(percent)
	c.isTorn = percent == 50
}

// run is the time of the faults. It reports whether the cluster can recover.
func (c *corruption) run() bool {
	w := c.w
	w.pass(loadedFor)
	if !w.await("the cluster is whole before the corruption", convergence, w.whole) {
		return false
	}
	if c.moment == oneDisk {
		return c.runOneDisk()
	}
	c.reachMoment()
	c.cutPower()
	w.net.mend()
	w.pass(step) // the last answers arrive
	c.readDisks()

	isDoomed := c.moment == "no-copy" && c.loseAllCopies()
	for i := 0; i < faultsOfDisk*len(w.nodes) && !isDoomed; i++ {
		c.tryFault(w.nodes[i%len(w.nodes)])
	}
	for _, r := range replicasIn(c.disks, c.group) {
		w.count(payloadsLost, int64(len(r.entries)-len(r.payloads)))
	}

	c.restorePower()
	if c.rng.IntN(3) == 0 || isDoomed { // once more, during the repair
		c.passUpTo(1500 * time.Millisecond)
		c.cutPower()
		w.pass(step)
		w.restorePower()
	}
	if isDoomed {
		// If a copy has stayed and the majority must be replaced, the group may heal or wait.
		if replicasIn(c.disks, c.group).needsOperator() {
			c.checkOnlyOneWaits()
		}
		return false
	}

	began := time.Now()
	healed := w.await("nothing waits beside an intact copy", healsWithin, c.takeWrites(0, watched))
	w.count(fmt.Sprintf("corrupt clusters that took writes within %2d s", time.Since(began)/time.Second+1), 1)
	return healed
}

// restorePower first lets a stale leader reach only the node that has lost more entries. So that node may be offered
// one of another term, before a new leader has truncated it (rule X4).
func (c *corruption) restorePower() {
	w := c.w
	if c.stale == 0 {
		w.restorePower()
		return
	}

	lost := func(id int) int {
		if r := c.disks[id-1][c.group]; r != nil {
			return len(r.entries) - len(r.payloads)
		}
		return 0
	}
	healthier := slices.MinFunc(w.others(c.stale)[1:], func(a, b int) int { return lost(a) - lost(b) })
	w.net.setCut(c.stale, healthier, true)
	w.restorePower()
	w.pass(500 * time.Millisecond)
	w.net.mend()
}

func (c *corruption) reachMoment() {
	w := c.w
	n := w.nodes[c.rng.IntN(len(w.nodes))]
	w.racks.excuse()
	switch c.moment {
	case "rejoin":
		n.hold()
		n.kill(0)
		w.pass(snapshotLag)
		n.release()
		c.passUpTo(300 * time.Millisecond)
	case "backfill":
		c.wiped = n
		w.backfills.delay.Store(int64(500 * time.Millisecond))
		n.kill(0)
		n.disk.wipe()
		n.start()
		c.passUpTo(3 * time.Second)
	case "stale-leader":
		c.stale = cmp.Or(w.leaderOf(watched), n.id)
		for _, o := range w.others(c.stale)[1:] { // its connections stay open, so it goes on appending
			w.net.setHole(c.stale, o, true)
			w.net.setHole(o, c.stale, true)
		}
		w.pass(2 * step)
		// The first entries of its successor have the same indexes, until a checkpoint covers them.
		for began, goesOn := time.Now(), c.takeWrites(watched); goesOn() != nil && time.Since(began) < 3*time.Second; {
			time.Sleep(step)
			w.check.step()
		}
		c.passUpTo(300 * time.Millisecond)
	default:
		c.passUpTo(2 * time.Second)
	}
}

func (c *corruption) readDisks() {
	for _, n := range c.w.nodes {
		clean := n.disk.durable()
		disk := c.w.takeInventory(clean, clean)
		c.clean, c.disks = append(c.clean, clean), append(c.disks, disk)
		for group, r := range disk {
			if r.spec.Topic == topic && r.spec.Partition == watched {
				c.group = group
			}
		}
	}
}

// tryFault chooses a fault for a disk, and leaves it out if the cluster need not survive it.
func (c *corruption) tryFault(n *node) {
	name, data := n.disk.stripedFile(c.rng)
	switch choice := c.rng.IntN(6); {
	case choice == 0 && name != "":
		c.try(n, badSector(c.rng, name, data), c.mustHeal)
	case choice == 1 && name != "":
		c.try(n, lostWrite(c.rng, name, data), c.mustHeal)
	case choice == 2:
		if needed := c.neededEntries(n); len(needed) > 0 {
			c.losePayload(n, needed[0], c.mustHeal)
		}
	default:
		if name = c.otherFile(n.disk); name != "" {
			spoil := []func(*rand.Rand, string, []byte) badExtent{badSector, badSector, lostWrite}[c.rng.IntN(3)]
			c.try(n, spoil(c.rng, name, contents(n.disk.files(), name)), c.mustHeal)
		}
	}
}

func kindOfFile(name string) string {
	switch base := path.Base(name); {
	case strings.HasPrefix(base, "progress"):
		return "progress"
	case strings.HasPrefix(name, logDir):
		return "raftlog" + path.Ext(name)
	case strings.Contains(name, ".staging/"):
		return "staged files"
	case strings.HasPrefix(base, "store.id"):
		return "store.id"
	default:
		return cmp.Or(path.Ext(name), base)
	}
}

// otherFile returns a file outside the Raft log. Each kind has the same chance. A file with a copy keeps an intact one.
func (c *corruption) otherFile(d *disk) string {
	byKind := map[string][]string{}
	walk(d.files(), "data", func(name string) {
		if st, err := d.files().Stat(name); err == nil && st.Size() > 0 {
			byKind[kindOfFile(name)] = append(byKind[kindOfFile(name)], name)
		}
	})
	delete(byKind, "raftlog.log")
	for _, kind := range []string{"store.id", "progress"} {
		if pair := byKind[kind]; len(pair) != 2 || slices.ContainsFunc(pair, d.isSpoiled) {
			delete(byKind, kind)
		}
	}
	if len(byKind) == 0 {
		return ""
	}

	names := byKind[slices.Sorted(maps.Keys(byKind))[c.rng.IntN(len(byKind))]]
	return names[c.rng.IntN(len(names))]
}

// neededEntries returns the readable entries of the watched partition that a start must apply, in random order. Those
// that another log has with another term come first.
func (c *corruption) neededEntries(n *node) (needed []entryID) {
	r, set := c.disks[n.id-1][c.group], replicasIn(c.disks, c.group)
	if r == nil {
		return nil
	}
	for _, i := range c.rng.Perm(len(r.entries)) {
		e, at := r.entries[i], len(needed)
		isRival := func(o entryID) bool { return o.index == e.index && o.term != e.term }
		if set.count(func(o *storedReplica) bool { return slices.ContainsFunc(o.entries, isRival) }) > 0 {
			at = 0
		}
		if e.index > r.checkpoint && len(r.payloads[e]) > 0 {
			needed = slices.Insert(needed, at, e)
		}
	}
	return needed
}

// losePayload flips a bit of an entry of the watched partition, and the same one in the parity.
func (c *corruption) losePayload(n *node, e entryID, allowed func([]inventory) bool) {
	for _, name := range logFiles(n.disk.files()) {
		data := contents(n.disk.files(), name)
		for _, s := range stripesOf(name, data) {
			r := c.disks[n.id-1][c.group]
			if r == nil || !r.hasPayload(e) || s.at+s.size > len(data) {
				break
			}
			b, parity := data[s.at:][:s.size], s.size-vfs.BlockBytes
			if at := bytes.Index(b[:parity], r.payloads[e]); at >= 0 {
				b[at] ^= 1
				b[parity+at%vfs.BlockBytes] ^= 1
				c.try(n, badExtent{s, "flipped with their parity", b}, allowed)
			}
		}
	}
}

// try checks the effect of a fault on a copy of the disk, and injects it if that is allowed.
func (c *corruption) try(n *node, bad badExtent, allowed func([]inventory) bool) {
	i, mem := n.id-1, n.disk.durable()
	c.w.overwrite(mem, bad)
	disks := slices.Clone(c.disks)
	disks[i] = c.w.takeInventory(mem, c.clean[i])

	isOneBlock := kindOfFile(bad.file) == "raftlog.log" && bad.size <= vfs.BlockBytes
	check, err := "corruption takes no vote, index or term", disks[i].remembers(c.disks[i])
	if isOneBlock {
		check, err = "one bad block loses nothing", cmp.Or(err, disks[i].hasAllOf(c.disks[i]))
	}
	// The power cut may have taken the evidence of the last writes.
	mayLookTorn := (c.isTorn || !isOneBlock) && bad.overlaps(lastWrites(c.clean[i]))
	if err != nil && !mayLookTorn {
		c.w.fail(check, "node %d, %v is %s: %v", n.id, bad.extent, bad.kind, err)
	}
	if err != nil || !allowed(disks) {
		c.w.count("faults beyond the guarantees", 1)
		return
	}

	n.disk.spoil(bad)
	n.disk.forget()
	c.w.count("faults in "+kindOfFile(bad.file), 1)
	for group := range c.disks[i] {
		if r := disks[i][group]; r == nil || replicasIn(disks, group).remedyOf(r) == byReplacement {
			n.disk.harm()
		}
	}
	c.disks = disks
}

// lastWrites returns the last two writes of a Raft log, of which the last one may be torn. Each has up to two stripes.
func lastWrites(mem *vfs.MemFS) (end extent) {
	if files := logFiles(mem); len(files) > 0 {
		end = wholeFile(slices.Max(files))
		if stripes := stripesOf(end.file, contents(mem, end.file)); len(stripes) >= 4 {
			end.at = stripes[len(stripes)-4].at
		}
	}
	return end
}

func (c *corruption) mustHeal(disks []inventory) bool {
	if c.wiped != nil {
		disks = slices.Delete(slices.Clone(disks), c.wiped.id-1, c.wiped.id)
	}
	for _, disk := range c.disks {
		for group := range disk {
			if !replicasIn(disks, group).mustHeal() {
				return false
			}
		}
	}
	return true
}

// loseAllCopies tries to corrupt an entry of the watched partition on all nodes. It reports whether the cluster need
// not heal then.
func (c *corruption) loseAllCopies() bool {
	needed := c.neededEntries(c.w.nodes[0])
	for _, n := range c.w.nodes {
		own := c.neededEntries(n)
		needed = slices.DeleteFunc(needed, func(e entryID) bool { return !slices.Contains(own, e) })
	}
	if len(needed) == 0 {
		return false
	}

	oldest := slices.MinFunc(needed, func(a, b entryID) int { return cmp.Compare(a.index, b.index) })
	for i, n := range c.w.nodes {
		c.losePayload(n, oldest, func(disks []inventory) bool { return len(disks[i]) == len(c.disks[i]) })
	}
	return !c.mustHeal(c.disks)
}

// takeWrites returns a check that the partitions acknowledge new records from now on.
func (c *corruption) takeWrites(partitions ...int) func() error {
	before := c.w.load.ackedEnds()
	return func() error {
		for _, p := range partitions {
			if c.w.load.ackedEnds()[p] == before[p] {
				return fmt.Errorf("partition %d takes no record", p)
			}
		}
		return nil
	}
}

// checkOnlyOneWaits checks a cluster in which an entry of the watched partition has no copy.
func (c *corruption) checkOnlyOneWaits() {
	w, goesOn := c.w, c.takeWrites(watched)
	w.await("only the partition without a copy waits", healsWithin, c.takeWrites(0))
	w.await("health names the partition without a copy", riskNoticed, func() error {
		if goesOn() == nil {
			w.fail("no committed entry is dropped", "partition %d takes writes again", watched)
		}
		h, _ := w.nodes[0].verdict()
		for _, p := range h.Problems {
			if p.Kind == "damaged_majority" && slices.Equal(p.RaftGroups, []string{c.disks[0][c.group].spec.Name}) {
				return nil
			}
		}
		return fmt.Errorf("%+v", h.Problems)
	})
	w.count("entries without a copy", 1)
}

// checkScrub spoils the Raft logs and one group's checkpoints on all nodes of the idle cluster (rules X6 and X7).
func (c *corruption) checkScrub() {
	spoiled := make([][]badExtent, len(c.w.nodes))
	for i, n := range c.w.nodes {
		mem := n.disk.files()
		var targets []extent
		if stripes := stripesOf(n.disk.stripedFile(c.rng)); len(stripes) > 1 {
			targets = append(targets, stripes[c.rng.IntN(len(stripes)-1)]) // the last one may be open
		}
		for _, r := range n.replicas() {
			if _, log := n.current().groups(); r.Group() == c.group {
				dir := checkpoint.GenDir(r.Dir(), raftgroup.LiveGeneration(log.Replica(r.ID())))
				targets = append(targets, extent{file: path.Join(dir, checkpoint.FileName)})
			}
		}
		for _, e := range targets {
			e.size = min(512, len(contents(mem, e.file)))
			bad := badExtent{e, "garbled", bytes.Repeat([]byte{0xba}, e.size)}
			n.disk.spoil(bad)
			spoiled[i] = append(spoiled[i], bad)
		}
	}

	time.Sleep(2*scrubInterval + 2*time.Second)
	for i, n := range c.w.nodes {
		for _, bad := range spoiled[i] {
			if bytes.Contains(contents(n.disk.durable(), bad.file), bad.data) {
				c.w.fail("corruption is gone before a start needs the bytes", "node %d: %v", n.id, bad.extent)
			}
		}
	}
}
