//go:build integration

package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/partition"
	"chronik/test/lib/harness/inproc"
)

// topicKind describes topic t of a backfillSite.
type topicKind struct {
	configs              map[string]string
	store, transactional bool
	// witnessed: only the nodes 1 and 2 have replicas.
	witnessed bool
}

var topicKinds = map[string]topicKind{
	"plain":         {},
	"compacted":     {configs: map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "1"}},
	"transactional": {transactional: true},
	"tiered": {
		configs: map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "32768"}, store: true,
	},
}

func (k topicKind) isCompacted() bool { return k.configs["cleanup.policy"] == "compact" }
func (k topicKind) isTiered() bool    { return k.configs["remote.storage.enable"] == "true" }

const (
	// oldRecords fill about 14 segments.
	oldRecords = 100
	// allSegments is a part of each segment's name.
	allSegments = ".seg"
	// backfillPatience covers the longest pauses of a backfill.
	backfillPatience = 2 * time.Minute
)

// backfillSite is a cluster whose topic t has one partition on the nodes 1 to 3, and many segments.
type backfillSite struct {
	*trio
	kind    topicKind
	g       ident.RaftGroupID
	written int
	// held is a part of the names of the segments that no backfill gets. nil holds nothing.
	held atomic.Pointer[[]string]
	// exempt is a node that reads the backups nevertheless, if its disk was replaced.
	exempt atomic.Int32
}

// withBackfillSite runs a test with the old records, and node 1 as their leader. prepare changes the nodes before
// they start, unless it is nil.
func withBackfillSite(t *testing.T, nodes int, kind topicKind, prepare func(*trio), test func(*backfillSite)) {
	t.Helper()
	inVirtualTime(t, nodes, func(_ *testing.T, c *trio) {
		s := &backfillSite{trio: c, kind: kind}
		c.Configure(func(cfg *config.Config) {
			inproc.SetClusterValue(cfg, "snapshot.backfill_above_bytes", 1<<10)
			inproc.SetClusterValue(cfg, "cluster.balance_leaders", false)
			cfg.Raft.HeartbeatInterval, cfg.Raft.ElectionTimeout = 500*time.Millisecond, 3*time.Second
			if kind.store {
				cfg.ObjectStore.URL = "file:///store"
			}
		})
		if kind.store {
			c.Store = heldStore{Bucket: buckettest.NewMem(), s: s}
		}
		if prepare != nil {
			prepare(c)
		}
		for id := 1; id <= nodes; id++ {
			c.Node(id).Net.Receive = func(h transport.Handler) transport.Handler { return heldCalls{h, s} }
			c.Start(id)
		}
		c.AwaitReady()

		s.createTopic()
		s.writeOldRecords()
		test(s)
	})
}

var errHeld = errors.New("the test holds the backfill back")

// heldCalls refuses the requests for held segments.
type heldCalls struct {
	transport.Handler
	s *backfillSite
}

func (h heldCalls) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	isAsked := func(name string) bool { return bytes.Contains(req, []byte(name)) }
	names := h.s.held.Load()
	if names != nil && method == snapshot.MethodApplied && slices.ContainsFunc(*names, isAsked) {
		return nil, errHeld
	}
	return h.Handler.Call(ctx, from, method, req)
}

// heldStore gives no bytes of backups while any segment is held.
type heldStore struct {
	bucket.Bucket
	s    *backfillSite
	node int32 // 0 before any disk is replaced
}

func (b heldStore) ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error) {
	exempt := b.node != 0 && b.s.exempt.Load() == b.node
	if b.s.held.Load() != nil && !exempt && strings.Contains(name, layout.ObjectsDir) {
		return 0, errHeld
	}
	return b.Bucket.ReadAt(ctx, name, p, off)
}

func (s *backfillSite) hold(segments ...string) { s.held.Store(&segments) }
func (s *backfillSite) release()                { s.held.Store(nil) }

func (s *backfillSite) await(goal string, check func() error) {
	s.t.Helper()
	s.env.Eventually(backfillPatience, goal, check)
}

func (s *backfillSite) createTopic() {
	s.t.Helper()
	configs := map[string]string{"segment.bytes": "4096", "min.insync.replicas": "2"}
	maps.Copy(configs, s.kind.configs)
	topic := kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: -1, ReplicationFactor: -1}
	topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2, 3}}}
	if s.kind.witnessed {
		topic.ReplicaAssignment[0].Replicas = []int32{1, 2}
	}
	for name, value := range configs {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	s.await("the topic is created", func() error {
		resp := testkit.Must(s.Request(1, &kmsg.CreateTopicsRequest{
			Version: 4, TimeoutMillis: 10_000, Topics: []kmsg.CreateTopicsRequestTopic{topic},
		}))
		return kerr.ErrorForCode(resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	})

	s.g = s.group()
	s.await("the size of segments is set", func() error {
		if p := s.partition(1); p == nil || fmt.Sprint(p.Config().SegmentBytes) != configs["segment.bytes"] {
			return errors.New("not yet")
		}
		return nil
	})
	s.leadOn(1)
}

func (s *backfillSite) writeOldRecords() {
	s.t.Helper()
	s.writeRecords(oldRecords)
	if s.kind.isCompacted() {
		var done api.Compactions
		testkit.NoErr(s.t, s.Post(1, "/v1/topics/t/compact?wait=true", &done))
		if last := done.Partitions[0].Last; last == nil || last.BytesAfter >= last.BytesBefore {
			s.t.Fatalf("compaction has removed nothing: %+v", done)
		}
	}
	if s.kind.isTiered() {
		s.await("the oldest segments are remote", func() error {
			if size := s.partition(1).Size(); size > 40<<10 {
				return fmt.Errorf("%d bytes are local", size)
			}
			return nil
		})
	}
}

func valueOfRecord(n int) []byte {
	return fmt.Appendf(nil, "record %d:%s", n, strings.Repeat("x", 500))
}

// writeRecords writes a batch for each record, with acks=all. Transactions span segments, and every other one aborts.
func (s *backfillSite) writeRecords(n int) {
	s.t.Helper()
	const keys, perTransaction = 70, 10
	opts := []kgo.Opt{kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression())}
	if s.kind.transactional {
		opts = append(opts, kgo.TransactionalID("writer"))
	}
	cl := s.Client(opts...)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), backfillPatience)
	defer cancel()

	for i := range n {
		if s.kind.transactional && i%perTransaction == 0 {
			testkit.NoErr(s.t, cl.BeginTransaction())
		}
		r := kgo.KeySliceRecord(fmt.Append(nil, s.written%keys), valueOfRecord(s.written))
		testkit.NoErr(s.t, cl.ProduceSync(ctx, r).FirstErr())
		s.written++
		if s.kind.transactional && i%perTransaction == perTransaction-1 {
			testkit.NoErr(s.t, cl.EndTransaction(ctx, s.written/perTransaction%2 == 0))
		}
	}
}

// readAll returns the log as consumers get it. It waits for remote records and for the last marker.
func (s *backfillSite) readAll() (log inproc.Log) {
	s.t.Helper()
	s.await("a consumer reads all records", func() (err error) {
		if log, err = s.Read("t", 0); err != nil {
			return err
		}
		if n := len(log.Records); n == 0 || log.Records[n-1].Offset != log.End-1 || log.Stable != log.End {
			return fmt.Errorf("%d records of [%d,%d), stable up to %d", n, log.Start, log.End, log.Stable)
		}
		return nil
	})
	return log
}

// leadOn makes a node the leader of t.
func (s *backfillSite) leadOn(node int) {
	s.t.Helper()
	(&txnCluster{trio: s.trio}).lead(s.g, node)
}

func (s *backfillSite) state(node int) *partition.StateMachine {
	return s.parts(node).host.Replica(s.g).StateMachine().(*partition.StateMachine)
}

func (s *backfillSite) marks() []ident.ReplicaID {
	return s.parts(s.Running()[0]).meta.Image().Partition(s.g).Incomplete()
}

// wipe gives a node an empty disk, and waits until it votes in all groups.
func (s *backfillSite) wipe(node int) {
	s.t.Helper()
	old := s.parts(node).dataDir.ID()
	s.Stop(node)
	s.Node(node).Disk = vfs.NewCrashableMem()
	if store, ok := s.Store.(heldStore); ok {
		store.node = int32(node)
		s.Store = store
	}
	s.Start(node)
	s.awaitVoters(old)
}

// awaitVoters waits until no node knows of a replica that joins, is lost, or lies in an old data directory.
func (s *backfillSite) awaitVoters(old ident.DirectoryID) {
	s.t.Helper()
	s.await("all replicas vote", func() error {
		for id := range s.brokers() {
			if !s.parts(id).serving.Load() {
				return fmt.Errorf("node %d does not serve", id)
			}
			for p := range s.parts(id).meta.Image().RaftGroups() {
				if slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool {
					return r.Joining || r.Lost || r.DirectoryID == old
				}) {
					return fmt.Errorf("%s: %+v", p.Name(), p.Replicas)
				}
			}
		}
		return nil
	})
}

// wipeHeld is wipe with a backfill that gets nothing. It returns the number of missing bytes.
func (s *backfillSite) wipeHeld(node int) int64 {
	s.t.Helper()
	s.hold(allSegments)
	s.wipe(node)
	_, bytes := s.state(node).Missing()
	if bytes == 0 {
		s.t.Fatalf("node %d votes with all its segments", node)
	}
	return bytes
}

// awaitComplete waits until no mark and no file of a backfill is left. A witness keeps its list of missing files. It
// reads no record.
func (s *backfillSite) awaitComplete() {
	s.t.Helper()
	s.await("the backfills have ended", func() error {
		for id := range s.brokers() {
			var witnesses []string // the ends of their directories' names
			for p := range s.parts(id).meta.Image().RaftGroups() {
				if len(p.Incomplete()) > 0 {
					return fmt.Errorf("%s: %+v", p.Name(), p.Replicas)
				}
				if r := p.OnNode(ident.NodeID(id)); r != nil && r.Witness {
					witnesses = append(witnesses, fmt.Sprintf(".%d/", r.ID))
				}
			}
			for _, name := range filesBelow(s.Disk(id), path.Join(inproc.DataDir, "replicas")) {
				ofWitness := slices.ContainsFunc(witnesses, func(dir string) bool { return strings.Contains(name, dir) })
				if (path.Base(name) == checkpoint.MissingName && !ofWitness) || strings.Contains(name, "/backfill/") {
					return fmt.Errorf("node %d has %s", id, name)
				}
			}
		}
		return nil
	})
}

func filesBelow(fs vfs.FS, dir string) (files []string) {
	names, _ := fs.List(dir) // a running node may just have removed it
	for _, name := range names {
		name = path.Join(dir, name)
		if st, err := fs.Stat(name); err == nil && st.IsDir() {
			files = append(files, filesBelow(fs, name)...)
		} else if err == nil {
			files = append(files, name)
		}
	}
	return files
}

// awaitEqual waits until the replicas of these nodes have the same bytes.
func (s *backfillSite) awaitEqual(nodes ...int) {
	s.t.Helper()
	s.await("the replicas are equal", func() error {
		digests := make([]api.Digest, len(nodes))
		for i, node := range nodes {
			if err := s.Get(node, "/v1/digest?topic=t", &digests[i]); err != nil {
				return err
			}
		}
		if len(slices.Compact(digests)) > 1 || digests[0].Records == 0 {
			return fmt.Errorf("%+v", digests)
		}
		return nil
	})
}

// wantNoCorruption fails if a running node has taken anything for corrupt.
func (s *backfillSite) wantNoCorruption() {
	s.t.Helper()
	for id, b := range s.brokers() {
		for kind, n := range corruptionOf(s.t, b) {
			if n > 0 {
				s.t.Errorf("node %d has found corruption of the kind %s", id, kind)
			}
		}
	}
}
