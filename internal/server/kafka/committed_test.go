package kafka

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// write appends one record of a producer's transaction.
func (p *fakePartition) write(t testing.TB, id int64, value string) {
	t.Helper()
	b := record.Builder{Transactional: true}
	b.SetProducer(id, 0, 0)
	b.Append(record.Record{Timestamp: 1, Value: []byte(value)})
	raw, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	p.Append(raw, partition.AppendOptions{}, func(partition.AppendResult) {})
}

// end appends the marker of a producer's transaction.
func (p *fakePartition) end(id int64, commit bool) {
	p.Append(record.EndMarker(record.Marker{ProducerID: id, Commit: commit, Timestamp: 9}), partition.AppendOptions{},
		func(partition.AppendResult) {})
}

// committedOf is fetchOf with read_committed.
func committedOf(offset int64) *kmsg.FetchRequest {
	req := fetchOf("orders", 0, offset)
	req.IsolationLevel = readCommitted
	return req
}

// TestFetchCommitted reads a log in which a transaction was aborted, one committed, and one is open.
func TestFetchCommitted(t *testing.T) {
	h, f := newHandler(t)
	p := f.topic("orders", 1, nil)[0]
	p.write(t, 1, "aborted")   // 0
	p.write(t, 2, "committed") // 1
	p.end(1, false)            // 2
	p.end(2, true)             // 3
	p.write(t, 3, "open")      // 4
	appendRecords(t, p, 1)     // 5
	type aborted = kmsg.FetchResponseTopicPartitionAbortedTransaction
	for _, tc := range []struct {
		name    string
		req     *kmsg.FetchRequest
		next    int64 // after the returned batches
		aborted []aborted
	}{
		{"uncommitted", fetchOf("orders", 0, 0), 6, nil},
		{"committed", committedOf(0), 4, []aborted{{ProducerID: 1}}},
		{"committed, behind the marker", committedOf(3), 4, nil},
		{"committed, at the last stable offset", committedOf(4), 4, nil},
		{"committed, above the last stable offset", committedOf(6), 6, nil},
	} {
		for _, version := range []int16{4, 12} {
			tc.req.Version = version
			got := fetched(t, h, tc.req)
			wantCode(t, tc.name, got.ErrorCode, nil)
			next := tc.req.Topics[0].Partitions[0].FetchOffset
			for rest := got.RecordBatches; len(rest) > 0; {
				b, err := record.Header(rest)
				if err != nil {
					t.Fatal(err)
				}
				next, rest = b.NextOffset(), rest[b.Size():]
			}
			if got.HighWatermark != 6 || got.LastStableOffset != 4 || next != tc.next {
				t.Errorf("%s, version %d: records up to %d, high watermark %d, last stable offset %d", tc.name, version,
					next, got.HighWatermark, got.LastStableOffset)
			}
			if !slices.EqualFunc(got.AbortedTransactions, tc.aborted, func(a, b aborted) bool {
				return a.ProducerID == b.ProducerID && a.FirstOffset == b.FirstOffset
			}) {
				t.Errorf("%s, version %d: aborted %+v, want %+v", tc.name, version, got.AbortedTransactions, tc.aborted)
			}
		}
	}
}

// TestFetchWaitsForTheEndOfATransaction: a fetch with read_committed waits until the last stable offset moves, also in
// a session, and does not read the partition before.
func TestFetchWaitsForTheEndOfATransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		p := f.topic("orders", 1, nil)[0]
		c := newSessionClient(t, h)
		ask := func(ask []want) *kmsg.FetchRequest {
			req := c.request(ask)
			req.IsolationLevel, req.MaxWaitMillis = readCommitted, 10_000
			return req
		}
		resp := c.send(ask([]want{{"orders", 0, 0}}))
		if c.id == 0 {
			t.Fatalf("no session: %+v", resp)
		}
		began := time.Now()
		go func() {
			time.Sleep(time.Second)
			p.write(t, 1, "v")
			time.Sleep(time.Second)
			p.write(t, 1, "w")
			time.Sleep(time.Second)
			p.end(1, true)
		}()
		resp = c.send(ask(nil))
		if took := time.Since(began); took != 3*time.Second || p.reads != 1 {
			t.Errorf("answered after %v and %d reads", took, p.reads)
		}
		if len(resp.Topics) != 1 {
			t.Fatalf("%+v", resp)
		}
		got := resp.Topics[0].Partitions[0]
		if v := values(t, got.RecordBatches); len(v) != 3 || got.LastStableOffset != 3 {
			t.Errorf("%v, last stable offset %d", v, got.LastStableOffset)
		}
	})
}

// TestOldConsumersPassMarkers: versions 0 to 3 know no markers. They get the records behind them, also if only one
// batch is read at a time. At the end they wait.
func TestOldConsumersPassMarkers(t *testing.T) {
	h, f := newHandler(t)
	p := f.topic("orders", 1, nil)[0]
	p.write(t, 1, "a") // 0
	for id := range int64(3) {
		p.end(id, true) // 1, 2, 3
	}
	p.write(t, 1, "b") // 4
	p.end(1, true)     // 5
	for version := range int16(4) {
		for _, most := range []int32{1, 1 << 20} {
			req := fetchOf("orders", 0, 1)
			req.Version, req.Topics[0].Partitions[0].PartitionMaxBytes = version, most
			if got := legacyOffsets(fetched(t, h, req).RecordBatches); !slices.Equal(got, []int64{4}) {
				t.Errorf("version %d, %d bytes: offsets %v, want 4", version, most, got)
			}
			req.Topics[0].Partitions[0].FetchOffset = 5
			if got := fetched(t, h, req); got.ErrorCode != 0 || len(got.RecordBatches) != 0 || got.HighWatermark != 6 {
				t.Errorf("version %d, at the last marker: %+v", version, got)
			}
		}
	}
}

// legacyOffsets lists the offsets of a message set.
func legacyOffsets(set []byte) []int64 {
	var offsets []int64
	for len(set) > 0 {
		offsets = append(offsets, int64(binary.BigEndian.Uint64(set)))
		set = set[12+binary.BigEndian.Uint32(set[8:]):]
	}
	return offsets
}

// TestListOffsetsCommitted: with read_committed, the log ends at the last stable offset.
func TestListOffsetsCommitted(t *testing.T) {
	h, f := newHandler(t)
	p := f.topic("orders", 1, nil)[0]
	appendRecords(t, p, 10)
	p.write(t, 1, "open")
	appendRecords(t, p, 30)
	for _, tc := range []struct {
		ts                     int64
		uncommitted, committed int64
	}{{askLatest, 3, 1}, {askEarliest, 0, 0}, {5, 0, 0}, {20, 2, -1}, {askMaxTimestamp, 2, -1}} {
		for level, want := range []int64{tc.uncommitted, tc.committed} {
			req := kmsg.NewPtrListOffsetsRequest()
			req.Version, req.IsolationLevel = 7, int8(level)
			rt := kmsg.NewListOffsetsRequestTopic()
			rt.Topic = "orders"
			rp := kmsg.NewListOffsetsRequestTopicPartition()
			rp.Timestamp = tc.ts
			rt.Partitions = append(rt.Partitions, rp)
			req.Topics = append(req.Topics, rt)
			got := roundTrip[*kmsg.ListOffsetsResponse](t, h, req).Topics[0].Partitions[0]
			wantCode(t, "list", got.ErrorCode, nil)
			if got.Offset != want {
				t.Errorf("timestamp %d, isolation level %d: %d, want %d", tc.ts, level, got.Offset, want)
			}
		}
	}
}

// TestClientsConsumeTransactions: a real client with read_committed gets the records of committed transactions only,
// one with read_uncommitted gets all. Three producers write at the same time.
func TestClientsConsumeTransactions(t *testing.T) {
	h, f := newHandler(t)
	addr := listen(t, h, f)
	p := f.topic("events", 1, nil)[0]
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	clients := [2]*kgo.Client{}
	for level, isolation := range []kgo.IsolationLevel{kgo.ReadUncommitted(), kgo.ReadCommitted()} {
		clients[level] = newClient(t, addr, kgo.ConsumeTopics("events"),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.FetchMaxWait(100*time.Millisecond), kgo.FetchIsolationLevel(isolation), kgo.FetchMaxPartitionBytes(300))
	}
	var wants [2][]string
	for round := range 30 {
		for k := range 5 {
			for id := range int64(3) {
				v := fmt.Sprintf("%d of %d in %d", k, id, round)
				p.write(t, id, v)
				wants[0] = append(wants[0], v)
				if (round+int(id))%2 == 0 {
					wants[1] = append(wants[1], v)
				}
			}
		}
		for id := range int64(3) {
			p.end(id, (round+int(id))%2 == 0)
		}
	}
	appendRecords(t, p, 1)
	for level, want := range wants {
		want = append(want, "v0")
		var got []string
		for len(got) == 0 || got[len(got)-1] != "v0" {
			fetches := clients[level].PollFetches(ctx)
			if err := fetches.Err(); err != nil {
				t.Fatal(err)
			}
			fetches.EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
		}
		if !slices.Equal(got, want) {
			t.Errorf("isolation level %d: %d records, want %d", level, len(got), len(want))
		}
	}
}
