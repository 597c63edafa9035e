package broker

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
)

// TestDiskIsReported: operators see a disk that is full or nearly full, and the node stays ready.
func TestDiskIsReported(t *testing.T) {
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
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 5)
	s := c.b[1].session()
	g := s.meta.Image().TopicPartition("t", 0).RaftGroup
	full := s.leaders.Get(g).Node
	c.fs[full].TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: logFile, UsedBytes: 1<<40 - logFile})
	c.produce(5, 5)
	if l := s.leaders.Get(g).Node; l == full {
		t.Errorf("node %d, whose disk is full, still leads", full)
	}
	for _, r := range c.b[full].session().host.Replicas() {
		eventually(t, "the full node leads nothing", func() error {
			if r.IsLeader() {
				return fmt.Errorf("it leads %s", r.Spec().Name)
			}
			return nil
		})
	}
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
	var s *session
	eventually(t, "it serves", func() error {
		if s = b.session(); s == nil || !s.serving.Load() {
			return errors.New("not yet")
		}
		return nil
	})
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
