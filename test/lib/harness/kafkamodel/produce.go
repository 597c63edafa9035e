package kafkamodel

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/storage/record"
)

func (c *conn) produce(req *kmsg.ProduceRequest, resp *kmsg.ProduceResponse) {
	defer c.wake()
	for _, t := range req.Topics {
		topic := kmsg.ProduceResponseTopic{Topic: t.Topic}
		for _, sent := range t.Partitions {
			a := kmsg.NewProduceResponseTopicPartition()
			p, code := c.led(t.Topic, sent.Partition, -1)
			if !c.allows(OnTopic(kmsg.ACLOperationWrite, t.Topic)) {
				code = kerr.TopicAuthorizationFailed.Code
			}
			var stored *batch
			if code == 0 {
				stored, code = p.produce(sent.Records)
				a.LogStartOffset = p.start
			}
			a.Partition, a.ErrorCode, a.BaseOffset = sent.Partition, code, -1
			if stored != nil {
				a.BaseOffset = stored.FirstOffset
				if stored.has(appendTimeBit) {
					a.LogAppendTime = stored.MaxTimestamp
				}
			}
			c.closing = c.closing || (code != 0 && req.Acks == 0)
			topic.Partitions = append(topic.Partitions, a)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

// produce checks and appends a batch. For a repetition it returns the earlier batch.
func (p *Partition) produce(raw []byte) (*batch, int16) {
	old := p.c.opt.Flavour == Kafka22
	b, err := readBatch(raw)
	switch {
	case int64(len(raw)) > p.topic.number("max.message.bytes"):
		return nil, kerr.MessageTooLarge.Code
	case err != nil, old && !p.accepts(b):
		return nil, kerr.CorruptMessage.Code
	case !p.accepts(b):
		return nil, kerr.InvalidRecord.Code
	case p.sizeInLog(b) > p.topic.number("max.message.bytes"):
		return nil, kerr.MessageTooLarge.Code
	}
	switch pr := p.producers[b.ProducerID]; {
	case b.ProducerID < 0:
	case pr == nil: // since Kafka 2.5, an unknown producer may begin with any sequence number
		if old && b.FirstSequence != 0 {
			return nil, kerr.UnknownProducerID.Code
		}
	case b.ProducerEpoch < pr.epoch:
		return nil, kerr.InvalidProducerEpoch.Code
	default:
		for _, earlier := range pr.recent {
			same := earlier.FirstSequence == b.FirstSequence && earlier.LastOffsetDelta == b.LastOffsetDelta
			if same && pr.epoch == b.ProducerEpoch {
				return earlier, 0
			}
		}
		if b.FirstSequence != pr.nextSequence(b.ProducerEpoch) {
			return nil, kerr.OutOfOrderSequenceNumber.Code
		}
		if pr.openFrom >= 0 && !b.has(transactionalBit) {
			return nil, kerr.InvalidTxnState.Code
		}
	}
	p.append(b)
	return b, 0
}

// sizeInLog returns the size of a batch after compression.type=gzip, which Kafka checks again. The model stores the
// batch as it came.
func (p *Partition) sizeInLog(b *batch) int64 {
	if codec, _ := p.topic.setting("compression.type"); codec != "gzip" {
		return int64(len(b.bytes))
	}
	packed := newBatch(b.records, int16(record.Gzip), nil)
	p.seal(packed)
	return int64(len(packed.bytes))
}

// accepts reports whether a producer may send the batch.
func (p *Partition) accepts(b *batch) bool {
	policy, _ := p.topic.setting("cleanup.policy")
	keyless := slices.ContainsFunc(b.records, func(r Record) bool { return r.Key == nil })
	if keyless && strings.Contains(policy, "compact") {
		return false
	}
	return b.NumRecords > 0 && b.NumRecords == b.LastOffsetDelta+1 && !b.has(controlBit)
}

// initProducerID counts from 0, as Kafka does.
func (c *conn) initProducerID(req *kmsg.InitProducerIDRequest, resp *kmsg.InitProducerIDResponse) {
	if req.TransactionalID != nil {
		resp.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
		return
	}
	resp.ProducerID = c.nextProducer
	c.nextProducer++
}

func (c *conn) deleteRecords(req *kmsg.DeleteRecordsRequest, resp *kmsg.DeleteRecordsResponse) {
	defer c.wake()
	for _, t := range req.Topics {
		topic := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}
		for _, asked := range t.Partitions {
			p, code := c.led(t.Topic, asked.Partition, -1)
			a := kmsg.DeleteRecordsResponseTopicPartition{Partition: asked.Partition, ErrorCode: code, LowWatermark: -1}
			if code == 0 {
				a.LowWatermark, a.ErrorCode = p.deleteRecords(asked.Offset)
			}
			topic.Partitions = append(topic.Partitions, a)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

func (p *Partition) deleteRecords(below int64) (start int64, code int16) {
	if below == -1 {
		below = p.end
	}
	switch policy, _ := p.topic.setting("cleanup.policy"); {
	case !strings.Contains(policy, "delete"):
		return -1, kerr.PolicyViolation.Code
	case below < 0 || below > p.end:
		return -1, kerr.OffsetOutOfRange.Code
	}
	p.moveStart(below)
	return p.start, 0
}

func (c *conn) describeProducers(req *kmsg.DescribeProducersRequest, resp *kmsg.DescribeProducersResponse) {
	for _, t := range req.Topics {
		topic := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
		for _, index := range t.Partitions {
			p, code := c.led(t.Topic, index, -1)
			a := kmsg.DescribeProducersResponseTopicPartition{Partition: index, ErrorCode: code}
			if code == 0 {
				a.ActiveProducers = p.activeProducers()
			}
			topic.Partitions = append(topic.Partitions, a)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

func (p *Partition) activeProducers() (all []kmsg.DescribeProducersResponseTopicPartitionActiveProducer) {
	for _, id := range slices.Sorted(maps.Keys(p.producers)) {
		pr := p.producers[id]
		all = append(all, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
			ProducerID: id, ProducerEpoch: int32(pr.epoch), LastSequence: pr.nextSequence(pr.epoch) - 1,
			LastTimestamp: pr.last.MaxTimestamp, CoordinatorEpoch: -1, CurrentTxnStartOffset: pr.openFrom,
		})
	}
	return all
}
