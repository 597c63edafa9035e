//go:build integration

package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/client/adminapi"
)

func (o *operator) client(opts ...kgo.Opt) *kgo.Client {
	o.t.Helper()
	cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(o.kafka))...)
	if err != nil {
		o.t.Fatal(err)
	}
	o.t.Cleanup(cl.Close)
	return cl
}

// await repeats a step until it returns true.
func (o *operator) await(event string, step func() bool) {
	o.t.Helper()
	for end := time.Now().Add(time.Minute); !step(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			o.t.Fatalf("still waiting for this: %s", event)
		}
	}
}

// awaitText repeats a command until it prints the text.
func (o *operator) awaitText(line, text string) {
	o.t.Helper()
	o.await("chronik "+line+" prints "+text, func() bool {
		out, _ := o.run(line, "")
		return strings.Contains(out, text)
	})
}

// lags returns the kind and the lag of each group in the list of the admin address.
func (o *operator) lags() map[string]int64 {
	o.t.Helper()
	var list struct{ Groups []adminapi.Group }
	o.get("/v1/groups?lag=true", &list)
	lags := map[string]int64{}
	for _, g := range list.Groups {
		if g.Lag != nil {
			lags[g.Group+" "+g.Kind] = *g.Lag
		}
	}
	return lags
}

// heartbeat sends a heartbeat of a member of the group billing. The member never gives a partition back.
func (o *operator) heartbeat(cl *kgo.Client, member string, epoch int32) *kmsg.ConsumerGroupHeartbeatResponse {
	o.t.Helper()
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = "billing", member, epoch
	if epoch == 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = 300_000, []string{"orders"}
		req.Topics, req.ServerAssignor = []kmsg.ConsumerGroupHeartbeatRequestTopic{}, new("range")
	}
	var resp *kmsg.ConsumerGroupHeartbeatResponse
	o.await("the coordinator answers", func() bool {
		var err error
		if resp, err = req.RequestWith(o.t.Context(), cl); err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if err != nil && !kerr.IsRetriable(err) {
			o.t.Fatalf("heartbeat of %s: %v", member, err)
		}
		return err == nil
	})
	return resp
}

func TestGroupOfTheKindConsumer(t *testing.T) {
	o := newOperator(t)
	cl := o.client()
	o.shows("group alter billing --config consumer.assignment.interval.ms=0")
	var epoch int32
	o.await("the first member has partitions", func() bool {
		resp := o.heartbeat(cl, "a", epoch)
		epoch = resp.MemberEpoch
		return resp.Assignment != nil && len(resp.Assignment.Topics) > 0
	})
	o.heartbeat(cl, "b", 0)
	o.awaitText("group describe billing --members", " orders:0-1 orders:0\n")
	o.shows("group describe billing --members -o wide", " - orders:1 consumer ", " orders\n")
	o.wantGroup("billing", "consumer", "Reconciling", 2)
	o.introduces("billing")
	o.shows("group describe billing", "orders 0 - 5 5 a ", "orders 1 - 0 0 a 0s\n")
	o.shows("group list -o wide", "billing Reconciling 1 consumer consumer")
	var g adminapi.GroupDetail
	o.get("/v1/groups/describe?group=billing", &g)
	if a := g.Members[0]; *a.Epoch != epoch || a.Partitions != 2 || g.Epochs.Assignment <= epoch || g.Lag != 5 {
		t.Errorf("the first member has the epoch %d: %+v, %+v", epoch, g, g.Epochs)
	}
	o.refuses("group reset billing --topic orders --to earliest")
	o.refuses("group delete billing", "NON_EMPTY_GROUP")

	o.heartbeat(cl, "a", -1)
	o.heartbeat(cl, "b", -1)
	o.shows("group reset billing --topic orders --partition 0 --to 1", "orders 0 - 1 5")
	o.shows("consume orders --group billing --max 2", "b\nc\n")
	o.awaitNoMembers("billing")
	o.wantGroup("billing", "consumer", "Empty", 0)
	o.shows("group describe billing", "orders 0 3 5 2 -")
	if got := o.lags(); got["billing consumer"] != 2 {
		t.Errorf("the list has the lags %v", got)
	}
	o.says("group delete billing")
	o.refuses("group describe billing", "GROUP_ID_NOT_FOUND")
}

func TestShareGroup(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset jobs --topic orders --create --share --to earliest", "orders 0 - 0 5")
	o.shows("group list -o wide", "jobs Empty 1 share share")
	o.refuses("consume orders --group jobs")

	o.introduces("jobs")
	o.shows("group describe jobs",
		"orders 1 0 0 0 0 0 0 0 0 0 - 0 0s\n")

	cl := o.client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("orders"), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.ClientID("worker"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	records := cl.PollFetches(ctx).Records()
	if len(records) != 5 {
		t.Fatalf("the member gets %d records, want the batch of 5", len(records))
	}
	o.introduces("jobs")
	o.shows("group describe jobs", "OFFSETS ATTEMPT HELD LEFT CLIENT HOST MEMBER\norders 0 0-4 1 ",
		"s worker /127.0.0.1 ")
	o.shows("group describe jobs --json", `"waiting": 0`, `"in_work": 5`, `"last_offset": 4`,
		`"client_id": "worker"`, `"members": 1`)
	cl.MarkAcks(kgo.AckAccept, records[0], records[1])
	cl.MarkAcks(kgo.AckReject, records[3])
	cl.MarkAcks(kgo.AckRelease, records[2], records[4])
	if err := cl.FlushAcks(ctx); err != nil {
		t.Fatal(err)
	}
	if g := o.group("jobs"); g.Kind != "share" || g.Members != 1 || g.Queue.Retried != 2 || g.Queue.Failed != 1 {
		t.Errorf("after the acknowledgements: %+v", g)
	}
	o.shows("group describe jobs", "START END LAG MEMBERS WAITING", "orders 0 2 5 2 1 ")
	o.shows("group describe jobs --members -o wide", " orders:0-1 share ")
	if got := o.lags(); got["jobs share"] != 2 {
		t.Errorf("the list has the lags %v", got)
	}
	o.refuses("group reset jobs --topic orders --to earliest")

	cl.Close()
	o.awaitNoMembers("jobs")
	o.shows("group reset jobs --topic orders --partition 0 --shift-by -1 --dry-run", "orders 0 2 1 5")
	o.shows("group describe jobs", "orders 0 2 5 2 0 ")
	o.shows("group reset jobs --topic orders --partition 0 --shift-by -1")
	o.shows("group describe jobs", "orders 0 1 5 4 0 ")
	o.says("group delete jobs")
	o.refuses("group describe jobs", "GROUP_ID_NOT_FOUND")
}
