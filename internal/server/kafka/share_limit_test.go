package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

func TestRecordLimitDividesBatches(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(5, 5)
		a, b := r.join("a"), r.join("b")
		a.exact, a.records = true, 2
		r.want(a.fetch()+" "+a.fetch()+" "+a.fetch(), "0-1x1 2-3x1 4-4x1")
		r.want(a.fetch(ackOf(0, 4, accept)), "5-6x1")
		r.want(a.acknowledge(ackOf(5, 6, release)), "")
		a.records = 1
		r.want(a.fetch(), "5-5x2")
		a.records = 2
		r.want(a.fetch(), "6-6x2 7-7x1")
		r.want(b.fetch(), "8-9x1")
	})
}

func TestRecordLimitCountsOnlyAcquiredRecords(t *testing.T) {
	for _, batches := range [][]int{{20}, slices.Repeat([]int{1}, 20)} {
		withShareGroup(t, func(t *testing.T, r *shareRig) {
			r.produce(batches...)
			a := r.join("a")
			a.exact, a.records = true, 6
			r.want(a.fetch(), "0-5x1")
			r.want(a.acknowledge(ackOf(0, 0, release), ackOf(1, 2, accept), ackOf(3, 3, release)), "")
			r.want(a.fetch(), "0-0x2 3-3x2 6-9x1")
		})
	}
}

func TestRecordLimitDoesNotReadFarForFurtherRecords(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(60)
		a := r.join("a")
		a.exact, a.records = true, 50
		r.want(a.fetch()+a.acknowledge(ackOf(0, 0, release)), "0-49x1")
		a.records = 2
		r.want(a.fetch()+", "+a.fetch(), "0-0x2, 50-51x1")
	})
}

func TestRecordLimitCountsAllPartitions(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		a := r.join("a")
		a.exact, a.records = true, 4
		req := a.request(0)
		req.Topics[0].Partitions = []kmsg.ShareFetchRequestTopicPartition{{}, {Partition: 1}, {Partition: 2}}
		r.want(<-a.send(req), "")
		for _, p := range r.parts {
			appendRecords(t, p, 0, 0, 0)
		}
		r.want(a.fetch()+", "+a.fetch()+", "+a.fetch(), "0-0x1 0-2x1, 1-2x1 0-1x1, 2-2x1")
	})
}

// Rule Q9.
func TestRecordLimitKeepsTheLimitOfLocksExactly(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(150)
		a := r.join("a")
		a.exact = true
		r.want(a.fetch(), "0-99x1")
		r.want(<-a.send(a.request(time.Second, ackOf(0, 2, accept))), "100-102x1")
	}, "share.partition.max.record.locks", "100")
}

// sent fetches, and returns the records that the response has in its batches, also those that are not locked.
func (m *sharer) sent() string {
	req, answer := m.request(0), make(chan string, 1)
	r := request(m.t, req)
	r.SetClient(m.client)
	m.h.Serve(m.conn, nil, r, func(resp kmsg.Response) {
		p := resp.(*kmsg.ShareFetchResponse).Topics[0].Partitions[0]
		answer <- strings.Join(values(m.t, p.Records), " ")
	})
	return <-answer
}

// hideBatches removes the batches from the log, so that only a kept batch has their records.
func (r *shareRig) hideBatches() {
	r.p.mu.Lock()
	defer r.p.mu.Unlock()
	r.p.batches = nil
}

func TestRecordLimitReadsABatchOnceAndSendsOnlyItsPart(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(6)
		a, b := r.join("a"), r.join("b")
		b.records = 1
		a.exact, a.records = true, 2
		r.want(a.sent(), "0=v0 1=v1")
		r.hideBatches()
		r.want(a.sent(), "2=v2 3=v3")
		time.Sleep(6 * time.Second)
		r.want(a.sent(), "") // the batch is not kept for ever

		r.produce(3)
		r.want(a.sent(), "6=v0 7=v1")
		r.want(b.sent(), "6=v0 7=v1 8=v2") // without record_limit
	})
}

func TestKeptBatchIsNotUsedWithAnotherIsolationLevel(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		aborted := record.Builder{Transactional: true}
		aborted.SetProducer(1, 0, 0)
		aborted.Append(record.Record{})
		aborted.Append(record.Record{})
		r.p.Append(testkit.Must(aborted.Build()), partition.AppendOptions{}, func(partition.AppendResult) {})
		r.p.end(1, false)
		r.set("share.isolation.level", "read_uncommitted")
		a := r.join("a")
		a.exact, a.records = true, 1
		r.want(a.fetch(), "0-0x1")
		r.set("share.isolation.level", "read_committed")
		r.want(a.fetch(), "")
	})
}

// Rule Q7. A request for one record must not get an offset without a record in its place.
func TestRecordLimitSkipsTheGapsOfCompaction(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(2, 8)
		r.p.mu.Lock()
		whole := testkit.Must(record.Header(r.p.batches[1]))
		joiner := record.NewJoiner(2, func(b record.Batch) error {
			r.p.batches = [][]byte{slices.Clone(b.Bytes())}
			return nil
		})
		testkit.NoErr(t, joiner.Add(whole, func(r record.Record) bool { return r.Offset%3 == 0 }))
		testkit.NoErr(t, joiner.Close())
		r.p.mu.Unlock()
		a := r.join("a")
		a.exact, a.records = true, 1
		r.want(a.fetch()+" "+a.fetch()+" "+a.fetch(), "3-3x1 6-6x1 9-9x1")
		r.want(a.acknowledge(ackOf(3, 3, accept), ackOf(6, 6, accept), ackOf(9, 9, accept))+r.start(), "start 10 lag 0")
	})
}

func TestRecordLimitEndsWithinTheLastOfSeveralBatches(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(2, 2, 2)
		a := r.join("a")
		a.exact, a.records = true, 3
		r.want(a.fetch(), "0-2x1")
		a.records = 500
		r.want(a.fetch()+a.acknowledge(ackOf(0, 5, release)), "3-5x1")
		a.records = 3
		r.want(a.fetch(), "0-2x2")
	})
}

func TestCompressedBatchIsSentWholeIfThatIsSmaller(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.p.Append(batchOf(t, record.Gzip, make([]int64, 400)...), partition.AppendOptions{},
			func(partition.AppendResult) {})
		a := r.join("a")
		a.exact, a.records = true, 399
		if n := len(strings.Fields(a.sent())); n != 400 {
			t.Errorf("the response has %d records", n)
		}
		a.records = 1
		r.want(a.sent(), "399=v399")
	})
}

// Together the batches are larger than the memory for kept batches.
func TestKeptBatchGivesItsMemoryBack(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		a := r.join("a")
		a.exact, a.records = true, 1
		b := record.Builder{Codec: record.Snappy}
		b.Append(record.Record{Value: []byte("small")})
		b.Append(record.Record{Value: make([]byte, 6<<20)})
		large := testkit.Must(b.Build())
		for i := range 7 {
			r.p.Append(slices.Clone(large), partition.AppendOptions{}, func(partition.AppendResult) {})
			if got := a.sent(); got != fmt.Sprintf("%d=small", 2*i) {
				t.Fatalf("batch %d: %d bytes", i, len(got))
			}
			a.fetch()
		}
	})
}
