//go:build integration

package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func TestFileSharesAddUp(t *testing.T) {
	cfg := testConfig(t, nil)
	for _, limit := range []int{256, 1000, 1024, 4096, 65535, 1 << 20} {
		for _, connections := range []int{0, 1, limit / 3, cfg.MaxConnections(limit)} {
			s := shareFiles(limit, connections)
			sum := s.clients + s.writers + s.readers + s.removed + s.reserve
			if sum != limit || s.clients < connections || min(s.writers, s.readers, s.removed) < 1 ||
				s.reserve < limit/10 {
				t.Errorf("%d files and %d connections: %+v", limit, connections, s)
			}
		}
	}
}

// limitedDisk is a disk with much room, whose calls fail while a limit is set.
type limitedDisk struct {
	vfs.FS
	limit atomic.Pointer[hostLimit]
}

type hostLimit struct {
	err         error
	ops         []string
	kind, cause string // of the health problem
}

func newLimitedDisk() *limitedDisk {
	mem := vfs.NewCrashableMem()
	mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
	d := &limitedDisk{}
	d.FS = testkit.Watch(mem, func(op testkit.Op) error {
		if l := d.limit.Load(); l != nil && slices.Contains(l.ops, op.Kind) {
			return l.err
		}
		return nil
	})
	return d
}

var hostLimitsToMeet = map[string]*hostLimit{
	"quota": {
		syscall.EDQUOT,
		[]string{testkit.OpCreate, testkit.OpWriteAt, testkit.OpWrite, testkit.OpPreallocate, testkit.OpMkdirAll},
		finding.DiskFull.Name, "quota",
	},
	"open files": {
		syscall.EMFILE,
		[]string{testkit.OpCreate, testkit.OpOpen, testkit.OpOpenDir, testkit.OpList},
		finding.OpenFiles.Name, "too many open files",
	},
}

// A single node has no peer that could replace a replica. While it meets a limit, it names the cause. Then it goes on
// by itself, with all records.
func TestHostLimitIsBackpressure(t *testing.T) {
	for name, limit := range hostLimitsToMeet {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			disk := newLimitedDisk()
			c := alone(t, testConfig(t, nil), disk)
			c.serving(1)
			cl := client(t, c.config(1), kgo.DefaultProduceTopic("t"))
			testkit.NoErr(t, cl.ProduceSync(t.Context(), kgo.StringRecord("first")).FirstErr())

			// These records need a new file of the raftlog, and the checkpoint needs the directory of the segments.
			disk.limit.Store(limit)
			c.parts(1).host.Replica(c.group()).TakeCheckpoint(nil)
			const records = 2 * logFile / 20_000
			results := make(chan error, records)
			for i := range uint64(records) {
				cl.Produce(t.Context(), kgo.SliceRecord(testkit.Noise(i, 20_000)),
					func(_ *kgo.Record, err error) { results <- err })
			}
			eventually(t, "health names the cause", func() error {
				problems := c.broker(1).Source().Health(t.Context()).Problems
				if !slices.ContainsFunc(problems, func(p api.Problem) bool {
					return p.Kind == limit.kind && strings.Contains(p.Text, limit.cause)
				}) {
					return fmt.Errorf("%+v", problems)
				}
				return nil
			})

			disk.limit.Store(nil)
			eventually(t, "all records are answered", func() error {
				if len(results) < records {
					return fmt.Errorf("%d are", len(results))
				}
				return nil
			})
			for range records {
				testkit.NoErr(t, <-results)
			}
			lost := c.logged("quarantined replica") + c.logged("halted replica")
			if end := c.partition(1).HighWatermark(); end != records+1 || lost > 0 {
				t.Errorf("%d records, and %d replicas have stopped", end, lost)
			}
		})
	}
}

// A wait for a file descriptor begins only when the node runs, and ends with it.
func TestWaitForAFileEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newLimitedDisk()
		disk.limit.Store(hostLimitsToMeet["open files"])
		n := newNode(&process{opt: Options{FS: disk, Config: testConfig(t, nil), Log: slog.New(slog.DiscardHandler)}})
		s := addHostLimits(n)
		testkit.WantErr(t, vfs.SyncDir(s.waitingFS, "/"), syscall.EMFILE)

		s.files.mayWait.Store(true)
		testkit.WantErr(t, vfs.SyncDir(s.fs, "/"), syscall.EMFILE)
		began := time.Now()
		time.AfterFunc(time.Minute, n.EndLife)
		if err := vfs.SyncDir(s.waitingFS, "/"); !errors.Is(err, syscall.EMFILE) || time.Since(began) != time.Minute {
			t.Errorf("%v after %s", err, time.Since(began))
		}

		time.Sleep(shortageLasts)
		if problem := s.files.problem(); problem != "" {
			t.Error(problem)
		}
	})
}

// A start step that waits for a file descriptor does not delay the stop.
func TestStopEndsTheWaitsOfTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newLimitedDisk()
		disk.limit.Store(hostLimitsToMeet["open files"])
		n := newNode(&process{opt: Options{FS: disk, Config: testConfig(t, nil), Log: slog.New(slog.DiscardHandler)}})
		s := addHostLimits(n)
		n.OnStart(func(context.Context) error { return vfs.SyncDir(s.waitingFS, "/") })

		running, interrupt := context.WithTimeout(t.Context(), time.Minute)
		defer interrupt()
		testkit.NoErr(t, n.Run(running))

		began := time.Now()
		stopping, cancel := context.WithTimeout(t.Context(), stopTimeout)
		defer cancel()
		testkit.NoErr(t, n.Stop(stopping))
		if took := time.Since(began); took > 0 {
			t.Errorf("the stop took %s", took)
		}
	})
}

// A founder waits if its metadata replica does not open for lack of room.
func TestFounderWaitsForRoom(t *testing.T) {
	t.Parallel()
	var refusals atomic.Int32
	c := alone(t, testConfig(t, nil), testkit.Watch(vfs.NewCrashableMem(), func(op testkit.Op) error {
		if op.Kind == testkit.OpList && strings.Contains(op.Path, "/replicas/") && refusals.Add(1) <= 2 {
			return syscall.ENOSPC
		}
		return nil
	}))
	c.serving(1)
	if c.logged("the start waits for disk space") != 1 {
		t.Error("the log does not name the cause")
	}
}

// A ballast makes room for the identity file, which each start writes.
func TestStartWithoutInodes(t *testing.T) {
	t.Parallel()
	mem, cfg := vfs.NewCrashableMem(), testConfig(t, nil)
	mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
	first := alone(t, cfg, mem)
	first.serving(1)
	first.Stop(1)

	var full atomic.Bool
	full.Store(true)
	alone(t, cfg, testkit.Watch(mem, func(op testkit.Op) error {
		if op.Kind == testkit.OpRemove && strings.Contains(op.Path, "ballast") {
			full.Store(false)
		}
		if op.Kind == testkit.OpCreate && full.Load() {
			return syscall.ENOSPC
		}
		return nil
	})).serving(1)
}
