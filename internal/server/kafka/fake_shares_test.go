package kafka

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/fetchers"
	"chronik/internal/coordinator/share"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/security/acl"
	"chronik/internal/storage/record"
)

// fakeShares is the way from the queues of a fakeCluster to its shards.
type fakeShares struct {
	once   sync.Once
	queues *share.Queues

	mu       sync.Mutex
	down     bool          // messages fail
	held     chan struct{} // messages wait until it is closed
	messages int
	log      strings.Builder
}

func (s *fakeShares) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(b)
}

func (s *fakeShares) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (f *fakeCluster) Shares() *share.Queues {
	s := &f.shares
	s.once.Do(func() {
		log := slog.New(slog.NewTextHandler(s, nil))
		s.queues = share.New(share.Options{
			Send: f.update, DeadLetters: noDeadLetters{}, Wall: time.Now, Reached: time.Now, Image: f.Image, Log: log,
			SendWakeup: func(share.MemberHash) {},
		})
		f.t.Cleanup(s.queues.Close)
	})
	return s.queues
}

func (f *fakeCluster) Open(s share.Source, wake func()) (*share.Reader, error) {
	return f.Shares().Open(s, wake)
}

func (f *fakeCluster) Unfit(group string) string { return f.Shares().Unfit(group) }

func (p *fakePartition) LeaderSince() time.Time { return p.leaderSince }

func (*fakePartition) CleanOffset() int64 { return 0 }

func (f *fakeCluster) update(
	ctx context.Context, shard ident.RaftGroupID, all []sharestate.Update,
) ([]sharestate.Answer, error) {
	var down bool
	var held chan struct{}
	f.shares.set(func() {
		f.shares.messages++
		down, held = f.shares.down, f.shares.held
	})
	if held != nil {
		<-held
	}
	if down {
		return nil, errors.New("the shard has no leader")
	}
	return f.Coordinator(shard).(*group.Coordinator).UpdateShareState(ctx, all)
}

func (f *fakeCluster) Spans(_ context.Context, partitions []ident.RaftGroupID) map[ident.RaftGroupID][2]int64 {
	all := map[ident.RaftGroupID][2]int64{}
	for _, g := range partitions {
		all[g] = [2]int64{f.Partition(g).LogStartOffset(), f.Partition(g).HighWatermark()}
	}
	return all
}

// DescribeQueues gives each partition its start offset as the number of waiting jobs.
func (f *fakeCluster) Describe(
	_ context.Context, _ string, in []group.PartitionShareState,
) (all []baseapi.PartitionQueue) {
	for _, p := range in {
		all = append(all, baseapi.PartitionQueue{Queue: baseapi.Queue{Waiting: p.Start}})
	}
	return all
}

// shareRig is the share group "jobs" and the topic "orders", in virtual time.
type shareRig struct {
	t     *testing.T
	h     *Handler
	f     *fakeCluster
	parts []*fakePartition
	p     *fakePartition // partition 0
}

// withShareGroup runs a test. settings are names and values. The group begins at the first record unless they differ.
func withShareGroup(t *testing.T, test func(*testing.T, *shareRig), settings ...string) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		withShards(t, f)
		r := &shareRig{t: t, h: h, f: f, parts: f.topicWithID(preparedID, "orders", 3, nil)}
		r.p = r.parts[0]
		r.set("share.auto.offset.reset", "earliest")
		for i := 0; i < len(settings); i += 2 {
			r.set(settings[i], settings[i+1])
		}
		test(t, r)
	})
}

func (r *shareRig) set(name, value string) {
	r.t.Helper()
	resp := roundTrip[*kmsg.IncrementalAlterConfigsResponse](r.t, r.h, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "jobs",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
		}},
	})
	wantCode(r.t, name, resp.Resources[0].ErrorCode, nil)
}

// produce appends batches with so many records to partition 0.
func (r *shareRig) produce(sizes ...int) {
	for _, n := range sizes {
		appendRecords(r.t, r.p, make([]int64, n)...)
	}
}

// start returns the start offset and the lag in partition 0.
func (r *shareRig) start() string {
	resp := as[*kmsg.DescribeShareGroupOffsetsResponse](r.t, r.h, localClient, describeStartsOf("orders", 0))
	p := resp.Groups[0].Topics[0].Partitions[0]
	return fmt.Sprintf("start %d lag %d", p.StartOffset, p.Lag)
}

func (r *shareRig) want(got, want string) {
	r.t.Helper()
	if got != want {
		r.t.Fatalf("got %q, want %q", got, want)
	}
}

// sharer is a client of a shareRig with a connection of its own.
type sharer struct {
	*shareRig
	id      string
	epoch   int32 // of its session
	client  *acl.Client
	conn    context.Context
	hangUp  context.CancelFunc
	records int32
	exact   bool // it sends version 2 with record_limit
}

// stranger returns a client that is no member.
func (r *shareRig) stranger(id string) *sharer {
	m := &sharer{shareRig: r, id: id, client: userClient, records: 500}
	m.conn, m.hangUp = context.WithCancel(r.t.Context())
	return m
}

func (r *shareRig) join(id string) *sharer {
	m := r.stranger(id)
	m.sendHeartbeat(0)
	return m
}

func (m *sharer) sendHeartbeat(epoch int32) {
	m.t.Helper()
	resp := as[*kmsg.ShareGroupHeartbeatResponse](m.t, m.h, localClient, &kmsg.ShareGroupHeartbeatRequest{
		Version: 1, GroupID: "jobs", MemberID: m.id, MemberEpoch: epoch, SubscribedTopicNames: []string{"orders"},
	})
	wantCode(m.t, "heartbeat", resp.ErrorCode, nil)
}

type shareAck = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

func ackOf(first, last int64, types ...sharestate.AckType) shareAck {
	a := shareAck{FirstOffset: first, LastOffset: last}
	for _, v := range types {
		a.AcknowledgeTypes = append(a.AcknowledgeTypes, int8(v))
	}
	return a
}

func shareFetchOf(member string, topic metadata.TopicID, acks ...shareAck) *kmsg.ShareFetchRequest {
	return &kmsg.ShareFetchRequest{
		Version: 1, GroupID: ptr("jobs"), MemberID: &member, MaxBytes: 1 << 20, MaxRecords: 500,
		Topics: []kmsg.ShareFetchRequestTopic{{
			TopicID: topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{AcknowledgementBatches: acks}},
		}},
	}
}

// request returns the session's next request, for partition 0.
func (m *sharer) request(wait time.Duration, acks ...shareAck) *kmsg.ShareFetchRequest {
	req := shareFetchOf(m.id, preparedID, acks...)
	req.ShareSessionEpoch, req.MaxWaitMillis, req.MaxRecords = m.epoch, int32(wait.Milliseconds()), m.records
	if m.exact {
		req.Version, req.ShareAcquireMode = 2, recordLimit
	}
	m.epoch++
	return req
}

// send sends a request, and returns when the node has done all that it can do now.
func (m *sharer) send(req kmsg.Request) <-chan string {
	r, answers := request(m.t, req), make(chan string, 1)
	r.SetClient(m.client)
	m.h.Serve(m.conn, nil, r, func(resp kmsg.Response) { answers <- shareWords(m.t, decoded(m.t, req, resp)) })
	synctest.Wait()
	return answers
}

func (m *sharer) fetch(acks ...shareAck) string { return <-m.send(m.request(0, acks...)) }

func (m *sharer) acknowledgement(acks ...shareAck) *kmsg.ShareAcknowledgeRequest {
	var p kmsg.ShareAcknowledgeRequestTopicPartition
	for _, a := range acks {
		p.AcknowledgementBatches = append(p.AcknowledgementBatches,
			kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch(a))
	}
	m.epoch++
	return &kmsg.ShareAcknowledgeRequest{
		Version: 1, GroupID: ptr("jobs"), MemberID: &m.id, ShareSessionEpoch: m.epoch - 1,
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{
			TopicID: preparedID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{p},
		}},
	}
}

func (m *sharer) acknowledge(acks ...shareAck) string { return <-m.send(m.acknowledgement(acks...)) }

// shareWords returns the errors of a response, and its locked offsets with the count of their delivery: "3-5x1". It
// checks that the response has exactly the batches of these offsets, apart from markers.
func shareWords(t *testing.T, resp kmsg.Response) string {
	var words []string
	add := func(prefix string, code int16) {
		if code != 0 {
			words = append(words, prefix+kerr.TypedErrorForCode(code).Message)
		}
	}
	if resp, ok := resp.(*kmsg.ShareAcknowledgeResponse); ok {
		add("", resp.ErrorCode)
		for _, topic := range resp.Topics {
			add("", topic.Partitions[0].ErrorCode)
		}
		return strings.Join(words, " ")
	}
	fetched := resp.(*kmsg.ShareFetchResponse)
	add("", fetched.ErrorCode)
	for _, topic := range fetched.Topics {
		for _, p := range topic.Partitions {
			add("partition:", p.ErrorCode)
			add("ack:", p.AcknowledgeErrorCode)
			if l := p.CurrentLeader; l.LeaderID >= 0 {
				words = append(words,
					fmt.Sprintf("leader:%d,%d,%s", l.LeaderID, l.LeaderEpoch, fetched.NodeEndpoints[0].Host))
			}
			for _, a := range p.AcquiredRecords {
				words = append(words, fmt.Sprintf("%d-%dx%d", a.FirstOffset, a.LastOffset, a.DeliveryCount))
			}
			checkLockedBatches(t, &p)
		}
	}
	return strings.Join(words, " ")
}

func checkLockedBatches(t *testing.T, p *kmsg.ShareFetchResponseTopicPartition) {
	missing := int64(0)
	for _, a := range p.AcquiredRecords {
		missing += a.LastOffset - a.FirstOffset + 1
	}
	for data := p.Records; len(data) > 0; {
		b, n, err := record.ParseBatch(data)
		if err != nil {
			t.Error(err)
			return
		}
		locked := int64(0)
		for _, a := range p.AcquiredRecords {
			locked += max(0, min(a.LastOffset, b.LastOffset())-max(a.FirstOffset, b.BaseOffset())+1)
		}
		if b.IsControl() != (locked == 0) {
			t.Errorf("the batch at %d has %d of the records %v", b.BaseOffset(), locked, p.AcquiredRecords)
		}
		data, missing = data[n:], missing-locked
	}
	if missing != 0 {
		t.Errorf("%d of the records %v are in no batch", missing, p.AcquiredRecords)
	}
}

// noDeadLetters is for groups without a dead-letter topic.
type noDeadLetters struct{ share.DeadLetters }

func (noDeadLetters) Fate(string) sharestate.Fate { return sharestate.Count }

func (f *fakeCluster) NoteReset(string, string, int32) {}

func (f *fakeCluster) Fetchers() *fetchers.Table { return fetchers.NewTable() }

func (f *fakeCluster) NoteConsumer(string, fetchers.Client, []ident.RaftGroupID) {}

func (f *fakeCluster) Topics(context.Context, string, bool) map[string]baseapi.TopicLag {
	return map[string]baseapi.TopicLag{"orders": {Offsets: []int64{3}, Seconds: []int64{60}}}
}

func (f *fakeCluster) GroupReport(string) baseapi.GroupReport { return baseapi.GroupReport{} }

func (noDeadLetters) Check(string, string) *baseapi.Problem { return nil }
