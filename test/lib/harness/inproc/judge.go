package inproc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/test/lib/harness/kafkamodel"
)

// Log is the content of a partition.
type Log struct {
	Start, Stable, End int64
	// Records has the records and markers. Below Stable, Aborted is set as a read_committed consumer concludes it.
	Records []kafkamodel.Record
}

// LogOf returns the log of a partition of the model.
func LogOf(p *kafkamodel.Partition) Log {
	s := p.State()
	return Log{Start: s.Start, Stable: s.Stable, End: s.End, Records: p.Records()}
}

// Leader returns the node that leads a partition.
func (c *Cluster) Leader(topic string, partition int32) (int, error) {
	leader, err := c.env.findLeader(c.Addrs(), topic, partition)
	return int(leader.NodeID), err
}

// Read returns the log of a partition.
func (c *Cluster) Read(topic string, partition int32) (Log, error) {
	return c.env.Read(c.Addrs(), topic, partition)
}

// Compare returns the first difference between a partition here and the one of the same name in the model. It repeats
// nothing, so it belongs into Eventually unless both sides are at rest.
func (c *Cluster) Compare(source *kafkamodel.Cluster, topic string, partition int32, lenient ...Leniency) error {
	here, err := c.Read(topic, partition)
	if err != nil {
		return err
	}
	t := source.Topic(topic)
	if t == nil {
		return fmt.Errorf("the source has no topic %s", topic)
	}
	return Compare(LogOf(t.Partition(partition)), here, lenient...)
}

// findLeader takes the answer of the first broker that names a leader.
func (r *Env) findLeader(addrs []string, topic string, partition int32) (kmsg.MetadataResponseBroker, error) {
	problem := errors.New("no broker names a leader")
	req := &kmsg.MetadataRequest{Version: 7, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	for _, addr := range addrs {
		resp, err := r.Request(addr, req)
		if err != nil {
			problem = errors.Join(problem, err)
			continue
		}
		meta := resp.(*kmsg.MetadataResponse)
		problem = errors.Join(problem, kerr.ErrorForCode(meta.Topics[0].ErrorCode))
		for _, p := range meta.Topics[0].Partitions {
			for _, b := range meta.Brokers {
				if p.Partition == partition && p.Leader == b.NodeID {
					return b, nil
				}
			}
		}
	}
	return kmsg.MetadataResponseBroker{}, fmt.Errorf("%s/%d: %w", topic, partition, problem)
}

// Read reads a partition of any cluster with plain Fetch requests, once with each isolation level.
func (r *Env) Read(addrs []string, topic string, partition int32) (Log, error) {
	leader, err := r.findLeader(addrs, topic, partition)
	if err != nil {
		return Log{}, err
	}
	conn, err := r.Connect(fmt.Sprintf("%s:%d", leader.Host, leader.Port))
	if err != nil {
		return Log{}, err
	}
	defer func() { _ = conn.Close() }()
	from := reader{conn, topic, partition}
	start, errStart := from.offset(-2, 0)
	stable, errStable := from.offset(-1, 1)
	end, errEnd := from.offset(-1, 0)
	if err := cmp.Or(errStart, errStable, errEnd); err != nil {
		return Log{}, err
	}
	committed, errCommitted := from.records(start, stable, 1)
	all, errAll := from.records(start, end, 0)
	if err := cmp.Or(errCommitted, errAll); err != nil {
		return Log{}, err
	}
	for i, rec := range all {
		if rec.Offset >= stable {
			break
		}
		if i >= len(committed) || !same(rec, committed[i]) {
			return Log{}, fmt.Errorf("offset %d depends on the isolation level", rec.Offset)
		}
		all[i] = committed[i]
	}
	return Log{Start: start, Stable: stable, End: end, Records: all}, nil
}

type reader struct {
	conn      *Conn
	topic     string
	partition int32
}

func (r reader) offset(when int64, isolation int8) (int64, error) {
	asked := []kmsg.ListOffsetsRequestTopicPartition{{Partition: r.partition, CurrentLeaderEpoch: -1, Timestamp: when}}
	resp, err := r.conn.Request(&kmsg.ListOffsetsRequest{
		Version: 4, ReplicaID: -1, IsolationLevel: isolation,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: r.topic, Partitions: asked}},
	})
	if err != nil {
		return 0, err
	}
	a := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
	return a.Offset, kerr.ErrorForCode(a.ErrorCode)
}

func (r reader) fetch(offset int64, isolation int8) (a kmsg.FetchResponseTopicPartition, err error) {
	asked := kmsg.NewFetchRequestTopicPartition()
	asked.Partition, asked.FetchOffset, asked.PartitionMaxBytes = r.partition, offset, 1<<20
	resp, err := r.conn.Request(&kmsg.FetchRequest{
		Version: 10, ReplicaID: -1, MaxBytes: 1 << 20, IsolationLevel: isolation, SessionEpoch: -1,
		Topics: []kmsg.FetchRequestTopic{{Topic: r.topic, Partitions: []kmsg.FetchRequestTopicPartition{asked}}},
	})
	if err != nil {
		return a, err
	}
	topics := resp.(*kmsg.FetchResponse).Topics
	if len(topics) == 0 {
		return a, errors.New("the answer has no partition")
	}
	a = topics[0].Partitions[0]
	return a, kerr.ErrorForCode(a.ErrorCode)
}

// records reads a range of offsets. An empty answer counts as a gap up to the end.
func (r reader) records(offset, end int64, isolation int8) (all []kafkamodel.Record, _ error) {
	for offset < end {
		a, errFetch := r.fetch(offset, isolation)
		records, next, errDecode := kafkamodel.Decode(a.RecordBatches)
		if err := cmp.Or(errFetch, errDecode); err != nil {
			return nil, fmt.Errorf("fetch at offset %d: %w", offset, err)
		}
		if next <= offset {
			break
		}
		markAborted(records, a.AbortedTransactions)
		for _, rec := range records {
			if n := len(all); n > 0 && rec.Offset >= offset && rec.Offset <= all[n-1].Offset {
				return nil, fmt.Errorf("offset %d follows offset %d", rec.Offset, all[n-1].Offset)
			}
			if rec.Offset >= offset && rec.Offset < end {
				all = append(all, rec)
			}
		}
		offset = next
	}
	return all, nil
}

// markAborted applies the list of one answer as Java's consumer does.
func markAborted(records []kafkamodel.Record, list []kmsg.FetchResponseTopicPartitionAbortedTransaction) {
	aborting := map[int64]bool{}
	for i, r := range records {
		list = slices.DeleteFunc(list, func(t kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			begun := t.FirstOffset <= r.Offset
			aborting[t.ProducerID] = aborting[t.ProducerID] || begun
			return begun
		})
		if !r.Marker {
			records[i].Aborted = r.Transactional && aborting[r.Producer]
		} else if r.Aborted {
			delete(aborting, r.Producer)
		}
	}
}

// Leniency is a difference that Compare accepts.
type Leniency int

const (
	// Prefix accepts a copy that lags: its start, its last stable offset and its end may be lower.
	Prefix Leniency = iota
	// Compacted accepts that one side lacks a record if a newer committed one of its key follows on either side, or if
	// it is aborted, a marker, or a tombstone whose key has no older record on that side. Producers are not compared.
	Compacted
)

// Compare returns the first difference between a source and its copy.
func Compare(source, copied Log, lenient ...Leniency) error {
	prefix, compacted := slices.Contains(lenient, Prefix), slices.Contains(lenient, Compacted)
	from, to := max(source.Start, copied.Start), min(source.End, copied.End)
	want, got := index(source), index(copied)
	var offsets []int64
	for _, r := range slices.Concat(source.Records, copied.Records) {
		if r.Offset >= from && r.Offset < to {
			offsets = append(offsets, r.Offset)
		}
	}
	slices.Sort(offsets)
	for _, offset := range slices.Compact(offsets) {
		w, inSource := want.byOffset[offset]
		g, inCopy := got.byOffset[offset]
		switch {
		case !inCopy && !(compacted && got.mayLack(w, want)):
			return fmt.Errorf("offset %d is missing in the copy: %s", offset, describe(w))
		case !inSource && compacted && g.Transactional && offset >= copied.Stable:
			continue // the abort of its transaction may not have arrived yet
		case !inSource && !(compacted && want.mayLack(g, got)):
			return fmt.Errorf("offset %d is only in the copy: %s", offset, describe(g))
		case !inCopy || !inSource:
			continue
		case compacted:
			g.Producer = w.Producer
			if w.Marker && w.Aborted && g.Marker { // an abort without records is stored as a commit
				g.Key, g.Aborted = w.Key, true
			}
		}
		if decided := offset < min(source.Stable, copied.Stable); !same(w, g) || (decided && w.Aborted != g.Aborted) {
			return fmt.Errorf("offset %d differs: the source has %s, the copy has %s", offset, describe(w), describe(g))
		}
	}
	for _, position := range []struct {
		name      string
		want, got int64
	}{
		{"end", source.End, copied.End},
		{"start", source.Start, copied.Start},
		{"last stable offset", source.Stable, copied.Stable},
	} {
		if position.got > position.want || (position.got < position.want && !prefix) {
			return fmt.Errorf("the %s is %d in the source and %d in the copy",
				position.name, position.want, position.got)
		}
	}
	return nil
}

type indexed struct {
	byOffset       map[int64]kafkamodel.Record
	oldest, newest map[string]int64 // the offsets of the committed records, by key
}

func index(l Log) indexed {
	x := indexed{map[int64]kafkamodel.Record{}, map[string]int64{}, map[string]int64{}}
	for _, r := range l.Records {
		x.byOffset[r.Offset] = r
		if r.Marker || r.Aborted || r.Offset >= l.Stable {
			continue
		}
		if _, ok := x.oldest[string(r.Key)]; !ok {
			x.oldest[string(r.Key)] = r.Offset
		}
		x.newest[string(r.Key)] = r.Offset
	}
	return x
}

// mayLack reports whether compaction explains that a record of the other side is missing.
func (x indexed) mayLack(r kafkamodel.Record, other indexed) bool {
	if r.Marker || r.Aborted || max(x.newest[string(r.Key)], other.newest[string(r.Key)]) > r.Offset {
		return true
	}
	oldest, known := x.oldest[string(r.Key)]
	return r.Value == nil && (!known || oldest > r.Offset)
}

// same ignores whether records are aborted, and the value and headers of markers, which Chronik writes anew.
func same(a, b kafkamodel.Record) bool {
	sameBytes := func(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }
	sameHeader := func(a, b kmsg.Header) bool { return a.Key == b.Key && sameBytes(a.Value, b.Value) }
	switch {
	case a.Offset != b.Offset, a.Epoch != b.Epoch, a.Time != b.Time, a.Producer != b.Producer:
		return false
	case a.Marker != b.Marker, !sameBytes(a.Key, b.Key):
		return false
	}
	return a.Marker || (sameBytes(a.Value, b.Value) && slices.EqualFunc(a.Headers, b.Headers, sameHeader))
}

func describe(r kafkamodel.Record) string {
	content := fmt.Sprintf("%.40q=%.40q", r.Key, r.Value)
	switch {
	case r.Marker:
		content = "a marker"
	case r.Value == nil:
		content = fmt.Sprintf("a tombstone of %.40q", r.Key)
	}
	return fmt.Sprintf("%s (epoch %d, time %d, producer %d, %d headers, aborted: %t)",
		content, r.Epoch, r.Time, r.Producer, len(r.Headers), r.Aborted)
}
