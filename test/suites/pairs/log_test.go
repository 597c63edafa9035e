//go:build integration

package pairs

import (
	"bytes"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/kafkamodel"
)

// The isolation levels of Fetch and ListOffsets.
const (
	readUncommitted int8 = iota
	readCommitted
)

// The special timestamps of ListOffsets.
const (
	latest        = -1
	earliest      = -2
	earliestLocal = -4
)

func (c *cluster) listOffset(topic scope, partition int32, timestamp int64, isolation int8) int64 {
	c.t.Helper()
	asked := kmsg.ListOffsetsRequestTopicPartition{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}
	resp := c.request(c.leaders[topic][partition], &kmsg.ListOffsetsRequest{
		Version: 8, ReplicaID: -1, IsolationLevel: isolation,
		Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: string(topic), Partitions: []kmsg.ListOffsetsRequestTopicPartition{asked}},
		},
	}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	testkit.NoErr(c.t, kerr.ErrorForCode(resp.ErrorCode))
	return resp.Offset
}

// read returns the records that a consumer gets from an offset on, and its next offset. Unlike inproc's Read, it waits
// for remote segments, and goes on if retention overtakes it.
func (c *cluster) read(topic scope, partition int32, from int64, isolation int8) (all []kafkamodel.Record, _ int64) {
	c.t.Helper()
	for end := c.listOffset(topic, partition, latest, isolation); from < end; {
		asked := kmsg.NewFetchRequestTopicPartition()
		asked.Partition, asked.FetchOffset, asked.PartitionMaxBytes = partition, from, 1<<20
		resp := c.request(c.leaders[topic][partition], &kmsg.FetchRequest{
			Version: 11, ReplicaID: -1, MinBytes: 1, MaxBytes: 1 << 20, MaxWaitMillis: 10_000, SessionEpoch: -1,
			IsolationLevel: isolation, Topics: []kmsg.FetchRequestTopic{
				{Topic: string(topic), Partitions: []kmsg.FetchRequestTopicPartition{asked}},
			},
		}).(*kmsg.FetchResponse).Topics[0].Partitions[0]

		err := kerr.ErrorForCode(resp.ErrorCode)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if start := c.listOffset(topic, partition, earliest, isolation); start > from {
				from = start
				continue
			}
		}
		records, next, errDecode := kafkamodel.Decode(resp.RecordBatches)
		if err != nil || errDecode != nil || next <= from {
			c.t.Fatalf("a consumer of %s-%d is stuck at offset %d of %d: %v", topic, partition, from, end,
				errors.Join(err, errDecode))
		}

		for _, r := range withoutAborted(records, resp.AbortedTransactions) {
			if r.Offset >= from {
				all = append(all, r)
			}
		}
		from = next
	}
	return all, from
}

// withoutAborted drops the markers, and the records of each listed transaction up to its marker.
func withoutAborted(
	records []kafkamodel.Record, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction,
) (visible []kafkamodel.Record) {
	for _, r := range records {
		contains := func(t kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			return r.Transactional && t.ProducerID == r.Producer && t.FirstOffset <= r.Offset
		}
		if r.Marker && r.Aborted {
			aborted = slices.DeleteFunc(aborted, contains)
		} else if !r.Marker && !slices.ContainsFunc(aborted, contains) {
			visible = append(visible, r)
		}
	}
	return visible
}

// jobOf returns the job that a record must be.
func (l *jobLog) jobOf(partition int32, r kafkamodel.Record) *job {
	l.t.Helper()
	at := slices.IndexFunc(l.jobs[partition], func(j *job) bool { return j.offset == r.Offset })
	if at < 0 {
		l.t.Fatalf("no producer was told of the record at %d:%d: %+v", partition, r.Offset, r)
	}
	j := l.jobs[partition][at]
	if !sameBytes(r.Key, j.key) || !sameBytes(r.Value, j.value) || r.Time != j.timestamp {
		l.t.Fatalf("%v with the value %q and the time %d has become %+v", j, j.value, j.timestamp, r)
	}
	return j
}

func sameBytes(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

// readJobs compares a partition with the model, from an offset on. It returns the next offset.
func (l *jobLog) readJobs(partition int32, from int64, isolation int8) int64 {
	l.t.Helper()
	records, next := l.read(jobsTopic, partition, from, isolation)
	found := map[*job]bool{}
	for i, r := range records {
		j := l.jobOf(partition, r)
		switch {
		case i > 0 && r.Offset <= records[i-1].Offset:
			l.t.Fatalf("%v follows offset %d", j, records[i-1].Offset)
		case isolation == readCommitted && !j.isCommitted():
			l.t.Fatalf("read_committed gets %v of the transaction %+v", j, *j.txn)
		case j.removed:
			l.t.Fatalf("%v was removed, and is back", j)
		}
		found[j] = true
	}

	start := l.listOffset(jobsTopic, partition, earliest, isolation)
	for _, j := range l.jobs[partition] {
		switch {
		case j.offset < from || found[j] || (isolation == readCommitted && !l.isVisible(j)):
		case j.offset < start && l.mayExpire(jobsTopic, j.timestamp):
			j.removed, l.events[recordExpired] = true, true
		case l.mayCompact(j):
			j.removed, l.events[recordCompacted] = true, true
		default:
			l.t.Fatalf("%v is lost: with isolation level %d, the log is from %d to %d", j, isolation, start, next)
		}
	}
	return next
}

// audit reads the whole topic.
func (l *jobLog) audit() {
	l.t.Helper()
	for p := range int32(jobPartitions) {
		l.readJobs(p, 0, readCommitted)
		l.readJobs(p, 0, readUncommitted)

		local := l.listOffset(jobsTopic, p, earliestLocal, readUncommitted)
		if local > l.listOffset(jobsTopic, p, earliest, readUncommitted) {
			l.events[segmentOffloaded] = true
		}
	}
}

// isVisible reports whether read_committed must get a job: it is committed, and no open transaction precedes it.
func (l *jobLog) isVisible(j *job) bool {
	return j.isCommitted() && !slices.ContainsFunc(l.jobs[j.partition], func(other *job) bool {
		return other.offset < j.offset && other.txn != nil && *other.txn == transaction{}
	})
}

// mayExpire reports whether retention may have removed a record with this timestamp. No row lasts for an hour or
// writes a MiB.
func (c *cluster) mayExpire(topic scope, timestamp int64) bool {
	ms, size := c.number(topic, "retention.ms"), c.number(topic, "retention.bytes")
	age := time.Now().Add(skew).UnixMilli() - timestamp
	if timestamp < 0 {
		age = time.Hour.Milliseconds()
	}
	return c.hasPolicy(topic, "delete") && ((ms >= 0 && age > ms) || (size >= 0 && size < 1<<20))
}

func (c *cluster) compacts(topic scope) bool {
	return c.hasPolicy(topic, "compact") && c.number(topic, "min.compaction.lag.ms") < time.Hour.Milliseconds()
}

// mayCompact reports whether a job is aborted, superseded, or an old tombstone.
func (l *jobLog) mayCompact(j *job) bool {
	superseded := slices.ContainsFunc(l.jobs[j.partition], func(other *job) bool {
		return other.offset > j.offset && other.isCommitted() && bytes.Equal(other.key, j.key)
	})
	oldTombstone := j.value == nil && l.number(jobsTopic, "delete.retention.ms") < time.Hour.Milliseconds()
	return l.compacts(jobsTopic) && (superseded || oldTombstone || (j.txn != nil && j.txn.aborted))
}
