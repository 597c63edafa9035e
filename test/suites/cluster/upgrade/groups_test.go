//go:build long

package upgrade

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// TestFixtureOfGroups writes a data directory with groups of the new kinds, or checks every one that is kept. It has
// each group twice: in the checkpoints, and as entries of the raftlog.
func TestFixtureOfGroups(t *testing.T) {
	if *write != "" {
		dir := filepath.Join(t.TempDir(), "data")
		p := start(t, dir, keepOffsets...)
		p.groups(t, "checkpointed").write()
		p.do(t, "snapshot", "create")
		p.groups(t, "logged").write()
		p.Kill()
		testkit.NoErr(t, pack(dir, filepath.Join("testdata", "groups", *write+".tar.gz")))
	}
	kept, err := filepath.Glob("testdata/groups/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			testkit.NoErr(t, unpack(name, dir))
			checkPlacesOfGroups(t, dir)
			p := start(t, dir, keepOffsets...)
			p.groups(t, "checkpointed").check()
			p.groups(t, "logged").check()
		})
	}
}

func checkPlacesOfGroups(t *testing.T, dir string) {
	t.Helper()
	var states []byte
	testkit.NoErr(t,
		filepath.WalkDir(filepath.Join(dir, "replicas"), func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				states = append(states, testkit.Must(os.ReadFile(path))...)
			}
			return err
		}))
	for _, text := range []string{"CHRKGRP4", "checkpointed-new", "checkpointed-mixed", "checkpointed-share"} {
		if !bytes.Contains(states, []byte(text)) {
			t.Errorf("no checkpoint has %s", text)
		}
	}
	if bytes.Contains(states, []byte("logged-")) {
		t.Error("a checkpoint has a group that must be only in the raftlog")
	}
}

// keptGroups are a topic with two partitions and three groups, whose names begin with that of the topic.
//
//   - "-new" has offsets, a member with an expression, and a static one with a rack.
//   - "-mixed" has a classic member and one with the new protocol.
//   - "-share" has settings and a member. Of the offsets 0 to 5, it has finished 0, 2 and 3, and has tried 1 once.
type keptGroups struct {
	t     *testing.T
	ctx   context.Context
	cl    *kgo.Client
	topic string
	id    [16]byte
}

func (p *process) groups(t *testing.T, topic string) *keptGroups {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	cl := p.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond))
	return &keptGroups{t: t, ctx: ctx, cl: cl, topic: topic}
}

func (k *keptGroups) until(what string, f func() bool) {
	k.t.Helper()
	for !f() {
		if k.ctx.Err() != nil {
			k.t.Fatalf("%s: not in time", what)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func (k *keptGroups) ok(code int16) { k.t.Helper(); testkit.NoErr(k.t, kerr.ErrorForCode(code)) }

// join sends the first heartbeat of a member. The result sends the next one, and reports whether the member has
// confirmed exactly one partition.
func (k *keptGroups) join(req kmsg.ConsumerGroupHeartbeatRequest) (heartbeat func() bool) {
	req.RebalanceTimeoutMillis, req.Topics = 300_000, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	heartbeat = func() bool {
		had := len(req.Topics) == 1 && len(req.Topics[0].Partitions) == 1
		resp := testkit.Must(req.RequestWith(k.ctx, k.cl))
		k.ok(resp.ErrorCode)
		req.MemberEpoch = resp.MemberEpoch
		if resp.Assignment != nil {
			req.Topics = req.Topics[:0]
			for _, t := range resp.Assignment.Topics {
				req.Topics = append(req.Topics,
					kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
			}
		}
		return had
	}
	heartbeat()
	return heartbeat
}

func (k *keptGroups) describe(kind string) kmsg.ConsumerGroupDescribeResponseGroup {
	k.t.Helper()
	req := kmsg.ConsumerGroupDescribeRequest{Groups: []string{k.topic + kind}}
	g := testkit.Must(req.RequestWith(k.ctx, k.cl)).Groups[0]
	k.ok(g.ErrorCode)
	slices.SortFunc(g.Members, func(a, b kmsg.ConsumerGroupDescribeResponseGroupMember) int {
		return strings.Compare(a.MemberID, b.MemberID)
	})
	return g
}

func (k *keptGroups) commit(m kmsg.ConsumerGroupDescribeResponseGroupMember, kind string, offset int64) {
	k.t.Helper()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = k.topic+kind, m.MemberID, m.MemberEpoch
	req.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic: k.topic, TopicID: k.id,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{
			{Partition: m.Assignment.TopicPartitions[0].Partitions[0], Offset: offset, LeaderEpoch: -1},
		},
	}}
	k.ok(testkit.Must(req.RequestWith(k.ctx, k.cl)).Topics[0].Partitions[0].ErrorCode)
}

func (k *keptGroups) write() {
	created, err := kadm.NewClient(k.cl).CreateTopic(k.ctx, 2, 1, map[string]*string{"retention.ms": new("-1")},
		k.topic)
	testkit.NoErr(k.t, err)
	k.id = created.ID
	a := k.join(kmsg.ConsumerGroupHeartbeatRequest{
		Group: k.topic + "-new", MemberID: "a", SubscribedTopicRegex: new(k.topic[:4] + ".*"),
	})
	b := k.join(kmsg.ConsumerGroupHeartbeatRequest{
		Group: k.topic + "-new", MemberID: "b", InstanceID: new("static"), RackID: new("rack"),
		SubscribedTopicNames: []string{k.topic}, ServerAssignor: new("range"),
	})
	k.until("the new group is stable", func() bool {
		first, second := a(), b()
		return first && second && k.describe("-new").State == "Stable"
	})
	for i, m := range k.describe("-new").Members {
		k.commit(m, "-new", int64(40+i))
	}
	k.writeMixed()
	k.writeShare()
}

// joinClassic joins and syncs. As the leader of a classic group, the member takes both partitions.
func (k *keptGroups) joinClassic(id string) string {
	k.t.Helper()
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.MemberID, join.ProtocolType = k.topic+"-mixed", id, "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = 300_000, 300_000
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{k.topic}}
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}}
	joined := testkit.Must(join.RequestWith(k.ctx, k.cl))
	if joined.ErrorCode == kerr.MemberIDRequired.Code {
		return k.joinClassic(joined.MemberID)
	}
	k.ok(joined.ErrorCode)
	sync := kmsg.SyncGroupRequest{
		Group: join.Group, Generation: joined.Generation, MemberID: id, ProtocolType: joined.ProtocolType,
		Protocol: joined.Protocol,
	}
	if joined.LeaderID == id {
		all := kmsg.ConsumerMemberAssignment{
			Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: k.topic, Partitions: []int32{0, 1}}},
		}
		sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: id, MemberAssignment: all.AppendTo(nil)},
		}
	}
	k.ok(testkit.Must(sync.RequestWith(k.ctx, k.cl)).ErrorCode)
	return id
}

func (k *keptGroups) writeMixed() {
	classic := k.joinClassic("")
	heartbeat := k.join(kmsg.ConsumerGroupHeartbeatRequest{
		Group: k.topic + "-mixed", MemberID: "z", SubscribedTopicNames: []string{k.topic},
	})
	k.until("the mixed group is stable", func() bool {
		k.joinClassic(classic)
		return heartbeat() && k.describe("-mixed").State == "Stable"
	})
}

var keptSettings = map[string]string{"share.auto.offset.reset": "earliest", "share.delivery.count.limit": "7"}

// alterGroup returns the request that gives a group the keptSettings.
func alterGroup(group string) *kmsg.IncrementalAlterConfigsRequest {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig}
	r.ResourceName = group
	for name, value := range keptSettings {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
}

func (k *keptGroups) writeShare() {
	group := k.topic + "-share"
	k.ok(testkit.Must(alterGroup(group).RequestWith(k.ctx, k.cl)).Resources[0].ErrorCode)
	for i := range 6 {
		testkit.NoErr(k.t, k.cl.ProduceSync(k.ctx, &kgo.Record{Topic: k.topic, Value: []byte(value(i))}).FirstErr())
	}
	heartbeat := kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: "s", SubscribedTopicNames: []string{k.topic}}
	k.until("the share group has a target", func() bool {
		resp := testkit.Must(heartbeat.RequestWith(k.ctx, k.cl))
		k.ok(resp.ErrorCode)
		heartbeat.MemberEpoch = resp.MemberEpoch
		return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
	})
	_, session := k.acquire(6)
	const accept, release, reject = 1, 2, 3
	partitions := []kmsg.ShareAcknowledgeRequestTopicPartition{{
		AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			{LastOffset: 3, AcknowledgeTypes: []int8{accept, release, accept, reject}},
		},
	}}
	ack := kmsg.ShareAcknowledgeRequest{
		GroupID: &group, MemberID: &heartbeat.MemberID, ShareSessionEpoch: session,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: k.id, Partitions: partitions}},
	}
	resp := testkit.Must(ack.RequestWith(k.ctx, k.cl.Broker(1)))
	k.ok(resp.ErrorCode)
	k.ok(resp.Topics[0].Partitions[0].ErrorCode)
}

// acquire opens a share session and takes n records. It returns each as "OFFSET×DELIVERY", and the session's next
// epoch.
func (k *keptGroups) acquire(n int) (got []string, session int32) {
	k.t.Helper()
	k.until("the share group gets its records", func() bool {
		req := kmsg.ShareFetchRequest{
			GroupID: new(k.topic + "-share"), MemberID: new("s"), ShareSessionEpoch: session, MaxWaitMillis: 100,
			MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 100, BatchSize: 100,
			Topics: []kmsg.ShareFetchRequestTopic{
				{TopicID: k.id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}},
			},
		}
		resp := testkit.Must(req.RequestWith(k.ctx, k.cl.Broker(1)))
		k.ok(resp.ErrorCode)
		session++
		for _, t := range resp.Topics {
			for _, a := range t.Partitions[0].AcquiredRecords {
				for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
					got = append(got, fmt.Sprintf("%d×%d", offset, a.DeliveryCount))
				}
			}
		}
		return len(got) >= n
	})
	slices.Sort(got)
	return got, session
}

func (k *keptGroups) check() {
	adm := kadm.NewClient(k.cl)
	k.until("the node knows the topic", func() bool {
		topics, err := adm.ListTopics(k.ctx, k.topic)
		k.id = topics[k.topic].ID
		return err == nil && topics.Error() == nil
	})
	g := k.describe("-new")
	offsets := testkit.Must(adm.FetchOffsets(k.ctx, g.Group))
	k.checkMembers(g, "range", 1, 1)
	a, b := g.Members[0], g.Members[1]
	got := fmt.Sprint(*a.SubscribedTopicRegex, " ", *b.InstanceID, " ", *b.RackID, " ", b.SubscribedTopics)
	if want := fmt.Sprintf("%s.* static rack [%s]", k.topic[:4], k.topic); got != want {
		k.t.Errorf("the members of %s have %s, want %s", g.Group, got, want)
	}
	for i, m := range g.Members {
		if o, _ := offsets.Lookup(k.topic, m.Assignment.TopicPartitions[0].Partitions[0]); o.At != int64(40+i) {
			k.t.Errorf("%s has the offset %+v", g.Group, o)
		}
		k.commit(m, "-new", 50) // with the epoch that it had
	}

	g = k.describe("-mixed")
	k.checkMembers(g, "uniform", 0, 1)
	heartbeat := kmsg.HeartbeatRequest{
		Group: g.Group, MemberID: g.Members[0].MemberID, Generation: g.Members[0].MemberEpoch,
	}
	k.ok(testkit.Must(heartbeat.RequestWith(k.ctx, k.cl)).ErrorCode)
	k.checkShare()
}

// checkMembers checks that the group is stable, and that its members of these types have one partition each.
func (k *keptGroups) checkMembers(g kmsg.ConsumerGroupDescribeResponseGroup, assignor string, types ...int8) {
	k.t.Helper()
	if g.State != "Stable" || g.AssignorName != assignor || len(g.Members) != len(types) {
		k.t.Fatalf("the group is %+v", g)
	}
	for i, m := range g.Members {
		has := m.Assignment.TopicPartitions
		if m.MemberType != types[i] || m.MemberEpoch != g.Epoch || len(has) != 1 || len(has[0].Partitions) != 1 {
			k.t.Fatalf("%s with epoch %d has the member %+v", g.Group, g.Epoch, m)
		}
	}
}

func (k *keptGroups) checkShare() {
	describe := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: k.topic + "-share"},
	}}
	found := 0
	for _, c := range testkit.Must(describe.RequestWith(k.ctx, k.cl)).Resources[0].Configs {
		if want, kept := keptSettings[c.Name]; kept && c.Value != nil && *c.Value == want {
			found++
		}
	}
	if found != len(keptSettings) {
		k.t.Errorf("%s-share has only %d of the settings %v", k.topic, found, keptSettings)
	}
	if got, _ := k.acquire(3); !slices.Equal(got, []string{"1×2", "4×1", "5×1"}) {
		k.t.Errorf("%s-share gets %v", k.topic, got)
	}
}
