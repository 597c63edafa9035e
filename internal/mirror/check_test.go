//go:build integration

package mirror_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/kafkamodel"
)

func (s *site) check(params ...string) (check api.MirrorCheck) {
	s.r.T.Helper()
	must(s.r.T, s.post("check", &check, params...))
	return check
}

// expectStep fails unless a step has the result. It compares the findings with the golden file.
func expectStep(t *testing.T, check api.MirrorCheck, step, result string) {
	t.Helper()
	got := check.Steps[slices.Index(api.MirrorSteps, step)]
	if got.Result != result {
		t.Errorf("want %q: %+v", result, got)
	}

	var texts []string
	for _, f := range got.Findings {
		if f.Result != api.CheckReady && f.Advice == "" {
			t.Errorf("no advice: %+v", f)
		}
		texts = append(append(texts, f.Result+": "+f.Text, f.Advice), f.Commands...)
	}
	golden(t, step, append(texts, "result: "+got.Result)...)
}

func TestCheckNamesThoseWhoStillUseTheSource(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.addCarts()
		time.Sleep(15 * time.Second)
		x.joinThere(kafkamodel.Consumer)
		commit := x.blockPromotion()
		x.onRequest(kmsg.ListTransactions, func(kafkamodel.Call) kafkamodel.Action {
			return kafkamodel.Action{Edit: func(r kmsg.Response) {
				r.(*kmsg.ListTransactionsResponse).TransactionStates = []kmsg.ListTransactionsResponseTransactionState{
					{TransactionalID: "pay", ProducerID: 900, TransactionState: "Ongoing"},
				}
			}}
		})
		got := x.check()
		expectStep(x.t, got, api.StepPromote, api.CheckNotReady)
		if got.Result != api.CheckNotReady || got.Topics[0].Result != api.CheckReady {
			x.t.Errorf("want only carts ready: %+v", got)
		}
		commit()
		x.leaveThere()
		time.Sleep(20 * time.Second)
		expectStep(x.t, x.check(), api.StepPromote, api.CheckNotReady)
		time.Sleep(time.Minute)
		for _, step := range api.MirrorSteps {
			expectStep(x.t, x.check(), step, api.CheckReady)
		}
		x.joinThere(kafkamodel.Classic)
		must(x.t, x.post("alter", nil, "groups=other"))
		expectStep(x.t, x.check(), api.StepPromote, api.CheckNotReady)
		x.promote("accept_loss=true") // so no check has closed the source, or begun a promotion of carts
		x.await("carts", api.MirrorStateMirroring)
		expectStep(x.t, x.check("topic=orders"), api.StepPromote, api.CheckDone)
		for param, want := range map[string]int{"step=fly": http.StatusBadRequest, "topic=none": http.StatusNotFound} {
			if err := x.post("check", nil, param); httpStatus(err) != want {
				x.t.Errorf("%s: %v", param, err)
			}
		}
	})
}

func TestCheckNamesMissingPermissionsAndAnswers(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		x.consume("a", "b")
		x.commitHere(1)
		time.Sleep(15 * time.Second)
		x.old.Forbid(true, kafkamodel.OnTopic(kmsg.ACLOperationWrite, "*"),
			kafkamodel.OnTopic(kmsg.ACLOperationAlterConfigs, "*"), kafkamodel.OnGroup(kmsg.ACLOperationRead, "*"))
		x.old.DeleteGroup("billing")
		got := x.check()
		expectStep(x.t, got, api.StepConsumers, api.CheckReady)
		expectStep(x.t, got, api.StepForward, api.CheckNotReady)
		expectStep(x.t, got, api.StepCloseSource, api.CheckNotReady)
		expectStep(x.t, got, api.StepRollbackCopy, api.CheckNotReady)
		if x.check("step=copy").Result != api.CheckReady || x.check("step=way-back").Result != api.CheckNotReady {
			x.t.Errorf("the wrong steps count: %+v", got)
		}
		x.old.Forbid(true, kafkamodel.DescribeCluster, kafkamodel.OnGroup(kmsg.ACLOperationDescribe, "*"))
		expectStep(x.t, x.check(), api.StepPromote, api.CheckUnknown)
		x.switchOffSource()
		for _, s := range x.check().Steps {
			if s.Result == api.CheckReady {
				x.t.Errorf("without the source: %+v", s)
			}
		}
	})
}

func TestCheckComparesTieredSizesWithTheDisks(t *testing.T) {
	pairOptions{settings: []string{"remote.storage.enable=true"}}.run(t, func(x *pair) {
		x.do("pause", "topic=orders")
		time.Sleep(2 * time.Second)
		x.old.Hook(func(c kafkamodel.Call) kafkamodel.Action {
			return kafkamodel.Action{Edit: func(r kmsg.Response) {
				if dirs, ok := r.(*kmsg.DescribeLogDirsResponse); ok {
					dirs.Dirs[0].Topics[0].Partitions[0].Size = 20e9
				}
			}}
		})
		x.p.Append(strings.Split(strings.Repeat("x", 27), "")...)
		x.p.Tier(27, 0)
		x.Disk(1).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 200e9, AvailBytes: 100e9})
		time.Sleep(20 * time.Second)
		got := x.check()
		expectStep(x.t, got, api.StepCopy, api.CheckNotReady)
		mentions(x.t, got.Topics, "Bytes:200000000000 Tiered:true")
	})
}
