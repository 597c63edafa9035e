//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// quantity is a row in the tables of the part recovery.
type quantity struct{ title, unit string }

var (
	createTime    = quantity{"from the creation until healthy", "s"}
	idleShare     = quantity{"an idle node: share of a core", "%"}
	idleMemory    = quantity{"an idle node: RSS", "MiB"}
	killedWait    = quantity{"`kill -9`: a producer's longest wait", "s"}
	killedLeaders = quantity{"`kill -9`: all partitions have leaders", "s"}
	killedReturn  = quantity{"the killed node rejoins", "s"}
	silentWait    = quantity{"a silent node: a producer's longest wait", "s"}
	silentLeaders = quantity{"a silent node: all partitions have leaders", "s"}
	wipedReturn   = quantity{"a wiped node rejoins", "s"}
	loadedReturn  = quantity{"a wiped node rejoins beside a producer", "s"}
	loadedRatio   = quantity{"beside a producer ÷ alone", ""}
	p99Before     = quantity{"the producer's p99 before", "ms"}
	p99During     = quantity{"the producer's p99 during the rejoin", "ms"}
	p99Ratio      = quantity{"p99 during ÷ before", ""}
	restartTime   = quantity{"all nodes start after `kill -9`", "s"}
	starvedTime   = quantity{"healthy after a tenth of the CPUs", "s"}
	peakMemory    = quantity{"peak RSS of a node", "MiB"}
	logBytes      = quantity{"logs of all nodes", "MB"}
	lostRecords   = quantity{"acknowledged records that are lost", ""}
	wipedLooks    = lookQuantities("during a rejoin")
	starvedLooks  = lookQuantities("with a tenth of the CPUs")
)

// stage is a step of the part recovery. It begins and ends with a healthy cluster.
type stage struct {
	name   string
	run    func(*trial, context.Context) error
	shows  []quantity
	looks  []quantity // only Chronik has them
	always bool
}

var stages = []stage{
	{name: "create", run: (*trial).create, shows: []quantity{createTime}, always: true},
	{name: "idle", run: (*trial).idle, shows: []quantity{idleShare, idleMemory}},
	{name: "kill", run: (*trial).killOne, shows: []quantity{killedWait, killedLeaders, killedReturn}},
	{name: "silent", run: (*trial).silenceOne, shows: []quantity{silentWait, silentLeaders}},
	{name: "wipe", run: (*trial).wipe, shows: []quantity{wipedReturn}, looks: wipedLooks},
	{
		name: "wipe-load", run: (*trial).wipeLoaded,
		shows: []quantity{loadedReturn, loadedRatio, p99Before, p99During, p99Ratio},
	},
	{name: "restart", run: (*trial).restartAll, shows: []quantity{restartTime}},
	{name: "starve", run: (*trial).starve, shows: []quantity{starvedTime}, looks: starvedLooks},
	{name: "check", run: (*trial).check, shows: []quantity{peakMemory, logBytes, lostRecords}, always: true},
}

func stageNames() (names []string) {
	for _, s := range stages {
		names = append(names, s.name)
	}
	return append(names, copyStage.name, copyKillStage.name, copySectorsStage.name, copySlowStage.name,
		copyLoadStage.name, awayStage.name, missedStage.name, rollStage.name, drainStage.name)
}

// create makes the producer's topic and the others. Together they have the partitions of the trial. The first one
// is not timed, because a JVM loads its code for it.
func (t *trial) create(ctx context.Context) error {
	if err := createTopics(ctx, t.cluster, probePartitions, probeTopic); err != nil {
		return err
	}
	t.topics = []sizedTopic{{probeTopic, probePartitions}}
	for left := t.size - probePartitions; left > 0; left -= topicSize {
		t.topics = append(t.topics, sizedTopic{fmt.Sprint("many-", len(t.topics)), min(left, topicSize)})
	}
	cl, err := client(t.seeds(), kgo.RequestTimeoutOverhead(time.Minute))
	if err != nil {
		return err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	adm.SetTimeoutMillis(int32(t.bench.recovery.limit.Milliseconds()))
	began := time.Now()
	for _, topic := range t.topics[1:] {
		if resp, err := adm.CreateTopic(ctx, int32(topic.partitions), replicas, nil, topic.name); err != nil {
			return first(t.running(), fmt.Errorf("create %s: %w %s", topic.name, err, resp.ErrMessage))
		}
	}
	if err := t.awaitHealthy(ctx); err != nil {
		return err
	}
	t.note(createTime, time.Since(began).Seconds())
	for _, topic := range t.topics[1:] {
		if err := t.ledger.fill(ctx, t.seeds(), topic, t.bench.recovery.records); err != nil {
			return err
		}
	}
	return t.ledger.fill(ctx, t.seeds(), t.topics[0], max(1, t.bench.recovery.records))
}

// idle notes the largest values among the nodes.
func (t *trial) idle(ctx context.Context) error {
	length := t.bench.recovery.idle
	if err := pause(ctx, min(length, 5*time.Second)); err != nil { // the work of the creation ends
		return err
	}
	before := map[*node]time.Duration{}
	for _, n := range t.nodes {
		used, err := n.cpu()
		if err != nil {
			return err
		}
		before[n] = used
	}
	if err := pause(ctx, length); err != nil {
		return err
	}
	var busy, resident float64
	for _, n := range t.nodes {
		used, err := n.cpu()
		if err != nil {
			return err
		}
		m, err := n.memory()
		if err != nil {
			return err
		}
		busy = max(busy, (used - before[n]).Seconds())
		resident = max(resident, m.now)
	}
	t.note(idleShare, 100*busy/length.Seconds())
	t.note(idleMemory, resident/(1<<20))
	return nil
}

func (t *trial) killOne(ctx context.Context) error {
	n, err := t.victim(ctx)
	if err != nil {
		return err
	}
	if err := t.failOver(ctx, n, t.kill, killedWait, killedLeaders); err != nil {
		return err
	}
	if err := t.awaitMissed(ctx, n); err != nil {
		return err
	}
	return t.timeReturn(ctx, killedReturn)
}

// silenceOne freezes a process. Its connections stay open, as those of a machine that has lost its power.
func (t *trial) silenceOne(ctx context.Context) error {
	n, err := t.victim(ctx)
	if err != nil {
		return err
	}
	freeze := func(n *node) error { return signalAll(syscall.SIGSTOP, n) }
	err = t.failOver(ctx, n, freeze, silentWait, silentLeaders)
	if err := errors.Join(err, signalAll(syscall.SIGCONT, n)); err != nil {
		return err
	}
	return t.awaitHealthy(ctx)
}

func (t *trial) failOver(ctx context.Context, n *node, fault func(*node) error, wait, leaders quantity) error {
	if err := t.spreadLeaders(ctx); err != nil {
		return err
	}
	return t.withProbe(ctx, usualFlow, func(p *probe) error {
		began := time.Now()
		if err := fault(n); err != nil {
			return err
		}
		if err := t.poll(ctx, t.everywhere(ctx, t.others(n), ledWithout(n))); err != nil {
			return err
		}
		t.note(leaders, time.Since(began).Seconds())
		waits, err := p.waits(ctx, began.Add(-inFlightMargin), time.Now().Add(inFlightMargin))
		if err == nil {
			t.note(wait, slices.Max(waits).Seconds())
		}
		return err
	})
}

func (t *trial) timeReturn(ctx context.Context, q quantity) error {
	took, err := t.comeBack(ctx)
	if err == nil {
		t.note(q, took.Seconds())
	}
	return err
}

func (t *trial) wipe(ctx context.Context) error {
	n, _, err := t.lose(ctx)
	if err != nil {
		return err
	}
	stop := t.look(ctx, t.others(n)[0], wipedLooks)
	defer stop()

	took, err := t.comeBack(ctx)
	if err == nil {
		t.alone = took
		t.note(wipedReturn, took.Seconds())
	}
	return err
}

func (t *trial) wipeLoaded(ctx context.Context) error {
	r, err := t.rejoinBeside(ctx, lightFlow)
	if err != nil {
		return err
	}
	t.note(loadedReturn, r.took.Seconds())
	if t.alone > 0 {
		t.note(loadedRatio, r.took.Seconds()/t.alone.Seconds())
	}
	t.note(p99Before, r.p99Before)
	t.note(p99During, r.p99During)
	t.note(p99Ratio, r.p99During/r.p99Before)
	return nil
}

// rejoin is the return of a wiped node.
type rejoin struct {
	voted time.Duration // 0 if the trial has no bytes
	took  time.Duration
	bytes int64 // in the segments of another node, at the start
	// The producer's latencies are in milliseconds.
	p99Before, p99During float64
}

// rate is in MB/s.
func (r rejoin) rate() float64 { return float64(r.bytes) / 1e6 / r.took.Seconds() }

// rejoinBeside wipes a node beside a producer.
func (t *trial) rejoinBeside(ctx context.Context, sent flow) (r rejoin, err error) {
	if err := t.spreadLeaders(ctx); err != nil { // or Chronik would move them in the time that counts as before
		return r, err
	}
	if err := syncDisk(t.dir); err != nil {
		return r, err
	}

	err = t.withProbe(ctx, sent, func(p *probe) (err error) {
		calm := time.Now().Add(4 * time.Second) // work that is left from the step before would flatter the ratio
		if r.p99Before, err = p.p99(ctx, calm, calm.Add(5*time.Second)); err != nil {
			return err
		}

		n, _, err := t.lose(ctx)
		if err != nil {
			return err
		}
		if _, r.bytes, err = t.segmentFiles(t.others(n)[0]); err != nil {
			return err
		}
		if err := p.flowing(ctx); err != nil { // the failover is no part of the return
			return err
		}

		began := time.Now()
		if r.voted, err = t.comeBackQuietly(ctx, n); err != nil {
			return err
		}
		r.took = time.Since(began)
		r.p99During, err = p.p99(ctx, began, t.asked) // the cluster was healthy when the last questions began
		return err
	})
	return r, err
}

// comeBackQuietly is comeBack with few and small questions. They would show in a p99, and the time before has none.
// So it asks for the time until the node votes only in a trial with bytes, which has few partitions.
func (t *trial) comeBackQuietly(ctx context.Context, n *node) (voted time.Duration, err error) {
	t.gap = 200 * time.Millisecond
	if t.bytes > 0 {
		voted, err = t.startAndVote(ctx)
	} else {
		err = t.startKilled()
	}
	if err != nil {
		return 0, err
	}
	if err := t.awaitLastPartitions(ctx, t.others(n)[0]); err != nil {
		return 0, err
	}
	t.gap = time.Second
	return voted, t.awaitHealthy(ctx)
}

func (t *trial) killAll() error {
	if err := signalAll(syscall.SIGSTOP, t.nodes...); err != nil { // no node sees the end of another
		return err
	}
	var err error
	for _, n := range t.nodes {
		err = errors.Join(err, t.kill(n))
	}
	return err
}

func (t *trial) restartAll(ctx context.Context) error {
	if err := t.killAll(); err != nil {
		return err
	}
	return t.timeReturn(ctx, restartTime)
}

func (t *trial) starve(ctx context.Context) error {
	return t.withProbe(ctx, usualFlow, func(p *probe) error {
		stop := t.look(ctx, t.nodes[0], starvedLooks)
		defer stop()
		began := time.Now()
		if err := t.throttle(ctx, t.bench.recovery.starve); err != nil {
			return err
		}
		ended := time.Now()
		if _, err := p.waits(ctx, began, ended); err != nil {
			return err
		}
		if err := t.awaitHealthy(ctx); err != nil {
			return err
		}
		t.note(starvedTime, time.Since(ended).Seconds())
		return nil
	})
}

// throttle lets the nodes run for a moment, and stops them for nine times as long, again and again. A container's
// limit works similarly, but needs root.
func (t *trial) throttle(ctx context.Context, length time.Duration) (err error) {
	continued := time.Now()
	for end := continued.Add(length); err == nil && continued.Before(end); {
		time.Sleep(10*time.Millisecond - time.Since(continued))
		err = signalAll(syscall.SIGSTOP, t.nodes...)
		err = errors.Join(err, pause(ctx, 9*time.Since(continued)))
		continued = time.Now()
		err = errors.Join(err, signalAll(syscall.SIGCONT, t.nodes...))
	}
	return err
}

func (t *trial) check(ctx context.Context) error {
	var logged int64
	for _, n := range t.nodes {
		info, err := os.Stat(n.log)
		if err := errors.Join(err, t.readPeak(n)); err != nil {
			return err
		}
		logged += info.Size()
	}
	t.note(peakMemory, t.peak/(1<<20))
	t.note(logBytes, float64(logged)/1e6)
	records, err := t.ledger.check(ctx, t.seeds())
	if err == nil {
		t.say("acknowledged records that were read again", thousands(int64(records)))
		t.note(lostRecords, 0) // a loss is an error
	}
	return err
}
