//go:build integration

package crash

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// moment holds the contents of three disks after a cut, and the records acknowledged before.
type moment struct {
	what    string
	percent int
	left    []*vfs.MemFS
	acks    []acked
}

// album collects a few moments of each kind.
type album struct {
	c *cluster
	l *load

	mu      sync.Mutex
	most    int // of a kind
	taken   map[string]int
	moments []moment
}

// percents of the unsynced data that survive, used in turn.
var percents = []int{0, 50, 100}

// take cuts the power if more moments of this kind are needed.
func (a *album) take(what string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.taken[what] >= a.most {
		return
	}
	a.taken[what]++
	m := moment{what: what, percent: percents[len(a.moments)%len(percents)], acks: a.l.sofar()}
	m.left = a.c.power.cut(a.c.disks, m.percent)
	a.moments = append(a.moments, m)
}

// watch takes moments at the durable steps of node i.
func (a *album) watch(i int) {
	fn := func(s step) {
		if what := stepOf(s); what != "" {
			a.take(what)
		}
	}
	a.c.disks[i].watch.Store(&fn)
}

// stepOf returns the durable step that a change of a disk belongs to; "" if it belongs to none.
func stepOf(s step) string {
	name, begins, done := s.name, s.when == before, s.when == after
	dir, base := path.Base(path.Dir(name)), path.Base(name)
	switch {
	case strings.HasSuffix(dir, ".staging") && base != "checkpoint" && s.op == opSync && begins:
		return "a staged file is written"
	case strings.HasSuffix(dir, ".staging") && base == "checkpoint" && s.op == opRename && done:
		return "the staged checkpoint is named"
	case path.Base(path.Dir(path.Dir(name))) == "replicas" && base != "g1" && s.op == opRename && begins:
		return "staging is complete"
	case path.Base(path.Dir(path.Dir(name))) == "replicas" && base != "g1" && s.op == opRename && done:
		return "a generation is named"
	case path.Base(path.Dir(path.Dir(name))) == "replicas" && s.op == opRemove && begins:
		return "the old generation goes"
	case isCheckpoint(name) && s.op == opRename && begins:
		return "a checkpoint is written"
	case isCheckpoint(name) && s.op == opRename && done:
		return "a checkpoint is named"
	case isLog(name) && strings.HasSuffix(name, ".log") && s.op == opRename && done:
		return "a raftlog file is named"
	case isLog(name) && strings.HasSuffix(name, ".free") && begins:
		return "a raftlog file is freed"
	}
	return ""
}

// TestLongRestartFromPowerCuts cuts the power at acknowledgements, and in the middle of checkpoints
// and of snapshot installs, while a node is away, rejoins and comes back with an empty disk. Then it
// starts all three nodes from each of these moments.
func TestLongRestartFromPowerCuts(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := newCluster(t, func(d *disk) { d.lag = time.Millisecond })
	c.startAll()
	c.createTopic(true)
	a := &album{c: c, most: 1, taken: map[string]int{}}
	a.l = newLoad(c, func(n int) {
		if n%600 == 0 {
			a.take(fmt.Sprintf("acknowledgement %d", n))
		}
	})
	a.story()
	c.stopAll()
	for _, want := range []string{
		"a checkpoint is named", "a staged file is written", "a generation is named", "the old generation goes",
	} {
		if a.taken[want] == 0 {
			t.Errorf("no moment: %s (have %v)", want, a.taken)
		}
	}
	for _, m := range a.moments {
		began := time.Now()
		c.restartFrom(t, m)
		t.Logf("%s, %d %% of what was not synced is left, %d acknowledged: all there after %v", m.what, m.percent,
			len(m.acks), time.Since(began).Round(time.Millisecond))
	}
}

// story runs the cluster while moments are taken.
func (a *album) story() {
	c, l := a.c, a.l
	for i := range c.disks {
		a.watch(i)
	}
	defer func() {
		for _, d := range c.disks {
			d.watch.Store(nil)
		}
	}()
	l.run()
	defer l.stop()
	l.await(500, nil)
	c.outrun(2)
	l.await(1200, nil)
	c.start(2)
	c.eventually("node 3 has installed snapshots", func() error { return c.installed(2) })
	a.take("node 3 has rejoined")
	c.stop(2)
	c.disks[2] = newDisk(vfs.NewCrashableMem(), c.power)
	a.watch(2)
	l.await(len(l.sofar())+200, nil)
	c.start(2)
	c.eventually("node 3 has replaced its replicas", func() error { return c.installed(2) })
	a.take("node 3 is replaced")
}

// installed reports whether every replica of node i has installed a snapshot since its start.
func (c *cluster) installed(i int) error {
	for p := range int32(partitions) {
		r, err := c.replica(i, p)
		if err != nil {
			return err
		}
		if r.SnapshotsInstalled == 0 {
			return fmt.Errorf("%s is at index %d without a snapshot", r.RaftGroup, r.AppliedIndex)
		}
	}
	return nil
}

// outrun stops node i and waits until the others have trimmed their logs past the node's last entries.
func (c *cluster) outrun(i int) {
	c.t.Helper()
	c.stop(i)
	for p := range int32(partitions) {
		behind := uint64(0) // the node has at most this
		for k := range c.disks {
			if k == i {
				continue
			}
			r, err := c.replica(k, p)
			if err != nil {
				c.t.Fatal(err)
			}
			behind = max(behind, r.LastIndex)
		}
		c.eventually("the others trim their logs", func() error {
			for k := range c.disks {
				if k == i {
					continue
				}
				if r, err := c.replica(k, p); err != nil || r.FirstIndex <= behind+1 {
					return errors.Join(fmt.Errorf("partition %d: node %d keeps its log from %d, node %d may have %d", p,
						k+1, r.FirstIndex, i+1, behind), err)
				}
			}
			return nil
		})
	}
}

// restartFrom starts the cluster from a moment, and checks that every acknowledged
// record is there, at its offset, in order, the same on all nodes, and that
// all partitions accept records. Then it stops it.
func (c *cluster) restartFrom(t *testing.T, m moment) {
	t.Helper()
	seen := len(c.env.Logs())
	c.replace(m.left)
	c.startAll()
	got, ends := c.readBack()
	at := map[recordPosition]string{}
	for p, vs := range got {
		for o, v := range vs {
			at[recordPosition{int32(p), int64(o)}] = v
		}
		if err := checkOrder(int32(p), vs); err != nil {
			t.Errorf("%s, %d %%: %v", m.what, m.percent, err)
		}
	}
	if lost := missing(m.acks, at); len(lost) > 0 {
		t.Errorf("%s, %d %%: %d of %d acknowledged records are lost, the first at offset %d of partition %d: %.40s",
			m.what, m.percent, len(lost), len(m.acks), lost[0].offset, lost[0].partition, lost[0].value)
	}
	c.digestsEqual(ends)
	c.stopAll()
	for line := range strings.SplitSeq(c.env.Logs()[seen:], "\n") {
		if isAlarming(line) {
			t.Errorf("%s, %d %%: log: %s", m.what, m.percent, line)
		}
	}
}

// isAlarming reports whether a log line must not appear after a power cut. The nodes start one after the other, so
// on a busy machine the first one rightly says that its peers are missing. The checks of the records need them back.
func isAlarming(line string) bool {
	isError := strings.Contains(line, "level=ERROR") && !strings.Contains(line, "Raft groups are unavailable")
	return isError || strings.Contains(line, "quarantined")
}

// readBack is readFrom for records that begin at offset 0.
func (c *cluster) readBack() (got [partitions][]string, ends [partitions]int64) {
	c.t.Helper()
	got, _ = c.readFrom([partitions]int64{})
	for p := range got {
		ends[p] = int64(len(got[p]))
	}
	return got, ends
}

// readFrom appends a last record to each partition and reads up to it, from the partition's
// first record, or from an offset if the partition begins before it.
func (c *cluster) readFrom(from0 [partitions]int64) (got [partitions][]string, begins [partitions]int64) {
	c.t.Helper()
	var ends [partitions]int64
	ctx, cancel := context.WithTimeout(context.Background(), settle)
	defer cancel()
	adm := c.client()
	defer adm.Close()
	starts := c.listed(kadm.NewClient(adm).ListStartOffsets)
	from := map[int32]kgo.Offset{}
	for p := range int32(partitions) {
		o, _ := starts.Lookup(topic, p)
		begins[p] = max(o.Offset, from0[p])
		from[p] = kgo.NewOffset().At(begins[p])
	}
	cl := c.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}),
		kgo.FetchMaxWait(50*time.Millisecond),
		kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	defer cl.Close()
	for p := range int32(partitions) {
		if err := cl.ProduceSync(ctx, &kgo.Record{Partition: p, Value: []byte("last/0/0/")}).FirstErr(); err != nil {
			c.t.Fatalf("partition %d accepts nothing: %v", p, err)
		}
	}
	end := c.listed(kadm.NewClient(cl).ListEndOffsets)
	for p := range ends {
		o, _ := end.Lookup(topic, int32(p))
		ends[p] = o.Offset
	}
	complete := func(p int) bool { return begins[p]+int64(len(got[p])) >= ends[p] }
	for !complete(0) || !complete(1) || !complete(2) {
		fs := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			c.t.Fatalf("read %v of %v records", []int{len(got[0]), len(got[1]), len(got[2])}, ends)
		}
		for _, r := range fs.Records() {
			if want := begins[r.Partition] + int64(len(got[r.Partition])); r.Offset != want {
				c.t.Fatalf("partition %d: offset %d follows %d", r.Partition, r.Offset, want-1)
			}
			got[r.Partition] = append(got[r.Partition], string(r.Value))
		}
	}
	for p := range got {
		if !slices.Contains(got[p], "last/0/0/") {
			c.t.Errorf("partition %d ends at %d without the last record", p, ends[p])
		}
	}
	return got, begins
}

// TestLongRetentionDuringATransfer deletes nearly all records, and lets new checkpoints be taken, while a
// node receives snapshots that name the deleted segments. The node still gets all of them,
// and then deletes them as the others did.
func TestLongRetentionDuringATransfer(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := newCluster(t, nil)
	c.Configure(func(cfg *config.Config) {
		cfg.Snapshot.MaxBytesPerSecond = 128 << 10 // about half a second each
	})
	c.startAll()
	c.createTopic(true)
	l := newLoad(c, nil)
	l.run()
	l.await(300, nil)
	c.outrun(2)
	l.await(len(l.sofar())+600, nil)
	l.stop()
	must(t, c.post(0, "/v1/snapshots?topic="+topic, nil))
	must(t, c.post(1, "/v1/snapshots?topic="+topic, nil))
	before := c.segments(0) + c.segments(1)
	c.start(2)
	c.eventually("node 3 receives a snapshot", func() error {
		for p := range int32(partitions) {
			if r, err := c.replica(2, p); err == nil && r.Transfer != nil && r.Transfer.BytesDone > 0 {
				return nil
			}
		}
		return errors.New("none is under way")
	})
	cl := c.client()
	defer cl.Close()
	adm := kadm.NewClient(cl)
	ends := c.listed(adm.ListEndOffsets)
	var to kadm.Offsets
	var left [partitions]int64
	for p := range left {
		o, _ := ends.Lookup(topic, int32(p))
		left[p] = o.Offset - 1
		to.AddOffset(topic, int32(p), left[p], -1)
	}
	c.delete(adm, to)
	must(t, c.post(0, "/v1/snapshots?topic="+topic, nil))
	must(t, c.post(1, "/v1/snapshots?topic="+topic, nil))
	c.eventually("segments go", func() error {
		if n := c.segments(0) + c.segments(1); n >= before {
			return errors.New("none has gone")
		}
		return nil
	})
	c.eventually("node 3 has installed snapshots", func() error { return c.installed(2) })
	// Pinned files were served to the end: no transfer started again because its files had been deleted.
	logs := c.env.Logs()
	for _, bad := range []string{"does not answer, so others", "Failed to install snapshot", "shows no life"} {
		if n := strings.Count(logs, bad); n > 0 {
			t.Errorf("%d lines say %q", n, bad)
		}
	}
	got, begins := c.readFrom([partitions]int64{})
	if begins != left {
		t.Errorf("the partitions begin at %d, deleted was up to %d", begins, left)
	}
	var end [partitions]int64
	for p := range got {
		end[p] = begins[p] + int64(len(got[p]))
	}
	c.digestsEqual(end)
}
