//go:build integration

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
)

// fault is a disturbance of the cluster that starts at a step and lasts for a while.
type fault struct {
	w    *world
	kind string
	step int
	// The meaning of node, peer, percent and n depends on the kind; span is the duration.
	node, peer, percent, n int
	span                   time.Duration
	// script, if set, replaces the usual effect of the kind.
	script func()

	ctx    context.Context
	cancel context.CancelFunc
}

func (f *fault) String() string {
	return fmt.Sprintf("%s at=%d node=%d peer=%d percent=%d n=%d span=%v", f.kind, f.step, f.node, f.peer, f.percent,
		f.n, f.span)
}

// kinds are the kinds of faults. A kind that appears twice is chosen twice as often.
var kinds = []string{
	"kill", "kill", "kill", "power", "power", "power", "power-all", "power-all", "kill-all", "roll", "pause", "pause",
	"cut", "isolate", "isolate", "hole", "hole", "frames", "frames", "frames", "crawl", "delay", "slow-disk",
	"hung-disk", "full-disk", "bad-disk", "starve", "starve", "narrow-in", "narrow-out", "loss", "throttle",
	"wipe", "wipe", "restore", "restore", "flip", "flip", "clock", "date", "date", "checkpoint", "delete-records",
	"transfer", "transfer", "cut-of-power-while-starting", "sectors", "sectors", "sectors", "lost-write", "lost-write",
	"move", "move", "move", "replication", "replication", "drain", "drain", "drain", "rebalance", "elect",
	"no-files", "no-files",
}

// makePlan chooses the faults of a run.
func makePlan(w *world) []*fault {
	if w.backfill != nil {
		return w.backfill.makePlan()
	}
	if w.corruption != nil {
		return nil
	}
	rng := w.rand("plan")
	var plan []*fault
	for range 3 + rng.IntN(6) {
		plan = append(plan, newFault(w, rng, kinds))
	}
	return slices.Concat(plan, w.tiers.faults(), w.undone.faults(), w.staysFull.faults())
}

// newFault chooses a fault of one of the kinds.
func newFault(w *world, rng *rand.Rand, kinds []string) *fault {
	f := &fault{
		w:       w,
		kind:    kinds[rng.IntN(len(kinds))],
		step:    10 + rng.IntN(max(1, defaultSteps-40)),
		node:    1 + rng.IntN(len(w.nodes)),
		percent: []int{0, 50, 100}[rng.IntN(3)],
		n:       rng.IntN(1 << 30),
		span:    time.Duration(200+rng.IntN(3000)) * time.Millisecond,
	}
	if f.step >= w.opt.steps { // otherwise it would never begin
		from := min(10, w.opt.steps-1)
		f.step = from + (f.step-from)%(w.opt.steps-from)
	}
	f.peer = 1 + (f.node+rng.IntN(len(w.nodes)-1))%len(w.nodes)
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// last waits until the fault's time is over or all faults are being ended.
func (f *fault) last() {
	t := time.NewTimer(f.span)
	defer t.Stop()
	select {
	case <-t.C:
	case <-f.ctx.Done():
	}
}

// begin starts a fault that is not in the plan. The returned function ends it.
func (f *fault) begin() (end func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.inject()
	}()
	return func() {
		f.cancel()
		<-done
	}
}

func (f *fault) inject() {
	if f.kind == "restore" {
		calm.Lock()
		defer calm.Unlock()
	} else {
		calm.RLock()
		defer calm.RUnlock()
	}
	if f.ctx.Err() != nil {
		return
	}
	w, n := f.w, f.w.nodes[f.node-1]
	w.say("fault "+f.String(), "fault", f.kind)
	w.count("fault "+f.kind, 1)
	w.racks.excuse()
	defer func() { w.say("end of fault " + f.String()) }()
	if f.script != nil {
		f.script()
		return
	}
	switch f.kind {
	case "kill":
		f.down(100, n)
	case "power":
		f.down(f.percent, n)
	case "power-all":
		f.down(f.percent, w.nodes...)
	case "kill-all":
		f.down(100, w.nodes...)
	case "cut-of-power-while-starting":
		f.span /= 20
		f.down(f.percent, n)
		f.last()
		f.down(f.percent, n)
	case "roll":
		n.hold()
		n.stop()
		f.last()
		n.release()
	case "pause":
		f.pause(n)
	case "cut":
		w.net.setCut(f.node, f.peer, true)
		f.last()
		w.net.setCut(f.node, f.peer, false)
	case "isolate":
		f.isolate(n)
	case "hole":
		w.net.setHole(f.node, f.peer, true)
		f.last()
		w.net.setHole(f.node, f.peer, false)
	case "frames":
		w.setChances(chances{lost: f.n % 30, twice: f.n / 30 % 20, late: f.n / 600 % 30})
		f.last()
		w.setChances(chances{})
	default:
		if slices.Contains(storeKinds, f.kind) {
			w.tiers.store.setFault(f.kind)
			f.last()
			w.tiers.mend()
			return
		}
		f.injectMore(n)
	}
}

func (f *fault) injectMore(n *node) {
	w := f.w
	switch f.kind {
	case "crawl":
		w.net.setRate(f.node, f.peer, int64(8+f.n%20000))
		f.last()
		w.net.setRate(f.node, f.peer, 0)
	case "delay":
		w.net.setDelay(time.Millisecond, time.Duration(2+f.n%150)*time.Millisecond)
		f.last()
		w.net.setDelay(50*time.Microsecond, 400*time.Microsecond)
	case "starve":
		f.starve(n)
	case "slow-disk":
		n.disk.setSlow(2 + f.n%60)
		f.last()
		n.disk.setSlow(0)
	case "hung-disk":
		n.disk.setHung(true)
		f.last()
		n.disk.setHung(false)
	case "full-disk":
		w.check.filled.Or(1 << n.id)
		n.disk.setRoom(int64(1 + f.n%(3*logFileBytes)))
		f.last()
		n.disk.setRoom(0)
	case "no-files":
		n.disk.takeFiles(f.n % 3)
		f.last()
		n.disk.takeFiles(-1)
	case "bad-disk":
		n.disk.setFail(1 + f.n%40)
		f.last()
		n.disk.setFail(0)
	case "clock":
		// up to a quarter of an hour in either direction: records from the far future are refused
		jumpClock(int64(f.n-1<<29) * 1600)
	case "date":
		// Only this node's date, from half an hour behind to three days ahead. Further behind, it would refuse clients'
		// records.
		n.ahead.Store(int64(f.n)*(72*time.Hour.Milliseconds())>>30*int64(time.Millisecond) - int64(30*time.Minute))
	case "checkpoint":
		w.takeCheckpoints(f.ctx, f.span)
	case "transfer":
		f.transfer()
	case "delete-records":
		w.load.deleteRecords(f.ctx, int32(f.n%partitions), func(last int64) int64 { return last / 2 })
	case "wipe":
		f.lose(n, n.disk.wipe)
	case "restore":
		f.restore(n)
	case "flip":
		f.lose(n, func() {
			n.disk.flip()
			flip(f, n.disk.files())
		})
	case "sectors":
		f.badSectors()
	case "lost-write":
		f.lose(n, func() { n.disk.loseWrite(w.rand("sectors")) })
	default:
		f.injectDegradation(n)
	}
}

// takeCheckpoints asks each running node for checkpoints of all groups, and waits at most limit for each.
func (w *world) takeCheckpoints(ctx context.Context, limit time.Duration) {
	for _, src := range w.sources() {
		ctx, cancel := context.WithTimeout(ctx, limit)
		_, _ = src.Backups.TakeCheckpoint(ctx, "", -1, false) // it may fail while other faults are active
		cancel()
	}
}

// transfer moves one group's leadership to another voter in any state, as a leader does that finds a better
// placed one. The leader is on the fault's node, or on the next node that leads a group.
func (f *fault) transfer() {
	for i := range f.w.nodes {
		r := f.w.nodes[(f.node-1+i)%len(f.w.nodes)].current()
		if r == nil {
			continue
		}
		host, _ := r.groups()
		if host == nil {
			continue
		}
		led := slices.DeleteFunc(slices.Clone(host.Replicas()),
			func(r *raftgroup.Replica) bool { return !r.IsLeader() })
		if len(led) == 0 {
			continue
		}
		from := led[f.n%len(led)]
		voters := slices.DeleteFunc(from.Status().Followers, func(f raftgroup.Follower) bool { return f.Learner })
		if len(voters) == 0 {
			continue
		}
		to := voters[f.n/len(led)%len(voters)]
		f.w.say(fmt.Sprintf("leadership of group %d from replica %d to %d", from.Group(), from.ID(), to.Replica))
		from.TransferLeadership(to.Replica)
		return
	}
	f.w.count("fault without effect "+f.kind, 1)
}

// down kills nodes at the same time and keeps them stopped for a while.
func (f *fault) down(percent int, nodes ...*node) {
	for _, n := range nodes {
		n.hold()
		n.kill(percent)
	}
	f.last()
	for _, n := range nodes {
		n.release()
	}
}

// pause has the effect of SIGSTOP: the node sends and receives nothing, and its disk does nothing.
func (f *fault) pause(n *node) {
	others := f.w.others(n.id)
	n.disk.setHung(true)
	for _, o := range others {
		f.w.net.setHole(n.id, o, true)
		f.w.net.setHole(o, n.id, true)
	}
	f.last()
	for _, o := range others {
		f.w.net.setHole(n.id, o, false)
		f.w.net.setHole(o, n.id, false)
	}
	n.disk.setHung(false)
}

// isolate separates a node from the other nodes, and every second time also from clients.
func (f *fault) isolate(n *node) {
	others := f.w.others(n.id)
	if f.n%2 == 0 {
		others = others[1:]
	}
	for _, o := range others {
		f.w.net.setCut(n.id, o, true)
	}
	f.last()
	for _, o := range others {
		f.w.net.setCut(n.id, o, false)
	}
}

// others returns the clients and all nodes but one.
func (w *world) others(id int) []int {
	out := []int{0}
	for _, n := range w.nodes {
		if n.id != id {
			out = append(out, n.id)
		}
	}
	return out
}

// losing is held by the one fault that may remove durable bytes: data survives
// on a majority of disks, and two such faults at once could leave less than a majority.
var losing sync.Mutex

// lose removes bytes from a node's disk once the cluster has recovered, and waits until it has recovered again.
func (f *fault) lose(n *node, corruption func()) {
	for !losing.TryLock() {
		if !f.rest() {
			return
		}
	}
	defer losing.Unlock()
	if !f.awaitWhole() {
		f.w.count("fault without effect "+f.kind, 1)
		return
	}
	n.hold()
	n.kill(f.percent)
	corruption()
	f.w.say("disk corrupt")
	if f.n%3 > 0 {
		f.last()
	}
	n.release()
	f.awaitWhole()
	n.readBack()
	f.awaitWhole()
}

// calm is held exclusively by a restore. Peers detect a copy from within a node's last run only
// if they were running all the time since (docs/start/guarantees.md), so no other fault is active then.
var calm sync.RWMutex

// restore replaces a node's disk by an earlier copy.
func (f *fault) restore(n *node) {
	if !f.awaitWhole() {
		return
	}
	old := n.disk.durable()
	f.last()
	f.lose(n, func() {
		n.disk.put(old)
		n.disk.age()
	})
}

// awaitWhole waits until no replica is lost or behind.
func (f *fault) awaitWhole() bool {
	for f.w.whole() != nil {
		if !f.rest() {
			return false
		}
	}
	return true
}

func (f *fault) rest() bool {
	select {
	case <-time.After(step):
		return true
	case <-f.ctx.Done():
		return false
	}
}

const logDir = "data/raftlog/"

// flip flips one bit of a file. It never chooses the last file of the raftlog, which may have no parity yet: a bad
// frame at its very end then looks like the result of a power loss.
func flip(f *fault, mem *vfs.MemFS) {
	var files []string
	var logs []string
	walk(mem, "data", func(name string) {
		switch {
		case strings.HasPrefix(name, logDir):
			if strings.HasSuffix(name, ".log") {
				logs = append(logs, name)
			}
		case strings.Contains(name, "/replicas/"):
			files = append(files, name)
		}
	})
	if len(logs) > 1 {
		files = append(files, logs[:len(logs)-1]...)
	}
	if len(files) > 0 {
		flipIn(f, mem, files[f.n%len(files)])
	}
}

// flipIn flips one bit of a file.
func flipIn(f *fault, mem *vfs.MemFS, name string) {
	st, err := mem.Stat(name)
	if err != nil || st.Size() == 0 {
		return
	}
	h, err := mem.OpenReadWrite(name)
	if err != nil {
		return
	}
	defer func() { _ = h.Close() }() // memory
	var b [1]byte
	at := int64(f.n) % st.Size()
	if _, err := h.ReadAt(b[:], at); err != nil {
		return
	}
	b[0] ^= 1 << (f.n % 8)
	if _, err := h.WriteAt(b[:], at); err == nil {
		_ = h.Sync() // memory
	}
	f.w.say("flipped a bit", "file", name, "at", at)
}

func walk(mem *vfs.MemFS, dir string, each func(name string)) {
	names, err := vfs.List(mem, dir)
	if err != nil {
		return
	}
	for _, name := range names {
		p := path.Join(dir, name)
		if st, err := mem.Stat(p); err == nil && st.IsDir() {
			walk(mem, p, each)
		} else if err == nil {
			each(p)
		}
	}
}
