//go:build integration

package integration

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/server/broker"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// agingSize describes the life of a cluster. In each round, topics come and go with their groups and producers, and
// then the date jumps by a year.
type agingSize struct {
	rounds, waves, topicsInWave int
	// profileRate is runtime.MemProfileRate. With 1 the heap is exact, but the nodes are 20 times slower.
	profileRate int
}

func TestLongClusterDoesNotAge(t *testing.T) {
	testkit.Long(t)
	agingSize{rounds: 2, waves: 4, topicsInWave: 6, profileRate: 1}.run(t)
}

func TestFull_ClusterDoesNotAge(t *testing.T) {
	testkit.Full(t)
	agingSize{rounds: 100, waves: 10, topicsInWave: 100, profileRate: 16 << 10}.run(t)
}

func (size agingSize) run(t *testing.T) {
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = 0

	inproc.Run(t, startAging, func(r *inproc.Env) {
		store := buckettest.NewMem()
		s := newAgingSite(r, store, store)
		s.round(1, 1)
		fresh := s.footprint()

		// The first round lets buffers and tables grow to the size that this load needs.
		runtime.MemProfileRate = size.profileRate
		s.round(size.waves, size.topicsInWave)
		young, before := liveHeap(), s.created
		for year := 2; year <= size.rounds; year++ {
			s.round(size.waves, size.topicsInWave)
			r.T.Logf("year %d: %d topics have come and gone", year, s.created)
		}
		compareHeaps(r.T, young, liveHeap(), s.created-before)
		runtime.MemProfileRate = 0

		aged := s.footprint()
		for _, name := range slices.Sorted(maps.Keys(aged)) {
			r.T.Logf("%s: %d in the new cluster, %d in the old one", name, fresh[name], aged[name])
			if most := fresh[name] + fresh[name]/10 + agingSlack[name]; aged[name] > most {
				r.T.Errorf("%s: %d, want at most %d", name, aged[name], most)
			}
		}
	})
}

// agingSlack is what an old cluster may have beyond 110 % of a new one. It does not depend on the age.
var agingSlack = map[string]int64{
	// raftlog.max_bytes bounds these. Checkpoints begin at that size, so a log can exceed it.
	"bytes of Raft logs": 4 << 20, "bytes that a start reads": 3 << 20, "file calls of a start": 1000,
	"ms of a start": 6000, // an election
	"objects":       30,   // the parts of the last three backups
}

// startAging starts a node that logs only errors, because the test keeps the log in memory.
func startAging(n inproc.Node) (inproc.Process, error) {
	return broker.Start(context.Background(), broker.Options{
		Config: n.Config, Log: slog.New(onlyErrors{n.Log.Handler()}), FS: n.FS, Bucket: n.Store, Net: broker.Net(n.Net),
		Version: "test", Wall: n.Wall, OffsetsSweep: 10 * time.Second,
	})
}

type onlyErrors struct{ slog.Handler }

func (onlyErrors) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelError }

func (h onlyErrors) WithAttrs(attrs []slog.Attr) slog.Handler {
	return onlyErrors{h.Handler.WithAttrs(attrs)}
}

// agingSite is a cluster with backups, whose only live data is one topic.
type agingSite struct {
	*inproc.Cluster
	r     *inproc.Env
	store *buckettest.Mem
	// skipped is the time by which the date is ahead of the timers.
	skipped atomic.Int64

	created                          int
	lasting                          agingTopic
	groupCoordinator, txnCoordinator int
}

// newAgingSite starts nodes that reach the store through a bucket.
func newAgingSite(r *inproc.Env, store *buckettest.Mem, through bucket.Bucket) *agingSite {
	s := &agingSite{r: r, store: store, Cluster: r.NewCluster("site", 3, map[string]string{
		"object_store.url": "file:///store", "cluster.balance_leaders": "false", "cluster.min_insync_replicas": "1",
		"group.initial_rebalance_delay": "0s", "group.streams.initial.rebalance.delay.ms": "0",
		"raftlog.file_bytes": "64KiB", "raftlog.max_bytes": "1MiB",
		// These times do not follow the date.
		"txn.id_retention": "1m", "snapshot.interval": "30s", "object_store.grace": "1m",
	})}
	s.Store, s.store.Date = through, s.date
	for id := 1; id <= 3; id++ {
		s.Node(id).Wall = s.date
		s.Start(id)
	}
	s.AwaitReady()

	resp := testkit.Must(s.Request(1, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeBroker,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
				{Name: "producer.id.expiration.ms", Value: new("60000")}, // nor does this one
			},
		}},
	})).(*kmsg.IncrementalAlterConfigsResponse)
	s.succeeds(resp.Resources[0].ErrorCode)

	s.lasting = s.create(1)[0]
	time.Sleep(20 * time.Second) // the object store keeps the topics that are deleted before its first search (rule W5)
	return s
}

func (s *agingSite) date() time.Time { return time.Now().Add(time.Duration(s.skipped.Load())) }

func (s *agingSite) coordinator(kind int8) (node int) {
	s.r.Eventually(time.Minute, "a coordinator", func() error {
		req := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "any", CoordinatorType: kind}
		resp := testkit.Must(s.Request(1, req)).(*kmsg.FindCoordinatorResponse)
		node = int(resp.NodeID)
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	return node
}

func (s *agingSite) findLeaders() {
	s.groupCoordinator, s.txnCoordinator = s.coordinator(0), s.coordinator(1)
	s.lasting.leader = testkit.Must(s.Leader(s.lasting.name, 0))
}

func (s *agingSite) round(waves, topicsInWave int) {
	s.findLeaders()
	for range waves {
		s.wave(topicsInWave)
	}

	time.Sleep(time.Minute) // the sessions end
	s.skipped.Add(int64(365 * day))
	time.Sleep(75 * time.Second) // all expires
}

// footprint measures all nodes together, and restarts them.
func (s *agingSite) footprint() map[string]int64 {
	time.Sleep(2 * time.Minute) // the file of an expired segment stays until the next checkpoint
	synctest.Wait()
	f := map[string]int64{"goroutines": int64(runtime.NumGoroutine())}
	for _, id := range s.Running() {
		addFiles(f, s.Disk(id), inproc.DataDir)
		host, _ := testnode.Broker(s.Cluster, id).RaftGroups()
		image := host.Replica(ident.MetaRaftGroup).StateMachine().(*metadata.StateMachine).Image()
		f["bytes of metadata"] += testkit.Must(image.WriteTo(io.Discard))

		var metrics string
		testkit.NoErr(s.r.T, s.Get(id, "/metrics", &metrics))
		f["series"] += int64(strings.Count(metrics, "\nchronik_"))
	}
	maps.Copy(f, s.restart())

	// A search of the object store follows each start. The first one notes the deleted topics, and this one removes them.
	s.skipped.Add(int64(365 * day))
	s.restart()
	time.Sleep(15 * time.Minute) // the old recovery points follow
	f["objects"] = int64(len(s.store.Names("")))
	return f
}

func addFiles(f map[string]int64, disk vfs.FS, dir string) {
	for _, name := range testkit.Must(disk.List(dir)) {
		name = path.Join(dir, name)
		switch info := testkit.Must(disk.Stat(name)); {
		case info.IsDir():
			f["directories"]++
			addFiles(f, disk, name)
		case path.Base(dir) == "raftlog":
			f["bytes of Raft logs"] += info.Size()
		default:
			f["other files"]++
			f["bytes of other files"] += info.Size()
		}
	}
}

// restart cuts the power of all nodes, and measures their start.
func (s *agingSite) restart() map[string]int64 {
	var calls, read atomic.Int64
	s.Crash(1, 2, 3)
	began := time.Now()
	for id := 1; id <= 3; id++ {
		s.Disk(id).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
		s.Node(id).FS = testkit.Watch(s.Disk(id), func(op testkit.Op) error {
			calls.Add(1)
			if op.Kind == testkit.OpReadAt {
				read.Add(op.Size)
			}
			return nil
		})
		s.Start(id)
	}
	s.AwaitReady()
	took := time.Since(began)

	time.Sleep(30 * time.Second) // all partitions elect their leaders
	return map[string]int64{
		"ms of a start": took.Milliseconds(), "file calls of a start": calls.Load(), "bytes that a start reads": read.Load(),
	}
}
