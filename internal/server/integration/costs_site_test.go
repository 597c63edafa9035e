//go:build integration

package integration

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/raft/raftgroup"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

const (
	// absent is the node that catches up.
	absent = 3
	// missedBytes are written while it is away, and recentBytes lie behind the last checkpoint before an operation.
	missedBytes = 2 << 20
	recentBytes = 512 << 10
	// recordBytes is the size of a value.
	recordBytes = 8 << 10
	// afterwards is how long the count goes on after an operation. Retention and compaction look more often.
	afterwards = 35 * time.Second
)

// costSite is a cluster of three nodes with the topic "t", which has one partition.
type costSite struct {
	*inproc.Cluster
	r       *inproc.Env
	meter   *costMeter
	topic   costTopic
	admin   *kadm.Client
	results []measured

	producer *kgo.Client
	value    []byte
	// keys is the number of different keys so far. While overwriting, a batch has the same ones as the batch before.
	keys        int
	overwriting bool
}

func newCostSite(r *inproc.Env, m *costMeter, topic costTopic, stored int) *costSite {
	s := &costSite{r: r, meter: m, topic: topic, value: make([]byte, recordBytes)}
	_, _ = rand.NewChaCha8([32]byte{}).Read(s.value) // it never fails
	s.Cluster = r.NewCluster("site", 3, map[string]string{
		"cluster.balance_leaders": "false", "raftlog.max_bytes": "4MiB", "raftlog.file_bytes": "256KiB",
		// A node that has missed more than a few entries needs a snapshot.
		"snapshot.keep_entries": "10", "snapshot.hold_bytes": "0",
		// The scrubber checks all data, and the test says when a backup is made.
		"node.scrub_interval": "0s", "object_store.upload_interval": "365d",
		// The purge rewrites the segment with the log start, which may have all data.
		"node.erase_within": "365d",
	})
	if topic.tiered {
		s.addStore()
	}
	s.Start(1, 2, 3)
	s.AwaitReady()

	s.admin = kadm.NewClient(s.Client(kgo.MetadataMinAge(10 * time.Millisecond)))
	testkit.Must(s.admin.CreateTopic(r.T.Context(), 1, 3, topic.settings(stored), "t"))
	s.awaitLeader()
	s.lead(1)
	time.Sleep(time.Second) // the size of the segments is an entry

	opts := []kgo.Opt{kgo.DefaultProduceTopic("t"), kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.NoCompression())}
	if topic.transactional {
		opts = append(opts, kgo.TransactionalID("producer"))
	}
	s.producer = s.Client(opts...)
	s.produce(stored)
	s.compact()
	time.Sleep(2 * afterwards)
	s.checkpoint()
	s.checkForm(stored)
	return s
}

func (topic costTopic) settings(stored int) map[string]*string {
	settings := map[string]*string{}
	if topic.segmentBytes > 0 {
		settings["segment.bytes"] = new(fmt.Sprint(topic.segmentBytes))
	}
	if topic.compacted {
		// A pass checks all data, so only the test starts one.
		settings["cleanup.policy"], settings["min.cleanable.dirty.ratio"] = new("compact,delete"), new("1")
	}
	if topic.tiered {
		settings["remote.storage.enable"], settings["local.retention.bytes"] = new("true"), new(fmt.Sprint(stored/2))
	}
	return settings
}

// checkForm makes sure that the data is stored as the name of the topic says.
func (s *costSite) checkForm(stored int) {
	segments, want := len(testnode.Broker(s.Cluster, 1).Partition(s.replica(1).Group()).Segments()), 1
	if s.topic.segmentBytes > 0 {
		want = stored / s.topic.segmentBytes
	}
	if segments < want || segments > 2*want-1 {
		s.r.T.Fatalf("the partition has %d segments, want about %d", segments, want)
	}

	got := s.storage()
	if got.DiskBytes+got.RemoteBytes < int64(stored) || (got.RemoteBytes > int64(stored/4)) != s.topic.tiered {
		s.r.T.Fatalf("after %d bytes, the storage is %+v", stored, got)
	}
}

func (s *costSite) storage() (got api.TopicStorage) {
	testkit.NoErr(s.r.T, s.Get(s.leader(), "/v1/topics/t/storage", &got))
	return got
}

// measure counts an operation with the work that it puts off: to the next write and read, and to background jobs.
func (s *costSite) measure(name string, operation func()) {
	s.measureAlone(name, func() {
		operation()
		s.fetch(s.transact(true, 1))
		time.Sleep(afterwards)
	})
}

func (s *costSite) measureAlone(name string, operation func()) {
	s.meter.take("")
	operation()
	s.results = append(s.results, s.meter.take(name))
}

// catchUp measures the return of a node that has missed so much that it needs a snapshot.
func (s *costSite) catchUp(name string, leave, comeBack func()) {
	s.lead(1)
	s.produceSinceCheckpoint()
	leave()
	var installed uint64
	if s.Node(absent).Process != nil {
		installed = s.replica(absent).Status().SnapshotsInstalled
	}
	time.Sleep(afterwards) // the others give up the node

	s.overwriting = s.topic.compacted
	s.produce(missedBytes)
	s.overwriting = false
	s.compact()
	time.Sleep(afterwards) // segments become remote
	s.checkpoint()

	s.measure(name, func() {
		comeBack()
		s.awaitReplicas()
	})
	if s.replica(absent).Status().SnapshotsInstalled == installed {
		s.r.T.Fatalf("%s: the node has installed no snapshot", name)
	}
}

func (s *costSite) replica(id int) *raftgroup.Replica {
	host, _ := testnode.Broker(s.Cluster, id).RaftGroups()
	for _, r := range host.Replicas() {
		if r.Spec().Topic == "t" {
			return r
		}
	}
	return nil
}

// awaitReplicas waits until all nodes have all records.
func (s *costSite) awaitReplicas() {
	for _, id := range s.Running() {
		s.r.Eventually(5*time.Minute, "all replicas are in sync", func() error {
			return s.Get(id, "/readyz?replicas=caught-up", nil)
		})
	}
	s.awaitLeader()
	commit := s.replica(s.leader()).Status().CommitIndex
	for _, id := range s.Running() {
		s.r.Eventually(5*time.Minute, "all replicas have all records", func() error {
			if st := s.replica(id).Status(); st.AppliedIndex < commit || st.Flaws != 0 {
				return fmt.Errorf("node %d: %+v", id, st)
			}
			return nil
		})
	}
}

// leader returns the running node that leads the partition, or 0.
func (s *costSite) leader() int {
	for _, id := range s.Running() {
		if r := s.replica(id); r != nil && r.IsLeader() {
			return id
		}
	}
	return 0
}

func (s *costSite) awaitLeader() {
	s.r.Eventually(time.Minute, "the partition has a leader", func() error {
		if s.leader() == 0 {
			return errors.New("it has none")
		}
		return nil
	})
}

func (s *costSite) lead(id int) {
	if s.leader() == id {
		return
	}
	s.replica(s.leader()).TransferLeadership(s.replica(id).ID())
	s.r.Eventually(time.Minute, "the leadership moves", func() error {
		if s.leader() != id {
			return fmt.Errorf("node %d leads, want %d", s.leader(), id)
		}
		return nil
	})
}

func (s *costSite) start(ids ...int) {
	s.Start(ids...)
	s.awaitReplicas()
}

func (s *costSite) kill(ids ...int) {
	for _, id := range ids {
		s.meter.forget(id)
	}
	s.Kill(ids...)
}

// links changes the links between the absent node and the others.
func (s *costSite) links(change func(from string, addrs ...string)) {
	for id := 1; id < absent; id++ {
		change(s.Host(id), s.RaftAddr(absent))
		change(s.Host(absent), s.RaftAddr(id))
	}
}

// addStore gives the nodes an object store for their next start.
func (s *costSite) addStore() {
	s.Store = buckettest.NewMem()
	s.Configure(func(c *config.Config) { c.ObjectStore.URL = "file:///store" })
}

func (s *costSite) askHealth() {
	for _, id := range s.Running() {
		var h api.Health
		testkit.NoErr(s.r.T, s.Get(id, "/v1/health", &h))
		if !h.Healthy {
			s.r.T.Fatalf("node %d: %+v", id, h.Problems)
		}
		for _, path := range []string{"/v1/status", "/v1/overview", "/v1/replicas", "/v1/topics", "/metrics"} {
			testkit.NoErr(s.r.T, s.Get(id, path, nil))
		}
	}
}

func (s *costSite) checkpoint() {
	time.Sleep(time.Second) // the followers learn of the last commit
	for _, id := range s.Running() {
		done := make(chan error, 1)
		s.replica(id).TakeCheckpoint(func(_ ident.Index, err error) { done <- err })
		testkit.NoErr(s.r.T, <-done)
	}
}

func (s *costSite) backUp() {
	var got api.CheckpointList
	testkit.NoErr(s.r.T, s.Post(s.leader(), "/v1/snapshots?topic=t&upload=true", &got))
	if row := got.Checkpoints[0]; row.Error != "" || row.Uploaded < row.Index {
		s.r.T.Fatalf("the partition is not uploaded: %+v", row)
	}
}

func (s *costSite) compact() {
	if !s.topic.compacted {
		return
	}
	var got api.Compactions
	testkit.NoErr(s.r.T, s.Post(s.leader(), "/v1/topics/t/compact?wait=true", &got))
	if last := got.Partitions[0].Last; last == nil {
		s.r.T.Fatalf("no pass has ended: %+v", got)
	}
}

// removeOldest moves the log start by one or two MiB. Retention removes only whole segments, so a single one gets
// DeleteRecords.
func (s *costSite) removeOldest() {
	ctx := s.r.T.Context()
	start := func() int64 {
		return testkit.Must(s.admin.ListStartOffsets(ctx, "t"))["t"][0].Offset
	}
	limit := func(bytes int64) {
		change := []kadm.AlterConfig{{Name: "retention.bytes", Value: new(fmt.Sprint(bytes))}}
		testkit.NoErr(s.r.T, testkit.Must(s.admin.AlterTopicConfigs(ctx, change, "t"))[0].Err)
	}

	time.Sleep(10 * time.Second) // a stopped node may have led the metadata
	before := start()
	if s.topic.segmentBytes == 0 {
		to := kadm.Offsets{"t": {0: {Topic: "t", At: before + (1<<20)/recordBytes}}}
		testkit.NoErr(s.r.T, testkit.Must(s.admin.DeleteRecords(ctx, to)).Error())
	} else {
		got := s.storage()
		limit(got.DiskBytes + got.RemoteBytes - 3<<19)
		time.Sleep(afterwards)
		limit(-1)
	}
	if start() <= before {
		s.r.T.Fatalf("the log start is still %d", before)
	}
}

// checkReplicas makes sure that the operations have left the same records on all nodes.
func (s *costSite) checkReplicas() {
	var digests [3]api.Digest
	for i := range digests {
		testkit.NoErr(s.r.T, s.Get(i+1, "/v1/digest?topic=t&partition=0", &digests[i]))
		if digests[i] != digests[0] || digests[i].Records == 0 {
			s.r.T.Fatalf("the replicas have %+v", digests[:i+1])
		}
	}
}

// produceSinceCheckpoint leaves the same records behind the last checkpoint, whatever the stored data is.
func (s *costSite) produceSinceCheckpoint() {
	s.checkpoint()
	s.produce(recentBytes)
	time.Sleep(time.Second) // the followers learn of the last commit
}

// produce writes large batches, which go only to the segments, and small ones, which also go to the Raft log. Every
// second transaction is aborted.
func (s *costSite) produce(bytes int) {
	for i := range bytes / (16 * recordBytes) {
		s.transact(i%2 == 0, 15, 1)
		synctest.Wait() // a follower that falls behind gets a backfill, which ends the segment
	}
}

// transact writes batches with so many records, in one transaction if the topic has them. It returns the last offset.
func (s *costSite) transact(commit bool, batches ...int) (offset int64) {
	ctx := s.r.T.Context()
	if s.topic.transactional {
		testkit.NoErr(s.r.T, s.producer.BeginTransaction())
	}

	for _, records := range batches {
		sent := kgo.AbortingFirstErrPromise(s.producer)
		var last *kgo.Record
		for i := range records {
			last = &kgo.Record{Key: fmt.Appendf(nil, "%08d", s.keys+i), Value: s.value}
			s.producer.Produce(ctx, last, sent.Promise())
		}
		testkit.NoErr(s.r.T, errors.Join(s.producer.Flush(ctx), sent.Err()))
		offset = last.Offset
		if !s.overwriting {
			s.keys += records
		}
	}

	if s.topic.transactional {
		testkit.NoErr(s.r.T, s.producer.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
	}
	return offset
}

func (s *costSite) fetch(offset int64) {
	got := testkit.Must(s.Request(s.leader(), &kmsg.FetchRequest{
		Version: 7, ReplicaID: -1, MaxBytes: 1 << 20, Topics: []kmsg.FetchRequestTopic{{
			Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 1 << 20}},
		}},
	})).(*kmsg.FetchResponse).Topics[0].Partitions[0]
	testkit.NoErr(s.r.T, kerr.ErrorForCode(got.ErrorCode))
	if len(got.RecordBatches) < recordBytes {
		s.r.T.Fatalf("offset %d has %d bytes", offset, len(got.RecordBatches))
	}
}
