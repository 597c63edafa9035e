//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/hosts"
)

const (
	degradedPart = "degraded"
	noFault      = "none"

	// The sizes of the disks bound the space of a run: 3 × (6 + 2.3) GB, and 15 GB for backups.
	degradedDataBytes    = 6_000_000_000
	degradedRaftlogBytes = 2_300_000_000 // enough for the default of raftlog.max_bytes
	degradedStoreBytes   = 15_000_000_000

	// A p99 is of the records of p99Window. During a fault, it begins after settled.
	settled   = 15 * time.Second
	p99Window = 8 * time.Second
	// answerTime is the age from which a record counts as unanswered.
	answerTime = 2 * time.Second
	// fullFault is the length of a fault that gives all figures.
	fullFault = settled + p99Window + answerTime
)

// degradedOptions are the flags of the part degraded.
type degradedOptions struct {
	faults                 []string
	least, giveUp, longest time.Duration
	gap                    time.Duration
}

func (o *degradedOptions) addFlags() {
	for _, f := range hosts.Faults {
		o.faults = append(o.faults, f.Name)
	}
	known := append(slices.Clone(o.faults), noFault)
	names := strings.Join(known, ",")
	flag.Func("faults", "degraded: all, or some of "+names+" (default: all but none)", func(text string) error {
		o.faults = strings.Split(text, ",")
		if text == "all" {
			o.faults = known
		}
		if slices.ContainsFunc(o.faults, func(name string) bool { return !slices.Contains(known, name) }) {
			return fmt.Errorf("the faults are %s", names)
		}
		return nil
	})
	flag.DurationVar(&o.gap, "gap", 10*time.Millisecond, "degraded: the time between two records of each client")
	flag.DurationVar(&o.least, "fault-min", 8*time.Second, "degraded: the shortest fault; 25s gives each a p99")
	// Kafka needs up to 45 s to go on without a follower that hangs.
	flag.DurationVar(&o.giveUp, "give-up", 50*time.Second, "degraded: a fault ends then if even franz-go still waits")
	flag.DurationVar(&o.longest, "fault-max", 70*time.Second, "degraded: a fault ends then, whoever still waits")
}

// known reports whether a fault has lasted long enough. The first stream is that with short timeouts.
func (o *degradedOptions) known(f hosts.Fault, all []*stream, began, now time.Time) bool {
	lasted := now.Sub(began)
	unnoticed := all[0].waits(began, now, now).longest < time.Second
	switch {
	case lasted >= o.longest:
		return true
	case lasted < o.least, lasted < fullFault && (f.Effect == hosts.Slow || unnoticed):
		return false
	case f.Effect == hosts.Slow:
		return true
	case !all[0].flows(now):
		return lasted >= o.giveUp
	}
	return !slices.ContainsFunc(all, func(s *stream) bool { return !s.flows(now) })
}

// degradedTrial is a cluster on hosts of its own.
type degradedTrial struct {
	*trial
	hosts     *hosts.Hosts
	libraries []library
	usualP99  time.Duration // of franz-go without a fault
}

// degradedHosts gives each peer one cluster for all faults, and Chronik another one for the run without a fault.
func degradedHosts(ctx context.Context, b *bench) (err error) {
	if min(b.degraded.least, b.degraded.giveUp, b.degraded.longest) <= answerTime || b.degraded.gap <= 0 {
		return fmt.Errorf("-fault-max, -fault-min and -give-up must be above %v, and -gap above 0", answerTime)
	}
	b.round = 0
	b.results.now.Method = "one run"
	for _, p := range b.peers {
		if p.name() == "nats" {
			b.skip(p, degradedPart, "its client is another")
			continue
		}
		faults := slices.DeleteFunc(slices.Clone(hosts.Faults), func(f hosts.Fault) bool {
			return !slices.Contains(b.degraded.faults, f.Name) || (f.Disk == hosts.Raftlog && !isChronik(p))
		})
		if len(faults) > 0 {
			err = errors.Join(err, b.withDegradedTrial(ctx, p, func(t *degradedTrial) error {
				return b.withLibraries(ctx, func(all []library) error {
					t.libraries = all
					return t.tryAll(ctx, faults)
				})
			}))
		}
		if isChronik(p) && slices.Contains(b.degraded.faults, noFault) {
			err = errors.Join(err, b.withDegradedTrial(ctx, p, func(t *degradedTrial) error {
				return t.step(ctx, noFault, b.longRun, t.keepBusy)
			}))
		}
	}
	return err
}

func (b *bench) withDegradedTrial(ctx context.Context, p peer, f func(*degradedTrial) error) error {
	if ctx.Err() != nil {
		return nil // the caller of the part reports it
	}
	err := b.onHosts(ctx, p, degradedDataBytes, degradedRaftlogBytes, func(c *cluster, h *hosts.Hosts) error {
		t := &degradedTrial{hosts: h, trial: &trial{
			cluster: c, bench: b, fault: "start", size: probePartitions, gap: 200 * time.Millisecond,
			topics: []sizedTopic{{probeTopic, probePartitions}},
		}}
		defer t.disconnect()
		return errors.Join(f(t), t.keepLogs())
	})
	if errors.Is(err, errMissing) {
		b.results.skip(p.name() + leftOut + firstLine(err))
		return nil
	}
	return err
}

// step runs f, whose results replace all earlier ones of that fault and peer.
func (t *degradedTrial) step(ctx context.Context, fault string, length time.Duration, f func(context.Context) error) error {
	t.fault = fault
	r := t.bench.results
	r.Rows = slices.DeleteFunc(r.Rows, func(w *row) bool { return w.Workload == t.column() })
	ctx, cancel := context.WithTimeout(ctx, length+startTimeout)
	defer cancel()
	err := f(ctx)
	if err != nil {
		t.noteMissing(wholeRun, err.Error())
		err = fmt.Errorf("%s: %w", t.column(), err)
	}
	return errors.Join(err, r.save())
}

// open starts the cluster and makes the topic of the streams.
func (t *degradedTrial) open(ctx context.Context) error {
	if err := t.start(ctx); err != nil {
		return err
	}
	if err := createTopics(ctx, t.cluster, probePartitions, probeTopic); err != nil {
		return err
	}
	return t.settle(ctx)
}

// settle waits until the cluster is healthy, and each node leads a third of the partitions.
func (t *degradedTrial) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := t.connect(); err != nil { // old connections may still suffer from a fault
		return err
	}
	if _, err := t.comeBack(ctx); err != nil {
		return err
	}
	return t.spreadLeaders(ctx)
}

func (t *degradedTrial) tryAll(ctx context.Context, faults []hosts.Fault) (failed error) {
	if err := t.open(ctx); err != nil {
		return err
	}
	if err := t.measureUsual(ctx); err != nil {
		return err
	}
	for _, f := range faults {
		if err := t.settle(ctx); err != nil {
			return errors.Join(failed, fmt.Errorf("%s before the fault %s: %w", t.peer.name(), f.Name, err))
		}
		failed = errors.Join(failed, t.step(ctx, f.Name, t.bench.degraded.longest, func(ctx context.Context) error {
			return t.try(ctx, f)
		}))
	}
	return failed
}

// measureUsual measures the p99 without a fault, in the same way as with one. The time before it warms Java up.
func (t *degradedTrial) measureUsual(ctx context.Context) error {
	return t.withStreams(ctx, t.libraries, t.bench.degraded.gap, func(all []*stream) error {
		from := time.Now().Add(settled)
		err := pause(ctx, settled+p99Window)
		t.usualP99 = all[0].waits(from, from.Add(p99Window), time.Now()).p99
		t.say(usualP99.title, t.usualP99.String())
		return err
	})
}

func (t *degradedTrial) try(ctx context.Context, f hosts.Fault) error {
	degraded, err := t.victim(ctx)
	if err != nil {
		return err
	}
	err = t.withStreams(ctx, t.libraries, t.bench.degraded.gap, func(all []*stream) error {
		// The producers go on for a moment, because an old leader may acknowledge records when it wakes up.
		return first(t.suffer(ctx, f, degraded, all), t.hosts.Heal(), pause(ctx, time.Second))
	})
	if err := first(err, t.running()); err != nil {
		return err
	}
	if isChronik(t.peer) { // a new process may lead at once
		degraded.kill()
	}
	if err := t.settle(ctx); err != nil {
		return err
	}
	return t.checkLedger(ctx)
}

// suffer begins a fault, and returns when its figures are noted.
func (t *degradedTrial) suffer(ctx context.Context, f hosts.Fault, degraded *node, all []*stream) error {
	if c, ok := t.peer.(*chronikPeer); ok && f.Effect == hosts.Unreachable {
		stop, err := harness.StartProbe(ctx, c.exe, t.seeds())
		if err != nil {
			return err
		}
		defer func() { fmt.Fprint(os.Stderr, stop()) }()
	}
	if err := t.spreadLeaders(ctx); err != nil {
		return err
	}
	t.say("the fault begins", fmt.Sprint("node ", degraded.id))
	began := time.Now()
	if err := t.hosts.Begin(f, degraded.id); err != nil {
		return err
	}
	for !t.bench.degraded.known(f, all, began, time.Now()) {
		if err := pause(ctx, 250*time.Millisecond); err != nil {
			return err
		}
	}
	t.noteWaits(all, began, time.Now())
	if !isChronik(t.peer) {
		return nil
	}
	return t.noteHealth(ctx, degraded)
}

func (t *degradedTrial) noteWaits(all []*stream, began, now time.Time) {
	t.note(faultLength, now.Sub(began).Seconds())
	for _, s := range all {
		w := s.waits(began, now.Add(-answerTime), now)
		t.note(longestWait(s.library), w.longest.Seconds())
		t.note(unanswered(s.library), w.unanswered)
		if w.unanswered > 0 {
			t.rowOf(longestWait(s.library)).Text = atLeast
		}
	}
	if now.Sub(began) < fullFault {
		return
	}
	w := all[0].waits(began.Add(settled), began.Add(settled+p99Window), now)
	t.note(usualP99, t.usualP99.Seconds()*1e3)
	t.note(degradedP99, w.p99.Seconds()*1e3)
	t.note(degradedRatio, float64(w.p99)/float64(t.usualP99))
	if w.unanswered > 0 {
		t.rowOf(degradedP99).Text, t.rowOf(degradedRatio).Text = atLeast, atLeast
	}
}

// command runs one of Chronik on the clients' host, and returns its standard output.
func (t *degradedTrial) command(ctx context.Context, seeds []string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, t.peer.(*chronikPeer).exe, append(args, "--bootstrap", strings.Join(seeds, ","))...)
	harness.DiesWithParent(cmd)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("chronik %s: %w: %s", args[0], err, exit.Stderr)
	}
	return out, err
}

// noteHealth notes the first problem that 'chronik health' names.
func (t *degradedTrial) noteHealth(ctx context.Context, degraded *node) error {
	out, failed := t.command(ctx, t.without(degraded), "health", "--json") // it also fails if the cluster is not healthy
	var h api.Health
	if err := json.Unmarshal(out, &h); err != nil {
		return first(failed, err)
	}
	text := "healthy"
	if !h.Healthy && len(h.Problems) > 0 {
		text = h.Problems[0].Text
	}
	t.rowOf(healthSays).Text = text
	t.say(healthSays.title, h.Summary)
	named := 0.0
	for _, p := range h.Problems {
		t.say(p.Kind, p.Text)
		if p.Level != api.LevelNote && slices.Equal(p.Nodes, []int32{int32(degraded.id)}) {
			named++
		}
	}
	t.note(healthNames, named)
	return nil
}

func (t *degradedTrial) checkLedger(ctx context.Context) error {
	records, err := t.ledger.check(ctx, t.seeds())
	if err != nil {
		return err
	}
	t.note(checkedRecords, float64(records))
	t.note(lostRecords, 0) // a loss is an error
	return nil
}
