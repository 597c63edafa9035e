//go:build integration

package broker

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/partition"
)

// TestDiskIsReported: operators see a disk that is full or nearly full, and the node stays ready.
func TestDiskIsReported(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	space := func(free uint64) {
		fs.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: free, UsedBytes: 1<<40 - free})
	}
	space(1 << 39)
	b := standalone(t, testConfig(t, nil), fs)
	for _, c := range []struct {
		free  uint64
		state string
	}{{1 << 39, api.DiskOK}, {1 << 35, api.DiskNearlyFull}, {logFile, api.DiskFull}, {1 << 39, api.DiskOK}} {
		space(c.free)
		eventually(t, "ready, and the disk is "+c.state, func() error {
			if err := b.Source().Ready(); err != nil {
				return err
			}
			d, warnings := b.Source().Replicas().Disk, b.Source().Warnings()
			if d == nil || d.State != c.state || d.FreeBytes != int64(c.free) || d.SizeBytes != 1<<40 {
				return fmt.Errorf("reported is %+v", d)
			}
			if (len(warnings) > 0) != (c.state != api.DiskOK) || (d.Problem != "") != (c.state != api.DiskOK) {
				return fmt.Errorf("%s: warnings %q, problem %q", c.state, warnings, d.Problem)
			}
			return nil
		})
	}
}

// TestLongFullNodeLeadsNothing fills the disk of the node that leads a partition. Records go on, because a node with
// room leads.
func TestLongFullNodeLeadsNothing(t *testing.T) {
	testkit.Long(t)
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 5)
		s := c.parts(1)
		g := s.meta.Image().TopicPartition("t", 0).RaftGroup
		full := int(s.leaders.Get(g).Node)
		c.Disk(full).TestingSetDiskUsage(vfs.DiskUsage{
			TotalBytes: 1 << 40, AvailBytes: logFile,
			UsedBytes: 1<<40 - logFile,
		})
		c.produce(5, 5)
		if l := int(s.leaders.Get(g).Node); l == full {
			t.Errorf("node %d, whose disk is full, still leads", full)
		}
		for _, r := range c.parts(full).host.Replicas() {
			eventually(t, "the full node leads nothing", func() error {
				if r.IsLeader() {
					return fmt.Errorf("it leads %s", r.Spec().Name)
				}
				return nil
			})
		}
	})
}

// TestReplicasMadeOnAFullDisk has no room for directories while topics are created. Their replicas open once there is
// room, and those of a topic that was deleted in the meantime are gone.
func TestReplicasMadeOnAFullDisk(t *testing.T) {
	t.Parallel()
	mem := vfs.NewCrashableMem()
	mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
	var full atomic.Bool
	b := standalone(t, testConfig(t, map[string]string{"group.partitions": "1"}),
		testkit.Watch(mem, func(op testkit.Op) error {
			if full.Load() && op.Kind == testkit.OpMkdirAll && strings.Contains(op.Path, "/replicas/") {
				return &fs.PathError{Op: "mkdir", Path: op.Path, Err: syscall.ENOSPC}
			}
			return nil
		}))
	s := serves(t, b)
	full.Store(true)
	create := &metadata.CreateTopics{Topics: []metadata.NewTopic{
		{Name: "stays", ID: metadata.TopicID{1}, Partitions: 2, ReplicationFactor: 1},
		{Name: "goes", ID: metadata.TopicID{2}, Partitions: 1, ReplicationFactor: 1},
	}}
	if _, err := s.controller.Submit(t.Context(), create); err != nil {
		t.Fatal(err)
	}
	img := s.meta.Image()
	gone := img.TopicPartition("goes", 0).Replicas[0].ID
	eventually(t, "its replica was made", func() error {
		if s.rlog.Replica(gone) == nil {
			return errors.New("not yet")
		}
		return nil
	})
	if _, err := s.controller.Submit(t.Context(),
		&metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: "goes"}}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the deleted topic's replica is gone", func() error {
		if s.rlog.Replica(gone) != nil {
			return errors.New("not yet")
		}
		return nil
	})
	full.Store(false)
	eventually(t, "the other topic serves", func() error {
		for i := range int32(2) {
			p := img.TopicPartition("stays", i)
			if r := s.host.Replica(p.RaftGroup); r == nil || s.served.partitions.Get(p.RaftGroup) == nil ||
				!r.IsLeader() {
				return fmt.Errorf("partition %d does not", i)
			}
		}
		return nil
	})
}

// TestRemovedRecordsFreeAFullDisk: a follower without room for the leader's entries removes the records that the group
// has removed, although it has not received the entry that removes it. With room again it has the same records as the
// others.
func TestRemovedRecordsFreeAFullDisk(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		adm := c.createSmallSegments(t)
		c.produce(0, 30)
		s := c.parts(1)
		full := 1
		if s.leaders.Get(s.meta.Image().TopicPartition("t", 0).RaftGroup).Node == 1 {
			full = 2
		}
		c.records(full, 30)
		c.Disk(full).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 0, UsedBytes: 1 << 40})
		eventually(t, "the disk has no room", func() error {
			if !c.parts(full).disk.Tight() {
				return errors.New("not yet")
			}
			return nil
		})
		c.produce(30, 30)
		if _, err := adm.DeleteRecords(t.Context(),
			kadm.Offsets{"t": {0: {Topic: "t", Partition: 0, At: 50}}}); err != nil {
			t.Fatal(err)
		}
		p := c.partition(full)
		before := p.Size()
		eventually(t, "the full node removes records", func() error {
			if p.Size() >= before/4 || p.HighWatermark() != 30 {
				return fmt.Errorf("it has %d of %d bytes, and %d records", p.Size(), before, p.HighWatermark())
			}
			return c.hasFewFiles(full)
		})
		c.Disk(full).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
		c.records(full, 60)
		eventually(t, "all have the same records", func() error {
			want, err := c.partition(3-full).Digest(t.Context(), -1, -1)
			if err != nil {
				return err
			}
			if got, err := p.Digest(t.Context(), -1, -1); err != nil || got != want || got.From != 50 {
				return fmt.Errorf("%+v, want %+v, %w", got, want, err)
			}
			return nil
		})
	})
}

// TestCheckpointFreesAFullDisk: all records of a full node are in the newest segment. The group removes them, and the
// node has no room for the entries before that. It gets the snapshot, which is smaller, while its disk is still full.
func TestCheckpointFreesAFullDisk(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		adm := kadm.NewClient(c.client(1,
			kgo.SeedBrokers(c.Addr(1), c.Addr(2), c.Addr(3))))
		if _, err := adm.CreateTopic(t.Context(), 1, 3, nil, "t"); err != nil {
			t.Fatal(err)
		}
		c.produce(0, 30)
		s := c.parts(1)
		full := 1
		if s.leaders.Get(c.group()).Node == 1 {
			full = 2
		}
		c.records(full, 30)
		disk := c.parts(full).disk
		c.Disk(full).TestingSetDiskUsage(vfs.DiskUsage{
			TotalBytes: 1 << 40, AvailBytes: logFile / 2,
			UsedBytes: 1 << 40,
		})
		eventually(t, "the disk has no room", func() error {
			if !disk.Tight() {
				return errors.New("not yet")
			}
			return nil
		})
		c.produce(30, 30)
		if _, err := adm.DeleteRecords(t.Context(),
			kadm.Offsets{"t": {0: {Topic: "t", Partition: 0, At: 60}}}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the full node has no records any more", func() error {
			if p := c.partition(full); p.Size() > 0 || p.LogStartOffset() != 60 {
				return fmt.Errorf("it has %d bytes, and begins at %d", p.Size(), p.LogStartOffset())
			}
			return nil
		})
	})
}

// TestRemovedFilesAreDeleted: the files of removed records go although no new records come, and although there is room.
func TestRemovedFilesAreDeleted(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		adm := c.createSmallSegments(t)
		c.produce(0, 90)
		if _, err := adm.DeleteRecords(t.Context(),
			kadm.Offsets{"t": {0: {Topic: "t", Partition: 0, At: 88}}}); err != nil {
			t.Fatal(err)
		}
		for i := 1; i <= 3; i++ {
			eventually(t, "the records are removed", func() error {
				if start := c.partition(i).LogStartOffset(); start != 88 {
					return fmt.Errorf("node %d begins at %d", i, start)
				}
				return nil
			})
			if c.hasFewFiles(i) == nil {
				t.Fatalf("node %d has few files: this proves nothing", i)
			}
			c.parts(i).space.DeleteRemoved()
			eventually(t, "the files are deleted", func() error { return c.hasFewFiles(i) })
		}
	})
}

func TestPinKeepsTheFilesOfRemovedRecords(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		adm := c.createSmallSegments(t)
		c.produce(0, 90)
		c.records(1, 90)
		s := c.parts(1)
		r := s.host.Replica(c.group())
		r.TakeCheckpoint(nil)
		time.Sleep(time.Second)
		dir := path.Join(s.store.replicasDir(), fmt.Sprintf("%s.%d", r.Spec().Key, r.ID()), "g1")
		pin := testkit.Must(s.server.Pin(c.group(), r.ID(), dir, 2))

		testkit.Must(adm.DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", Partition: 0, At: 88}}}))
		time.Sleep(time.Minute)
		if pinned, free := c.hasFewFiles(1), c.hasFewFiles(2); pinned == nil || free != nil {
			t.Fatalf("with a pin: %v; without: %v", pinned, free)
		}
		s.server.Unpin(pin.ID)
		time.Sleep(time.Minute)
		testkit.NoErr(t, c.hasFewFiles(1))
	})
}

// The witness has kept all records for a replica that was away. Its last entries wait for the space of these.
func TestFullWitnessDropsItsRecords(t *testing.T) {
	withWitness(t, 3, topicKind{}, func(s *backfillSite) {
		var full atomic.Bool
		s.Stop(3)
		s.Node(3).FS = testkit.Watch(s.Disk(3), func(op testkit.Op) error {
			if full.Load() && op.Kind == testkit.OpWriteAt && strings.HasSuffix(op.Path, allSegments) {
				return &fs.PathError{Op: "write", Path: op.Path, Err: syscall.ENOSPC}
			}
			return nil
		})
		s.Start(3)
		s.awaitRoles(3, 1, 2)

		s.Stop(2)
		s.writeRecords(oldRecords)
		time.Sleep(time.Minute)
		full.Store(true)
		s.writeRecords(1)
		time.Sleep(time.Minute)
		s.Start(2)
		s.await("the witness drops its files", func() error {
			if n := s.segmentFiles(3); n > 3 {
				return fmt.Errorf("it has %d", n)
			}
			return nil
		})
		if st := s.parts(3).host.Replica(s.g).Status(); st.AppliedIndex == st.LastIndex {
			s.t.Error("no entry waits for space: this proves nothing")
		}
		full.Store(false)
		s.awaitRoles(3, 1, 2)
		s.wantAllRecords()
	})
}

// createSmallSegments creates topic t with one partition, whose segments have few records.
func (c *trio) createSmallSegments(t *testing.T) *kadm.Client {
	t.Helper()
	adm := kadm.NewClient(c.client(1,
		kgo.SeedBrokers(c.Addr(1), c.Addr(2), c.Addr(3))))
	small := "300"
	if _, err := adm.CreateTopic(t.Context(), 1, 3, map[string]*string{"segment.bytes": &small}, "t"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "segments are small", func() error {
		for i := 1; i <= 3; i++ {
			if p := c.partition(i); p == nil || p.Config().SegmentBytes != 300 {
				return fmt.Errorf("not on node %d", i)
			}
		}
		return nil
	})
	return adm
}

// hasFewFiles returns an error if a node has files for more than a few segments of the partition.
func (c *trio) hasFewFiles(i int) error {
	s := c.parts(i)
	spec := s.host.Replica(c.group()).Spec()
	dir := path.Join(s.store.replicasDir(), fmt.Sprintf("%s.%d", spec.Key, spec.Replica), "g1")
	files, err := vfs.List(c.Disk(i), dir)
	if err != nil || len(files) > 8 {
		return fmt.Errorf("files %v, %w", files, err)
	}
	return nil
}

// group returns the group of partition 0 of topic t.
func (c *trio) group() ident.RaftGroupID {
	return c.parts(1).meta.Image().TopicPartition("t", 0).RaftGroup
}

// partition returns a node's replica of partition 0 of topic t, nil if there is none.
func (c *trio) partition(i int) *partition.Partition {
	if p := c.parts(i).meta.Image().TopicPartition("t", 0); p != nil {
		return c.parts(i).served.partitions.Get(p.RaftGroup)
	}
	return nil
}
