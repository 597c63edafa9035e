//go:build integration

package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
)

const (
	historiesEvery = 19 // seeds

	// These counters are in the result of every run, so that a sweep notices if they stay 0.
	copiesStarted   = "starts of copied disks"
	disksPutBack    = "clusters whose disks were put back"
	backupsRestored = "complete backups restored"

	// pauseWithin is the longest time in which a partition of the original may take no record.
	pauseWithin = 2 * time.Second
	// restartCosts is how long the restart of an original node excuses such a pause.
	restartCosts = 3 * time.Second
)

// The acts of the operator.
const (
	startBeside = "beside"
	putBack     = "put-back"
)

// hasHistories reports whether a run has the part copies, unless an earlier part has taken it.
func (o *options) hasHistories() bool {
	if o.always[0] == "" && o.plan == nil {
		return o.seed%historiesEvery == 0
	}
	return slices.Contains(o.always, "copies")
}

// histories is the part copies: a run in which snapshots of the disks give the cluster id a second history.
type histories struct {
	w    *world
	rng  *rand.Rand
	acts []string

	// original has the progress of the load.
	original *history
	// members is the nodes' registration while a copy must not change it, else nil.
	members []api.Node
	// away counts the nodes that the operator restarts. The last one has returned at returned.
	away     int
	returned time.Time
	// mayHaveRival: all nodes were stopped for the snapshots of a copy. Then the object store does not show which
	// history is the original.
	mayHaveRival bool
	// copied is nil while no copy runs.
	copied *copiedCluster
}

func newHistories(w *world) *histories {
	h := &histories{w: w, rng: w.rand("histories")}
	for _, act := range []string{startBeside, putBack} {
		if slices.Contains(w.opt.always, act) {
			h.acts = append(h.acts, act)
		}
	}
	switch { // the fixed seeds have both acts
	case h.acts != nil:
	case w.opt.seed%8 == 0:
		h.acts = []string{startBeside, putBack}
	case w.opt.seed%4 == 0:
		h.acts = []string{putBack}
	default:
		h.acts = []string{startBeside}
	}

	w.check, w.load = newChecker(w), newPlainLoad(w)
	w.tiers = &tiers{w: w, store: newStore(w), found: map[remoteSegment]int{}}
	for id := 1; id <= groupSize; id++ {
		n := newNode(w, id, groupSize)
		n.cfg.Node.ScrubInterval = 0
		n.cfg.Raft.Listen = onHost(anyHost, n.cfg.Raft.Listen) // so the same settings work on another host
		w.nodes = append(w.nodes, n)
	}
	return h
}

// choose returns the one of the names that -always has, or a random one.
func (h *histories) choose(names ...string) string {
	name := names[h.rng.IntN(len(names))]
	if i := slices.IndexFunc(names, func(s string) bool { return slices.Contains(h.w.opt.always, s) }); i >= 0 {
		name = names[i]
	}
	h.w.say("choice " + name)
	h.w.count("choice "+name, 1)
	return name
}

// between returns a random duration.
func (h *histories) between(least, most time.Duration) time.Duration {
	return least + time.Duration(h.rng.Int64N(int64(most-least)))
}

func (h *histories) run() {
	w := h.w
	if !w.load.create(topic, partitions, map[string]string{"segment.bytes": "4096"}) {
		return
	}
	h.startLoad()

	for i, act := range h.acts {
		if w.opt.skip[i] || w.failed() {
			continue
		}
		w.pass(h.between(time.Second, 5*time.Second))
		w.count("fault "+act, 1)
		if act == startBeside {
			h.startBeside()
		} else if !h.putBack() {
			return
		}
	}

	if !w.await("the cluster is well", convergence, w.well) {
		return
	}
	w.load.finish()
	h.checkLastBackup()
	if (h.mayHaveRival && h.hasRivals()) || w.await("the cluster is healthy", convergence, w.healthy) {
		w.check.end()
	}
}

func (h *histories) startLoad() {
	h.original = &history{name: "the original", nodes: h.w.sources, isOriginal: true}
	h.w.load.start()
}

// step runs after each step.
func (h *histories) step() {
	if h == nil || h.original == nil {
		return
	}
	w := h.w
	h.original.note(w.load.ackedEnds())
	if h.members == nil {
		return
	}

	for p := range partitions {
		since := min(time.Since(h.original.grown[p]), time.Since(h.returned.Add(restartCosts)))
		if h.away == 0 && since > pauseWithin {
			w.fail("the original's clients notice no copy", "partition %d has taken no record for %v", p, since)
		}
	}
	if w.counted("ended") > 0 {
		w.fail("a copy ends no node of the original", "the log has the reason")
	}
	if w.check.steps%imageEvery == 0 {
		h.checkMembers()
	}
}

// checkMembers checks that no copy has registered its disk or its addresses in the original.
func (h *histories) checkMembers() {
	isSame := func(a, b api.Node) bool {
		return a.DirectoryID == b.DirectoryID && a.Kafka == b.Kafka && a.Raft == b.Raft
	}
	for _, src := range h.w.sources() {
		if c := src.Cluster(); c.Starting == "" && !slices.EqualFunc(c.Nodes, h.members, isSame) {
			h.w.fail("no copy takes the place of its original", "node %d has %+v, and had %+v", c.Node, c.Nodes, h.members)
		}
	}
}

// noteLog judges a line in the log of an original node.
func (h *histories) noteLog(n *node, line string) {
	if h != nil && strings.Contains(line, "new identity") && !n.disk.mayForget() {
		h.w.fail("no intact node gives up its identity", "node %d: %s", n.id, line)
	}
}

// snapshot copies the disks of some nodes, at one moment or one after the other, and from running or stopped nodes.
func (h *histories) snapshot(nodes []*node) (disks []*vfs.MemFS, atOnce, stopped bool) {
	atOnce = h.choose("at-once", "at-once", "staggered") == "at-once"
	stopped = h.choose("running", "running", "stopped") == "stopped"
	// A snapshot of a volume lacks the page cache, and a copy of the files has it.
	cached := 100 * h.rng.IntN(2)
	take := func(nodes ...*node) {
		copyAll := func() {
			for _, n := range nodes {
				disks = append(disks, n.disk.files().CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: cached, RNG: h.rng}))
			}
		}
		if stopped {
			cached = 100
			h.restart(nodes, (*node).stop, copyAll)
		} else {
			copyAll()
		}
	}

	if atOnce {
		take(nodes...)
		return disks, atOnce, stopped
	}
	for _, n := range nodes {
		take(n)
		h.w.pass(h.between(step, 2*time.Second))
	}
	return disks, atOnce, stopped
}

// restart ends some nodes, calls meanwhile, and returns when they have rejoined.
func (h *histories) restart(nodes []*node, end func(*node), meanwhile func()) {
	h.away++
	for _, n := range nodes {
		n.hold()
		end(n)
	}
	meanwhile()
	for _, n := range nodes {
		n.release()
	}

	h.w.load.mark()
	h.w.await("the restarted nodes have rejoined", rejoinWithin, h.w.well)
	h.away, h.returned = h.away-1, time.Now()
}

// rejoinWithin is the time that a restarted node has to serve again.
const rejoinWithin = 15 * time.Second

// putBack lets all disks go back in time, but not the object store. It reports whether the cluster goes on.
func (h *histories) putBack() bool {
	w := h.w
	kept := w.load.ackedRecords()
	disks, atOnce, _ := h.snapshot(w.nodes)
	w.pass(h.between(time.Second, 8*time.Second))
	if h.choose("backed-up", "backed-up", "not-backed-up") == "backed-up" {
		_ = h.backUp(h.original) // the checks need no backup of the undone history
	}

	w.load.finish()
	w.pass(time.Second) // the consumers end
	for i, n := range w.nodes {
		n.hold()
		n.kill(0)
		n.disk.put(disks[i])
		if !atOnce {
			n.disk.age()
		}
	}
	h.forget(kept)
	w.say("the disks are put back")
	w.count(disksPutBack, 1)
	for _, n := range w.nodes {
		n.release()
	}

	if !atOnce && !h.survivesStaggered() {
		w.count("clusters stopped by staggered snapshots", 1)
		return false
	}
	if !w.await("the cluster has started from its snapshots", convergence, w.ready) {
		return false
	}

	h.startLoad()
	w.pass(h.between(step, 2*time.Second))
	h.checkNextBackup()
	return !w.failed()
}

// survivesStaggered reports whether a cluster that has started from staggered snapshots is intact. The manual does not
// promise that: older disks may give up their identity, or outvote the newest one. So no check runs meanwhile.
func (h *histories) survivesStaggered() bool {
	time.Sleep(5 * time.Second)
	isError := func(p api.Problem) bool { return p.Level == api.LevelError }
	return h.w.whole() == nil && !slices.ContainsFunc(h.w.nodes, func(n *node) bool {
		verdict, _ := n.verdict()
		return slices.ContainsFunc(verdict.Problems, isError)
	})
}

// forget gives the world a load and checks that know only the records from before the snapshots.
func (h *histories) forget(kept map[recordPosition]string) {
	w := h.w
	h.original = nil
	w.load = newPlainLoad(w)
	w.forgetHistory()

	w.load.first = afterPutBack
	for at, v := range kept {
		w.load.acked[at], w.check.seen[at] = v, v
		w.load.ends[at.partition] = max(w.load.ends[at.partition], at.offset+1)
	}
}

// afterPutBack is the first number in the values of the new history, so that none equals an undone one.
const afterPutBack = 1_000_000

// startBeside runs copies of some disks beside the original, and stops them again.
func (h *histories) startBeside() {
	w := h.w
	h.members, h.returned = w.nodes[0].source().Cluster().Nodes, time.Now()
	defer func() { h.members = nil }()

	count := map[string]int{"one-disk": 1, "two-disks": 2, "all-disks": groupSize}[h.choose(
		"one-disk", "two-disks", "all-disks", "all-disks", "all-disks")]
	var nodes []*node
	for _, i := range h.rng.Perm(groupSize)[:count] {
		nodes = append(nodes, w.nodes[i])
	}
	disks, atOnce, stopped := h.snapshot(nodes)
	h.mayHaveRival = atOnce && stopped && count == groupSize
	if h.choose("soon", "soon", "late") == "soon" {
		w.pass(h.between(step, time.Second))
	} else {
		w.pass(h.between(5*time.Second, 12*time.Second))
	}

	c := newCopiedCluster(h, nodes, disks)
	h.copied = c
	c.start()
	mayRestart := func() {
		w.pass(h.between(step, 2*time.Second))
		if h.rng.IntN(3) == 0 {
			h.restartOriginal()
		}
	}

	mayRestart()
	waits := c.settings == ownPeers && !c.confirmed
	if c.path != reachable && c.settings != ownAddress && !waits && count == groupSize && atOnce {
		w.await("a cluster whose addresses have all changed takes records", 2*rejoinWithin, c.served)
	}
	if count > 1 && c.path != reachable && w.happens(5*time.Second, c.served) {
		w.count("copies that served", 1)
		w.pass(h.between(step, 8*time.Second))
		h.checkBackupOfCopy(c.history)
	}
	if c.path == reachableLater {
		c.connect()
		w.beside(c.restart)
	}
	mayRestart()
	w.pass(h.between(time.Second, 6*time.Second))
	h.checkNextBackup()
	if c.path == reachable {
		h.checkRefused(c)
	}
	if ends := c.history.endsAt(time.Now()); waits && ends != [partitions]int64{} {
		w.fail("a cluster whose addresses have all changed waits", "its acknowledged records end at %v", ends)
	}

	c.stop()
	h.copied = nil
	w.pass(pauseWithin)
}

// checkRefused judges copies that have reached their original from their first start on.
func (h *histories) checkRefused(c *copiedCluster) {
	if ends := c.history.endsAt(time.Now()); ends != [partitions]int64{} {
		h.w.fail("a copy that reaches its original serves no client", "its acknowledged records end at %v", ends)
	}

	h.w.await("health names the copy", rejoinWithin, func() error {
		verdict, _ := h.w.nodes[0].verdict()
		if !slices.ContainsFunc(verdict.Problems, func(p api.Problem) bool { return p.Kind == "intruder" }) {
			h.w.pass(time.Second)
			return fmt.Errorf("it has %+v", verdict.Problems)
		}
		return nil
	})
}

// restartOriginal restarts a node of the original while the copies run.
func (h *histories) restartOriginal() {
	n := h.w.nodes[h.rng.IntN(groupSize)]
	end := []func(*node){(*node).stop, func(n *node) { n.kill(100) }, func(n *node) { n.kill(0) }}[h.rng.IntN(3)]
	h.w.say(fmt.Sprintf("node %d of the original restarts", n.id))
	h.w.count("restarts of the original beside a copy", 1)

	resume := h.copied.avoidMove(n)
	h.restart([]*node{n}, end, func() { h.w.pass(h.between(step, 4*time.Second)) })
	resume()
}
