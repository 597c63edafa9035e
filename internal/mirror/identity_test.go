package mirror_test

import (
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/harness/kafkamodel"
)

// These tests are about rule M26: the source has another topic under the name "orders".

func (x *takeover) renew() {
	x.orders = x.old.CreateTopic("orders", 1)
	x.orders.Partition(0).Append("new-0", "new-1", "new-2")
}

func TestOldOffsetsAreNotWrittenToANewTopic(t *testing.T) {
	for name, c := range map[string]struct {
		flavour kafkamodel.Flavour
		renew   func(*takeover)
	}{
		"while it is copied": {kafkamodel.Kafka4, (*takeover).renew},
		"while it is paused": {kafkamodel.Kafka4, func(x *takeover) {
			x.do("pause", "topic=orders")
			x.renew()
		}},
		"just before the commit": {kafkamodel.Kafka4, func(x *takeover) {
			once := sync.OnceFunc(func() { x.old.CreateTopic("orders", 1) })
			x.onRequest(kmsg.OffsetCommit, func(kafkamodel.Call) kafkamodel.Action {
				once()
				return kafkamodel.Action{}
			})
		}},
		"without topic ids": {kafkamodel.Kafka22, func(x *takeover) { x.old.CreateTopic("orders", 1) }},
	} {
		t.Run(name, func(t *testing.T) {
			takeoverOptions{flavour: c.flavour}.run(t, func(x *takeover) {
				x.coordinator()
				c.renew(x)
				x.commitHere(2)
				time.Sleep(20 * time.Second)
				x.expectOffsetThere(-1)
			})
		})
	}
}

func TestOffsetsOfANewTopicDoNotFollow(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.coordinator()
		x.commitThere(1)
		x.awaitLook()
		x.do("pause", "topic=orders")
		x.renew()
		x.awaitLook()
		x.expectOffset(1) // the source has dropped it with the topic
		x.commitThere(3)
		x.awaitLook()
		x.consume("b")
	})
}

func TestNewTopicOfTheSourceIsLeftAlone(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		x.renew()
		_, err := x.Request(1, &kmsg.DeleteRecordsRequest{
			TimeoutMillis: 30_000, Topics: []kmsg.DeleteRecordsRequestTopic{{
				Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}},
			}},
		})
		must(x.t, err)
		time.Sleep(time.Second)
		<-x.send(sent{value: "forwarded"})
		if got := x.orders.Partition(0).State(); got.Start != 0 || got.End != 3 {
			x.t.Fatalf("the new topic is %+v", got)
		}
		x.await("orders", api.MirrorStateStopped)
		x.do("recopy", "topic=orders")
		x.await("orders", api.MirrorStateMirroring)
		x.promote()

		x.renew()
		x.orders.Partition(0).Append("new-3")
		x.promote("close_source=true")
		x.awaitClosed()
		x.shows("the source has a new topic of this name", statusPath)
		if got, err := x.topic("orders"); got.LateRecords != 0 || len(x.orders.Settings()) > 0 {
			x.t.Fatalf("%+v, %v; the new topic has the settings %v", got, err, x.orders.Settings())
		}
	})
}
