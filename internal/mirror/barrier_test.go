//go:build integration

package mirror_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/lib/harness/kafkamodel"
)

// In these tests, the consumer group reads "orders" and writes "bills".

var writeBills = kafkamodel.OnTopic(kmsg.ACLOperationWrite, "bills")

// addBills creates the topic in the source, and waits until its first copy is complete.
func (x *takeover) addBills() *kafkamodel.Partition {
	bills := x.old.CreateTopic("bills", 1).Partition(0)
	x.await("bills", api.MirrorStateMirroring)
	x.coordinator()
	time.Sleep(10 * time.Second)
	return bills
}

func (x *takeover) billHere() {
	x.t.Helper()
	must(x.t, (<-x.sendTo(x.Addr(x.leader("bills", 0)), "bills", 0, sent{value: "bill"})).err)
}

func (x *takeover) expectStalled(direction string) {
	x.t.Helper()
	var text string
	must(x.t, x.Get(1, "/metrics", &text))
	if !regexp.MustCompile(`offsets_stalled_seconds{direction="` + direction + `".*} [1-9]`).MatchString(text) {
		x.t.Fatalf("no metric shows that the offsets in the direction %q stand still", direction)
	}
}

// Rule M35. The input is promoted too, or is still mirrored.
func TestReturnedOffsetsWaitForTheirOutput(t *testing.T) {
	for _, promoted := range []string{"all=true", "topic=bills"} {
		t.Run(promoted, func(t *testing.T) {
			takeoverOptions{nodes: 3}.run(t, func(x *takeover) {
				x.addBills()
				x.do(keepSource, promoted, "keep_seconds=86400")
				x.await("bills", api.MirrorStatePromoted)
				x.commitHere(1)
				time.Sleep(12 * time.Second)
				x.old.Forbid(true, writeBills)
				x.billHere()
				x.commitHere(2)
				time.Sleep(12 * time.Second)
				x.expectOffsetThere(1)
				time.Sleep(time.Minute) // the status names only a wait that lasts
				x.statusExplains()
				x.old.Forbid(false, writeBills)
				time.Sleep(12 * time.Second)
				x.expectOffsetThere(2)
			})
		})
	}
}

// Rule M35.
func TestRevertWaitsForTheOutputOfItsGroups(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.addBills()
		x.do(keepSource, "all=true", "keep_seconds=86400")
		x.await("bills", api.MirrorStatePromoted)
		x.old.Forbid(true, writeBills)
		x.billHere()
		x.commitHere(2)
		x.do("revert", "topic=orders", "timeout_seconds=20")
		if got := x.awaitStep("copying"); !strings.Contains(got.RollbackCopy.Failure, "bills-0") {
			x.t.Fatalf("the rollback is %+v", got.RollbackCopy)
		}
		x.expectWarnings(keepSource, "topic=bills", "keep_seconds=0")
		time.Sleep(10 * time.Second)
		x.expectWarnings("revert", "topic=orders")
		x.await("orders", api.MirrorStateReverted)
		x.expectOffsetThere(2)
	})
}

// The rollback never has all records, because a transaction is always open.
func TestOffsetsReturnWhileTheOutputStaysBehind(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promoteAndKeep()
		end := x.transaction("a", "v")
		for i, id := range []string{"b", "a", "b"} {
			x.commitHere(int64(i))
			time.Sleep(12 * time.Second)
			x.expectOffsetThere(int64(i) - 1)
			next := x.transaction(id, "v")
			end(true)
			end = next
		}
	})
}

// Rule M35.
func TestFollowedOffsetsWaitForTheirOutput(t *testing.T) {
	for name, lag := range map[string]func(*takeover, *kafkamodel.Partition) (mend func()){
		"slow": func(_ *takeover, bills *kafkamodel.Partition) func() {
			bills.Withhold(true)
			bills.Append("bill")
			return func() { bills.Withhold(false) }
		},
		"paused": func(x *takeover, bills *kafkamodel.Partition) func() {
			x.do("pause", "topic=bills")
			time.Sleep(5 * time.Second)
			bills.Append("bill")
			return func() { x.do("resume", "topic=bills") }
		},
		"no marker yet": func(_ *takeover, bills *kafkamodel.Partition) func() {
			producer := kafkamodel.Producer{ID: 7, Transactional: true}
			bills.AppendAs(producer, "bill")
			return func() { bills.Commit(producer) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			takeoverOptions{}.run(t, func(x *takeover) {
				bills := x.addBills()
				x.commitThere(0)
				x.awaitLook()
				mend := lag(x, bills)
				x.commitThere(1)
				x.awaitLook()
				x.expectOffset(0)
				x.bothExplain(api.MirrorGroups)
				x.expectStalled("from_source")
				x.expectWarnings("failover/dry-run", "all=true", "accept_loss=true")
				mend()
				x.awaitLook()
				x.expectOffset(1)
				x.awaitHealth()

				lag(x, bills)
				x.commitThere(2)
				x.awaitLook()
				x.do("failover", "all=true", "accept_loss=true")
				x.awaitLook()
				x.expectOffset(1)
			})
		})
	}
}

func TestFailoverNamesOffsetsThatMayBeAhead(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		bills := x.old.CreateTopic("bills", 1).Partition(0)
		bills.Withhold(true)
		bills.Append("bill")
		x.await("bills", api.MirrorStateCopying)
		x.coordinator()
		x.commitThere(1)
		x.awaitLook()
		x.expectOffset(1) // a first copy may take days
		x.expectWarnings("failover/dry-run", "topic=bills", "accept_loss=true")
		x.consume("b")
		x.expectWarnings("failover/dry-run", "all=true", "accept_loss=true")
		for range 2 {
			x.expectWarnings("failover", "all=true", "accept_loss=true")
		}
	})
}

// Rule M36. The clients have worked in the source while this cluster was down.
func TestClusterThatReturnsSetsNoGroupBack(t *testing.T) {
	for name, late := range map[string]bool{"late records": true, "only offsets": false} {
		t.Run(name, func(t *testing.T) {
			takeoverOptions{}.run(t, func(x *takeover) {
				x.promoteAndKeep()
				x.writeHere("c", "d")
				x.commitHere(3)
				time.Sleep(12 * time.Second)
				x.Crash(1)
				if late {
					x.orders.Partition(0).Append("there")
				}
				x.commitThere(4)
				x.Start(1)
				time.Sleep(time.Minute)
				x.expectOffsetThere(4)
				x.bothExplain(api.MirrorRollbackCopy)
				x.do("resume", "topic=orders", "accept_loss=true")
				x.revert()
				x.expectOffsetThere(4)
				x.statusExplains()
				x.awaitHealth()
			})
		})
	}
}

// Rule M36.
func TestResetInTheSourceIsNotOverwritten(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promoteAndKeep()
		x.commitHere(1)
		time.Sleep(12 * time.Second)
		x.commitThere(0)
		x.commitHere(2)
		x.bothExplain(api.MirrorRollbackCopy)
		x.expectOffsetThere(0)
		x.old.DeleteGroup("billing")
		x.awaitHealth()
		x.expectOffsetThere(2)
	})
}

func TestClusterThatReturnsDoesNotCloseASourceInUse(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.do(keepSource, "topic=orders", "keep_seconds=600", "close_source=true")
		x.await("orders", api.MirrorStatePromoted)
		time.Sleep(10 * time.Second)
		x.Crash(1)
		x.orders.Partition(0).Append("there")
		time.Sleep(time.Hour)
		x.Start(1)
		time.Sleep(time.Minute)
		if got := x.orders.Settings(); len(got) > 0 {
			x.t.Fatalf("the source has the settings %v", got)
		}
		got, err := x.topic("orders")
		must(x.t, err)
		golden(x.t, "end of the rollback", got.Failure, got.RollbackCopy.Failure)
	})
}

func TestRefusedOffsetsHaveAMetric(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promoteAndKeep()
		x.old.Forbid(true, kafkamodel.OnGroup(kmsg.ACLOperationRead, "billing"))
		x.commitHere(1)
		time.Sleep(20 * time.Second)
		x.expectStalled("to_source")
	})
}

func TestEndOfARollbackNamesWhatTheSourceLacks(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.do(keepSource, "topic=orders", "keep_seconds=60")
		x.await("orders", api.MirrorStatePromoted)
		x.old.Forbid(true, kafkamodel.OnTopic(kmsg.ACLOperationWrite, "orders"))
		x.writeHere("c", "d")
		x.awaitStep(api.RollbackCopyEnded)
		x.expectRefusal("revert")
	})
}

// A create that ends after its first step leaves the same state as one that may not replace.
func TestCreateCanBeRepeated(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.promote()
		x.writeHere("c")
		x.createOwn("bills")
		x.old.CreateTopic("bills", 1)
		x.create(x.old.Addrs(), "replace=true")
		x.await("bills", api.MirrorStateMirroring)
		x.expectValues(0, "a", "b", "c")
		if x.post("", nil, "replace=true", "from="+x.old.Addr(1)) == nil {
			x.t.Fatal("a create has changed the settings of a mirror")
		}
	})
}
