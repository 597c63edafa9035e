//go:build integration

package mirror_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/lib/harness/kafkamodel"
)

// The tests in this file hold rule M38: a request after which consumers would miss records is refused.

// refuses fails unless an action and its dry run are refused. It compares the reason with the golden file.
func (s *site) refuses(action string, params ...string) {
	s.r.T.Helper()
	var err error
	for _, dry := range []string{"dry_run=true", "dry_run=false"} {
		err = s.post(action, nil, append(params, dry)...)
		if httpStatus(err) != http.StatusConflict {
			s.r.T.Fatalf("%s with %s is not refused: %v", action, dry, err)
		}
	}
	golden(s.r.T, action+" "+strings.Join(params, " "), err.Error())
}

func TestPromoteRefusesWhileGroupsMayReadInTheSource(t *testing.T) {
	for name, cause := range map[string]func(x *takeover){
		"consumer group": func(x *takeover) { x.joinThere(kafkamodel.Classic) },
		"share group":    func(x *takeover) { x.joinThere(kafkamodel.Share) },
		"group that is not selected": func(x *takeover) {
			x.joinThere(kafkamodel.Consumer)
			must(x.t, x.post("alter", nil, "groups=other"))
		},
		"hidden groups": func(x *takeover) {
			x.old.Forbid(true, kafkamodel.DescribeCluster, kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "*"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			takeoverOptions{}.run(t, func(x *takeover) {
				cause(x)
				time.Sleep(15 * time.Second)
				x.refuses("promote", "topic=orders")
				if got := x.check("step=promote"); got.Result == api.CheckReady {
					x.t.Errorf("the check disagrees: %+v", got)
				}
				time.Sleep(15 * time.Second)
				x.expectError(x.send(sent{value: "c"}), kerr.PolicyViolation)
				x.promote("accept_loss=true")
			})
		})
	}
}

func TestRollbackCopyDoesNotEndWhileGroupsReadIt(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.joinThere(kafkamodel.Classic)
		x.promoteAndKeep()
		x.refuses(keepSource, "topic=orders", "keep_seconds=0")
		x.refuses("delete")
		x.writeHere("c")
		x.expectThere("c")

		x.leaveThere()
		x.do("delete")
	})
}

func TestPromoteClosesTheSourceByDefault(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		carts := x.old.CreateTopic("carts", 1)
		x.await("carts", api.MirrorStateMirroring)
		alter := kafkamodel.OnTopic(kmsg.ACLOperationAlterConfigs, "*")
		x.old.Forbid(true, alter)
		x.refuses("promote", "topic=carts", "accept_loss=true")
		if got := x.check(); got.Result != api.CheckNotReady {
			x.t.Errorf("the check disagrees: %+v", got)
		}
		x.do("promote", "topic=carts", "close_source=false")
		x.await("carts", api.MirrorStatePromoted)

		x.old.Forbid(false, alter)
		x.expectWarnings("promote", "all=true")
		x.await("orders", api.MirrorStatePromoted)
		x.awaitClosed()
		x.expectClosed()
		if got := carts.Settings(); len(got) > 0 {
			x.t.Errorf("the topic that was left open has got the settings %v", got)
		}
	})
}

func TestOldKafkaIsClosedOnlyOnRequest(t *testing.T) {
	takeoverOptions{flavour: kafkamodel.Kafka22}.run(t, func(x *takeover) {
		x.refuses("promote", "topic=orders")
		x.promote("close_source=true")
	})
}

func TestFailoverRefusesWhileTheSourceRuns(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.refuses("failover", "all=true")
		x.expectError(x.send(sent{value: "c"}), kerr.PolicyViolation)
		x.switchOffSource()
		x.do("failover", "all=true")
		x.await("orders", api.MirrorStateFailedOver)
	})
}

func TestDeleteRefusesWhileClientsUseTheMirror(t *testing.T) {
	takeoverOptions{forward: true}.run(t, func(x *takeover) {
		x.refuses("delete")
		must(x.t, x.post("alter", nil, "forward=false"))
		defer x.member("shop", "orders").Close()
		x.refuses("delete")
		x.do("delete", "accept_loss=true")
	})
}

func TestDeleteRightAfterTheCutoverWaitsForTheOffsets(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.startThere("orders", 1)
		x.promote()
		x.do("delete")
		x.work("orders", "b")
	})
}

// The offsets wait for the records of another topic (rule M35).
func TestDeleteRefusesUntilTheOffsetsHaveFollowed(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		bills := x.addBills()
		bills.Withhold(true)
		bills.Append("bill")
		x.startThere("orders", 1)
		x.promote()
		x.refuses("delete")

		bills.Withhold(false)
		x.do("delete")
		x.work("orders", "b")
	})
}

func TestTopicsAreNotReplacedWhileGroupsReadThem(t *testing.T) {
	takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
		x.addCarts()
		x.consume("a", "b") // billing has left
		defer x.member("shop", "carts").Close()
		x.startThere("orders", 0)
		worker := x.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"))
		receive(x.t, worker, "a", "b")
		readers := []*kgo.Client{worker, x.member("audit", "orders"), x.member("modern", "orders", kgo.ServerSideBalancer())}
		x.renew()
		x.await("orders", api.MirrorStateStopped)
		x.refuses("recopy", "topic=orders")
		x.await("orders", api.MirrorStateStopped)

		for _, reader := range readers {
			reader.Close()
		}
		x.do("recopy", "topic=orders")
		x.await("orders", api.MirrorStateMirroring)

		x.do("delete", "accept_loss=true")
		plan := x.plan(x.old.Addrs(), "replace=true")
		if plan.Done {
			x.t.Error("a topic with a running consumer is replaced")
		}
		golden(x.t, "replace", plan.Errors...)
		x.create(x.old.Addrs(), "replace=true", "topics=orders")
	})
}
