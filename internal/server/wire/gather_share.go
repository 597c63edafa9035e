package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// shareFetch writes the body of a ShareFetch response as kmsg does, but does not copy the records. It writes no tags.
func (g *gather) shareFetch(v *kmsg.ShareFetchResponse) {
	g.int32(v.ThrottleMillis)
	g.int16(v.ErrorCode)
	g.nullable(v.ErrorMessage)
	if v.Version >= 1 {
		g.int32(v.AcquisitionLockTimeoutMillis)
	}
	g.count(len(v.Topics), true)
	for i := range v.Topics {
		t := &v.Topics[i]
		g.out = append(g.out, t.TopicID[:]...)
		g.count(len(t.Partitions), true)
		for j := range t.Partitions {
			g.sharePartition(&t.Partitions[j])
		}
		g.uvarint(0)
	}
	g.count(len(v.NodeEndpoints), true)
	for _, e := range v.NodeEndpoints {
		g.int32(e.NodeID)
		g.string(e.Host, true)
		g.int32(e.Port)
		g.nullable(e.Rack)
		g.uvarint(0)
	}
	g.uvarint(0)
}

func (g *gather) sharePartition(p *kmsg.ShareFetchResponseTopicPartition) {
	g.int32(p.Partition)
	g.int16(p.ErrorCode)
	g.nullable(p.ErrorMessage)
	g.int16(p.AcknowledgeErrorCode)
	g.nullable(p.AcknowledgeErrorMessage)
	g.int32(p.CurrentLeader.LeaderID)
	g.int32(p.CurrentLeader.LeaderEpoch)
	g.uvarint(0)
	g.records(p.Records, true)
	g.count(len(p.AcquiredRecords), true)
	for _, a := range p.AcquiredRecords {
		g.int64(a.FirstOffset)
		g.int64(a.LastOffset)
		g.int16(a.DeliveryCount)
		g.uvarint(0)
	}
	g.uvarint(0)
}

// nullable writes a string of a flexible version that may be null.
func (g *gather) nullable(s *string) {
	if s == nil {
		g.uvarint(0)
		return
	}
	g.string(*s, true)
}

func shareFetchSize(r *kmsg.ShareFetchResponse) int {
	return sizeOfItem*len(r.NodeEndpoints) + sum(r.Topics, func(t *kmsg.ShareFetchResponseTopic) int {
		return sum(t.Partitions, func(p *kmsg.ShareFetchResponseTopicPartition) int {
			return len(p.Records) + 32*len(p.AcquiredRecords) + text(p.ErrorMessage) + text(p.AcknowledgeErrorMessage)
		})
	})
}
