//go:build integration

package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
)

// The consumer group of these tests is "billing".

// commitThere commits an offset of partition 0 in the source.
func (x *takeover) commitThere(offset int64) {
	x.old.SetOffset("billing", "orders", 0, kafkamodel.Offset{At: offset, Epoch: -1})
}

func (x *takeover) joinThere(protocol kafkamodel.Protocol) {
	x.old.SetMembers("billing", protocol, kafkamodel.Member{ID: "m", Topics: map[string][]int32{"orders": {0}}})
}

func (x *takeover) leaveThere() { x.old.SetMembers("billing", kafkamodel.Classic) }

// coordinator returns the node that serves the consumer groups.
func (x *takeover) coordinator() (id int) {
	x.t.Helper()
	x.r.Eventually(time.Minute, "a coordinator", func() error {
		resp, err := x.Request(x.Running()[0], &kmsg.FindCoordinatorRequest{CoordinatorKey: "billing"})
		if err != nil {
			return err
		}
		id = int(resp.(*kmsg.FindCoordinatorResponse).NodeID)
		_, err = x.offsetAt(id)
		return err
	})
	return id
}

func (x *takeover) offsetAt(id int) (kafkamodel.Offset, error) {
	if id < 1 {
		return kafkamodel.Offset{}, kerr.CoordinatorNotAvailable
	}
	resp, err := x.Request(id, &kmsg.OffsetFetchRequest{
		Version: 5, Group: "billing", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "orders", Partitions: []int32{0}}},
	})
	if err != nil {
		return kafkamodel.Offset{}, err
	}
	got := resp.(*kmsg.OffsetFetchResponse)
	if got.ErrorCode != 0 {
		return kafkamodel.Offset{}, kerr.ErrorForCode(got.ErrorCode)
	}
	p := got.Topics[0].Partitions[0]
	return kafkamodel.Offset{At: p.Offset, Epoch: p.LeaderEpoch, Metadata: *p.Metadata}, kerr.ErrorForCode(p.ErrorCode)
}

func (x *takeover) expectOffset(want int64) kafkamodel.Offset {
	x.t.Helper()
	got, err := x.offsetAt(x.coordinator())
	if got.At != want || err != nil {
		x.t.Fatalf("the offset here is %+v (%v), want %d", got, err, want)
	}
	return got
}

func (x *takeover) expectOffsetThere(want int64) {
	x.t.Helper()
	if got := x.old.Committed("billing", "orders", 0); got.At != want {
		x.t.Fatalf("the offset in the source is %+v, want %d", got, want)
	}
}

// awaitLook waits until the offsets must have followed.
func (x *takeover) awaitLook() { time.Sleep(36 * time.Second) }

// commitHere commits an offset as a consumer without a membership does, with a leader epoch of this cluster.
func (x *takeover) commitHere(offset int64) {
	x.t.Helper()
	time.Sleep(time.Millisecond) // virtual time would not distinguish it from the commit before
	resp, err := x.Request(x.coordinator(), &kmsg.OffsetCommitRequest{
		Version: 6, Group: "billing", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic:      "orders",
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: 1_000_001}},
		}},
	})
	must(x.t, err)
	must(x.t, kerr.ErrorForCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
}

// knock sends the first JoinGroup of a consumer. It reports whether the consumer may go on, and its wait.
func (x *takeover) knock(group, topic string) (admitted bool, took time.Duration) {
	x.t.Helper()
	id, subscription := x.coordinator(), kmsg.ConsumerMemberMetadata{Topics: []string{topic}}
	began := time.Now()
	resp, err := x.Request(id, &kmsg.JoinGroupRequest{
		Version: 5, Group: group, SessionTimeoutMillis: 10_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "consumer",
		Protocols:    []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	})
	must(x.t, err)
	err = kerr.ErrorForCode(resp.(*kmsg.JoinGroupResponse).ErrorCode)
	if !errors.Is(err, kerr.MemberIDRequired) && !errors.Is(err, kerr.CoordinatorLoadInProgress) {
		x.t.Fatalf("JoinGroup: %v", err)
	}
	return errors.Is(err, kerr.MemberIDRequired), time.Since(began)
}

func (x *takeover) expectAdmitted(group, topic string, within time.Duration) {
	x.t.Helper()
	if admitted, took := x.knock(group, topic); !admitted || took > within {
		x.t.Fatalf("admitted: %v, after %v", admitted, took)
	}
}

// expectWait fails unless a consumer must wait. It compares the reason with the golden file.
func (x *takeover) expectWait() {
	x.t.Helper()
	x.expectLongerWait(0)
}

// expectLongerWait also allows the time for a dial.
func (x *takeover) expectLongerWait(dial time.Duration) {
	x.t.Helper()
	admitted, took := x.knock("billing", "orders")
	if admitted || took < 20*time.Second || took > 23*time.Second+dial {
		x.t.Fatalf("admitted: %v, after %v", admitted, took)
	}
	golden(x.t, "waiting", x.billing().Waiting)
}

func (x *takeover) billing() api.MirrorGroup {
	x.t.Helper()
	status, err := x.status()
	i := slices.IndexFunc(status.Groups, func(g api.MirrorGroup) bool { return g.Group == "billing" })
	if i < 0 {
		x.t.Fatalf("the status lacks the consumer group: %+v, %v", status, err)
	}
	return status.Groups[i]
}

// consume joins with a real consumer, commits the records that it gets first, and leaves.
func (x *takeover) consume(want ...string) {
	x.t.Helper()
	client := x.Client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var got []string
	for len(got) < len(want) && ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if !slices.Equal(got, want) {
		x.t.Fatalf("the consumer has got %q, want %q", got, want)
	}
	must(x.t, inproc.CommitPolled(ctx, client))
}

func TestOffsetsFollowTheSource(t *testing.T) {
	for _, flavour := range []kafkamodel.Flavour{kafkamodel.Kafka4, kafkamodel.Kafka22} {
		takeoverOptions{flavour: flavour}.run(t, func(x *takeover) {
			want := kafkamodel.Offset{At: 2, Epoch: 0, Metadata: "note"}
			x.old.SetOffset("billing", "orders", 0, want)
			x.joinThere(kafkamodel.Classic)
			x.awaitLook()
			x.awaitLook() // the first look has created the coordinators
			if got := x.expectOffset(2); got != want {
				x.t.Fatalf("%+v", got)
			}
			if got := x.billing(); got.Here || got.MembersThere != 1 {
				x.t.Fatalf("%+v", got)
			}
			x.commitThere(1)
			x.awaitLook()
			x.expectOffset(1)
			x.old.DeleteGroup("billing")
			x.awaitLook()
			x.expectOffset(-1)
		})
	}
}

// Rule M15.
func TestConsumerWaitsForTheMembersInTheSource(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.orders.Partition(0).Append("c", "d")
		x.commitThere(1)
		x.joinThere(kafkamodel.Classic)
		x.expectWait()
		time.AfterFunc(45*time.Second, func() {
			x.commitThere(3)
			x.leaveThere()
		})
		x.consume("d")
	})
}

// Rule M17.
func TestConsumerWaitsForMembersOfTheNewProtocol(t *testing.T) {
	for _, protocol := range []kafkamodel.Protocol{kafkamodel.Consumer, kafkamodel.Streams} {
		takeoverOptions{}.run(t, func(x *takeover) {
			x.joinThere(protocol)
			x.expectWait()
			x.old.SetMembers("billing", protocol)
			x.expectAdmitted("billing", "orders", time.Second)
		})
	}
}

// dialTime is how long a request may wait for the dial of an earlier one to the same broker, beyond its own timeout.
const dialTime = 5 * time.Second

func TestWaitOfAConsumerGroupEnds(t *testing.T) {
	for _, c := range []struct {
		cause func(*takeover)
		dial  time.Duration
	}{{func(*takeover) {}, 0}, {(*takeover).switchOffSource, dialTime}} {
		t.Run(fmt.Sprint("dial ", c.dial), func(t *testing.T) {
			takeoverOptions{params: []string{"group_wait_seconds=30"}}.run(t, func(x *takeover) {
				x.coordinator()
				x.commitThere(1)
				x.joinThere(kafkamodel.Classic)
				x.awaitLook()
				c.cause(x)
				x.expectLongerWait(c.dial)
				x.expectAdmitted("billing", "orders", 14*time.Second+c.dial)
				x.expectOffset(1)
			})
		})
	}
}

// Rule M15.
func TestConsumerGroupBelongsToOneSide(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.commitThere(1)
		x.consume("b")
		time.Sleep(10 * time.Second)
		x.commitThere(0)
		x.awaitLook()
		x.orders.Partition(0).Append("c", "d", "e")
		x.consume("c", "d", "e") // the restart is not set back
		x.joinThere(kafkamodel.Classic)
		x.commitThere(3)
		time.Sleep(4*time.Minute + 30*time.Second)
		x.expectOffset(5)
		time.Sleep(90 * time.Second)
		x.expectOffset(3)
		if got := x.billing(); got.Here {
			x.t.Fatalf("%+v", got)
		}
		x.commitThere(4)
		x.leaveThere()
		x.consume("e")
	})
}

// Rule M16.
func TestFollowedOffsetsAreNotBeyondTheMirror(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.coordinator()
		time.Sleep(10 * time.Second) // until the first copy counts as complete
		x.orders.Partition(0).Withhold(true)
		x.orders.Partition(0).Append("c", "d")
		x.commitThere(3)
		x.awaitLook()
		x.expectOffset(-1)
		x.expectWait()
		x.orders.Partition(0).Withhold(false)
		x.expectAdmitted("billing", "orders", 2*time.Second)
		x.expectOffset(3)
		x.commitThere(100) // the copy will never reach it
		time.Sleep(time.Second)
		x.expectAdmitted("billing", "orders", time.Second)
		x.expectOffset(4)
	})
}

// Rule M16. Offsets are looked at every 10 minutes.
func TestFollowedOffsetsDoNotExpire(t *testing.T) {
	takeoverOptions{settings: map[string]string{"group.offsets_retention": "4m"}}.run(t, func(x *takeover) {
		x.coordinator()
		x.commitThere(1)
		x.awaitLook()
		x.switchOffSource()
		time.Sleep(11 * time.Minute)
		x.expectOffset(1)
		x.failOver()
		x.consume("b")
	})
}

// Rule M23.
func TestOffsetsAreWrittenBackWithoutAnEpoch(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.commitThere(1)
		x.expectAdmitted("billing", "orders", time.Second)
		for _, offset := range []int64{2, 0} { // the team also goes back
			x.commitHere(offset)
			time.Sleep(6 * time.Second)
			if got := x.old.Committed("billing", "orders", 0); got.At != offset || got.Epoch != -1 {
				x.t.Fatalf("the source has %+v, want the offset %d", got, offset)
			}
		}
		x.promote()
		x.commitHere(1)
		time.Sleep(6 * time.Second)
		x.expectOffsetThere(0)
	})
}

// A team has returned to the source, and has no members there at the moment when its old offsets could be written back.
func TestWriteBackSparesNewerOffsets(t *testing.T) {
	for name, meanwhile := range map[string]func(x *takeover, returns func()){
		"members": func(x *takeover, returns func()) {
			x.joinThere(kafkamodel.Classic)
			x.commitHere(1)
			returns()
			time.Sleep(10 * time.Second)
			x.leaveThere()
		},
		"no connection": func(x *takeover, returns func()) {
			x.switchOffSource()
			x.commitHere(1)
			time.Sleep(10 * time.Second)
			returns()
			x.switchOnSource()
		},
		"next coordinator": func(x *takeover, returns func()) {
			x.commitHere(1)
			time.Sleep(10 * time.Second)
			returns()
			x.Crash(1)
			x.Start(1)
			x.AwaitReady()
		},
	} {
		t.Run(name, func(t *testing.T) {
			takeoverOptions{}.run(t, func(x *takeover) {
				meanwhile(x, func() { x.commitThere(2) })
				x.awaitLook()
				x.expectOffsetThere(2)
			})
		})
	}
}

// A commit for one partition must not carry the followed offset of another one back to the source.
func TestFollowedOffsetsAreNotWrittenBack(t *testing.T) {
	takeoverOptions{partitions: 2}.run(t, func(x *takeover) {
		x.coordinator()
		x.old.SetOffset("billing", "orders", 1, kafkamodel.Offset{At: 3})
		x.awaitLook()
		x.commitHere(1)
		time.Sleep(6 * time.Second)
		x.expectOffsetThere(1)
		if got := x.old.Committed("billing", "orders", 1); got.At != 3 {
			x.t.Fatalf("%+v", got)
		}
	})
}

func TestNextCoordinatorKnowsTheSideOfAConsumerGroup(t *testing.T) {
	takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
		x.commitThere(0)
		x.joinThere(kafkamodel.Classic)
		x.expectWait()
		first := x.coordinator()
		x.Crash(first)
		x.commitThere(1)
		x.expectWait()
		x.leaveThere()
		x.consume("b")
		x.Crash(x.coordinator()) // before it has written the offset back
		x.Start(first)
		x.awaitLook()
		x.expectOffsetThere(2)
		x.commitThere(0)
		x.awaitLook()
		x.expectOffset(2)
	})
}

func TestConsumersDoNotWaitForTheSourceAfterTheCutover(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promote("close_source=false")
		x.orders.Partition(0).Append("late")
		x.expectStored(x.send(sent{value: "own"}), 2)
		x.commitThere(3) // it has read the late write
		x.consume("own")
		x.switchOffSource()
		time.Sleep(time.Second)
		x.expectAdmitted("billing", "orders", 0)
		x.expectAdmitted("new", "orders", 2*time.Second) // it may have offsets there
	})
}

func TestConsumerGroupKeepsItsOffsetOfANewPartition(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.orders.AddPartitions(1)
		x.orders.Partition(1).Append("old", "new")
		x.commitThere(2)
		x.old.SetOffset("billing", "orders", 1, kafkamodel.Offset{At: 1, Epoch: -1})
		x.expectAdmitted("billing", "orders", 5*time.Second)
		x.consume("new")
	})
}

func TestConsumerGroupOfAnotherTopicGetsTheOffsetsOfTheSource(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.createOwn("own")
		resp, err := x.Request(x.coordinator(), &kmsg.OffsetCommitRequest{
			Version: 6, Group: "billing", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
				Topic: "own", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}},
			}},
		})
		must(x.t, err)
		must(x.t, kerr.ErrorForCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
		x.commitThere(1)
		x.consume("b")
	})
}

// A cluster that was lost still has the members of that time. Copies replace its topics, so it has no offsets.
func TestConsumerWaitsUntilLostMembersAreRemoved(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.createOwn("own")
		id, subscription := x.coordinator(), kmsg.ConsumerMemberMetadata{Topics: []string{"own"}}
		resp, err := x.Request(id, &kmsg.JoinGroupRequest{
			Version: 3, Group: "billing", SessionTimeoutMillis: 30_000, RebalanceTimeoutMillis: 60_000,
			ProtocolType: "consumer",
			Protocols: []kmsg.JoinGroupRequestProtocol{
				{Name: "cooperative-sticky", Metadata: subscription.AppendTo(nil)},
			},
		})
		must(x.t, err)
		lost := resp.(*kmsg.JoinGroupResponse)
		resp, err = x.Request(id, &kmsg.SyncGroupRequest{
			Group: "billing", MemberID: lost.MemberID, Generation: lost.Generation,
		})
		must(x.t, err)
		must(x.t, kerr.ErrorForCode(resp.(*kmsg.SyncGroupResponse).ErrorCode))
		x.Stop(id)
		x.Start(id)
		x.commitThere(1)
		x.consume("b")
	})
}

func TestConsumerWaitsForACoordinatorOfTheSourceAfterTheCutover(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promote()
		x.commitThere(1)
		loaded := time.Now().Add(10 * time.Second)
		x.onRequest(kmsg.DescribeGroups, func(kafkamodel.Call) kafkamodel.Action {
			return kafkamodel.Action{Edit: func(resp kmsg.Response) {
				if time.Now().Before(loaded) {
					resp.(*kmsg.DescribeGroupsResponse).Groups[0].ErrorCode = kerr.CoordinatorLoadInProgress.Code
				}
			}}
		})
		x.consume("b")
	})
}

func TestConsumerWithTheNewProtocolWaitsAndGetsTheOffsets(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.joinThere(kafkamodel.Consumer)
		x.commitThere(1)
		join := func() error {
			resp, err := x.Request(x.coordinator(), &kmsg.ConsumerGroupHeartbeatRequest{
				Version: 1, Group: "billing", MemberID: "a", SubscribedTopicRegex: new("ord.*"),
				Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
			})
			must(x.t, err)
			return kerr.ErrorForCode(resp.(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode)
		}
		if err := join(); !errors.Is(err, kerr.CoordinatorLoadInProgress) {
			x.t.Fatalf("while the source has members: %v", err)
		}
		x.commitThere(2)
		x.leaveThere()
		must(x.t, join())
		x.expectOffset(2)
		if got := x.billing(); !got.Here || got.MembersHere != 1 {
			x.t.Fatalf("%+v", got)
		}
	})
}

func TestOtherConsumerGroupsNeverWait(t *testing.T) {
	takeoverOptions{params: []string{"groups=shop-*"}}.run(t, func(x *takeover) {
		x.createOwn("own")
		x.commitThere(1)
		x.joinThere(kafkamodel.Classic)
		x.old.SetMembers("shop-1", kafkamodel.Classic, kafkamodel.Member{ID: "m"})
		x.expectAdmitted("billing", "orders", 0)
		x.expectAdmitted("shop-1", "own", 0)
		x.awaitLook()
		x.expectOffset(-1)
		x.commitHere(2)
		time.Sleep(6 * time.Second)
		x.expectOffsetThere(1)
		if admitted, _ := x.knock("shop-1", "orders"); admitted {
			x.t.Fatal("a selected consumer group does not wait")
		}
	})
}
