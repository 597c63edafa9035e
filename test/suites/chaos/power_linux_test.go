//go:build long

package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/check"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/power"
)

// cutsEach is the most cuts of one cluster, because its drives are in memory and the loads delete nothing.
const cutsEach = 20

// TestPowerCuts cuts the power of all nodes CHRONIK_TEST_CUTS times: 'make chaos WHAT=power CUTS=100'. No node may need
// an operator, and none may lose what it has synced, even if its peers could repair that. CHRONIK_TEST_PROGRAM names
// another build.
func TestPowerCuts(t *testing.T) {
	text := os.Getenv("CHRONIK_TEST_CUTS")
	if text == "" {
		t.Skip("CHRONIK_TEST_CUTS is not set: run 'make chaos WHAT=power'")
	}
	cuts, err := strconv.Atoi(text)
	if err != nil || cuts < 1 {
		t.Fatalf("CHRONIK_TEST_CUTS=%q", text)
	}
	exe := os.Getenv("CHRONIK_TEST_PROGRAM")
	if exe == "" {
		exe = harness.Binary(t)
	}
	if power.Isolated() {
		startOutages(t, exe).run(cuts)
		return
	}

	_, s := seedValue(t)
	for done := 0; done < cuts; done, s = done+cutsEach, s+1 {
		n := min(cutsEach, cuts-done)
		cmd := powerCuts(t, exe, s, n)
		cmd.Stdout = t.Output()
		cmd.Stderr = cmd.Stdout
		if err := cmd.Run(); err != nil {
			t.Fatalf("%v after %d good cuts; repeat with: CHRONIK_SEED=%d make chaos WHAT=power CUTS=%d", err, done, s, n)
		}
	}
}

// powerCuts returns the command that runs one cluster.
func powerCuts(t *testing.T, exe string, seed uint64, cuts int) *exec.Cmd {
	t.Helper()
	return power.Command(t, "TestPowerCuts", "CHRONIK_TEST_PROGRAM="+exe, fmt.Sprint("CHRONIK_SEED=", seed),
		fmt.Sprint("CHRONIK_TEST_CUTS=", cuts))
}

// outages is the run of one cluster whose nodes share a rack.
type outages struct {
	backfilling
	rack *power.Rack
	// drives has for each node the drive of its data, and perhaps one for its raftlog.
	drives map[int][]int
	// placers are the nodes that write large batches once.
	placers []int
	heavy   *load
	copying *copying
}

// startOutages starts a cluster that has both file systems, and nodes with one drive and with two.
func startOutages(t *testing.T, exe string) *outages {
	o := &outages{drives: map[int][]int{}, placers: []int{1, 2, 3}}
	o.backfilling = backfilling{storm: &storm{env: &env{t: t, rng: seed(t)}}, wiped: map[int]bool{}}

	var kinds []power.FileSystem
	for i, layout := range o.rng.Perm(4)[:3] {
		for range 1 + layout/2 {
			o.drives[i+1] = append(o.drives[i+1], len(kinds))
			kinds = append(kinds, []power.FileSystem{power.Ext4, power.XFS}[layout%2])
		}
	}
	o.rack = power.NewRack(t, o.rng.Uint64(), kinds...)

	// Only the raftlog of a node that writes all batches twice gets enough bytes for several steps.
	o.placers = o.placers[o.rng.IntN(2):]
	o.c = harness.Start(t, harness.Options{
		Exe: exe, Threshold: 100, Set: append([]string{"log.cleaner.backoff.ms=500", backfillAll}, smallRaftlog...),
		DirFor: func(id int) string { return filepath.Join(o.rack.Dir(o.drives[id][0]), "node") },
		SetFor: func(id int) (set []string) {
			if len(o.drives[id]) > 1 {
				set = append(set, "raftlog.dir="+o.rack.Dir(o.drives[id][1]))
			}
			if !slices.Contains(o.placers, id) {
				set = append(set, "raftlog.write_once_bytes=0")
			}
			t.Logf("node %d has %s %v", id, kinds[o.drives[id][0]].Name, set)
			return set
		},
	})
	return o
}

func (o *outages) run(cuts int) {
	o.l = startLoad(o.t, o.c, loadOptions{
		partitions: 3, size: 1000, rate: 15 * time.Millisecond, largeEvery: 50, settings: []string{"segment.bytes=1000000"},
	})
	o.heavy = startLoad(o.t, o.c, loadOptions{
		topic: "heavy", partitions: 1, size: 900_000, window: 3, rate: 400 * time.Millisecond, plain: true,
		settings: []string{"segment.bytes=8000000"},
	})
	o.startHistory() // it is also the quiet producer, for whose sake the nodes write in steps
	loads := []*load{o.l, o.heavy, o.history}
	for _, l := range loads {
		defer l.cancel()
	}
	compacted := startChanges(o.env, 5000) // so that most starts see a compaction

	ctx, cancel := context.WithCancel(context.Background())
	var members sync.WaitGroup
	defer members.Wait()
	defer cancel()
	o.copying = newCopying(o.env, copiers[0])
	// With one static member, no session timeout delays the next cut.
	o.copying.members, o.copying.opts = 1, []kgo.Opt{kgo.InstanceID("only")}
	o.copying.start(ctx, &members)
	output := o.copying.follow(o.copying)

	o.throttleHistory(true)
	o.recovered("the first start")
	o.cutRepeatedly(cuts)
	for _, l := range loads {
		l.stop()
	}
	compacted.finish()
	o.throttleHistory(false)
	o.c.Eventually(40*time.Second, "the backfill ends", func() error { return whole(o.c) })

	newCensus(loads...).take(o.env, "the last cut", 3)
	for _, l := range loads {
		l.finish()
	}
	adm := kadm.NewClient(o.c.Client())
	o.c.Eventually(time.Minute, "the output is complete", func() error { return output.complete(adm) })
	cancel()
	members.Wait()
	output.judge(adm)
	o.verdicts(true, "the power stays on")
	o.judgeNodes("the last cut")
}

// cutRepeatedly gives one node empty drives. About one cut of four hits nodes that are still starting.
func (o *outages) cutRepeatedly(cuts int) {
	inStarts, inBackfills := 0, 0
	for i := 1; i <= cuts; i++ {
		what := fmt.Sprint("cut ", i)
		var replace []int
		if i == 2 { // later, the old drives could take a loss with them that only the final checks find
			id := o.anyNode()
			o.wiped[id], replace = true, o.drives[id]
			what += fmt.Sprint(" and new drives for node ", id)
		}
		o.cut(replace)

		if i < cuts && o.rng.IntN(4) == 0 {
			o.between(0, 500*time.Millisecond)
			inStarts++
		} else {
			o.t.Logf("%s %s: all loads go on after %v", time.Now().UTC().Format("15:04:05.000"), what, o.recovered(what))
			o.between(0, time.Second)
			if i < cuts && o.isIncomplete() {
				inBackfills++
			}
		}
		o.judgeNodes(what)
	}

	logs := o.c.Logs()
	o.t.Logf("%d cuts, %d during a start and %d during a backfill; cached writes: %+v; torn ends of raftlogs: %d; "+
		"compactions: %d", cuts, inStarts, inBackfills, o.rack.Losses, strings.Count(logs, "raftlog ends torn"),
		strings.Count(logs, "msg=compacted"))
}

// cut cuts the power, replaces some drives, and starts all nodes.
func (o *outages) cut(replace []int) {
	o.rack.Cut(o.c.Node(1).PID, o.c.Node(2).PID, o.c.Node(3).PID)
	for id := 1; id <= 3; id++ {
		o.gone(id)
	}

	o.rack.PowerOn(replace...)
	for _, i := range o.rng.Perm(3) {
		o.c.Restart(i + 1)
	}
}

// recovered waits until all replicas vote and all kinds of writes go on, so that the next cut hits each of them.
// It returns the time, and what took longest.
func (o *outages) recovered(after string) string {
	began, before := time.Now(), o.transactions()
	var last error
	took := o.c.Eventually(40*time.Second, "the cluster recovers from "+after, func() error {
		o.judgeNodes(after)
		err := errors.Join(o.l.acceptedSince(began), o.heavy.acceptedSince(began), o.history.acceptedSince(began))
		switch {
		case err != nil:
		case o.transactions() == before:
			err = errors.New("no transaction has ended")
		default:
			err = errors.Join(voting(o.c), o.c.HavePlaced(o.placers...))
		}
		last = cmp.Or(err, last)
		return err
	})
	return fmt.Sprintf("%v (%q)", took, last)
}

// transactions counts those that have ended.
func (o *outages) transactions() int {
	o.copying.mu.Lock()
	defer o.copying.mu.Unlock()
	return len(o.copying.committed)
}

// judgeNodes reports nodes that have ended, lost their identity or logged an error. It ends a test that has failed.
func (o *outages) judgeNodes(after string) {
	found := trouble(o.c, noMajority)
	for _, n := range o.c.Nodes() {
		if !n.Alive() {
			found = append(found, fmt.Sprintf("node %d has ended, and needs an operator", n.ID))
		}
		if strings.Contains(o.c.NodeLog(n.ID), "data directory is a restored copy") { // only a warning
			found = append(found, fmt.Sprintf("node %d has less than it has told its peers", n.ID))
		}
	}
	for _, what := range found {
		o.l.violate(check.Violation{Kind: check.Trouble, Place: "after " + after, What: what})
	}
	if o.t.Failed() {
		o.t.FailNow()
	}
}
