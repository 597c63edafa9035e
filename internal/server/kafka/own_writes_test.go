package kafka

import (
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
)

func TestDeadLettersOfANodeWithAWrongDateAreTaken(t *testing.T) {
	const day = 86400_000
	h, f := newHandler(t)
	p := f.topic("dlq.work", 1, map[string]string{"message.timestamp.before.max.ms": "1000"})[0]
	g := f.Image().TopicPartition("dlq.work", 0).RaftGroup
	for _, at := range []int64{now() - day, now() + day} {
		testkit.NoErr(t, h.AppendBatch(t.Context(), g, batchOf(t, record.None, at)))
	}
	if n := p.HighWatermark(); n != 2 {
		t.Errorf("the topic has %d dead-letter records", n)
	}
}

func TestDeadLetterThatIsExpiredOnArrival(t *testing.T) {
	h, f := newHandler(t)
	p := f.topic("dlq.work", 1, map[string]string{"retention.ms": "1"})[0]
	g := f.Image().TopicPartition("dlq.work", 0).RaftGroup
	testkit.NoErr(t, h.AppendBatch(t.Context(), g, batchOf(t, record.None, now()-1000)))
	if n := p.HighWatermark(); n != 1 {
		t.Errorf("the topic has %d records", n)
	}
}
