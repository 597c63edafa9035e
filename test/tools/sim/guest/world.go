//go:build integration

package main

import (
	"fmt"
	"hash/fnv"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"chronik/test/lib/operator"
)

// A step is this much virtual time. The invariants are checked after each.
const step = 50 * time.Millisecond

// defaultSteps are 10 seconds of faults.
const defaultSteps = 200

// convergence is how long a cluster may take to recover completely after the last fault.
const convergence = 90 * time.Second

type options struct {
	seed  uint64
	steps int
	nodes int
	// factor is the replication factor of the topics; 0: the seed decides.
	factor int
	skip   map[int]bool
	// always names the optional parts that the run has with any seed.
	always []string
	// plan has the rounds of the operator; nil: the seed decides.
	plan     []operator.Round
	overload overloadOptions
	degraded degradedOptions
	signals  signalOptions
	// during names the faults during the backfill; nil: the seed decides.
	during []string
	// storedMiB is the old data of the part restarts.
	storedMiB int
	log       *slog.Logger
}

// world holds everything in a run.
type world struct {
	opt   options
	log   *slog.Logger
	trace *trace
	net   *network
	nodes []*node // node i+1 at i
	load  *load
	check *checker
	plan  []*fault
	// access is the load of users and ACLs; nil: the run has none.
	access *access
	// large describes the large batches; nil: the run has none.
	large *large
	// racks is the consumer with a rack; nil: the run has no racks.
	racks *racks
	// tiers has the object store; nil: the run has none.
	tiers *tiers
	// site has the operator; nil: the run has none.
	site *site
	// overload has the many partitions; nil: the run has few.
	overload *overload
	// degraded has the long fault of one node; nil: the run has none.
	degraded *degraded
	// layout has the random zones and links; nil: the run has none.
	layout *layoutRun
	// signals has the operator who trusts one signal; nil: the run has none.
	signals *signalsRun
	// restarts has the nodes that are away beside a producer; nil: the run has none.
	restarts *restarts
	// histories has the copies of the disks; nil: the run has none.
	histories *histories
	// backfill has the wiped node and the further faults; nil: the run has random faults.
	backfill *backfill
	// corruption has the bad sectors on all nodes; nil: the run has other faults.
	corruption *corruption
	// undone has the earlier history, and staysFull the disks that stay full. Runs with random faults may have each.
	undone    *undone
	staysFull *staysFull
	// fileLimit is how many files each node may have open; 0: any number.
	fileLimit int
	budgets   budgets
	// backfills has the settings and the checks of the backfills of any run.
	backfills *backfills
	// factor is the replication factor of the topics. witnesses has the checks for two replicas, which any run may get.
	factor    int
	witnesses *witnesses

	mu        sync.Mutex
	streams   map[string]*rand.Rand
	odds      chances
	violation *violation
	counts    map[string]int64
	ended     bool // nodes are stopped from here on, so their messages are ignored
}

type violation struct {
	Check  string `json:"check"`
	Detail string `json:"detail"`
}

// result is the report that the host reads.
type result struct {
	Seed      uint64           `json:"seed"`
	Steps     int              `json:"steps"`
	Hash      string           `json:"hash"`
	Events    int64            `json:"events"`
	VirtualNS int64            `json:"virtual_ns"`
	Faults    []string         `json:"faults"`
	Violation *violation       `json:"violation"`
	Counts    map[string]int64 `json:"counts"`
}

func newWorld(opt options) *world {
	w := &world{
		opt:     opt,
		log:     opt.log.With("at", 0),
		trace:   newTrace(),
		streams: map[string]*rand.Rand{},
		counts: map[string]int64{
			placedBytes: 0, misplacedBytes: 0, remoteSegments: 0, clonesDone: 0, risksSeen: 0, deadLettersRead: 0,
			roundsDone: 0, nodesCured: 0, stopsAllowed: 0, stopsHalted: 0,
			backfillsSeen: 0, secondHits: 0, thirdHits: 0, turnsAllowed: 0, turnsDelayed: 0, payloadsLost: 0,
			unsureNodes:      0,
			snapshotRestarts: 0, copiesStarted: 0, disksPutBack: 0, backupsRestored: 0,
			witnessDrops: 0, witnessOmissions: 0, witnessesLeading: 0, witnessSnapshots: 0, witnessesFilled: 0,
			undoneWithSameEpoch: 0, fullDisksFreed: 0, fullWitnessesDropped: 0, opensRefused: 0,
		},
	}
	w.net, w.backfills = newNetwork(w), newBackfills(w)
	w.factor, w.witnesses = w.chooseFactor(), newWitnesses(w)
	if opt.hasOverload() && !opt.asksForSignals() {
		w.overload = newOverload(w)
		return w
	}
	w.budgets = newBudgets(w)
	w.fileLimit = w.chooseFileLimit()
	w.say(fmt.Sprintf("budgets %+v", w.budgets), "files", w.fileLimit)
	if opt.asksForSignals() {
		w.signals = newSignals(w)
		return w
	}
	if opt.hasLayout() {
		w.layout = newLayout(w)
		return w
	}
	if opt.hasDegraded() {
		w.degraded = newDegraded(w)
		return w
	}
	if opt.hasBackfill() {
		w.backfill = newBackfill(w)
	} else if opt.hasCorruption() {
		w.corruption = newCorruption(w)
	} else if opt.hasRestarts() {
		w.restarts = newRestarts(w)
		return w
	} else if opt.hasHistories() {
		w.histories = newHistories(w)
		return w
	} else if w.has("operator", operatorEvery) || opt.plan != nil {
		w.site = newSite(w)
		return w
	} else if opt.always[0] == "" && opt.seed%signalsEvery == 0 {
		w.signals = newSignals(w)
		return w
	}
	w.check = newChecker(w)
	n := opt.nodes
	if n == 0 {
		n = 3
		if (w.rand("plan").IntN(3) == 0 && w.corruption == nil) || w.backfill.moves() {
			n = 4
		}
	}
	w.access, w.large, w.racks = newAccess(w), newLarge(w), newRacks(w)
	w.undone, w.staysFull = newUndone(w), newStaysFull(w)
	w.tiers = newTiers(w)
	for i := range n {
		w.nodes = append(w.nodes, newNode(w, i+1, n))
	}
	w.plan = makePlan(w)
	w.load = newLoad(w)
	return w
}

// rand returns a separate stream of random numbers for each purpose, so that a skipped fault
// does not change the others.
func (w *world) rand(purpose string) *rand.Rand {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.streams[purpose]
	if r == nil {
		h := fnv.New64a()
		_, _ = h.Write([]byte(purpose)) // a hash does not fail
		r = rand.New(rand.NewPCG(w.opt.seed, h.Sum64()))
		w.streams[purpose] = r
	}
	return r
}

// has reports whether the run has an optional part, which one of so many seeds has. Call it once for each part.
func (w *world) has(part string, every int) bool {
	return w.rand(part).IntN(every) == 0 || slices.Contains(w.opt.always, part)
}

func (w *world) chances() chances {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.odds
}

func (w *world) setChances(c chances) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.odds = c
}

func (w *world) count(what string, n int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts[what] += n
}

func (w *world) counted(what string) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.counts[what]
}

// fail ends the run at the first violation, because later ones would only hide it.
func (w *world) fail(check, format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.violation != nil {
		return
	}
	w.violation = &violation{check, fmt.Sprintf(format, args...)}
	w.log.Error("VIOLATION", "check", check, "detail", w.violation.Detail)
}

func (w *world) failed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.violation != nil
}

func (w *world) say(what string, args ...any) {
	w.trace.text(what)
	w.log.Info(what, args...)
}

// run is the whole run: a cluster is founded, loaded and disturbed, the faults end, and it must recover completely.
func (w *world) run() {
	if w.site != nil {
		w.site.run()
		return
	}
	if w.overload != nil {
		w.overload.run()
		return
	}
	for _, n := range w.nodes {
		n.start()
	}
	if !w.await("the cluster is founded", convergence, w.ready) {
		return
	}
	if w.layout != nil {
		w.layout.run()
		return
	}
	if w.signals != nil {
		w.signals.run()
		return
	}
	if w.restarts != nil {
		w.restarts.run()
		return
	}
	if w.histories != nil {
		w.histories.run()
		return
	}
	if !w.load.prepare() || !w.undone.prepare() {
		return
	}
	w.load.start()
	if w.degraded != nil {
		w.degraded.run()
		return
	}
	switch {
	case w.backfill != nil:
		w.backfill.run()
	case w.corruption == nil:
		w.takeSteps()
	case !w.corruption.run():
		return
	}
	w.mend()
	w.staysFull.free()
	w.load.mark()
	if w.await("the mended cluster is well", convergence, w.well) && w.undone.confirm() {
		w.racks.outage()
		w.witnesses.lead()
		w.checkHealth()
		w.tiers.drill()
		w.load.finish()
	}
	if !w.failed() {
		w.check.end()
	}
	if w.corruption != nil && !w.failed() {
		w.corruption.checkScrub()
	}
	w.mu.Lock()
	w.ended = true
	w.mu.Unlock()
}

// takeSteps is the time of the random faults.
func (w *world) takeSteps() {
	for s := 0; s < w.opt.steps && !w.failed(); s++ {
		w.begin(s)
		time.Sleep(step)
		w.check.step()
	}
}

// begin starts the faults of step s.
func (w *world) begin(s int) {
	for i, f := range w.plan {
		if f.step == s && !w.opt.skip[i] {
			go f.inject()
		}
	}
}

// mend ends every fault. Faults that are still starting end by themselves, without effect.
func (w *world) mend() {
	w.say("mended")
	for _, f := range w.plan {
		f.cancel()
	}
	w.setChances(chances{})
	w.net.mend()
	w.tiers.mend()
	w.backfills.delay.Store(0)
	for _, n := range w.nodes {
		n.cpu.set(0, 0)
		n.disk.setHung(false)
		n.disk.setSlow(0)
		n.disk.setRoom(0)
		n.disk.setFail(0)
		n.disk.takeFiles(-1)
		n.start()
	}
}

// await calls ok once per step until it returns nil. A cluster that does not get there has a violation.
func (w *world) await(what string, limit time.Duration, ok func() error) bool {
	began := time.Now()
	var err error
	for time.Since(began) < limit {
		if w.failed() {
			return false
		}
		if err = ok(); err == nil {
			w.say(what, "took", time.Since(began))
			return true
		}
		time.Sleep(step)
		w.check.step()
	}
	w.fail("converges", "%s: not within %v: %v", what, limit, err)
	return false
}

// pass lets time pass, with the checks of each step.
func (w *world) pass(d time.Duration) {
	for began := time.Now(); time.Since(began) < d && !w.failed(); {
		time.Sleep(step)
		w.check.step()
	}
}

// happens is await for something that need not happen.
func (w *world) happens(limit time.Duration, ok func() error) bool {
	for began := time.Now(); time.Since(began) < limit && !w.failed(); w.pass(step) {
		if ok() == nil {
			return true
		}
	}
	return false
}

// beside calls f, and goes on with the checks of each step until it returns.
func (w *world) beside(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()

	for {
		select {
		case <-done:
			return
		case <-time.After(step):
			w.check.step()
		}
	}
}

// ready returns nil if every node is ready.
func (w *world) ready() error {
	for _, n := range w.nodes {
		if err := n.ready(); err != nil {
			return fmt.Errorf("node %d: %w", n.id, err)
		}
	}
	return nil
}

// well returns nil if every replica is in its place and clients are served.
func (w *world) well() error {
	w.readmitRemoved()
	if err := w.ready(); err != nil {
		return err
	}
	if err := w.home(); err != nil {
		return err
	}
	if err := w.whole(); err != nil {
		return err
	}
	return w.load.served()
}

// whole returns nil if no replica is lost, joining, incomplete or behind.
func (w *world) whole() error {
	for _, n := range w.nodes {
		src := n.source()
		if src == nil {
			return fmt.Errorf("node %d is down", n.id)
		}
		// without a leader it is unknown which replica is behind, and a joining replica has no data yet
		if err := src.Ready(); err != nil {
			return fmt.Errorf("node %d: %w", n.id, err)
		}
		c := src.Cluster()
		if err := w.placed(c); err != nil {
			return fmt.Errorf("node %d: %w", n.id, err)
		}
		if err := n.complete(); err != nil {
			return fmt.Errorf("node %d: %w", n.id, err)
		}
		for _, t := range c.Topics {
			c.Internal = append(c.Internal, t.Partitions...)
		}
		for _, p := range c.Internal {
			for _, r := range p.Replicas {
				if r.Lost || r.Joining {
					return fmt.Errorf("node %d: replica %d of %s is not whole: %+v", n.id, r.ReplicaID, p.RaftGroup, r)
				}
			}
		}
		for _, r := range src.Replicas().Replicas {
			if r.State != "running" || r.Transfer != nil || r.Reason != "" {
				return fmt.Errorf("node %d: %s is %s %s", n.id, r.RaftGroup, r.State, r.Reason)
			}
			for _, f := range r.Followers {
				if !f.Alive || f.State != "StateReplicate" {
					return fmt.Errorf("node %d: %s: follower %d is %s", n.id, r.RaftGroup, f.ReplicaID, f.State)
				}
			}
		}
	}
	return nil
}

func (w *world) result() result {
	r := result{
		Seed:      w.opt.seed,
		Steps:     w.opt.steps,
		Hash:      w.trace.sum(),
		Events:    w.trace.frames + w.counts["acked"] + w.counts["read"],
		VirtualNS: int64(time.Since(w.trace.began)),
		Violation: w.violation,
		Counts:    w.counts,
		Faults:    w.faults(),
	}
	r.Counts["frames"] = w.trace.frames
	r.Counts["chunks"] = w.trace.chunks
	r.Counts["bytes"] = w.trace.bytes
	r.Counts["disk"] = w.trace.ops
	r.Counts["nodes"] = int64(len(w.nodes))
	return r
}

// faults are the planned faults in order.
func (w *world) faults() []string {
	out := []string{}
	if w.overload != nil {
		out = append(out, w.overload.trigger)
	}
	if w.degraded != nil {
		out = append(out, w.degraded.kind, w.degraded.second)
	}
	if w.layout != nil {
		out = append(out, slices.Repeat([]string{"round"}, layoutRounds)...)
	}
	if w.signals != nil {
		for _, t := range w.signals.turns {
			out = append(out, t.String())
		}
	}
	if w.histories != nil {
		out = append(out, w.histories.acts...)
	}
	if w.site != nil {
		for _, round := range w.site.plan {
			out = append(out, round.String())
		}
	}
	for _, f := range w.plan {
		out = append(out, f.String())
	}
	return out
}
