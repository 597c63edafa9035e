//go:build long

package objstore

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const (
	topic = "events" // it has one partition
	group = topic + "-0"
	// A segment has about a hundred records.
	recordBytes, segmentBytes = 1000, 100_000
	// localBytes is the most that a replica keeps after the leader has offloaded all that it should.
	localBytes = 3 * segmentBytes
)

// scene is a cluster with a tiered topic, in which offset n holds value(n).
type scene struct {
	*harness.Cluster
	t     *testing.T
	store *harness.Store
	cl    *kgo.Client
	end   int // the number of records
}

func newScene(t *testing.T, o harness.Options) *scene {
	t.Helper()
	s := &scene{t: t, store: harness.NewStore(t)}
	o.Set = append(o.Set, s.store.Setting())
	s.Cluster = harness.Start(t, o)
	s.createTiered(topic)
	s.cl = s.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(segmentBytes/5))
	return s
}

func (s *scene) createTiered(name string) {
	s.t.Helper()
	s.CreateTopic(name, 1, "remote.storage.enable=true", fmt.Sprint("segment.bytes=", segmentBytes),
		fmt.Sprint("local.retention.bytes=", segmentBytes))
}

func value(n int) string { return fmt.Sprintf("%-*d", recordBytes, n) }

// write adds n records.
func (s *scene) write(n int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	var records []*kgo.Record
	for range n {
		records = append(records, kgo.StringRecord(value(s.end)))
		s.end++
	}
	testkit.NoErr(s.t, s.cl.ProduceSync(ctx, records...).FirstErr())
}

// localStart returns the first offset of a topic that is on the leader's disk.
func (s *scene) localStart(name string) (offset int) {
	s.t.Helper()
	s.Eventually(30*time.Second, "the first local offset is known", func() error {
		listed, err := kadm.NewClient(s.cl).ListLocalLogStartOffsets(s.t.Context(), name)
		offset = int(listed[name][0].Offset)
		return errors.Join(err, listed.Error())
	})
	return offset
}

// awaitOffloaded waits until each replica of a topic has only the newest records on its disk.
func (s *scene) awaitOffloaded(name string) {
	s.t.Helper()
	s.Eventually(30*time.Second, "old segments are only in the store", func() error {
		for _, n := range s.Nodes() {
			r, err := s.Replica(n.ID, name+"-0")
			if err != nil {
				return err
			}
			if r.State != "running" || r.HighWatermark == 0 || r.SizeBytes > localBytes {
				return fmt.Errorf("node %d: the replica is %s and has %d bytes", n.ID, r.State, r.SizeBytes)
			}
		}
		if s.localStart(name) == 0 {
			return errors.New("no segment is remote")
		}
		return nil
	})
}

// checkAll reads all records, and compares the replicas.
func (s *scene) checkAll() {
	s.t.Helper()
	s.read(0).await(s.end)
	s.Eventually(30*time.Second, "the replicas are equal", func() error {
		return s.DigestsEqual(topic, 0, int64(s.end))
	})
}

// reader is a consumer that checks each record. It fails the test if an offset is out of range.
type reader struct {
	s    *scene
	next atomic.Int64
}

// read starts a reader at an offset. It runs until the test ends.
func (s *scene) read(from int) *reader {
	r := &reader{s: s}
	r.next.Store(int64(from))
	cl := s.Client(kgo.ConsumeResetOffset(kgo.NoResetOffset()), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(int64(from))}}))
	done := make(chan struct{})
	s.t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		for ctx := s.t.Context(); ctx.Err() == nil; {
			if err := r.take(cl.PollFetches(ctx)); err != nil && ctx.Err() == nil {
				s.t.Errorf("the reader from offset %d: %v", from, err)
				return
			}
		}
	}()
	return r
}

func (r *reader) take(fetches kgo.Fetches) error {
	for _, record := range fetches.Records() {
		if next := r.next.Load(); record.Offset != next || string(record.Value) != value(int(next)) {
			return fmt.Errorf("offset %d holds %.20q, where record %d belongs", record.Offset, record.Value, next)
		}
		r.next.Add(1)
	}
	return fetches.Err()
}

// await waits until the reader has read all records below an offset.
func (r *reader) await(to int) {
	r.s.t.Helper()
	r.s.Eventually(30*time.Second, "the reader goes on", func() error {
		if next := r.next.Load(); next < int64(to) {
			return fmt.Errorf("it is at %d of %d", next, to)
		}
		return nil
	})
}

// fetch asks the leader once for the records at an offset. It returns their bytes and the partition's error.
func (s *scene) fetch(offset int) (int, error) {
	leader, _, err := s.Leader(group)
	if err != nil {
		return 0, err
	}
	cl := s.Client(kgo.MaxVersions(kversion.V2_8_0())) // later versions name a topic by its id
	defer cl.Close()
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = int64(offset), segmentBytes
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxWaitMillis = 1, 200
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(s.t.Context(), cl.Broker(leader))
	if err != nil {
		return 0, err
	}
	got := resp.Topics[0].Partitions[0]
	if got.ErrorCode == kerr.OffsetOutOfRange.Code {
		s.t.Errorf("offset %d is out of range (rule S27)", offset)
	}
	return len(got.RecordBatches), kerr.ErrorForCode(got.ErrorCode)
}

// awaitStorageError waits until the leader refuses a fetch at an offset with the error that clients retry.
func (s *scene) awaitStorageError(offset int) {
	s.t.Helper()
	s.Eventually(time.Minute, "the fetch is refused", func() error {
		if n, err := s.fetch(offset); !errors.Is(err, kerr.KafkaStorageError) {
			return errors.Join(fmt.Errorf("the answer has %d bytes", n), err)
		}
		return nil
	})
}

// awaitHealth waits until done accepts the verdict of 'chronik status'.
func (s *scene) awaitHealth(event string, done func(api.Health) bool) {
	s.t.Helper()
	s.Eventually(time.Minute, event, func() error {
		var status api.Health
		out, err := s.CLI("status", "--json") // it fails if the cluster is not healthy
		if failed := json.Unmarshal([]byte(out), &status); failed != nil {
			return errors.Join(failed, err)
		}
		if !done(status) {
			return fmt.Errorf("%+v", status)
		}
		return nil
	})
}

// awaitProblem waits for a problem of a kind whose text or advice has each of the details.
func (s *scene) awaitProblem(kind string, details ...string) {
	s.t.Helper()
	s.awaitHealth("the status has the problem "+kind, func(h api.Health) bool {
		return slices.ContainsFunc(h.Problems, func(p api.Problem) bool {
			lacks := func(detail string) bool { return !strings.Contains(p.Text+"\n"+p.Advice, detail) }
			return p.Kind == kind && !slices.ContainsFunc(details, lacks)
		})
	})
}

func (s *scene) awaitCompleteBackup() {
	s.t.Helper()
	s.awaitHealth("the backup is complete", func(h api.Health) bool { return h.Backup.State == api.BackupComplete })
}

// TestConsumeNamesALostObject checks that the command reports why it waits, and goes on when the object is back.
func TestConsumeNamesALostObject(t *testing.T) {
	store := harness.NewStore(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Set: []string{store.Setting()}})
	c.CreateTopic("old", 1, "remote.storage.enable=true", "local.retention.bytes=1", "segment.bytes=1000")
	c.Eventually(30*time.Second, "a segment is remote", func() error {
		var got api.TopicStorage
		_, err := c.CLIInput(strings.Repeat("x", 1000), "produce", "old")
		if err := errors.Join(err, c.Get(1, "/v1/topics/old/storage", &got)); err != nil || got.RemoteBytes > 0 {
			return err
		}
		return errors.New("none is")
	})
	name := store.Matching("/segments/")[0]
	object := store.Bytes(name)
	store.Lose(name)

	cmd := exec.CommandContext(t.Context(), c.Exe, "consume", "old", "--from-beginning", "--max", "1", "--format", "%o",
		"--bootstrap", c.Bootstrap()[0])
	var out strings.Builder
	cmd.Stdout = &out
	messages := bufio.NewScanner(testkit.Must(cmd.StderrPipe()))
	testkit.NoErr(t, cmd.Start())
	silent := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }) // it may have ended
	defer silent.Stop()
	if !messages.Scan() {
		t.Error("the command prints no message")
	}
	testkit.Golden(t, "message", messages.Text())
	testkit.NoErr(t, store.Put(t.Context(), name, object))
	if err := cmd.Wait(); err != nil || out.String() != "0\n" {
		t.Errorf("the output is %q, %v", out.String(), err)
	}
}

// onDisk returns the bytes of a node's segment files.
func (s *scene) onDisk(id int) (n int64) {
	for _, name := range testkit.Must(filepath.Glob(filepath.Join(s.Node(id).Dir, "replicas", "*", "*", "*.seg"))) {
		if info, err := os.Stat(name); err == nil { // the node may have removed it
			n += info.Size()
		}
	}
	return n
}

// wipe empties the disk of a node, which must receive only the local part.
func (s *scene) wipe(id int) {
	s.t.Helper()
	s.Must("snapshot", "create", topic)
	s.Kill(id)
	s.Wipe(id)
	s.Restart(id)
	s.Eventually(30*time.Second, "the node has caught up", func() error {
		r, err := s.Replica(id, group)
		if err == nil && (r.HighWatermark != int64(s.end) || r.Incomplete) {
			err = fmt.Errorf("it is at %d of %d, and lacks %d bytes", r.HighWatermark, s.end, r.MissingBytes)
		}
		return err
	})
	if n := s.onDisk(id); n > localBytes {
		s.t.Errorf("node %d has received %d bytes of segments, and the topic has %d", id, n, s.end*recordBytes)
	}
}

// deleteRecords moves the log start.
func (s *scene) deleteRecords(to int64) {
	s.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, to, -1)
	deleted, err := kadm.NewClient(s.cl).DeleteRecords(s.t.Context(), offsets)
	testkit.NoErr(s.t, errors.Join(err, deleted.Error()))
}

// TestFull_FullDisk fills the disk of a follower while the store is down, so that it applies nothing. When the store
// is back, the follower frees the offloaded files and catches up without more space (rule S29).
func TestFull_FullDisk(t *testing.T) {
	testkit.Full(t)
	t.Parallel()
	s := newScene(t, harness.Options{
		Threshold: 300, DiskBytes: 256 << 20, Set: []string{"raftlog.file_bytes=2MiB", "raftlog.max_bytes=32MiB"},
	})
	s.Must("topic", "alter", topic, "--config", "segment.bytes=4000000")
	s.store.Down(true)
	s.write(60_000)
	full := s.leader()%3 + 1
	state := func() string {
		var rs api.Replicas
		if err := s.Get(full, "/v1/replicas", &rs); err != nil || rs.Disk == nil {
			t.Fatalf("node %d reports no disk: %v", full, err)
		}
		return rs.Disk.State
	}
	for range 20 { // the node frees its ballast and files of its raftlog
		s.FillDisk(full, 0)
		s.write(500)
		<-time.After(500 * time.Millisecond)
	}
	if r, err := s.Replica(full, group); err != nil || r.HighWatermark == int64(s.end) || state() != api.DiskFull {
		t.Fatalf("this proves nothing: the disk is %s, and the replica at %d: %v", state(), r.HighWatermark, err)
	}
	s.store.Mend()
	s.Eventually(90*time.Second, "the node has room and has caught up", func() error {
		r, err := s.Replica(full, group)
		if err == nil && (state() == api.DiskFull || r.HighWatermark != int64(s.end)) {
			err = fmt.Errorf("the disk is %s, and the replica at %d of %d", state(), r.HighWatermark, s.end)
		}
		return err
	})
	s.checkAll()
}

// TestFull_Transactions reads with read_committed while transactions begin in one remote segment and end in another.
// The last stable offset limits remote reads, too.
func TestFull_Transactions(t *testing.T) {
	testkit.Full(t)
	t.Parallel()
	s := newScene(t, harness.Options{})
	var want []string
	writer := func(id string) *kgo.Client {
		return s.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.DefaultProduceTopic(topic),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(segmentBytes/5))
	}
	write := func(cl *kgo.Client, name string, n int, stays bool) {
		var records []*kgo.Record
		for i := range n {
			v := fmt.Sprintf("%s.%d", name, i)
			records = append(records, kgo.StringRecord(fmt.Sprintf("%-*s", recordBytes, v)))
			if stays {
				want = append(want, v)
			}
		}
		testkit.NoErr(t, cl.ProduceSync(t.Context(), records...).FirstErr())
	}
	short, long := writer("short"), writer("long")
	shorts := func(name string) {
		for i := range 10 {
			commit := i%3 > 0
			testkit.NoErr(t, short.BeginTransaction())
			write(short, fmt.Sprint(name, i), 20*i+1, commit)
			testkit.NoErr(t, short.EndTransaction(t.Context(), kgo.TransactionEndTry(commit)))
		}
	}
	check := func(name string, want []string) {
		t.Helper()
		s.Eventually(10*time.Second, "the committed records of "+name, func() error { // markers follow the answer
			got := strings.Fields(s.Must("consume", name, "--from-beginning", "--exit-at-end", "--isolation",
				"read_committed"))
			if !slices.Equal(got, want) {
				return fmt.Errorf("%d records, want %d", len(got), len(want))
			}
			return nil
		})
	}
	shorts("first")
	stable := slices.Clone(want)
	testkit.NoErr(t, long.BeginTransaction())
	write(long, "aborted", 5, false)
	shorts("second")
	s.awaitOffloaded(topic)
	check(topic, stable)

	s.Must("topic", "clone", topic, "cloned") // the clone aborts the open transaction
	check("cloned", want)

	testkit.NoErr(t, long.EndTransaction(t.Context(), kgo.TryAbort))
	check(topic, want)
	shorts("third") // the marker becomes remote, too
	s.awaitOffloaded(topic)
	s.restartAll()
	check(topic, want)
}
