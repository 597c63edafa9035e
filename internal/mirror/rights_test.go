package mirror_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/harness/inproc"
	"chronik/test/harness/kafkamodel"
)

func TestPlanNamesGroupsAndLaterRights(t *testing.T) {
	inproc.Run(t, func(r *inproc.Env) {
		t, s, old := r.T, newSite(r, 1, nil), r.Kafka("old", kafkamodel.Options{})
		old.CreateTopic("orders", 1).Partition(0).Append("a", "b", "c")
		for _, group := range []string{"billing", "night"} {
			old.SetOffset(group, "orders", 0, kafkamodel.Offset{At: 1})
		}
		old.Forbid(true, kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "night"),
			kafkamodel.OnGroup(kmsg.ACLOperationRead, "billing"), kafkamodel.OnTopic(kmsg.ACLOperationWrite, "*"),
			kafkamodel.OnTopic(kmsg.ACLOperationAlterConfigs, "*"))
		plan := s.answer("", "from="+old.Addr(1), "dry_run=true")
		for _, text := range []string{
			`{"group":"billing","members":0,"topics":["orders"],"offsets":1,"lag":2}`,
			"may not describe these consumer groups", "--operation Read --group billing --group night",
			"--operation Write --topic orders", "--operation AlterConfigs --topic orders",
		} {
			mentions(t, plan, text)
		}
		old.Forbid(true, kafkamodel.DescribeCluster, kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "*"))
		plan = s.answer("", "from="+old.Addr(1))
		for _, text := range []string{"may hide consumer groups", "--group '*'", "does not show the sizes"} {
			mentions(t, plan, text)
		}
		s.shows("may hide consumer groups", statusPath, healthPath)
		s.answer("alter", "groups=")
		s.awaitHealth()
	})
}

func TestGroupThatBeganWithoutItsOffsetsIsNamed(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		describe := kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "billing")
		x.old.Forbid(true, describe)
		x.commitThere(1)
		x.shows("may not describe it", statusPath, healthPath)
		x.expectAdmitted("billing", "orders", time.Second)
		x.consume("a", "b")
		x.shows("it began here without the source's offsets", statusPath, healthPath)
		x.old.Forbid(false, describe)
		x.awaitLook()
		x.shows("which were orders-0: 1", statusPath, healthPath) // although the write-back has replaced them
	})
}

func TestGroupThatAddsAMirrorLaterIsNamed(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.old.CreateTopic("carts", 1).Partition(0).Append("a", "b")
		x.await("carts", api.MirrorStateMirroring)
		x.commitHere(2)
		x.old.SetOffset("billing", "carts", 0, kafkamodel.Offset{At: 1})
		x.awaitLook()
		x.awaitHealth()
		x.expectAdmitted("billing", "carts", time.Second)
		x.shows("which were carts-0: 1", statusPath, healthPath)
	})
}

func TestForwardingNeedsTheRightToWrite(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		write := kafkamodel.OnTopic(kmsg.ACLOperationWrite, "orders")
		x.old.Forbid(true, write)
		var plan api.MirrorPlan
		must(x.t, x.post("alter", &plan, "forward=true"))
		if status, err := x.status(); plan.Done || status.Forward {
			x.t.Errorf("forwarding is on: %+v, %v", plan, err)
		}
		mentions(x.t, plan.Grants, "--operation Write --topic orders")
		x.old.Forbid(false, write)
		x.answer("alter", "forward=true")
		x.old.Forbid(true, write)
		x.expectError(x.send(sent{value: "c"}), kerr.PolicyViolation)
		x.shows("forwarded writes to orders fail", statusPath, healthPath)
		x.old.Forbid(false, write)
		x.expectStored(x.send(sent{value: "c"}), 2)
		x.awaitHealth()
	})
}
