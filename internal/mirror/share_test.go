package mirror_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// share accepts all records of a topic in the share group "jobs", and returns their values.
func (x *takeover) share(topic string) (values []string) {
	x.t.Helper()
	earliest := []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		{Name: "share.auto.offset.reset", Value: new("earliest")},
	}
	resp, err := x.Request(1, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "jobs", Configs: earliest},
		},
	})
	must(x.t, err)
	must(x.t, kerr.ErrorForCode(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode))
	client := x.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics(topic))
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			values = append(values, string(r.Value))
			r.Ack(kgo.AckAccept)
		})
	}
	return values
}

// expectGroups waits until the cluster lists so many groups.
func (x *takeover) expectGroups(want int) {
	x.t.Helper()
	x.r.Eventually(time.Minute, fmt.Sprint(want, " groups"), func() error {
		resp, err := x.Request(1, &kmsg.ListGroupsRequest{})
		if err == nil && len(resp.(*kmsg.ListGroupsResponse).Groups) != want {
			err = fmt.Errorf("%+v", resp)
		}
		return err
	})
}

func TestShareGroupReadsAMirrorAndGoesOnAfterTheCutover(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		if got := x.share("orders"); !slices.Equal(got, []string{"a", "b"}) {
			x.t.Fatalf("the copy: %q", got)
		}
		x.orders.Partition(0).Append("c")
		x.promote()
		x.expectStored(x.send(sent{value: "own"}), 3)
		if got := x.share("orders"); !slices.Equal(got, []string{"c", "own"}) {
			x.t.Fatalf("after the switch: %q", got)
		}
	})
}

// The group skips the gaps of compaction (rule Q7). Its progress goes with the topic, and then the group expires,
// because it has had no member for the retention time.
func TestShareGroupOfACompactedTopic(t *testing.T) {
	takeoverOptions{settings: map[string]string{"group.offsets_retention": "5m"}}.run(t, func(x *takeover) {
		client := x.Client()
		_, err := kadm.NewClient(client).CreateTopic(x.t.Context(), 1, 1,
			map[string]*string{"cleanup.policy": new("compact")}, "prices")
		must(x.t, err)
		for i, key := range []string{"x", "y", "x", "z", "x"} {
			r := &kgo.Record{Topic: "prices", Key: []byte(key), Value: fmt.Append(nil, key, i)}
			must(x.t, client.ProduceSync(x.t.Context(), r).FirstErr())
		}
		time.Sleep(5 * time.Minute)
		if got := x.share("prices"); !slices.Equal(got, []string{"y1", "z3", "x4"}) {
			x.t.Fatalf("%q", got)
		}
		time.Sleep(11 * time.Minute)
		x.expectGroups(1)
		_, err = kadm.NewClient(client).DeleteTopic(x.t.Context(), "prices")
		must(x.t, err)
		time.Sleep(11 * time.Minute)
		x.expectGroups(0)
	})
}
