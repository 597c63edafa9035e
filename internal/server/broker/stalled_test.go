//go:build integration

package broker

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
)

// stallingDisk finishes no sync of the files that it writes while stalled is set.
type stallingDisk struct {
	vfs.FS
	stalled atomic.Bool
}

func (d *stallingDisk) Create(name string) (vfs.File, error) {
	f, err := d.FS.Create(name)
	if err != nil {
		return nil, err
	}
	return stallingFile{f, d}, nil
}

func (d *stallingDisk) OpenReadWrite(name string) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(name)
	if err != nil {
		return nil, err
	}
	return stallingFile{f, d}, nil
}

type stallingFile struct {
	vfs.File
	disk *stallingDisk
}

func (f stallingFile) SyncData() error {
	for f.disk.stalled.Load() {
		time.Sleep(100 * time.Millisecond)
	}
	return f.File.SyncData()
}

func TestStalledNodeSendsClientsAway(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		disk := &stallingDisk{FS: c.Disk(2)}
		defer disk.stalled.Store(false)
		c.Node(2).FS = disk
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 1)
		// visit connects to node 2, and asks it for the brokers at once and after a time.
		visit := func(when string, stay time.Duration, brokers int, welcome bool) {
			t.Helper()
			conn := testkit.Must(c.env.Connect(c.Addr(2)))
			defer func() { _ = conn.Close() }()
			req := &kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{}}
			if got := testkit.Must(conn.Request(req)).(*kmsg.MetadataResponse).Brokers; len(got) != brokers {
				t.Errorf("%s: the brokers are %v", when, got)
			}
			time.Sleep(stay)
			_, err := conn.Request(req)
			if unready := c.parts(2).observe.Ready(); (err == nil) != welcome || (unready == nil) != welcome {
				t.Errorf("%s: the second request got %v, and readiness %v", when, err, unready)
			}
		}
		visit("before", 15*time.Second, 3, true)
		disk.stalled.Store(true)
		visit("as the disk stalls", 4*time.Second, 3, false)
		time.Sleep(12 * time.Second)
		visit("later", 3*visitTime, 2, false)
		disk.stalled.Store(false)
		time.Sleep(15 * time.Second)
		visit("afterwards", 3*visitTime, 3, true)
	})
}

func TestElectionWaitsForBusyDisks(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		const stall = 1300 * time.Millisecond
		var disks [3]stallingDisk
		for i := range disks {
			disks[i].FS = c.Disk(i + 1)
			c.Node(i + 1).FS = &disks[i]
		}
		c.Configure(func(cfg *config.Config) {
			inproc.SetClusterValue(cfg, "cluster.balance_leaders", false)
			cfg.Raft.ElectionTimeout = 2 * stall
		})
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		g := c.place(1, 2, 3)
		c.produce(0, 1)
		c.move(2, 1, 3)
		time.Sleep(time.Second) // in virtual time: all writes are done

		began := time.Now()
		for i := range disks {
			disks[i].stalled.Store(true)
			time.AfterFunc(stall, func() { disks[i].stalled.Store(false) })
		}
		failed := c.parts(1).controller.ElectPreferred(t.Context(), []ident.RaftGroupID{g})[g]
		if took := time.Since(began); failed != nil || took < stall {
			t.Errorf("after %v: %v", took, failed)
		}
	})
}
