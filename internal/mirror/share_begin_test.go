package mirror_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rule Q10, with leaders on all nodes. The first member gets its partitions, and leaves before its first fetch.
func TestShareGroupGetsAllRecordsAfterItsFirstAssignment(t *testing.T) {
	takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		client := x.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		defer client.Close()
		produce := func(value string, partitions int32) {
			for p := range partitions {
				r := &kgo.Record{Topic: "work", Partition: p, Value: []byte(value)}
				must(x.t, client.ProduceSync(ctx, r).FirstErr())
			}
		}
		heartbeat := func(epoch int32) {
			var answer error
			x.r.Eventually(time.Minute, "the coordinator has loaded", func() error {
				resp, err := (&kmsg.ShareGroupHeartbeatRequest{
					GroupID: "jobs", MemberID: "a", MemberEpoch: epoch, SubscribedTopicNames: []string{"work"},
				}).RequestWith(ctx, client)
				must(x.t, err)
				answer = kerr.ErrorForCode(resp.ErrorCode)
				if errors.Is(answer, kerr.CoordinatorLoadInProgress) { // the first request creates the coordinators
					return answer
				}
				return nil
			})
			must(x.t, answer)
			time.Sleep(5 * time.Second)
		}
		_, err := kadm.NewClient(client).CreateTopic(ctx, 6, -1, nil, "work")
		must(x.t, err)
		produce("old", 6)
		heartbeat(0)
		heartbeat(-1)
		_, err = kadm.NewClient(client).UpdatePartitions(ctx, 7, "work")
		must(x.t, err)
		time.Sleep(10 * time.Second)
		client = x.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())) // it knows the new partition
		defer client.Close()
		produce("new", 7)
		worker := x.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("work"))
		defer worker.Close()
		got := map[string]int{}
		for got["new"] < 7 && ctx.Err() == nil {
			worker.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got[string(r.Value)]++ })
		}
		if got["new"] != 7 || got["old"] != 0 {
			x.t.Errorf("the worker gets %v, want the 7 new records", got)
		}
	})
}
