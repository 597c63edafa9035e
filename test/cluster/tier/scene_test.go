// Package tier runs real clusters with a tiered topic while their object store, their nodes and their disks fail.
package tier

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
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

// must runs a command and returns its output.
func (s *scene) must(args ...string) string {
	s.t.Helper()
	out, err := s.CLI(args...)
	if err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
	return out
}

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
			return errors.New("no segment is cold")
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

// awaitStatus waits until the output of 'chronik status' has a text.
func (s *scene) awaitStatus(text string) {
	s.t.Helper()
	s.Eventually(time.Minute, "the status names the problem", func() error {
		out, _ := s.CLI("status") // it fails if the cluster is not healthy
		if !strings.Contains(out, text) {
			return fmt.Errorf("no %q in\n%s", text, out)
		}
		s.t.Log(out)
		return nil
	})
}
