package broker

import (
	"errors"
	"fmt"
	"path"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/partition"
)

// TestRemovedRecordsFreeAFullDisk: a follower without room for the leader's entries removes the records that the group
// has removed, although it has not received the entry that removes it. With room again it has the same records as the
// others.
func TestRemovedRecordsFreeAFullDisk(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	adm := c.createSmallSegments(t)
	c.produce(0, 30)
	s := c.b[1].session()
	full := 1
	if s.leaders.Get(s.meta.Image().TopicPartition("t", 0).RaftGroup).Node == 1 {
		full = 2
	}
	c.records(full, 30)
	c.fs[full].TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 0, UsedBytes: 1 << 40})
	eventually(t, "the disk has no room", func() error {
		if !c.b[full].session().disk.Tight() {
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
	c.fs[full].TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
	c.records(full, 60)
	eventually(t, "all have the same records", func() error {
		want, err := c.partition(3-full).Digest(-1, -1)
		if err != nil {
			return err
		}
		if got, err := p.Digest(-1, -1); err != nil || got != want || got.From != 50 {
			return fmt.Errorf("%+v, want %+v, %w", got, want, err)
		}
		return nil
	})
}

// TestCheckpointFreesAFullDisk: all records of a full node are in the newest segment. The group removes them, and the
// node has no room for the entries before that. It gets the snapshot, which is smaller, while its disk is still full.
func TestCheckpointFreesAFullDisk(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	adm := kadm.NewClient(client(t, c.cfg[1],
		kgo.SeedBrokers(c.cfg[1].Kafka.Listen, c.cfg[2].Kafka.Listen, c.cfg[3].Kafka.Listen)))
	if _, err := adm.CreateTopic(t.Context(), 1, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	c.produce(0, 30)
	s := c.b[1].session()
	full := 1
	if s.leaders.Get(c.group()).Node == 1 {
		full = 2
	}
	c.records(full, 30)
	disk := c.b[full].session().disk
	c.fs[full].TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: logFile / 2, UsedBytes: 1 << 40})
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
}

// TestRemovedFilesAreDeleted: the files of removed records go although no new records come, and although there is room.
func TestRemovedFilesAreDeleted(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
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
		c.b[i].session().space.DeleteRemoved()
		eventually(t, "the files are deleted", func() error { return c.hasFewFiles(i) })
	}
}

// createSmallSegments creates topic t with one partition, whose segments have few records.
func (c *trio) createSmallSegments(t *testing.T) *kadm.Client {
	t.Helper()
	adm := kadm.NewClient(client(t, c.cfg[1],
		kgo.SeedBrokers(c.cfg[1].Kafka.Listen, c.cfg[2].Kafka.Listen, c.cfg[3].Kafka.Listen)))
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
	s := c.b[i].session()
	spec := s.host.Replica(c.group()).Spec()
	files, err := vfs.List(c.fs[i], path.Join(s.replicasDir(), fmt.Sprintf("%s.%d", spec.Key, spec.Replica), "g1"))
	if err != nil || len(files) > 8 {
		return fmt.Errorf("files %v, %w", files, err)
	}
	return nil
}

// group returns the group of partition 0 of topic t.
func (c *trio) group() ident.RaftGroupID {
	return c.b[1].session().meta.Image().TopicPartition("t", 0).RaftGroup
}

// partition returns a node's replica of partition 0 of topic t, nil if there is none.
func (c *trio) partition(i int) *partition.Partition {
	if p := c.b[i].session().meta.Image().TopicPartition("t", 0); p != nil {
		return c.b[i].session().served.partitions.Get(p.RaftGroup)
	}
	return nil
}
