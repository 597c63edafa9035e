package mirror_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/harness/kafkamodel"
)

func (x *takeover) awaitClosed() {
	x.t.Helper()
	x.awaitOrders("a closed source", func(got api.MirrorTopic) bool { return !got.Closing })
}

// expectClosed fails unless the source refuses the smallest record, and takes a marker.
func (x *takeover) expectClosed() {
	x.t.Helper()
	x.expectError(x.sendTo(x.old.Addr(1), "orders", 0, sent{}), kerr.MessageTooLarge)
	if x.orders.Partition(0).Abort(kafkamodel.Producer{ID: 7, Transactional: true}) < 0 {
		x.t.Fatalf("a transaction hangs in the source, which has the settings %v", x.orders.Settings())
	}
}

// Rule M25.
func TestClosedSourceTakesItsOwnWrites(t *testing.T) {
	for _, flavour := range []kafkamodel.Flavour{kafkamodel.Kafka4, kafkamodel.Kafka22} {
		takeoverOptions{flavour: flavour, topic: []string{"retention.ms=777000"}}.run(t, func(x *takeover) {
			x.orders.Partition(0).Append("a record that is larger than a marker")
			x.orders.Partition(0).LoseFollowers()
			x.promote("close_source=true")
			time.Sleep(15 * time.Second)
			if !x.orders.Partition(0).Replicate() {
				x.t.Fatal("the source's followers cannot catch up")
			}
			x.awaitClosed()
			x.expectClosed()
			if got := x.orders.Settings(); got["retention.ms"] != "777000" {
				x.t.Fatalf("the source has lost a setting: %v", got)
			}
			x.expectStored(x.send(sent{value: "c"}), 3)
		})
	}
}

func TestSourceThatAnOlderReleaseHasClosedIsRepaired(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promote()
		x.orders.Set("max.message.bytes", "1")
		x.Stop(1)
		x.Start(1)
		x.AwaitReady()
		time.Sleep(15 * time.Second)
		x.expectClosed()

		x.do("delete") // a new copy of the closed topic must take writes after its cutover
		x.create(x.old.Addrs(), "replace=true")
		x.await("orders", api.MirrorStateMirroring)
		x.promote()
		x.expectStored(x.send(sent{value: "a record that is larger than a marker"}), 3)
	})
}

// Some services do not let their users set the compression.
func TestSourceWithFixedCompressionIsClosedBySize(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.onRequest(kmsg.IncrementalAlterConfigs, func(c kafkamodel.Call) kafkamodel.Action {
			changes := c.Request.(*kmsg.IncrementalAlterConfigsRequest).Resources[0].Configs
			for i := range changes {
				if changes[i].Name == "compression.type" {
					changes[i].Name = "unknown"
				}
			}
			return kafkamodel.Action{}
		})
		mentions(x.t, x.do("promote", "topic=orders", "close_source=true").Warnings, "up to 10 bytes")
		x.await("orders", api.MirrorStatePromoted)
		x.awaitClosed()
		x.expectError(x.sendTo(x.old.Addr(1), "orders", 0, sent{value: "eleven byte"}), kerr.MessageTooLarge)
	})
}

func TestPromoteChecksTheRightToCloseFirst(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		alter := kafkamodel.OnTopic(kmsg.ACLOperationAlterConfigs, "orders")
		x.old.Forbid(true, alter)
		for _, action := range []string{"promote", "promote/dry-run"} {
			err := x.post(action, nil, "topic=orders", "close_source=true")
			if httpStatus(err) != http.StatusConflict {
				x.t.Fatalf("%s: %v", action, err)
			}
			mentions(x.t, err, "--operation AlterConfigs --topic orders")
		}
		x.await("orders", api.MirrorStateMirroring)
		x.old.Forbid(false, alter)
		x.do("promote", "topic=orders", "close_source=true")
		x.old.Forbid(true, alter)
		x.shows("the source still takes writes", statusPath, healthPath)
		x.old.Forbid(false, alter)
		x.awaitClosed()
		x.awaitHealth()
	})
}

func TestDryRunsWarnAndChangeNothing(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		x.joinThere(kafkamodel.Classic)
		x.old.SetMembers("moved", kafkamodel.Consumer,
			kafkamodel.Member{ID: "m", Topics: map[string][]int32{"carts": nil}})
		x.old.SetOffset("moved", "orders", 0, kafkamodel.Offset{At: 1})
		x.blockPromotion()
		for action, warning := range map[string]string{
			"promote/dry-run":  "groups still read from the source, and get no new records there: billing]",
			"failover/dry-run": "the source still answers",
			"delete/dry-run":   "not promoted",
		} {
			got := x.do(action, "all=true", "close_source=true")
			mentions(x.t, got.Topics, "orders")
			mentions(x.t, fmt.Sprint(got.Warnings[:1]), warning)
		}
		mentions(x.t, x.do("promote", "all=true", "dry_run=true").Warnings, "have an open transaction")
		time.Sleep(15 * time.Second)
		if got, err := x.topic("orders"); got.State != api.MirrorStateMirroring || len(x.orders.Settings()) > 0 {
			x.t.Fatalf("%+v, %v; the source has the settings %v", got, err, x.orders.Settings())
		}
	})
}

func TestGroupThatStaysInTheSourceIsNamed(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.joinThere(kafkamodel.Consumer) // it has not committed yet
		x.promote()
		x.shows("it still reads orders in the source", statusPath, healthPath)
		x.switchOffSource() // as at the end of each takeover
		time.Sleep(time.Minute)
		x.awaitHealth()
	})
}
