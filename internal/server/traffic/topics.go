package traffic

import (
	"sync"
	"sync/atomic"

	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

// topics has the totals of the topics that clients have used on this node.
type topics struct {
	byID  sync.Map // from metadata.TopicID to *topicTotals
	added atomic.Int64
}

type topicTotals struct{ bytes, records [directions]atomic.Int64 }

func (t *topicTotals) add(d direction, n wire.Amount) {
	t.bytes[d].Add(int64(n.Bytes))
	t.records[d].Add(n.Records)
}

func (t *topics) of(id metadata.TopicID, cache *metadata.Cache) *topicTotals {
	if totals, ok := t.byID.Load(id); ok {
		return totals.(*topicTotals)
	}
	if t.added.Add(1)%pruneEvery == 0 {
		t.prune(cache)
	}
	totals, _ := t.byID.LoadOrStore(id, new(topicTotals))
	return totals.(*topicTotals)
}

// namedTotals are the totals of a topic that exists.
type namedTotals struct {
	*topicTotals
	name     string
	allBytes int64
}

// prune forgets the deleted topics, and returns the others.
func (t *topics) prune(cache *metadata.Cache) (left []namedTotals) {
	for id, value := range t.byID.Range {
		// An Image from before the loop could lack a new topic.
		topic := cache.Image().TopicByID(id.(metadata.TopicID))
		if topic == nil {
			t.byID.Delete(id)
			continue
		}
		totals := value.(*topicTotals)
		bytes := totals.bytes[inbound].Load() + totals.bytes[outbound].Load()
		left = append(left, namedTotals{totals, topic.Name, bytes})
	}
	return left
}
