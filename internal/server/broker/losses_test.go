//go:build integration

package broker

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/test/lib/harness/inproc"
)

// logEnd returns a function that takes from a stopped node all that its Raft log gets from now on.
func (c *trio) logEnd(node int) (lose func()) {
	time.Sleep(time.Second)
	old := map[string][]byte{}
	for _, name := range filesBelow(c.Disk(node), path.Join(inproc.DataDir, "raftlog")) {
		if strings.HasSuffix(name, ".log") {
			old[name] = testkit.Must(vfs.ReadFile(c.Disk(node), name, 1<<30))
		}
	}
	return func() {
		for name, b := range old {
			testkit.NoErr(c.t, vfs.WriteFileSync(c.Disk(node), name, b))
		}
	}
}

func (c *trio) lossesOn(node int) (all []api.Problem) {
	problems := c.broker(node).Source().Health(c.t.Context()).Problems
	return slices.DeleteFunc(problems, func(p api.Problem) bool { return p.Kind != api.LostWrites })
}

func (c *trio) awaitNote(node int, cause losses.Cause, group string) {
	c.t.Helper()
	eventually(c.t, fmt.Sprint("a note on node ", node), func() error {
		all := c.parts(node).store.losses.All()
		isWanted := func(n losses.Note) bool { return n.Cause == cause && slices.Contains(n.Groups, group) }
		if !slices.ContainsFunc(all, isWanted) {
			return fmt.Errorf("%+v", all)
		}
		return nil
	})
}

func (c *trio) wantNoNote() {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	for _, node := range c.Running() {
		if all := c.parts(node).store.losses.All(); len(all) > 0 {
			c.t.Errorf("node %d: %+v", node, all)
		}
	}
}

func (c *trio) acceptLoss(query string) (result adminapi.AcceptedLoss) {
	c.t.Helper()
	testkit.NoErr(c.t, c.Post(c.Running()[0], "/v1/cluster/accept-loss"+query, &result))
	return result
}

// wipeSignals returns the signals that allow the wipe of node 3, and the number of nodes that are not ready.
func (c *trio) wipeSignals() (got signals, unready int) {
	for _, node := range c.Running() {
		if c.Get(node, "/readyz?replicas=caught-up", nil) != nil {
			unready++
		}
	}
	var check api.StopCheck
	err := c.Get(1, "/v1/cluster/may-stop?node=3&destroy=true", &check)
	req := &kmsg.MetadataRequest{Version: 7, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
	p := testkit.Must(c.Request(1, req)).(*kmsg.MetadataResponse).Topics[0].Partitions[0]
	return signals{
		ready: unready == 0, healthy: c.broker(1).Source().Health(c.t.Context()).Healthy,
		fullISR: len(p.ISR) == len(p.Replicas), mayDestroy: err == nil && check.Safe,
	}, unready
}

func (c *trio) awaitWipeSignals() {
	c.t.Helper()
	c.env.Eventually(2*time.Minute, "all signals agree", func() error {
		if got, _ := c.wipeSignals(); got != (signals{true, true, true, true}) {
			return fmt.Errorf("%+v: %+v", got, c.broker(1).Source().Health(c.t.Context()).Problems)
		}
		return nil
	})
}

func withRecords(t *testing.T, nodes int, test func(*testing.T, *trio)) {
	inVirtualTime(t, nodes, func(t *testing.T, c *trio) {
		for node := 1; node <= nodes; node++ {
			c.Start(node)
		}
		c.AwaitReady()
		c.produce(0, 5)
		time.Sleep(2 * time.Second)
		test(t, c)
	})
}

func TestUnsureNodeSaysWhatItWaitsFor(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		c.Stop(1)
		lose := c.logEnd(2)
		c.produce(5, 5)
		time.Sleep(time.Second)
		c.Crash(2, 3)
		lose()

		c.Start(1, 2)
		time.Sleep(15 * time.Second)
		const groups = `\d+ partitions? and \d+ internal ones?|(: (t-0|__meta)).*`
		c.explains(finding.NoMajority.Name, time.Minute, testkit.MaskPattern(groups, "<groups>"))
		testkit.GoldenStep(t, "start", c.parts(2).starting())
		if err := c.parts(2).observe.Ready(); err == nil || !strings.Contains(err.Error(), api.UnsureHint) {
			t.Errorf("the readiness says %v", err)
		}
		if len(c.broker(2).Source().Replicas().UnsureReplicas) == 0 {
			t.Error("no replica is unsure")
		}

		c.Start(3)
		c.records(2, 10)
		c.awaitWipeSignals()
		c.wantNoNote()
	})
}

func TestUnsureMajorityIsNotedUntilItIsAccepted(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		loseEnds := []func(){c.logEnd(2), c.logEnd(3)}
		c.produce(5, 5)
		time.Sleep(time.Second)
		c.Crash(1, 2, 3)
		for _, lose := range loseEnds {
			lose()
		}

		for range 2 { // the second time after a power cut
			c.Start(1, 2, 3)
			c.serving(1, 2, 3)
			for node := 1; node <= 3; node++ {
				c.awaitNote(node, losses.UnsureMajority, "t-0")
			}
			time.Sleep(30 * time.Second)
			if got, unready := c.wipeSignals(); got != (signals{}) || unready != 1 {
				t.Errorf("%+v, and %d nodes are not ready", got, unready)
			}
			var check api.StopCheck
			if err := c.Get(1, "/v1/cluster/may-stop?node=3", &check); err != nil || !check.Safe {
				t.Errorf("a restart is refused: %+v, %v", check, err)
			}
			c.Crash(1, 2, 3)
		}

		c.Start(1, 2)
		c.serving(1, 2)
		if c.acceptLoss("?dry_run=true"); len(c.lossesOn(1)) != 1 {
			t.Errorf("after a dry run: %+v", c.lossesOn(1))
		}
		if got := c.acceptLoss("").Nodes; len(got[0].Losses) != 1 || got[1].Error != "" || got[2].Error == "" {
			t.Errorf("%+v", got)
		}
		c.Start(3)
		c.problemOfKind(api.LostWrites, time.Minute)
		c.serving(3)
		c.acceptLoss("")
		c.awaitWipeSignals()
	})
}

func TestOnlyNodeStaysReadyAfterALoss(t *testing.T) {
	withRecords(t, 1, func(t *testing.T, c *trio) {
		lose := c.logEnd(1)
		c.produce(5, 5)
		time.Sleep(time.Second)
		c.Crash(1)
		lose()

		c.Start(1)
		c.AwaitReady()
		c.awaitNote(1, losses.UnsureMajority, "t-0")
		testkit.NoErr(t, c.Get(1, "/readyz?replicas=caught-up", nil))
		c.acceptLoss("")
		c.becomesHealthy()
	})
}

// fork lets nodes 1 and 2 go on without the writes that nodes 2 and 3 have acknowledged. Node 3 stays down.
func (c *trio) fork(beforeStop func()) {
	c.Stop(1, 2)
	older := c.copyOfDisk(2)
	c.Start(2)
	c.serving(2)
	c.produce(5, 5)
	time.Sleep(time.Second)
	beforeStop()
	c.Stop(2, 3)

	c.Node(2).Disk = older
	c.Start(1, 2)
	c.serving(1, 2)
	c.produce(5, 2)
}

func TestForkIsNotedAtTheFirstHello(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		c.fork(func() {})
		c.wantNoNote()
		c.Stop(2)
		c.Start(3)
		c.awaitNote(1, losses.Fork, "t-0")
		c.awaitNote(3, losses.Fork, "t-0")
		if len(c.lossesOn(1)) == 0 {
			t.Error("health has no error")
		}

		time.Sleep(10 * time.Second)
		c.acceptLoss("")
		c.Stop(1, 3)
		c.Start(1, 3)
		c.wantNoNote()
	})
}

// Node 2 gets a new identity, and the replicas of node 3 are quarantined. That leaves one vote of three.
func TestForkThatStopsAGroupSaysSo(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		c.fork(func() {})
		c.Start(3)
		c.awaitNote(1, losses.Diverged, "t-0")
		time.Sleep(10 * time.Second)
		if got := c.problemOfKind("damaged_majority", time.Second).Advice; !strings.Contains(got, "accept-loss") {
			t.Errorf("the advice is %q", got)
		}

		c.acceptLoss("")
		time.Sleep(time.Minute)
		c.problemOfKind(finding.CorruptMajority.Name, time.Second)
		for _, p := range c.broker(1).Source().Health(t.Context()).Problems {
			if strings.Contains(p.Advice, "by itself") || strings.Contains(p.Advice, "about a second") {
				t.Errorf("%s: %s", p.Text, p.Advice)
			}
		}
	})
}

func TestAllUnsureNodesAreNamed(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		loseEnds := []func(){c.logEnd(1), c.logEnd(2)}
		c.produce(5, 5)
		time.Sleep(time.Second)
		c.Crash(1, 2, 3)
		for _, lose := range loseEnds {
			lose()
		}

		c.Start(1, 2)
		time.Sleep(15 * time.Second)
		if got := c.problemOfKind("no_majority", time.Second).Text; !strings.Contains(got, "nodes 1, 2 have lost") {
			t.Error(got)
		}
	})
}

func TestStopSavesARemovedRaftLog(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		for node := 1; node <= 3; node++ {
			testkit.NoErr(t, c.Disk(node).RemoveAll(path.Join(inproc.DataDir, "raftlog")))
		}
		c.produce(5, 5)
		c.Stop(1, 2, 3)

		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.records(2, 10)
		c.wantNoNote()
	})
}

func TestRefusedCopyIsNoFork(t *testing.T) {
	withRecords(t, 3, func(_ *testing.T, c *trio) {
		c.Stop(3)
		older := c.copyOfDisk(3)
		c.Start(3)
		c.serving(3)
		c.Stop(1, 2, 3)

		c.Node(3).Disk = older
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.awaitWipeSignals()
		c.Stop(1, 2)
		c.Start(1, 2)
		c.wantNoNote()
	})
}

// Node 3 has forgotten its sightings, so node 2 keeps its vote.
func TestDivergedReplicaStaysUntilTheLossIsAccepted(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		g := c.group()
		diverged := c.parts(3).host.Replica(g).ID()
		c.fork(func() { c.parts(3).memory.Tracker.Forget(func(ident.DirectoryID) bool { return false }) })

		for range 2 { // the second time after a power cut
			c.Start(3)
			c.awaitNote(1, losses.Diverged, "t-0")
			time.Sleep(time.Minute)
			r := c.parts(3).host.ByID(diverged)
			if r == nil || r.Status().State != raftgroup.StateQuarantined {
				t.Fatalf("the replica is gone, or runs: %v", r != nil)
			}
			if p := c.parts(1).meta.Image().Partition(g); len(p.Replicas) != 3 || p.Replica(diverged).Lost {
				t.Fatalf("it is being replaced: %+v", p.Replicas)
			}
			if got := c.problemOfKind(finding.Corrupt.Name, time.Second).Advice; !strings.Contains(got, "accept-loss") {
				t.Errorf("the advice is %q", got)
			}
			c.Crash(3)
		}
		if len(c.lossesOn(1)) == 0 {
			t.Error("the error has gone with its node")
		}

		c.Start(3)
		time.Sleep(5 * time.Second)
		c.acceptLoss("")
		c.awaitWipeSignals()
		c.records(3, 7)
	})
}

func TestDivergedReplicaOutlivesItsTopic(t *testing.T) {
	withRecords(t, 3, func(t *testing.T, c *trio) {
		diverged := c.parts(3).host.Replica(c.group()).ID()
		c.parts(3).store.losses.Add(losses.Diverged, "t-0", func() {})
		deletion := &metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: "t"}}}
		testkit.Must(c.parts(1).controller.Submit(t.Context(), deletion))
		time.Sleep(time.Minute)
		if c.parts(3).meta.Image().Topic("t") != nil || c.parts(3).store.raftlog.Replica(diverged) == nil {
			t.Fatal("the topic is still there, or its replica is gone")
		}

		c.acceptLoss("")
		time.Sleep(time.Minute)
		if c.parts(3).store.raftlog.Replica(diverged) != nil {
			t.Error("the replica stays")
		}
	})
}

func TestNodesConfirmADifference(t *testing.T) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		differs := func(offset int) bool {
			var got adminapi.Comparison
			testkit.NoErr(s.t, s.Post(1, fmt.Sprint("/v1/digest/compare?topic=t&node=2&offset=", offset), &got))
			return got.Differs
		}
		s.Stop(2)
		s.forgeValue(2, s.values[3])
		s.Start(2)
		s.serving(2)

		if differs(2) || differs(100) || len(s.lossesOn(1)) > 0 {
			s.t.Error("equal batches differ")
		}
		s.awaitWipeSignals()
		if !differs(3) || len(s.lossesOn(1)) != 1 {
			s.t.Errorf("%+v", s.lossesOn(1))
		}
		if got, unready := s.wipeSignals(); got != (signals{}) || unready != 1 {
			s.t.Errorf("%+v, and %d nodes are not ready", got, unready)
		}
	})
}

// forgeValue changes a value in the segments of a stopped node, and keeps the checksum of its batch. It adds the
// polynomial of CRC-32C.
func (s *sectorSite) forgeValue(node int, value []byte) {
	for _, name := range filesBelow(s.Disk(node), path.Join(inproc.DataDir, "replicas")) {
		b := testkit.Must(vfs.ReadFile(s.Disk(node), name, 1<<30))
		if at := strings.Index(string(b), string(value)); at >= 0 {
			for i, bits := range []byte{0xf1, 0x76, 0xec, 0x05, 0x01} {
				b[at+i] ^= bits
			}
			testkit.NoErr(s.t, vfs.WriteFileSync(s.Disk(node), name, b))
		}
	}
}

// The segments have all records of the hole, so no acknowledged write can be gone.
func TestHoleAtTheEndOfAnOldLogFileIsNoLoss(t *testing.T) {
	withSectorSite(t, 3, stripeValue, func(s *sectorSite) {
		all, last := s.Running(), s.values[len(s.values)-1]
		for _, node := range all {
			s.takeCheckpoint(node, s.parts(node).meta.Image().TopicPartition("t", 0).RaftGroup)
		}
		s.Crash(all...)
		s.Start(all...) // each node begins another file
		s.AwaitReady()
		s.add(2, smallValue)

		s.Crash(all...)
		for _, node := range all[:2] {
			s.zero(node, ".log", last, 64*vfs.BlockBytes)
		}
		s.Start(all...)
		s.wantHealed(0)
		s.wantNoNote()
	})
}
