//go:build integration

package mirror_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// The tests in this file hold rule M37: a group follows the source in each topic that it has not read here.

// receive fails unless a consumer gets exactly these values next. It commits or accepts them.
func receive(t *testing.T, client *kgo.Client, want ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the consumer has got %q, want %q", got, want)
	}

	if client.OptValue(kgo.ShareGroup) == "" {
		must(t, inproc.CommitPolled(ctx, client))
		return
	}
	client.MarkAcks(kgo.AckAccept)
	must(t, client.FlushAcks(ctx))
}

// consumer returns a member of "billing" that begins at the end where it has no offset.
func (x *takeover) consumer(topic string, opts ...kgo.Opt) *kgo.Client {
	return x.Client(append(opts, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))...)
}

// work lets a member of the share group "workers" accept exactly these values, and leave.
func (s *site) work(topic string, want ...string) {
	s.r.T.Helper()
	worker := s.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics(topic))
	defer worker.Close()
	receive(s.r.T, worker, want...)
}

// startThere sets a start offset of "workers" in the source.
func (x *takeover) startThere(topic string, offset int64, members ...kafkamodel.Member) {
	x.old.SetMembers("workers", kafkamodel.Share, members...)
	x.old.SetOffset("workers", topic, 0, kafkamodel.Offset{At: offset})
}

func (x *takeover) expectStartThere(topic string, want int64) {
	x.t.Helper()
	if got := x.old.Committed("workers", topic, 0).At; got != want {
		x.t.Fatalf("the start offset of %s in the source is %d, want %d", topic, got, want)
	}
}

// The offset is newer than the last regular look, so the member gets it only because it waits for it.
func TestRunningConsumerGetsTheOffsetsOfASecondTopic(t *testing.T) {
	for name, opts := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		t.Run(name, func(t *testing.T) {
			takeoverOptions{}.run(t, func(x *takeover) {
				x.addCarts()
				x.commitThere(1)
				consumer := x.consumer("orders", opts...)
				defer consumer.Close()
				receive(x.t, consumer, "b")

				// Until they have left, the members in the source read the second topic.
				x.old.SetMembers("billing", kafkamodel.Classic,
					kafkamodel.Member{ID: "m", Topics: map[string][]int32{"carts": {0}}})
				x.old.SetOffset("billing", "carts", 0, kafkamodel.Offset{At: 0, Epoch: -1})
				consumer.AddConsumeTopics("carts")
				time.Sleep(15 * time.Second)
				x.old.SetOffset("billing", "carts", 0, kafkamodel.Offset{At: 1, Epoch: -1})
				x.leaveThere()
				receive(x.t, consumer, "b")
			})
		})
	}
}

func TestSecondTopicFollowsUntilAFailover(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.addCarts()
		x.commitThere(1)
		x.old.SetOffset("billing", "carts", 0, kafkamodel.Offset{At: 0, Epoch: -1})
		consumer := x.consumer("orders")
		defer consumer.Close()
		receive(x.t, consumer, "b")
		time.Sleep(10 * time.Second)

		x.commitThere(0)
		x.old.SetOffset("billing", "carts", 0, kafkamodel.Offset{At: 1, Epoch: -1})
		x.awaitLook()
		x.expectOffset(2)
		x.switchOffSource()
		x.do("failover", "all=true")
		consumer.AddConsumeTopics("carts")
		receive(x.t, consumer, "b")
	})
}

// The group rewinds a topic that it still reads in the source.
func TestFollowedTopicIsNotWrittenBack(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.addCarts()
		x.old.SetOffset("billing", "carts", 0, kafkamodel.Offset{At: 2, Epoch: -1})
		x.expectAdmitted("billing", "carts", time.Second)
		x.old.SetOffset("billing", "carts", 0, kafkamodel.Offset{At: 0, Epoch: -1})
		x.commitHere(1)
		time.Sleep(6 * time.Second)
		x.expectOffsetThere(1)
		if got := x.old.Committed("billing", "carts", 0); got.At != 0 {
			x.t.Fatalf("the source's own offset has become %d", got.At)
		}
	})
}

// Rule M15.
func TestGroupThatTheMirrorMayNotDescribeWaits(t *testing.T) {
	takeoverOptions{params: []string{"group_wait_seconds=1"}}.run(t, func(x *takeover) {
		describe := kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "billing")
		x.old.Forbid(true, describe)
		x.commitThere(1)
		x.expectWait()
		x.healthExplains(api.MirrorGroups)
		x.promote("accept_loss=true")
		x.expectWait()

		x.old.Forbid(false, describe)
		x.consume("b")
	})
}

func TestShareGroupWaitsForTheSourceAndContinuesAtItsStartOffset(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.orders.Partition(0).Append("c", "d")
		x.startThere("orders", 1, kafkamodel.Member{ID: "m", Topics: map[string][]int32{"orders": {0}}})
		time.AfterFunc(45*time.Second, func() { x.startThere("orders", 3) })
		x.work("orders", "d")
		time.Sleep(6 * time.Second)
		x.expectStartThere("orders", 4)

		// It has read the topic here, so the source no longer decides.
		x.startThere("orders", 0)
		x.awaitLook()
		x.orders.Partition(0).Append("e")
		x.work("orders", "e")
	})
}

func TestShareGroupKeepsItsBacklogInAFailover(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.startThere("orders", 2)
		x.awaitLook()
		x.awaitLook() // the first look has created the coordinators
		x.startThere("orders", 1)
		x.awaitLook()
		x.switchOffSource()
		x.failOver()
		x.work("orders", "b")
	})
}

func TestRunningShareGroupGetsTheStartOffsetOfASecondTopic(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.addCarts()
		x.startThere("orders", 0)
		worker := x.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
		defer worker.Close()
		receive(x.t, worker, "a", "b")

		x.startThere("carts", 1)
		worker.AddConsumeTopics("carts")
		receive(x.t, worker, "b")
	})
}

func TestRevertTakesShareGroupsAlong(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.startThere("orders", 1)
		x.promoteAndKeep()
		x.transaction("t", "c")(kgo.TryCommit)
		x.writeHere("d")
		x.work("orders", "b", "c", "d")
		x.writeHere("e")
		x.revert()
		x.expectStartThere("orders", 4) // the source has no marker
	})
}

// The second site takes over, and the first one copies it in turn. The group has read the replaced topic there.
func TestShareGroupMovesToAnotherChronikAndBack(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		east, west := &site{r.Cluster("east", 1, nil), r}, newSite(r, 1, nil)
		write := func(s *site, values ...string) {
			for _, value := range values {
				record := &kgo.Record{Topic: "jobs", Value: []byte(value)}
				must(r.T, s.Client().ProduceSync(r.T.Context(), record).FirstErr())
			}
		}
		must(r.T, east.Post(1, "/v1/topics?partitions=1&topic=jobs", nil))
		worker := east.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
		time.Sleep(20 * time.Second)
		write(east, "a")
		receive(r.T, worker, "a")
		worker.Close()
		write(east, "b")

		west.create([]string{east.Addr(1)})
		west.do("promote", "topic=jobs")
		west.await("jobs", api.MirrorStatePromoted)
		west.work("jobs", "b")
		write(west, "c")
		west.do("delete")

		east.create([]string{west.Addr(1)}, "replace=true")
		east.await("jobs", api.MirrorStateMirroring)
		east.work("jobs", "c")
		time.Sleep(6 * time.Second)
		write(west, "d")
		west.work("jobs", "d")
	})
}
