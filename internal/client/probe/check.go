package probe

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/storage/record"
)

// States of a Result.
const (
	OK           = "ok"
	LeadsNothing = "leads-nothing" // it answers, and other nodes lead all partitions of the topic
	Unreachable  = "unreachable"
	WriteFails   = "write-fails"
	ReadFails    = "read-fails"
)

// Result is the outcome of one check of a node. A step that has not succeeded has no time.
type Result struct {
	Node         int32    `json:"node"`
	Address      string   `json:"address"`
	State        string   `json:"state"`
	ReachSeconds *float64 `json:"reach_seconds,omitempty"`
	WriteSeconds *float64 `json:"write_seconds,omitempty"`
	ReadSeconds  *float64 `json:"read_seconds,omitempty"`
	Error        string   `json:"error,omitempty"`
	Err          error    `json:"-"`
}

func (r Result) failed(state string, err error) Result {
	r.State, r.Err, r.Error = state, err, kafkaerr.Text(err)
	return r
}

// leaderPause is the time after which a check begins again, if a leadership has moved during it.
const leaderPause = 200 * time.Millisecond

// check reaches a node, writes a record to a partition that the node leads, and reads it back.
func (l *link) check(ctx context.Context, n api.Node, timeout time.Duration) Result {
	r := Result{Node: n.ID, Address: n.Kafka}
	began := time.Now()
	if err := l.reach(ctx, n, timeout); err != nil {
		return r.failed(Unreachable, err)
	}
	r.ReachSeconds = secondsSince(began)
	for {
		got := l.writeAndRead(ctx, r, timeout)
		if !kerr.IsRetriable(got.Err) || time.Since(began) >= timeout || !task.Sleep(ctx, leaderPause) {
			return got
		}
	}
}

func secondsSince(t time.Time) *float64 { return new(time.Since(t).Seconds()) }

// sample is a record of the probe.
type sample struct {
	topic     [16]byte
	partition int32 // -1: the node leads none
	offset    int64
	value     []byte
}

func (l *link) writeAndRead(ctx context.Context, r Result, timeout time.Duration) Result {
	s := &sample{partition: -1, value: []byte(rand.Text())}
	if err := within(ctx, timeout, func(ctx context.Context) error { return l.choose(ctx, r.Node, s) }); err != nil {
		return r.failed(WriteFails, err)
	}
	if s.partition < 0 {
		r.State = LeadsNothing
		return r
	}
	began := time.Now()
	if err := within(ctx, timeout, func(ctx context.Context) error { return l.write(ctx, s, timeout) }); err != nil {
		return r.failed(WriteFails, err)
	}
	r.WriteSeconds = secondsSince(began)
	began = time.Now()
	if err := within(ctx, timeout, func(ctx context.Context) error { return l.read(ctx, s) }); err != nil {
		return r.failed(ReadFails, err)
	}
	r.State, r.ReadSeconds = OK, secondsSince(began)
	return r
}

var errIncomplete = errors.New("the response lacks the topic " + api.ProbeTopic)

// describe returns the probe's topic as the node sees it.
func (l *link) describe(ctx context.Context) (*kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(api.ProbeTopic)}}
	resp, err := req.RequestWith(ctx, l)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 {
		return nil, errIncomplete
	}
	return &resp.Topics[0], kafkaerr.FromCode("topic "+api.ProbeTopic, resp.Topics[0].ErrorCode, nil)
}

// choose finds a partition that the node leads. It may lead none, but then it must know who does.
func (l *link) choose(ctx context.Context, node int32, s *sample) error {
	t, err := l.describe(ctx)
	if err != nil {
		return err
	}
	for _, p := range t.Partitions {
		if p.Leader == node {
			s.topic, s.partition = t.TopicID, p.Partition
			return nil
		}
		if p.Leader < 0 {
			err = api.Errorf(kerr.LeaderNotAvailable, "it knows no leader of %s", partitionName(p.Partition))
		}
	}
	return err
}

func partitionName(p int32) string { return fmt.Sprintf("%s-%d", api.ProbeTopic, p) }

func (l *link) write(ctx context.Context, s *sample, timeout time.Duration) error {
	var b record.Builder
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: s.value})
	batch, err := b.Build()
	if err != nil {
		return err
	}
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(timeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: api.ProbeTopic, TopicID: s.topic,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: s.partition, Records: batch}},
	}}
	resp, err := req.RequestWith(ctx, l)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errIncomplete
	}
	p := resp.Topics[0].Partitions[0]
	s.offset = p.BaseOffset
	return kafkaerr.FromCode(partitionName(s.partition), p.ErrorCode, p.ErrorMessage)
}

func (l *link) read(ctx context.Context, s *sample) error {
	from := kmsg.NewFetchRequestTopicPartition()
	from.Partition, from.FetchOffset, from.PartitionMaxBytes = s.partition, s.offset, 1<<10
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxWaitMillis = 1, 500
	req.Topics = []kmsg.FetchRequestTopic{{
		Topic: api.ProbeTopic, TopicID: s.topic, Partitions: []kmsg.FetchRequestTopicPartition{from},
	}}
	resp, err := req.RequestWith(ctx, l)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return errIncomplete
	}
	p := resp.Topics[0].Partitions[0]
	if err := kafkaerr.FromCode(partitionName(s.partition), p.ErrorCode, nil); err != nil {
		return err
	}
	if err := s.compare(p.RecordBatches); err != nil {
		return fmt.Errorf("%s, offset %d: %w", partitionName(s.partition), s.offset, err)
	}
	return nil
}

// compare returns an error unless the batches begin with the sample.
func (s *sample) compare(batches []byte) error {
	if len(batches) == 0 {
		return errors.New("the written record is missing")
	}
	b, _, err := record.ParseBatch(batches)
	if err != nil {
		return err
	}
	return b.ForEach(func(r record.Record) error {
		if r.Offset != s.offset || !bytes.Equal(r.Value, s.value) {
			return errors.New("the record differs from the written one")
		}
		return nil
	})
}
