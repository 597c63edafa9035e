//go:build integration

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

const (
	// overloadEvery has no factor in common with the number of triggers, so a sweep gets to all of them.
	overloadEvery = 25 // seeds
	// starvedFor is the time for which the nodes have a tenth of their processors.
	starvedFor = time.Minute
	// calmFor is how long a cluster must stay calm. Each idle group checks on itself within that time.
	calmFor = 40 * time.Second
	// mostElections bounds the terms that one partition needs to get over a trigger, and meanElections their mean.
	mostElections = 12
	meanElections = 3
	// reportEvery is the number of seconds between two lines with counts.
	reportEvery = 5
	// lostContacts counts the lines in which a node says that a peer has become silent.
	lostContacts = "lost contacts"
)

// triggers are the events that overload a cluster. The seeds take turns with them.
var triggers = []string{"starve", "restart", "wipe", "wipe+kill", "wipe+starve", "kill", "starve-one", "create"}

// usualWeight returns a weight at which a trigger causes a storm if recovery has no budget.
func usualWeight(trigger string) int {
	switch trigger {
	case "starve", "none":
		return 2000
	case "wipe", "wipe+kill", "wipe+starve":
		return 100
	}
	return 500
}

// hasOverload reports whether a run has the part overload. It replaces all other parts, so it yields to those that are
// asked for.
func (o *options) hasOverload() bool {
	if o.always[0] == "" && o.plan == nil {
		return o.seed%overloadEvery == 0
	}
	return slices.Contains(o.always, "overload")
}

// overloadOptions are the flags of the part overload.
type overloadOptions struct {
	// trigger is one of triggers; empty: the seed decides.
	trigger string
	// Each of the partitions costs as much as weight real ones. With a weight of 0, no work takes time.
	partitions, weight int
	// within is the time in which the cluster must be calm after the trigger.
	within time.Duration
}

func (o *overloadOptions) addFlags() {
	flag.IntVar(&o.partitions, "partitions", 200, "partitions of the part overload")
	flag.IntVar(&o.weight, "weight", -1, "each of them costs as much as so many; 0: work takes no time; -1: by trigger")
	flag.DurationVar(&o.within, "within", 3*time.Minute, "time in which an overload must end after its trigger")
	flag.Func("trigger", fmt.Sprintf("trigger of the overload: none, or one of %v", triggers), func(name string) error {
		if name != "none" && !slices.Contains(triggers, name) {
			return errors.New("no such trigger")
		}
		o.trigger = name
		return nil
	})
}

// overload is a run with many partitions, in which work takes time. A trigger gives the nodes more work than they can
// do. When it has ended, the cluster must become calm by itself. Such a run has none of the other clients and faults.
type overload struct {
	overloadOptions
	w *world
	// terms has the highest term of each partition, and before those at the start of the trigger.
	terms, before map[ident.RaftGroupID]ident.Term
	seconds       int
	// reportedAt is the time of the last line with counts, and used the work of all nodes until then.
	reportedAt time.Time
	used       time.Duration

	mu    sync.Mutex
	acked map[recordPosition]string
	// longestWait is the longest time that a record of the probe took since the last line with counts.
	longestWait time.Duration
}

// newOverload gives the world three nodes with the default timeouts and sizes.
func newOverload(w *world) *overload {
	o := &overload{
		overloadOptions: w.opt.overload, w: w, terms: map[ident.RaftGroupID]ident.Term{}, acked: map[recordPosition]string{},
	}
	if o.trigger == "" {
		o.trigger = triggers[(w.opt.seed-1)%uint64(len(triggers))]
	}
	if o.weight < 0 {
		o.weight = usualWeight(o.trigger)
	}
	w.check, w.load = newChecker(w), &load{w: w}
	w.budgets = scaledBudgets(o.weight)
	usual := config.Default()
	for id := 1; id <= groupSize; id++ {
		n := newNode(w, id, groupSize)
		n.cfg.Raft.ElectionTimeout, n.cfg.Snapshot = usual.Raft.ElectionTimeout, usual.Snapshot
		setClusterValue(n.cfg, "snapshot.backfill", true)
		setClusterValue(n.cfg, "snapshot.backfill_above_bytes", config.DefaultClusterSettings.BackfillAboveBytes)
		n.cfg.Raftlog.FileBytes, n.cfg.Raftlog.MaxBytes = 1<<20, 64<<20
		n.cfg.Node.ScrubInterval = 0
		w.nodes = append(w.nodes, n)
	}
	return o
}

func (o *overload) run() {
	w := o.w
	for _, n := range w.nodes {
		n.start()
	}
	if !w.await("the cluster is founded", convergence, w.ready) {
		return
	}
	o.reportedAt = time.Now()
	if o.trigger == "create" {
		o.setSpeed(fullSpeed, w.nodes...)
	}
	if !w.load.create(topic, int32(o.partitions), nil) {
		return
	}
	cl := w.load.producer(0)
	defer cl.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go o.probe(ctx, cl)
	if o.trigger != "create" && !o.disturb(cl) {
		return
	}
	w.say("the trigger has ended")
	took, ok := o.awaitCalm(calmFor)
	if !ok {
		return
	}
	w.count("seconds until calm", int64(took.Seconds()))
	cancel()
	o.setSpeed(0, w.nodes...)
	o.end()
}

func (o *overload) setSpeed(speed float64, nodes ...*node) {
	if o.weight == 0 {
		return
	}
	for _, n := range nodes {
		n.cpu.set(speed, o.weight)
	}
}

// disturb gives every tenth partition a record, waits until the cluster is calm, and lets the trigger happen.
func (o *overload) disturb(cl *kgo.Client) bool {
	w := o.w
	for p := 0; p < o.partitions; p += 10 {
		o.produce(context.Background(), cl, int32(p), "first of "+strconv.Itoa(p))
	}
	if _, ok := o.awaitCalm(2 * time.Second); !ok {
		return false
	}
	o.before, o.terms = o.terms, map[ident.RaftGroupID]ident.Term{}
	o.setSpeed(fullSpeed, w.nodes...)
	w.say("fault " + o.trigger)
	w.count("fault "+o.trigger, 1)
	rng := w.rand("plan")
	order := rng.Perm(len(w.nodes))
	first, second := w.nodes[order[0]], w.nodes[order[1]]
	switch o.trigger {
	case "starve":
		o.starve(w.nodes...)
	case "starve-one":
		o.starve(first)
	case "restart":
		o.restart(time.Second, w.nodes...)
	case "kill":
		o.restart(10*time.Second, first)
	case "wipe", "wipe+kill", "wipe+starve":
		first.kill(100)
		first.disk.wipe()
		o.restart(time.Second, first)
	}
	repairing := time.Duration(3+rng.IntN(10)) * time.Second
	switch o.trigger {
	case "wipe+kill":
		o.pass(repairing)
		o.restart(3*time.Second, second)
	case "wipe+starve":
		o.pass(repairing)
		o.starve(w.nodes...)
	}
	return true
}

func (o *overload) starve(nodes ...*node) {
	o.setSpeed(fullSpeed/10, nodes...)
	o.pass(starvedFor)
	o.setSpeed(fullSpeed, nodes...)
}

// restart cuts the power of nodes, and starts them together after a pause.
func (o *overload) restart(pause time.Duration, nodes ...*node) {
	for _, n := range nodes {
		n.kill(0)
	}
	o.pass(pause)
	for _, n := range nodes {
		go n.start()
	}
}

// probe writes to the first partition about once a second.
func (o *overload) probe(ctx context.Context, cl *kgo.Client) {
	for n := 0; ctx.Err() == nil; n++ {
		o.produce(ctx, cl, 0, "probe "+strconv.Itoa(n))
		time.Sleep(time.Second)
	}
}

func (o *overload) produce(ctx context.Context, cl *kgo.Client, partition int32, v string) {
	began := time.Now()
	r, err := cl.ProduceSync(ctx, &kgo.Record{Partition: partition, Value: []byte(v)}).First()
	if err != nil {
		o.w.count("not acknowledged", 1)
		return
	}
	o.w.count("acked", 1)
	o.mu.Lock()
	defer o.mu.Unlock()
	at := recordPosition{partition, r.Offset}
	if was, twice := o.acked[at]; twice {
		o.w.fail("an offset is one record's", "%v was given to %s and to %s", at, was, v)
	}
	o.acked[at] = v
	o.longestWait = max(o.longestWait, time.Since(began))
}

func (o *overload) pass(d time.Duration) {
	for began := time.Now(); time.Since(began) < d && !o.w.failed(); {
		o.nextSecond()
	}
}

// census counts the replicas of the topic at one moment.
type census struct {
	awake, leaders int
	// whole counts the leaders whose followers all vote and keep up.
	whole int
}

// nextSecond lets a second pass, and counts the replicas.
func (o *overload) nextSecond() (c census) {
	time.Sleep(time.Second)
	lags := func(f raftgroup.Follower) bool { return f.Learner || !f.Alive || f.State != "StateReplicate" }
	for _, n := range o.w.nodes {
		for _, r := range n.replicas() {
			st := r.Status()
			if st.Topic != topic {
				continue
			}
			o.terms[st.Group] = max(o.terms[st.Group], st.Term)
			if !st.Idle {
				c.awake++
			}
			if st.Serving {
				c.leaders++
			}
			if st.Serving && len(st.Followers) == groupSize-1 && !slices.ContainsFunc(st.Followers, lags) {
				c.whole++
			}
		}
	}
	o.seconds++
	if o.seconds%reportEvery == 0 {
		o.w.check.step()
		o.report(c)
	}
	return c
}

// report prints a line with counts. Those of elections and lost contacts are sums.
func (o *overload) report(c census) {
	var used time.Duration
	for _, n := range o.w.nodes {
		used += n.cpu.used()
	}
	busy := 100 * float64(used-o.used) / (float64(time.Since(o.reportedAt)) * fullSpeed * groupSize)
	o.used, o.reportedAt = used, time.Now()
	elections, _ := o.elections()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.w.say("overload", "busy", int(busy), "awake", c.awake, "leaders", c.leaders, "whole", c.whole,
		"elections", elections, "lost_contacts", o.w.counted(lostContacts), "acked", len(o.acked),
		"longest_wait", o.longestWait.Round(time.Millisecond))
	o.longestWait = 0
}

// elections returns the number of new terms since the start of the trigger, and the most that one partition had.
func (o *overload) elections() (all, most int64) {
	for group, term := range o.terms {
		n := max(0, int64(term)-int64(max(o.before[group], 1)))
		all += n
		most = max(most, n)
	}
	return all, most
}

// awaitCalm waits until the cluster has become calm, and has not been stormy for a while since. It returns the time
// until it became calm.
func (o *overload) awaitCalm(lasting time.Duration) (took time.Duration, ok bool) {
	began := time.Now()
	for !o.w.failed() {
		c := o.nextSecond()
		if took == 0 || o.isStormy(c) {
			err := o.calm(c)
			took = time.Since(began)
			if took > o.within {
				o.w.fail("an overload ends", "%v after %s: %+v: %v", o.within, o.trigger, c, err)
			}
			if err != nil {
				took = 0
			}
		} else if time.Since(began) >= took+lasting {
			o.w.say("the cluster is calm", "took", took)
			return took, true
		}
	}
	return 0, false
}

// isStormy reports whether more happens than the return of some leaderships explains.
func (o *overload) isStormy(c census) bool {
	return c.awake > groupSize*o.partitions/2 || c.leaders < o.partitions*9/10
}

// calm returns nil if the cluster is healthy, and nine of ten replicas are idle.
func (o *overload) calm(c census) error {
	switch {
	case c.whole != o.partitions:
		return errors.New("partitions lack a leader or a replica")
	case c.awake > groupSize*o.partitions/10:
		return errors.New("too many replicas are awake")
	}
	if err := o.w.healthy(); err != nil {
		return fmt.Errorf("not healthy: %w", err)
	}
	return nil
}

// end checks the elections and the records.
func (o *overload) end() {
	w := o.w
	all, most := o.elections()
	w.say("elections", "all", all, "most", most)
	if most > mostElections || all > meanElections*int64(o.partitions) {
		w.fail("elections are bounded", "a partition had %d after %s, and all had %d", most, o.trigger, all)
	}
	w.check.rest()
	final := w.check.readAll()
	o.mu.Lock()
	defer o.mu.Unlock()
	for at, v := range o.acked {
		if final[at] != v {
			w.fail("nothing acknowledged is lost", "%v was acknowledged as %q, is %q", at, v, final[at])
		}
	}
}
