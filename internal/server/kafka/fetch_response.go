package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// finish fills in the response: with every partition of the request, or with the changed partitions of the session.
func (f *fetch) finish(ctx context.Context) {
	answers, topics, last := 0, 0, -1
	var topic *fetchTopic
	for i := range f.parts {
		fp := &f.parts[i]
		if n := fp.batches.Len(); n > 0 {
			last = i
			if roomOf(&fp.batches) > 0 {
				f.room.Hold(fp.batches.Data, fp.batches.Buffer)
			}
			if fp.follows {
				f.h.metrics.followerBytes.Add(float64(n))
			}
		}
		if !f.session.changed(i, fp) {
			fp.topic = nil // not in the response
			continue
		}
		answers++
		if fp.topic != topic {
			topic = fp.topic
			topics++
		}
	}
	f.fillTopics(topics, answers)
	switch {
	case f.session != nil:
		f.session.rotate(last + 1)
	case f.req.Version >= 7 && f.req.SessionEpoch == 0:
		f.resp.SessionID = f.h.sessions.begin(ctx, f)
	}
	if f.req.Version >= fetchNamesLeaders {
		f.resp.Brokers = f.newLeaders()
	}
}

// fillTopics fills in the topics of the response. answers is the number of partitions in it. Neighbouring partitions of
// the same topic share one entry, and topics is the number of these entries.
func (f *fetch) fillTopics(topics, answers int) {
	if answers == 0 {
		return
	}
	f.resp.Topics = make([]kmsg.FetchResponseTopic, 0, topics)
	parts := make([]kmsg.FetchResponseTopicPartition, answers)
	var topic *fetchTopic
	begin, end := 0, 0 // of the topic's partitions in parts
	for i := range f.parts {
		fp := &f.parts[i]
		if fp.topic == nil {
			continue
		}
		if fp.topic != topic {
			topic, begin = fp.topic, end
			f.resp.Topics = append(f.resp.Topics, kmsg.FetchResponseTopic{Topic: topic.name, TopicID: topic.id})
		}
		fp.answer(&parts[end], f.committed)
		if e := fp.batches.Extent; e != nil {
			f.room.Attach(&parts[end], e)
		}
		if loan := fp.batches.Loan; loan != nil {
			f.room.Borrow(loan.Release)
		}
		end++
		f.resp.Topics[len(f.resp.Topics)-1].Partitions = parts[begin:end:end]
	}
}

// answer fills in a partition of the response.
func (fp *fetchPart) answer(rp *kmsg.FetchResponseTopicPartition, committed bool) {
	rp.Default()
	rp.Partition, rp.ErrorCode = fp.ask.partition, fp.code
	rp.HighWatermark, rp.LastStableOffset, rp.LogStartOffset = fp.high, fp.stable, fp.low
	if committed && fp.code == 0 {
		rp.AbortedTransactions = []kmsg.FetchResponseTopicPartitionAbortedTransaction{} // empty, not null, as in Kafka
	}
	for _, a := range fp.batches.Aborted {
		rp.AbortedTransactions = append(rp.AbortedTransactions,
			kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.ProducerID, FirstOffset: a.First})
	}
	rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = fp.leaderNode, fp.leaderEpoch
	if fp.diverged {
		rp.DivergingEpoch.Epoch, rp.DivergingEpoch.EndOffset = fp.divergeEpoch, fp.divergeEnd
	}
	if fp.nearest != 0 {
		rp.PreferredReadReplica = int32(fp.nearest)
	}
	rp.RecordBatches = fp.batches.Data
	if rp.RecordBatches == nil {
		rp.RecordBatches = []byte{} // empty, not null
	}
}

// newLeaders returns the addresses of the leaders in the response.
func (f *fetch) newLeaders() (brokers []kmsg.FetchResponseBroker) {
	var ids []int32
	for i := range f.parts {
		if id := f.parts[i].leaderNode; id >= 0 {
			ids = append(ids, id)
		}
	}
	for _, b := range endpointsOf(f.img, f.room.Client(), ids) {
		brokers = append(brokers, kmsg.FetchResponseBroker{NodeID: b.node, Host: b.host, Port: b.port, Rack: b.rack})
	}
	return brokers
}
