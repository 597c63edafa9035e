package kafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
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
