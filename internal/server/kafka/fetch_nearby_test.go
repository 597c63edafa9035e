package kafka

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/quota"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
)

// racked is a consumer with a rack, and the partition with three records that it reads on node 1 in rack-1.
type racked struct {
	*sessionClient
	f    *fakeCluster
	p    *fakePartition
	reg  *prometheus.Registry
	rack string
}

func newRacked(t *testing.T, rack string) *racked {
	f, reg := newFakeCluster(t), prometheus.NewRegistry()
	m, err := NewMetrics(reg)
	if err != nil {
		t.Fatal(err)
	}
	p := f.topic("orders", 1, nil)[0]
	appendRecords(t, p, 1, 2, 3)
	return &racked{newSessionClient(t, handlerOver(f, Options{Metrics: m})), f, p, reg, rack}
}

// atFollower returns a consumer in the rack of node 1, which follows node 2 in epoch 6.
func atFollower(t *testing.T) *racked {
	c := newRacked(t, "rack-1")
	c.f.moveLeader("orders", 0, 2, 6)
	c.p.epoch = 6
	return c
}

// ask sends a request with the consumer's rack, and describes the answer.
func (c *racked) ask(req *kmsg.FetchRequest) string {
	c.t.Helper()
	req.Rack = c.rack
	return outcomeOf(c.send(req))
}

func outcomeOf(resp *kmsg.FetchResponse) string {
	if len(resp.Topics) == 0 {
		return "no change"
	}
	switch p := resp.Topics[0].Partitions[0]; {
	case p.ErrorCode != 0:
		return kerr.TypedErrorForCode(p.ErrorCode).Message
	case p.DivergingEpoch.EndOffset >= 0:
		return "diverged"
	case p.PreferredReadReplica >= 0 && len(p.RecordBatches) == 0:
		return fmt.Sprint("node ", p.PreferredReadReplica)
	case len(p.RecordBatches) > 0:
		return "records"
	}
	return "nothing"
}

func (c *racked) want(what string, req *kmsg.FetchRequest, want string) {
	c.t.Helper()
	if got := c.ask(req); got != want {
		c.t.Errorf("%s: %s, want %s", what, got, want)
	}
}

// register changes the rack of a node.
func (c *racked) register(node ident.NodeID, rack string) {
	c.f.apply(&metadata.RegisterBroker{
		Node: node, DirectoryID: fakeStore(node), Previous: c.f.Image().DirectoryIDOf(node),
		KafkaHost: "h", KafkaPort: 9092,
		RaftAddr: "r", AdminAddr: "a", Rack: rack,
	})
}

// counted returns the sum of a counter over its labels.
func (c *racked) counted(name string) (sum float64) {
	all, err := c.reg.Gather()
	if err != nil {
		c.t.Fatal(err)
	}
	for _, family := range all {
		for _, m := range family.GetMetric() {
			if family.GetName() == name {
				sum += m.GetCounter().GetValue()
			}
		}
	}
	return sum
}

// withEpochs returns a request with the client's leader epoch and the epoch of its last record.
func withEpochs(offset int64, current, last int32) *kmsg.FetchRequest {
	req := fetchOf("orders", 0, offset)
	p := &req.Topics[0].Partitions[0]
	p.CurrentLeaderEpoch, p.LastFetchedEpoch = current, last
	return req
}

func TestRuleR1LeaderNamesAFollower(t *testing.T) {
	type request = *kmsg.FetchRequest
	node2 := map[ident.NodeID]bool{2: true}
	for name, tc := range map[string]struct {
		change func(c *racked, req request)
		want   string
	}{
		"a follower in the rack": {func(*racked, request) {}, "node 2"},
		"at the end of the log":  {func(_ *racked, r request) { *r = *waiting(3) }, "node 2"},
		"version 11":             {func(_ *racked, r request) { r.Version = 11 }, "node 2"},
		"version 10":             {func(_ *racked, r request) { r.Version = 10 }, "records"},
		"no rack":                {func(c *racked, _ request) { c.rack = "" }, "records"},
		"an unknown rack":        {func(c *racked, _ request) { c.rack = "rack-9" }, "records"},
		"the leader's rack":      {func(c *racked, _ request) { c.register(1, "rack-2") }, "records"},
		"the follower is away":   {func(c *racked, _ request) { c.f.down = node2 }, "records"},
		"the follower lags":      {func(c *racked, _ request) { c.f.lags = node2 }, "records"},
		"the follower backfills": {func(c *racked, _ request) { c.f.markIncomplete("orders", 2) }, "records"},
		"beyond the end":         {func(_ *racked, r request) { *r = *waiting(4) }, "OFFSET_OUT_OF_RANGE"},
		"before the start":       {func(c *racked, _ request) { c.p.start = 1 }, "OFFSET_OUT_OF_RANGE"},
		"an epoch has ended":     {func(_ *racked, r request) { *r = *withEpochs(2, 5, 4) }, "diverged"},
		"no replica in the rack": {func(c *racked, _ request) { c.register(4, "far"); c.rack = "far" }, "records"},
	} {
		t.Run(name, func(t *testing.T) {
			c, req := newRacked(t, "rack-2"), fetchOf("orders", 0, 0)
			tc.change(c, req)
			c.want("fetch", req, tc.want)
			if named := tc.want == "node 2"; named != slices.Equal(c.p.sentTo, []ident.NodeID{2}) {
				t.Errorf("rule R8: the partition knows of readers on %v", c.p.sentTo)
			}
		})
	}
}

// Rule R1: a follower needs an address on the client's listener, and clients are spread over the followers of a rack.
func TestRuleR1DependsOnTheClient(t *testing.T) {
	c := newRacked(t, "rack-2")
	c.register(3, "rack-2")
	ask := func(id, listener string) string {
		req := fetchOf("orders", 0, 0)
		req.Rack = c.rack
		r := request(t, req)
		r.SetClient(&acl.Client{Listener: listener})
		r.ClientID = id
		var got string
		c.h.Serve(t.Context(), nil, r, func(resp kmsg.Response) { got = outcomeOf(resp.(*kmsg.FetchResponse)) })
		return got
	}
	got := map[string]int{}
	for i := range 20 {
		got[ask(fmt.Sprint("client-", i), acl.MainListener)]++
	}
	if got["node 2"] < 5 || got["node 3"] < 5 {
		t.Errorf("20 clients got %v", got)
	}
	if got := ask("a", "outside"); got != "records" {
		t.Errorf("no follower has the listener: %s", got)
	}
	c.f.apply(&metadata.SetListeners{Node: 3, Listeners: []metadata.Listener{{Name: "outside", Host: "h", Port: 1}}})
	if got := ask("a", "outside"); got != "node 3" {
		t.Errorf("node 3 has the listener: %s", got)
	}
}

// The client may notice the death of a follower before the leader does.
func TestRuleR2ClientReturnsToARestartedFollower(t *testing.T) {
	c := newRacked(t, "rack-2")
	c.want("at first", fetchOf("orders", 0, 0), "node 2")
	c.want("after its death", fetchOf("orders", 0, 0), "records")
	c.f.down = map[ident.NodeID]bool{2: true}
	c.want("while it is away", fetchOf("orders", 0, 1), "records")
	c.f.down = nil
	c.want("after its restart", fetchOf("orders", 0, 2), "node 2")
}

func TestRuleR2ClientThatComesBackStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRacked(t, "rack-2")
		c.want("first", fetchOf("orders", 0, 0), "node 2")
		c.want("it has read there", fetchOf("orders", 0, 1), "node 2")
		time.Sleep(returnWithin)
		c.want("it comes back late", fetchOf("orders", 0, 1), "node 2")
		time.Sleep(returnWithin - time.Second)
		c.want("it comes back soon", fetchOf("orders", 0, 1), "records")
		time.Sleep(stayFor - time.Second)
		c.want("it stays", fetchOf("orders", 0, 2), "records")
		time.Sleep(time.Second)
		c.want("it tries again", fetchOf("orders", 0, 2), "node 2")
		c.conn, c.state = new(wire.Conn), wire.ConnState{}
		c.want("another client", fetchOf("orders", 0, 2), "node 2")
	})
}

func TestReferralsAreBounded(t *testing.T) {
	var r referrals
	now := time.Now()
	for g := range ident.RaftGroupID(maxReferrals + 1) {
		if added := r.add(g, 0, now); added != (g < maxReferrals) {
			t.Fatalf("partition %d: added is %v", g, added)
		}
	}
	if !r.add(maxReferrals, 0, now.Add(returnWithin)) || len(r.byGroup) != 1 {
		t.Errorf("%d partitions are remembered after a minute", len(r.byGroup))
	}
}

func TestRuleR3FollowerServesOrNamesTheLeader(t *testing.T) {
	type request = *kmsg.FetchRequest
	const refused = "NOT_LEADER_FOR_PARTITION"
	for name, tc := range map[string]struct {
		change func(c *racked, req request)
		want   string
	}{
		"in the rack":        {func(*racked, request) {}, "records"},
		"no epoch":           {func(_ *racked, r request) { *r = *withEpochs(0, -1, -1) }, "records"},
		"no rack":            {func(c *racked, _ request) { c.rack = "" }, refused},
		"another rack":       {func(c *racked, _ request) { c.rack = "rack-3" }, "node 2"},
		"behind":             {func(c *racked, _ request) { c.p.behind = true }, "node 2"},
		"no replica":         {func(c *racked, _ request) { clear(c.f.parts) }, "node 2"},
		"before the start":   {func(c *racked, _ request) { c.p.start = 1 }, "node 2"},
		"beyond the end":     {func(_ *racked, r request) { *r = *withEpochs(4, 6, -1) }, "node 2"},
		"an epoch has ended": {func(_ *racked, r request) { *r = *withEpochs(2, 6, 4) }, "node 2"},
		"an old epoch":       {func(_ *racked, r request) { *r = *withEpochs(0, 5, -1) }, "FENCED_LEADER_EPOCH"},
		"behind, old epoch":  {func(c *racked, r request) { *r, c.p.behind = *withEpochs(0, 5, -1), true }, refused},
		"the leader is away": {func(c *racked, _ request) { c.f.down[2], c.p.behind = true, true }, refused},
		"no node has a rack": {func(c *racked, _ request) {
			for node := range ident.NodeID(3) {
				c.register(node+1, "")
			}
		}, refused},
	} {
		t.Run(name, func(t *testing.T) {
			c, req := atFollower(t), withEpochs(0, 6, -1)
			tc.change(c, req)
			c.want("fetch", req, tc.want)
			isError := tc.want != "records" && tc.want != "node 2"
			for metric, want := range map[string]bool{
				"chronik_kafka_follower_fetch_bytes_total": tc.want == "records",
				"chronik_kafka_fetch_referrals_total":      tc.want == "node 2",
				"chronik_kafka_errors_total":               isError,
			} {
				if got := c.counted(metric); got > 0 != want {
					t.Errorf("%s is %v", metric, got)
				}
			}
		})
	}
}

// Rule R4: a request that waits on a follower gets its records, or leaves when the follower may serve no longer.
func TestRuleR4WaitingRequest(t *testing.T) {
	for want, during := range map[string]func(c *racked){
		"records": func(c *racked) { c.replicate(func() { appendRecords(c.t, c.p, 4) }) },
		"node 2":  func(c *racked) { c.p.mu.Lock(); c.p.behind = true; c.p.mu.Unlock() },
	} {
		synctest.Test(t, func(t *testing.T) {
			c, began := atFollower(t), time.Now()
			time.AfterFunc(2500*time.Millisecond, func() { during(c) })
			c.want("fetch", waiting(3), want)
			if took := time.Since(began); took > 3*time.Second {
				t.Errorf("%s after %v", want, took)
			}
		})
	}
}

// replicate lets the follower's partition take appends.
func (c *racked) replicate(appends func()) {
	c.p.mu.Lock()
	c.p.replicates = true
	c.p.mu.Unlock()
	appends()
}

func TestRuleR5FollowerCatchesUpFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := atFollower(t)
		c.p.onReadIndex = func() { c.replicate(func() { appendRecords(t, c.p, 4, 5, 6) }) }
		c.want("the client is ahead", withEpochs(5, 6, 6), "records")
		c.p.readIndexStuck = true
		c.want("the follower cannot catch up", withEpochs(9, 6, 6), "node 2")
	})
}

func TestRuleR7SessionNamesTheReplica(t *testing.T) {
	c := newRacked(t, "rack-2")
	c.f.down[2] = true
	c.want("the follower is away", c.request([]want{{"orders", 0, 3}}), "nothing")
	c.want("it is still away", c.request(nil), "no change")
	c.f.down[2] = false
	c.want("it is back", c.request(nil), "node 2")
}

// A follower gives read_committed consumers the records below its last stable offset, with the aborted transactions.
func TestFollowerReadsCommitted(t *testing.T) {
	c := atFollower(t)
	c.replicate(func() {
		c.p.write(t, 1, "aborted") // 3
		c.p.end(1, false)          // 4
		c.p.write(t, 2, "open")    // 5
	})
	req := committedOf(3)
	req.Rack = c.rack
	got := fetched(t, c.h, req)
	if len(values(t, got.RecordBatches)) != 2 || got.LastStableOffset != 5 || len(got.AbortedTransactions) != 1 {
		t.Errorf("records %q, stable %d, aborted %v", values(t, got.RecordBatches), got.LastStableOffset,
			got.AbortedTransactions)
	}
	c.want("at the open transaction", committedOf(5), "nothing")
}

// Rule R5: a follower may apply an entry before the leader does. The leader must not answer that the client's epoch has
// ended before the client's offset.
func TestRuleR5LeaderCatchesUpFirst(t *testing.T) {
	c := newRacked(t, "")
	c.p.onReadIndex = func() { appendRecords(t, c.p, 4, 5, 6) }
	c.want("the client has offset 4 from a follower", withEpochs(5, 5, 5), "records")

	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Version = 4
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{LeaderEpoch: 5}}},
	}
	end := func() kmsg.OffsetForLeaderEpochResponseTopicPartition {
		return roundTrip[*kmsg.OffsetForLeaderEpochResponse](t, c.h, req).Topics[0].Partitions[0]
	}
	if got := end(); got.ErrorCode != 0 || got.EndOffset != 9 {
		t.Errorf("the epoch ends at %d with error %d, but 9 records are committed", got.EndOffset, got.ErrorCode)
	}
	c.p.readIndexErr = partition.ErrTimeout
	wantCode(t, "without a majority", end().ErrorCode, kerr.NotLeaderForPartition)
}

// A follower checks permissions and quotas as the leader does.
func TestFollowerKeepsLimits(t *testing.T) {
	c := atFollower(t)
	fetch := func(offset int64) *kmsg.FetchResponse {
		req := fetchOf("orders", 0, offset)
		req.Rack = c.rack
		return as[*kmsg.FetchResponse](t, c.h, userClient, req)
	}
	c.f.secure(metadata.ACLOn)
	if got := outcomeOf(fetch(0)); got != "TOPIC_AUTHORIZATION_FAILED" {
		t.Errorf("without the right: %s", got)
	}
	c.f.allow(right{acl.Read, acl.Topic})
	c.f.apply(&metadata.AlterQuotas{Quotas: []metadata.QuotaChange{{
		Entity: map[string]string{quota.User: userClient.User},
		Limits: map[string]*float64{quota.ConsumerBytes: ptr(1.0)},
	}}})
	if got := outcomeOf(fetch(0)); got != "records" {
		t.Errorf("with the right: %s", got)
	}
	for offset, high := range map[int64]int64{0: 3, 7: -1} {
		resp := fetch(offset)
		got := resp.Topics[0].Partitions[0].HighWatermark
		if outcomeOf(resp) != "nothing" || resp.ThrottleMillis == 0 || got != high {
			t.Errorf("above the quota: %s, %d ms, high watermark %d", outcomeOf(resp), resp.ThrottleMillis, got)
		}
	}
}
