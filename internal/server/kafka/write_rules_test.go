package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
)

func TestBatchWithoutTimestampsIsDated(t *testing.T) {
	h, c := newHandler(t)
	stored := c.topic("orders", 1, nil)[0]
	began := now()
	for _, timestamps := range [][]int64{{-1, -1}, {-1, 5}} {
		var b record.Builder
		for _, ms := range timestamps {
			b.Append(record.Record{Timestamp: ms})
		}
		resp := roundTrip[*kmsg.ProduceResponse](t, h, produceOf("orders", -1, testkit.Must(b.Build())))
		if p := resp.Topics[0].Partitions[0]; p.ErrorCode != 0 || p.LogAppendTime != -1 {
			t.Fatalf("%+v", p)
		}
	}

	undated, _, err := record.ParseBatch(stored.batches[0])
	if err != nil || undated.MaxTimestamp() < began || undated.MaxTimestamp() > now() || undated.FirstTimestamp() != -1 {
		t.Errorf("the batch is dated %d: %v", undated.MaxTimestamp(), err)
	}
	if got := testkit.Must(record.Header(stored.batches[1])).MaxTimestamp(); got != 5 {
		t.Errorf("a batch with a timestamp is dated %d", got)
	}
}
