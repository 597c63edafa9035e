//go:build integration

package crash

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/stores"
	"chronik/internal/storage/segment"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

const (
	cloneTopic = "clone"
	// ownValue is the value of the records that a client writes to the clone.
	ownValue = "own/0/0/"
)

func tuneTiers(c *cluster) {
	c.Configure(func(cfg *config.Config) {
		cfg.ObjectStore.URL = bucketURL
		inproc.SetClusterValue(cfg, "object_store.upload_interval", time.Hour)
		inproc.SetClusterValue(cfg, "cluster.balance_leaders", false)
	})
}

// offload lets the leaders offload all sealed segments of the topic from now on.
func (c *cluster) offload() {
	c.t.Helper()
	cl := c.client()
	defer cl.Close()
	c.eventually("the topic is tiered", func() error {
		altered, err := kadm.NewClient(cl).AlterTopicConfigs(context.Background(), []kadm.AlterConfig{
			{Name: "remote.storage.enable", Value: new("true")}, {Name: "local.retention.bytes", Value: new("0")},
		}, topic)
		if err != nil {
			return err
		}
		return altered[0].Err
	})
}

// awaitFreed takes checkpoints until node i has no file of a partition's first segment.
func (c *cluster) awaitFreed(i int) {
	c.t.Helper()
	c.eventually("the files of remote segments are removed", func() error {
		err := c.post(i, "/v1/snapshots?topic="+topic, nil)
		if n := c.firstSegments(i); n > 0 {
			return errors.Join(fmt.Errorf("%d are left", n), err)
		}
		return nil
	})
}

// tiersStory is the scenario of a single node that offloads segments to a directory on its disk, and clones the topic.
func tiersStory(t *testing.T, tune func(*disk)) *walk {
	t.Helper()
	c := newClusterOf(t, 1, tune)
	tuneTiers(c)
	c.startAll()
	c.createTopicWith(smallBytes / 2)
	f := &life{c: c, now: promise{member: true}}
	f.w = &walk{t: t, power: c.power, disks: func() []*disk { return c.disks }, promised: f.promised, check: tiersHold}
	f.w.begins(tune == nil)
	defer f.w.finish()
	for _, phase := range []struct {
		name string
		run  func()
	}{
		{"offloads", func() { c.offload(); f.load(100, func() {}); c.awaitFreed(0) }},
		{"a clone", func() { f.load(30, func() {}); f.clone() }},
		{"the removal of the past", func() {
			c.eventually("the clone needs the past no more", func() error {
				return c.post(0, "/v1/snapshots/forget?topic="+topic, nil)
			})
		}},
	} {
		f.w.resetCounts()
		phase.run()
		f.w.take(endOfPhase+phase.name, endOfPhase+phase.name)
	}
	f.w.finish()
	c.stopAll()
	return f.w
}

// tiersHold checks that each record is in a file or in a remote segment that the disk names (rule S20).
func tiersHold(s shot) error {
	store, err := stores.Open(bucketURL, stores.Options{FS: s.left[0]})
	if err != nil {
		return err
	}
	return readableWith(store, s)
}

// clone clones the topic, writes a record to each partition of the clone, and waits until all segments are copied.
func (f *life) clone() {
	c := f.c
	c.t.Helper()
	must(c.t, c.post(0, "/v1/topics/"+topic+"/clone?as="+cloneTopic, nil))
	cloned := f.l.sofar()
	f.promise(func(p *promise) { p.cloned = cloned })
	own := c.writeClone()
	f.promise(func(p *promise) { p.cloned = slices.Concat(cloned, own) })
	c.awaitCopied()
}

// writeClone writes a record to each partition of the clone.
func (c *cluster) writeClone() (acks []acked) {
	c.t.Helper()
	cl := c.client(kgo.DefaultProduceTopic(cloneTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), settle)
	defer cancel()
	for p := range int32(partitions) {
		r, err := cl.ProduceSync(ctx, &kgo.Record{Partition: p, Value: []byte(ownValue)}).First()
		must(c.t, err)
		acks = append(acks, acked{recordPosition{p, r.Offset}, ownValue})
	}
	return acks
}

func (c *cluster) awaitCopied() {
	c.t.Helper()
	c.eventually("the clone is copied", func() error {
		var storage api.TopicStorage
		err := c.get(0, "/v1/topics/"+cloneTopic+"/storage", &storage)
		if storage.Origin != nil {
			return errors.New("it still has an origin")
		}
		return err
	})
}

// cloneHolds starts a node on the disk of a cut. Its clone takes records, and has all that it must have (rule K3).
func cloneHolds(t *testing.T, s shot) {
	t.Helper()
	c := newClusterOf(t, 1, nil)
	tuneTiers(c)
	c.replace(copies(s.left))
	c.startAll()
	last := c.writeClone()
	c.awaitCopied()
	cl := c.client(kgo.ConsumeTopics(cloneTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchMaxWait(50*time.Millisecond))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), settle)
	defer cancel()
	got := map[recordPosition]string{}
	for len(missing(last, got)) > 0 {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got[recordPosition{r.Partition, r.Offset}] = string(r.Value) })
		must(t, ctx.Err())
	}
	if lost := missing(s.cloned, got); len(lost) > 0 {
		t.Errorf("%v: the clone lacks %d records, the first at %+v", s, len(lost), lost[0].recordPosition)
	}
}

// TestLongEveryStepOfTiers cuts the power at every change of a node's disk while it offloads segments and clones their
// topic. Then it starts a node from the moments that concern them, and in the long form from one of each kind.
func TestLongEveryStepOfTiers(t *testing.T) {
	testkit.Long(t)
	w := walked(t, "tiers")
	for _, s := range w.kept {
		names := func(part string) bool { return strings.Contains(s.what, part) }
		if !long && !slices.ContainsFunc([]string{endOfPhase, "offload", "archive.segment", "clone."}, names) {
			continue
		}
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			if s.cloned != nil {
				cloneHolds(t, s)
			}
			again(t, s, tuneTiers)
		})
	}
}

// TestLongOffloadsOnAFullDisk gives a follower no room for segments as long as it has the first ones. So it must free
// them ahead of their turn (rule S29). The power is cut at the changes of its disk meanwhile.
func TestLongOffloadsOnAFullDisk(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := newCluster(t, nil)
	c.Store = buckettest.NewMem()
	tuneTiers(c)
	c.startAll()
	c.createTopicWith(smallBytes / 2)
	f := &life{c: c, now: promise{member: true}}
	f.w = &walk{t: t, power: c.power, disks: func() []*disk { return c.disks }, promised: f.promised}
	f.w.check = func(s shot) error { return readableWith(c.Store, s) }
	f.w.thin, f.w.rare = 1, 16
	f.w.begin(false)
	defer f.w.finish()
	for _, d := range c.disks {
		d.watch.Store(nil)
	}
	const full = 2
	f.load(150, func() {})
	c.digestsEqual(f.ends()) // a follower that lags may not have sealed its first segment, and could never free it
	c.follow(full)
	c.fill(full)
	f.load(30, func() {})
	f.w.watch(c.disks[full])
	c.offload()
	c.digestsEqual(f.ends())
	f.w.finish()
	f.w.report()
}

// ends returns the offset after the last acknowledged record of each partition.
func (f *life) ends() (ends [partitions]int64) {
	for _, a := range f.l.sofar() {
		ends[a.partition] = max(ends[a.partition], a.offset+1)
	}
	return ends
}

// follow moves the leaderships of the topic away from node i.
func (c *cluster) follow(i int) {
	c.t.Helper()
	host, _ := testnode.Broker(c.Cluster, i+1).RaftGroups()
	c.eventually("the node leads no partition", func() error {
		for _, r := range host.Replicas() {
			if st := r.Status(); r.Spec().Topic == topic && r.IsLeader() && len(st.Followers) > 0 {
				r.TransferLeadership(st.Followers[0].Replica)
				return fmt.Errorf("it leads %s", r.Spec().Name)
			}
		}
		return nil
	})
}

// fill makes the writes to the segments of a replica on node i fail, as long as it has its first segment.
func (c *cluster) fill(i int) {
	d := c.disks[i]
	refuse := func(name string) error {
		_, err := d.mem.Stat(path.Join(path.Dir(name), segment.FileName(0)))
		if err == nil && path.Ext(name) == ".seg" {
			return syscall.ENOSPC
		}
		return nil
	}
	d.refuse.Store(&refuse)
}
