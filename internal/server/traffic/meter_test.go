package traffic

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
	"chronik/internal/storage/record"
)

// rig is a Meter whose handler gives prepared answers. The cluster has the topics a and b.
type rig struct {
	wire.Handler
	m      *Meter
	self   peers.Self
	apply  func(metadata.Command)
	answer kmsg.Response
}

func newRig(nodes ...ident.NodeID) *rig {
	r := &rig{self: peers.Self{Node: 1, Methods: peers.NewMethods()}}
	r.self.Metadata, r.apply = changingCluster(nodes...)
	r.m = new(Traffic).Measure(r, 1, r.self.Metadata)
	r.m.AddMethods(r.self.Methods)
	r.create("a", 1)
	r.create("b", 2)
	return r
}

func withRig(t *testing.T, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) { test(t, newRig(1)) })
}

func (r *rig) Serve(_ context.Context, _ *wire.ConnState, _ *wire.Request, reply func(kmsg.Response)) {
	reply(r.answer)
}

func (r *rig) create(topic string, id byte) {
	r.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{
		{Name: topic, ID: metadata.TopicID{id}, Partitions: 1, ReplicationFactor: 1},
	}})
}

func (r *rig) list(q adminapi.ListClients) adminapi.ClientList {
	q.Limit = cmp.Or(q.Limit, 10_000)
	return testkit.Must(r.m.List(context.Background(), r.self, q, func(acl.Resource, string) bool { return true }))
}

func (r *rig) all() []adminapi.KafkaClient { return r.list(adminapi.ListClients{}).Clients }

func (r *rig) ids(q adminapi.ListClients) string {
	var ids []string
	for _, c := range r.list(q).Clients {
		ids = append(ids, c.ClientID)
	}
	return strings.Join(ids, " ")
}

// series returns the values of a metric by their labels, as text.
func series(name string, collect prometheus.CollectorFunc) string {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collect)
	var all []string
	for _, family := range testkit.Must(reg.Gather()) {
		if family.GetName() != name {
			continue
		}
		for _, m := range family.Metric {
			for _, l := range m.Label {
				all = append(all, l.GetValue())
			}
			all = append(all, fmt.Sprint(m.GetCounter().GetValue()+m.GetGauge().GetValue()))
		}
	}
	return strings.Join(all, " ")
}

func (r *rig) topicSeries(name string, limit int) string {
	return series(name, func(ch chan<- prometheus.Metric) { r.m.collectTopics(ch, limit) })
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: %+v, want %+v", what, got, want)
	}
}

type socket struct {
	*rig
	conn     *wire.Conn
	identity *acl.Client
	id       string
}

func (r *rig) connect(host int, id string) *socket {
	addr := netip.AddrFrom4([4]byte{10, 0, byte(host >> 8), byte(host)})
	s := &socket{r, new(wire.Conn), &acl.Client{Addr: addr}, id}
	s.conn.Observer = r.m.Observe(func() *acl.Client { return s.identity })
	return s
}

func (s *socket) request(body kmsg.Request) *wire.Request {
	req := &wire.Request{Conn: s.conn, Key: body.Key(), ClientID: s.id, Body: body, Received: time.Now()}
	req.SetClient(s.identity)
	return req
}

func (s *socket) send(body kmsg.Request, answer kmsg.Response) *socket {
	s.answer = answer
	s.m.Serve(context.Background(), nil, s.request(body), func(kmsg.Response) {})
	return s
}

func (s *socket) commit(group string, times int) *socket {
	for range times {
		s.send(&kmsg.OffsetCommitRequest{Group: group}, &kmsg.OffsetCommitResponse{})
	}
	return s
}

func (s *socket) close() { s.conn.Observer.Closed() }

func batchOf(records int) []byte {
	var b record.Builder
	for range records {
		b.Append(record.Record{Timestamp: 1, Value: make([]byte, 100)})
	}
	return testkit.Must(b.Build())
}

// producing writes one record to the first topic, two to the second, and so on.
func producing(topics ...string) (*kmsg.ProduceRequest, *kmsg.ProduceResponse) {
	req, resp := &kmsg.ProduceRequest{}, &kmsg.ProduceResponse{}
	for i, topic := range topics {
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{
			Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batchOf(i + 1)}},
		})
		resp.Topics = append(resp.Topics, kmsg.ProduceResponseTopic{
			Topic: topic, Partitions: make([]kmsg.ProduceResponseTopicPartition, 1),
		})
	}
	return req, resp
}

// fetching reads from topic a by its id.
func fetching(rack string, batch []byte, code int16) (kmsg.Request, kmsg.Response) {
	return &kmsg.FetchRequest{Rack: rack}, &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{
		{TopicID: [16]byte{1}, Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: batch, ErrorCode: code}}},
	}}
}

func TestRefusedRecordsDoNotCount(t *testing.T) {
	r := newRig(1)
	req, resp := producing("a", "b")
	resp.Topics[0].Partitions[0].ErrorCode, resp.ThrottleMillis = kerr.MessageTooLarge.Code, 5
	r.connect(1, "shop").send(req, resp)
	c := r.all()[0]
	equal(t, "records", r.topicSeries("chronik_topic_received_records_total", 9), "a 0 b 2")
	equal(t, "the writer of a refused topic", c.Writes[1], adminapi.ClientTopic{Topic: "a", Refused: 1})
	equal(t, "bytes of the client", c.BytesIn.Total, int64(len(batchOf(2))))
	equal(t, "bytes of the node", r.m.traffic.bytesIn.Load(), c.BytesIn.Total)
	equal(t, "error", c.Kinds[0].LastError, "MESSAGE_TOO_LARGE")
	equal(t, "throttled", c.Throttled.Total, 1)
}

func TestReaders(t *testing.T) {
	r := newRig(1)
	r.connect(1, "reads").send(fetching("", batchOf(3), 0))
	r.connect(1, "waits").send(fetching("", nil, 0))
	r.connect(1, "refused").send(fetching("", nil, kerr.TopicAuthorizationFailed.Code))
	locked := kmsg.ShareFetchResponseTopicPartition{
		Records:         batchOf(9),
		AcquiredRecords: []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{{FirstOffset: 4, LastOffset: 5}},
	}
	r.connect(1, "shares").send(&kmsg.ShareFetchRequest{}, &kmsg.ShareFetchResponse{
		Topics: []kmsg.ShareFetchResponseTopic{
			{TopicID: [16]byte{1}, Partitions: []kmsg.ShareFetchResponseTopicPartition{locked}},
		},
	})
	equal(t, "readers", r.ids(adminapi.ListClients{Topic: "a", Sort: "name"}), "reads shares waits")
	equal(t, "records", r.topicSeries("chronik_topic_sent_records_total", 9), "a 5")
	equal(t, "most errors", r.ids(adminapi.ListClients{Sort: "errors", Limit: 1}), "refused")
}

func TestRatesAndClosedClients(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		s := r.connect(1, "billing")
		for range 25 {
			s.commit("g", 40)
			time.Sleep(time.Second)
		}
		s.close()
		equal(t, "at once", r.all()[0].Requests, adminapi.Count{Total: 1000, PerSecond: 40})
		time.Sleep(keepClosed - time.Second)
		equal(t, "later", r.all()[0].Requests, adminapi.Count{Total: 1000})
		time.Sleep(time.Second)
		equal(t, "entries", len(r.all())+len(r.m.table.similar)+len(r.m.table.ofSource), 0)
	})
}

func TestLoginsAndSilentConnections(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		hello := &kmsg.ApiVersionsRequest{ClientSoftwareName: "kgo", ClientSoftwareVersion: "1.2"}
		s := r.connect(1, "good").send(hello, &kmsg.ApiVersionsResponse{})
		s.identity = &acl.Client{Addr: s.identity.Addr, User: "anna"}
		s.commit("g", 1)
		refusal := &kmsg.SASLAuthenticateResponse{ErrorCode: kerr.SaslAuthenticationFailed.Code}
		r.connect(2, "bad").send(&kmsg.SASLAuthenticateRequest{}, refusal).close()
		r.connect(3, "")
		r.connect(3, "")
		time.Sleep(loginTime)
		var got []string
		for _, c := range r.all() {
			got = append(got, fmt.Sprintf("%s/%s/%s %d %d %d", c.User, c.ClientID, c.Library, c.Connections,
				c.Requests.Total, c.Errors.Total))
		}
		equal(t, "rows", strings.Join(got, ", "), "anna/good/kgo 1.2 1 2 0, ANONYMOUS/bad/ 0 1 1, ANONYMOUS// 2 0 0")
	})
}

func TestFloodIsOneRow(t *testing.T) {
	const flood = 2 * maxClients
	digitToAlpha := func(r rune) rune { return r - '0' + 'g' }
	for pattern, id := range map[string]func(int) string{
		"producer-*": func(i int) string { return fmt.Sprint("producer-", i) },
		"*":          func(i int) string { return strings.Map(digitToAlpha, fmt.Sprint(i)) },
	} {
		withRig(t, func(t *testing.T, r *rig) {
			r.connect(1, "steady").commit("g", 2)
			r.connect(2, "left").commit("g", 1).close()
			for i := range flood {
				r.connect(1, id(i)).commit(id(i), 1).close()
			}
			equal(t, "connections", r.all()[0].Opened.Total, flood)
			equal(t, "more groups", r.all()[0].MoreGroups, true)
			r.connect(1, id(flood)).commit("g", 2*busyRequests)
			equal(t, "rows", r.ids(adminapi.ListClients{Limit: 9}), pattern+" "+id(flood)+" steady left")
		})
	}
}

func TestFullTable(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.connect(0, "steady").commit("g", 1).close()
		r.connect(0, "steady").commit("g", 1)
		for host := range maxClients + 100 {
			r.connect(host, "short").commit("g", 1).close()
		}
		equal(t, "clients", len(r.m.clients()), maxClients)
		for host := range maxClients + 100 {
			r.connect(host, "leak").commit("g", 1)
		}
		equal(t, "connected clients", len(r.m.clients()), maxClients+1)
		equal(t, "first rows", r.ids(adminapi.ListClients{Limit: 2}), "* steady")
	})
}

func TestTopicsOfClientsAreBounded(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.m.table.borrowed.Store(sharedTopics - 1)
		topics := strings.Fields("c d e f g h")
		for i, topic := range topics {
			r.create(topic, byte(10+i))
		}
		r.connect(1, "shop").send(producing(topics...)).close()
		equal(t, "topics", len(r.all()[0].Writes), ownTopics+1)
		equal(t, "more", r.all()[0].MoreTopics, true)
		equal(t, "series", r.topicSeries("chronik_topic_received_records_total", 2), "g 5 h 6")
		equal(t, "dropped", r.topicSeries("chronik_broker_dropped_series", 2), "topics 16")
		time.Sleep(keepClosed)
		r.all()
		equal(t, "borrowed", r.m.table.borrowed.Load(), sharedTopics-1)
	})
}

func TestCountsEndWithTheTopic(t *testing.T) {
	r := newRig(1)
	s := r.connect(1, "shop").send(producing("b", "a"))
	r.apply(&metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: "a"}, {Name: "b"}}})
	r.create("a", 3)
	equal(t, "writers", r.ids(adminapi.ListClients{Topic: "a"}), "")
	s.send(producing("a"))
	equal(t, "series", r.topicSeries("chronik_topic_received_records_total", 9), "a 1")
}

func TestFiltersAndOrders(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.connect(1, "x").send(producing("a", "b", "b")).commit("g", 1)
		r.connect(2, "y-1").send(producing("b", "a"))
		r.connect(3, "z").commit("h", 9).send(fetching("", batchOf(1), 0))
		r.connect(2, "y-1").commit("g", 2)
		for q, want := range map[adminapi.ListClients]string{
			{}: "z y-1 x", {Sort: "in"}: "x y-1 z", {Sort: "out"}: "z x y-1", {Sort: "connections"}: "y-1 x z",
			{Sort: "new"}: "y-1 x z", {Sort: "in", Topic: "a"}: "y-1 x z", {Request: "produce"}: "x y-1",
			{Group: "h"}: "z", {Address: "10.0.0.1"}: "x", {User: "anna"}: "",
			{ClientID: "y"}: "y-1", {ClientID: "y-*"}: "y-1", {ClientID: "y-2"}: "",
		} {
			equal(t, fmt.Sprintf("%+v", q), r.ids(q), want)
		}
	})
}

func TestListOfAllNodes(t *testing.T) {
	r := newRig(1, 2, 3)
	r.self.Sender = connected{answer: func(node ident.NodeID, method string, req []byte) ([]byte, error) {
		if node == 3 {
			return nil, transport.ErrUnknownMethod
		}
		return r.self.Methods.Call(t.Context(), transport.PeerInfo{}, method, req)
	}}
	r.connect(1, "\xff"+strings.Repeat("ü€", 6000)).send(producing("a"))
	got := r.list(adminapi.ListClients{})
	if len(got.Clients) != 1 || len(got.Clients[0].ClientID) > maxName+1 {
		t.Fatalf("%+v", got)
	}
	equal(t, "records", got.Clients[0].Writes[0].Records.Total, 2)
	if !slices.Equal(got.Missing, []adminapi.MissingNode{{Node: 3, Error: peers.ErrOldRelease.Error()}}) {
		t.Errorf("%+v", got.Missing)
	}
}

func TestBytesBetweenRacks(t *testing.T) {
	r := newRig(1, 2, 3) // 1 and 3 share a rack
	for _, rack := range []string{"", "r0", "r1", "x", "y"} {
		r.connect(1, "c").send(fetching(rack, make([]byte, 10), 0))
	}
	r.m.CountSnapshot(2, 3, 4)
	r.m.CountSnapshot(3, 100, 100)
	for _, sent := range [][]transport.PeerStatus{{{Node: 2, BytesSent: 7}, {Node: 3, BytesSent: 100}}, nil} {
		got := series("chronik_rack_sent_bytes_total", func(ch chan<- prometheus.Metric) {
			r.m.Collect(ch, func() []transport.PeerStatus { return sent })
		})
		equal(t, "series", got,
			"r0 snapshot r1 3 r1 consumer other 20 r1 consumer r0 10 r1 replication r0 7 r1 snapshot r0 4")
	}
}

func TestErrorCodes(t *testing.T) {
	var codes errorCodes
	for key := range int16(kmsg.MaxKey + 1) {
		equal(t, kmsg.NameForKey(key), codes.first(kmsg.ResponseForKey(key)), 0)
	}
	equal(t, "first join", codes.first(&kmsg.JoinGroupResponse{ErrorCode: kerr.MemberIDRequired.Code}), 0)
	equal(t, "nested", codes.first(&kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{{}, {ErrorCode: 3}}}), 3)
}

// repeated returns a function that sends the same request each time.
func (s *socket) repeated(body kmsg.Request, answer kmsg.Response) func() {
	s.send(body, answer)
	req := s.request(body)
	return func() { s.m.Serve(context.Background(), nil, req, func(kmsg.Response) {}) }
}

// TestHotPath: the requests of a known client need neither memory nor the lock of the node.
func TestHotPath(t *testing.T) {
	r := newRig(1, 2)
	s := r.connect(1, "shop").commit("g", busyRequests)
	r.m.table.mu.Lock()
	defer r.m.table.mu.Unlock()
	// The race detector empties pools at random. The mean is rounded down.
	equal(t, "Produce", testing.AllocsPerRun(5000, s.repeated(producing("a"))), 0)
	equal(t, "Fetch", testing.AllocsPerRun(5000, s.repeated(fetching("r0", batchOf(1), 0))), 0)
}

// BenchmarkMeter is the cost of counting a request with one record.
func BenchmarkMeter(b *testing.B) {
	s := newRig(1).connect(1, "shop")
	loop := func(f func()) func(*testing.B) {
		return func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				f()
			}
		}
	}
	b.Run("produce", loop(s.repeated(producing("a"))))
	b.Run("fetch", loop(s.repeated(fetching("", batchOf(1), 0))))
}
