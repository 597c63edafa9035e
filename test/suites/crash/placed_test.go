//go:build integration

package crash

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness"
)

// placing is the scenario of a single node that writes the blocks of large batches straight to their segments.
type placing struct {
	*life
	writer *largeWriter
}

// endOfPhase begins the name of the cuts between two phases.
const endOfPhase = "the end of: "

func placedStory(t *testing.T, tune func(*disk)) *walk {
	t.Helper()
	c := newClusterOf(t, 1, tune)
	tunePlaces(c)
	c.config(0).Raft.ElectionTimeout, c.config(0).Raft.HeartbeatInterval = 200*time.Millisecond, 20*time.Millisecond
	c.startAll()
	c.createTopicWith(largeSegment)
	f := &placing{life: &life{c: c, now: promise{member: true}}}
	f.w = &walk{t: t, power: c.power, disks: func() []*disk { return c.disks }, promised: f.promised, check: readable}
	f.writer = newLargeWriter(c, func(n int) { f.w.take("acknowledgement", fmt.Sprintf("acknowledgement %d", n)) })
	f.l = f.writer.ledger
	f.w.begins(tune == nil)
	defer f.w.finish()
	for _, phase := range []struct {
		name string
		run  func()
	}{
		{"the first batches", func() { f.awaitPlaces(); f.place(2) }},
		{"a duplicate", f.duplicate},
		{"a roll before the first checkpoint", func() { f.awaitPlaces(); f.roll() }},
		{"a run", f.run},
		{"a checkpoint", func() { f.checkpoint(); f.place(2) }},
		{"dropped segments", f.drop},
		{"a roll after a checkpoint", f.roll},
		{"references to shared blocks", f.sharedBlocks},
		{"a power loss", func() { f.powerLoss(); f.writer.write(1); f.awaitPlaces(); f.place(2) }},
		{"a start without places", f.stopPlacing},
	} {
		select {
		case <-f.w.found:
			return f.w
		default:
		}
		f.w.resetCounts()
		phase.run()
		f.w.take(endOfPhase+phase.name, endOfPhase+phase.name)
	}
	f.w.finish()
	c.stopAll()
	return f.w
}

// awaitPlaces waits for the election timeout in which a replica gives no places, after an election or a duplicate.
func (f *placing) awaitPlaces() { time.Sleep(f.c.config(0).Raft.ElectionTimeout) }

// place writes n batches to each partition, and checks that blocks of them were placed.
func (f *placing) place(n int) {
	f.c.t.Helper()
	before := f.c.metric(0, harness.PlacedBytes)
	f.writer.write(n)
	if f.c.metric(0, harness.PlacedBytes) == before {
		f.c.t.Fatalf("no bytes of %d large batches were placed", n*partitions)
	}
}

// duplicate sends a batch again, and a new one behind it. Both get places while the raftlog's sync waits. Then apply
// refuses the first, so the second belongs where the blocks of the first are (rule O2).
func (f *placing) duplicate() {
	c, w := f.c, f.writer
	c.t.Helper()
	again := w.last[0]
	next := w.next(0)
	var wg sync.WaitGroup
	var errs [2]error
	defer wg.Wait()
	release := c.disks[0].hold()
	defer release()
	for i, send := range []func() error{
		func() error { return w.send(again) },
		func() error { return w.deliver(next) },
	} {
		before := c.metric(0, harness.PlacedBytes)
		wg.Go(func() { errs[i] = send() })
		c.eventually("the blocks are placed", func() error {
			if c.metric(0, harness.PlacedBytes) == before {
				return errors.New("they are not")
			}
			return nil
		})
	}
	release()
	wg.Wait()
	must(c.t, errors.Join(errs[:]...))
	if c.metric(0, "chronik_raftlog_misplaced_bytes_total") == 0 {
		c.t.Error("the raftlog has not written the entries behind a duplicate whole")
	}
}

// run sends three batches while the data loop syncs the blocks of the first. So the other two share a write, with the
// block between them (rule O15).
func (f *placing) run() {
	c, w := f.c, f.writer
	c.t.Helper()
	sent := make(chan struct{})
	wait := func(_ string, places []string) error {
		if isDataLoop(places) {
			<-sent
		}
		return nil
	}
	c.disks[0].fail.Store(&wait)
	defer c.disks[0].fail.Store(nil)
	w.pipeline(sync.OnceFunc(func() { close(sent) }), w.next(0), w.next(0), w.next(0))
}

// sharedBlocks sends runs until the raftlog has version 3, and refers to a part of a block.
func (f *placing) sharedBlocks() {
	f.c.t.Helper()
	for range 30 {
		f.run()
		if int64(f.c.metric(0, harness.PlacedBytes))%vfs.BlockBytes != 0 {
			return
		}
	}
	f.c.t.Fatal("the raftlog refers only to whole blocks")
}

func isDataLoop(places []string) bool {
	return slices.ContainsFunc(places, func(p string) bool { return strings.HasPrefix(p, "raft/raftlog/filewrite") })
}

// roll fills the segments, and places blocks in the next ones.
func (f *placing) roll() {
	f.c.t.Helper()
	for before := f.c.segments(0); f.c.segments(0) < before+partitions; {
		f.writer.write(1)
	}
	f.place(1)
}

func (f *placing) checkpoint() { must(f.c.t, f.c.post(0, "/v1/snapshots?topic="+topic, nil)) }

// drop deletes the full segments as retention does, while the log still refers to them. They go when it is trimmed.
func (f *placing) drop() {
	c := f.c
	c.t.Helper()
	adm, done := f.admin()
	defer done()
	f.deleteRecords(adm, func(end int64) int64 { return end - 1 })
	f.checkpoint()
	f.w.take(endOfPhase+"a deletion", endOfPhase+"a deletion")
	f.place(int(c.config(0).Snapshot.KeepEntries))
	f.checkpoint()
	c.eventually("the first segments are removed", func() error {
		if n := c.firstSegments(0); n > 0 {
			return fmt.Errorf("%d are left", n)
		}
		return nil
	})
}

// stopPlacing starts the node without places, so that it writes all new entries whole.
func (f *placing) stopPlacing() {
	c := f.c
	c.t.Helper()
	c.stop(0)
	c.config(0).Raftlog.WriteOnceBytes = 0
	c.startAll()
}

// TestLongEveryStepOfPlacedBatches cuts the power at every change of a node's disk while it places the blocks of large
// batches. Then it starts a node from the moments that concern them, and in the long form from one of each kind.
func TestLongEveryStepOfPlacedBatches(t *testing.T) {
	testkit.Long(t)
	w := walked(t, "placed")
	for _, point := range []string{"raftlog/blocks-written", "raftlog/blocks-synced"} {
		if w.points[point] == 0 {
			t.Errorf("the walk has not passed %s", point)
		}
	}
	for _, s := range w.kept {
		names := func(part string) bool { return strings.Contains(s.what, part) }
		if !long && !slices.ContainsFunc([]string{endOfPhase, "raftlog/blocks", ".seg", "acknowledgement"}, names) {
			continue
		}
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			again(t, s, tunePlaces)
		})
	}
}

// TestLongFailedSyncOfBlocks fails one sync of a segment in the data loop of a leader or of a follower. Only this
// replica halts. Each acknowledged record is on two disks at all times, and is there after a power loss.
func TestLongFailedSyncOfBlocks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for name, distance := range map[string]int{"leader": 0, "follower": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, nil)
			tunePlaces(c)
			c.startAll()
			c.createTopicWith(largeSegment)
			w := newLargeWriter(c, nil)
			w.write(1)
			node := (c.leaderOf(0) + distance) % len(c.disks)
			before := c.topicReplicas()
			failed := c.disks[node].failBlocks(before[node][0])
			write := func() {
				w.write(1)
				must(t, verdictOf(c.power.cut(c.disks, 0), w.ledger.sofar()))
			}
			// A replica gives no places for a while after each election, so the number of writes varies.
			writeUntil := func(what string, done func() bool) {
				for !done() {
					if len(w.ledger.sofar()) > 1000 {
						t.Fatalf("not after 1,000 records: %s", what)
					}
					write()
				}
			}
			writeUntil("a sync of blocks has failed", failed.Load)
			m := moment{what: "a sync has failed", acks: w.ledger.sofar(), left: c.power.cut(c.disks, 0)}
			for range 4 {
				write()
			}
			placed := c.metric(node, harness.PlacedBytes)
			writeUntil("more blocks are placed", func() bool { return c.metric(node, harness.PlacedBytes) > placed })
			c.onlyHalted(node, before)
			var ends [partitions]int64
			for p := range ends {
				ends[p] = w.last[p].offset + 1
			}
			c.digestsEqual(ends)
			c.stopAll()
			c.restartFrom(t, m)
		})
	}
}

// failBlocks fails the next sync of a segment of the replica in the data loop. The result is true afterwards.
func (d *disk) failBlocks(r api.Replica) *atomic.Bool {
	var failed atomic.Bool
	fail := func(name string, places []string) error {
		own := strings.Contains(name, fmt.Sprintf(".%d/", r.ReplicaID)) && strings.HasSuffix(name, ".seg")
		if isDataLoop(places) && own && failed.CompareAndSwap(false, true) {
			return syscall.EIO
		}
		return nil
	}
	d.fail.Store(&fail)
	return &failed
}

// topicReplicas returns the replicas of the topic, by node and partition.
func (c *cluster) topicReplicas() [][partitions]api.Replica {
	c.t.Helper()
	all := make([][partitions]api.Replica, len(c.disks))
	for i := range all {
		for p := range int32(partitions) {
			c.eventually("the replica is there", func() (err error) {
				all[i][p], err = c.replica(i, p)
				return err
			})
		}
	}
	return all
}

// onlyHalted checks that a node's replica of partition 0 has halted and is replaced, and that all others still run.
func (c *cluster) onlyHalted(node int, before [][partitions]api.Replica) {
	c.t.Helper()
	c.eventually("the halted replica is replaced", func() error {
		r, err := c.replica(node, 0)
		if err == nil && (r.ReplicaID == before[node][0].ReplicaID || r.State != "running") {
			return fmt.Errorf("replica %d is %s", r.ReplicaID, r.State)
		}
		return err
	})
	for i, replicas := range c.topicReplicas() {
		for p, r := range replicas {
			replaced := i == node && p == 0
			takesPart := r.State == "running" || r.State == "receiving-snapshot"
			if !replaced && (r.ReplicaID != before[i][p].ReplicaID || !takesPart) {
				c.t.Errorf("node %d had replica %d of %s, and has %d, which is %s", i+1, before[i][p].ReplicaID,
					r.RaftGroup, r.ReplicaID, r.State)
			}
		}
	}
	halts := 0
	for line := range strings.SplitSeq(c.env.Logs(), "\n") {
		if strings.Contains(line, "halted replica") && strings.Contains(line, "blocks of entries") {
			halts++
		}
	}
	if halts != 1 {
		c.t.Errorf("%d lines of the logs say that a replica has halted because of its blocks", halts)
	}
}
