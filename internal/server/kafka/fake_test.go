package kafka

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/txn"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/txnmarker"
)

// fakeCluster is a node with the real metadata state machine, which applies commands
// at once, and partitions in memory. It leads them unless a test changes that.
type fakeCluster struct {
	wanted sync.Map // the groups of Want

	remoteTopics []string
	standing     map[ident.NodeID]Standing

	t       testing.TB
	cache   *metadata.Cache
	leaders *leaders.Table
	cfg     Config

	mu     sync.Mutex
	sm     raftgroup.StateMachine
	index  ident.Index
	parts  map[ident.RaftGroupID]*fakePartition
	coords map[ident.RaftGroupID]Coordinator
	txns   map[ident.RaftGroupID]TxnCoordinator
	// lastProducer is the last producer id; producerErr is the error of NextProducerID, enlistErr that of Enlist.
	lastProducer           int64
	producerErr, enlistErr error
	down                   map[ident.NodeID]bool
	lately                 map[ident.NodeID]bool // nodes in down that were reached a short time ago
	lags                   map[ident.NodeID]bool
	full                   bool
	goOn                   bool // the transactions of producer 7
	// gap is how long a group counts as one whose leadership is being handed over.
	gap time.Duration
	// leaderless: groups get no leader when they are created.
	leaderless bool
	// elected has the groups of the last ElectPreferred, notElected its result.
	elected    []ident.RaftGroupID
	notElected map[ident.RaftGroupID]*metadata.Error
	// submitErr is the error of Submit, which then applies nothing.
	submitErr error
	// lostAnswers is the number of commands that are applied, but whose answer does not come.
	lostAnswers int
	submitted   []metadata.Command
	// disconnected has the users of Disconnect, silent is its result.
	disconnected []string
	silent       []int32
	// onRead is called by ReadMetadata, whose error is readErr.
	onRead  func()
	readErr error
	shares  fakeShares
	// writes counts the proposals of administrators and coordinators to other Raft groups than the metadata. With
	// writesTimeOut, their outcome is unknown.
	writes        atomic.Int64
	writesTimeOut atomic.Bool
}

// write notes a proposal, and reports whether it times out.
func (f *fakeCluster) write() (timesOut bool) {
	f.writes.Add(1)
	return f.writesTimeOut.Load()
}

const fakeSelf ident.NodeID = 1

// configure puts cluster settings in force, beside those that the tests rely on.
func (f *fakeCluster) configure(values map[string]string) {
	all := map[string]string{"topic.default_partitions": "2"}
	maps.Copy(all, values)
	f.cache.SetInterimSettings(all)
}

func newFakeCluster(t testing.TB) *fakeCluster {
	f := &fakeCluster{
		t:       t,
		cache:   metadata.NewCache(),
		leaders: leaders.New(fakeSelf),
		cfg: Config{
			TxnPartitions:    2,
			MaxFetchSessions: 3,
			DataDir:          "/var/lib/chronik",
		},
		parts:  map[ident.RaftGroupID]*fakePartition{},
		coords: map[ident.RaftGroupID]Coordinator{},
		txns:   map[ident.RaftGroupID]TxnCoordinator{},
		down:   map[ident.NodeID]bool{},
	}
	f.configure(nil)
	sm, err := metadata.Open(f.cache)(nil, "", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	f.sm = sm
	genesis := &metadata.Genesis{ClusterID: "abcdefghijklmnopqrstuv", Coordinators: 4}
	for n := ident.NodeID(1); n <= 3; n++ {
		genesis.Members = append(genesis.Members,
			metadata.GenesisMember{Node: n, DirectoryID: fakeStore(n), Replica: ident.ReplicaID(n)})
	}
	f.apply(genesis)
	for n := ident.NodeID(1); n <= 3; n++ {
		f.apply(&metadata.RegisterBroker{
			Node:        n,
			DirectoryID: fakeStore(n),
			Previous:    f.Image().DirectoryIDOf(n),
			KafkaHost:   fmt.Sprintf("node-%d", n),
			KafkaPort:   9091 + int32(n),
			RaftAddr:    "r",
			AdminAddr:   "a",
			Rack:        fmt.Sprintf("rack-%d", n),
		})
	}
	return f
}

func fakeStore(n ident.NodeID) ident.DirectoryID { return ident.DirectoryID{0: 0xaa, 15: byte(n)} }

// apply applies a command that must not be refused.
func (f *fakeCluster) apply(cmd metadata.Command) any {
	f.t.Helper()
	res, err := f.Submit(context.Background(), cmd)
	if err != nil {
		f.t.Fatalf("%s: %v", cmd.Kind(), err)
	}
	return res
}

func (f *fakeCluster) Submit(_ context.Context, cmd metadata.Command) (any, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.submitted = append(f.submitted, cmd)
	if f.submitErr != nil {
		return nil, f.submitErr
	}
	data, err := metadata.Encode(cmd)
	if err != nil {
		return nil, err
	}
	f.index++
	results, err := f.sm.Apply([]raftgroup.Entry{{Index: f.index, Term: 1, Data: data}})
	if err != nil {
		return nil, err
	}
	for g := range f.cache.Image().RaftGroups() {
		f.host(g)
	}
	if f.lostAnswers > 0 {
		f.lostAnswers--
		return nil, fmt.Errorf("metadata: %w", partition.ErrLeadershipLost)
	}
	r := results[0].(*metadata.Reply)
	return r.Result, r.Err
}

// lastOfClient returns the last submitted command, which must be that of a client.
func (f *fakeCluster) lastOfClient() metadata.Command {
	return testkit.Must(metadata.Decode(f.submitted[len(f.submitted)-1].(*metadata.ForClient).Command))
}

// host makes this node the leader of a group it does not know yet. f.mu is held.
func (f *fakeCluster) host(g *metadata.Partition) {
	if g.Topic == metadata.OffsetsTopic && f.coords[g.RaftGroup] == nil {
		f.coords[g.RaftGroup] = newShard(f.t, f)
		f.leaders.Set(g.RaftGroup, 1, true)
		return
	}
	if g.Kind == ident.KindTxn && f.txns[g.RaftGroup] == nil {
		f.txns[g.RaftGroup] = newTxnShard(f.t,
			txn.Options{Shard: g.Partition, NextProducerID: f.NextProducerID, Mark: f.mark})
		f.leaders.Set(g.RaftGroup, 1, true)
		return
	}
	if g.TopicID.IsZero() || f.parts[g.RaftGroup] != nil {
		return
	}
	p := newFakePartition()
	p.timesOut = f.write
	f.parts[g.RaftGroup] = p
	if f.leaderless {
		p.leading = false
		return
	}
	f.leaders.Set(g.RaftGroup, ident.Term(p.epoch), true)
}

func (f *fakeCluster) ElectPreferred(
	_ context.Context, groups []ident.RaftGroupID,
) map[ident.RaftGroupID]*metadata.Error {
	f.elected = groups
	if f.write() {
		return map[ident.RaftGroupID]*metadata.Error{groups[0]: {Code: kerr.RequestTimedOut.Code}}
	}
	return f.notElected
}

func (f *fakeCluster) Lags(_ ident.RaftGroupID, node ident.NodeID) bool { return f.lags[node] }

func (f *fakeCluster) Features() *metadata.Features {
	features := metadata.NewFeatures(f.Self(), f.Image, nil)
	for _, node := range f.Image().Nodes() {
		features.SetPeer(node, feature.Latest)
	}
	return features
}

func (f *fakeCluster) Changing(g ident.RaftGroupID) bool { return f.leaders.Changing(g, f.gap) }

func (f *fakeCluster) Want(g ident.RaftGroupID) { f.wanted.Store(g, true) }

func (f *fakeCluster) Watch(fn func(old, cur *metadata.Image)) func() { return f.cache.Watch(fn) }

func (f *fakeCluster) ReadMetadata(context.Context) error {
	if f.onRead != nil {
		f.onRead()
	}
	return f.readErr
}

func (f *fakeCluster) Image() *metadata.Image { return f.cache.Image() }
func (f *fakeCluster) Self() ident.NodeID     { return fakeSelf }

func (f *fakeCluster) Leader(g ident.RaftGroupID) (ident.NodeID, int32, bool) {
	l := f.leaders.Get(g)
	return l.Node, int32(l.Term), l.Node != 0
}

func (f *fakeCluster) Alive(n ident.NodeID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.down[n]
}

func (f *fakeCluster) AliveLately(n ident.NodeID) bool { return f.lately[n] }

func (f *fakeCluster) Standing(n ident.NodeID) Standing { return f.standing[n] }

func (f *fakeCluster) Leads(n ident.NodeID) bool { return f.leaders.Leads(n) }

func (f *fakeCluster) Changed() (image, leaders <-chan struct{}) {
	return f.cache.Changed(), f.leaders.Changed()
}

func (f *fakeCluster) RemoveNode(ctx context.Context, retire metadata.Command, _ ident.NodeID) error {
	_, err := f.Submit(ctx, retire)
	return err
}

func (f *fakeCluster) Disconnect(_ context.Context, user string) []int32 {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.disconnected = append(f.disconnected, user)
	return f.silent
}

func (f *fakeCluster) Partition(g ident.RaftGroupID) Partition {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p := f.parts[g]; p != nil {
		return p
	}
	return nil
}

func (f *fakeCluster) Coordinator(g ident.RaftGroupID) Coordinator {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.coords[g]
}

func (f *fakeCluster) TxnCoordinator(g ident.RaftGroupID) TxnCoordinator {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.txns[g]
}

func (f *fakeCluster) Enlist(ctx context.Context, e txn.Enlist) (txnmarker.TxnRef, error) {
	if f.enlistErr != nil {
		return txnmarker.TxnRef{}, f.enlistErr
	}
	type answer struct {
		txnmarker.TxnRef
		err error
	}
	answers := make(chan answer, 1)
	f.TxnCoordinator(shardOf(f.Image().TxnCoordinators, e.TransactionalID).RaftGroup).Enlist(ctx, e,
		func(t txnmarker.TxnRef, err error) {
			answers <- answer{t, err}
		})
	a := <-answers
	return a.TxnRef, a.err
}

// AskAbout ends the transactions of producer 7, unless they go on.
func (f *fakeCluster) AskAbout(context.Context, time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.parts {
		p.mu.Lock()
		p.over = !f.goOn
		p.mu.Unlock()
	}
}

func (f *fakeCluster) NextProducerID(context.Context) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lastProducer++
	return f.lastProducer, f.producerErr
}

// mark ends transactions in a partition, which forgets their TxnRefs.
func (f *fakeCluster) mark(g ident.RaftGroupID, ms []txnmarker.Marker, done func(error)) {
	if c, ok := f.Coordinator(g).(*group.Coordinator); ok {
		c.Mark(ms, done)
		return
	}
	if p, ok := f.Partition(g).(*fakePartition); ok {
		p.mu.Lock()
		p.markers = append(p.markers, ms...)
		clear(p.txnRefs)
		p.mu.Unlock()
	}
	done(nil)
}

func (f *fakeCluster) Size() (total, free int64) { return 1 << 40, 1 << 39 }

// fakeNode is a fakeCluster, or a type that replaces some of its methods.
type fakeNode interface {
	Metadata
	Replicas
	fake() *fakeCluster
}

func (f *fakeCluster) fake() *fakeCluster { return f }

// handlerOver returns a Handler whose services are fakes. It has no mirrors: internal/mirror has the tests of mirrored
// topics.
func handlerOver(node fakeNode, opt Options) *Handler {
	f := node.fake()
	opt.Config = f.cfg
	opt.Services = Services{
		Metadata: node, Replicas: node, Leaders: f, Disk: f, Nodes: f, Transactions: f, ProducerIDs: f, Tiers: f,
		Backups: f, Schemas: f, Shares: f, ShareViews: f, Progress: f, GroupReport: f.GroupReport,
		Disconnect: f.Disconnect,
	}
	return NewHandler(opt)
}

func (f *fakeCluster) OwnsTopic(context.Context) (bool, error) { return false, nil }

func (f *fakeCluster) RetireIDs(context.Context) error { return nil }

func (f *fakeCluster) RemoteTopics(context.Context) []string { return f.remoteTopics }

func (f *fakeCluster) Deleting(
	_ context.Context, _ []*metadata.Topic, remove func(),
) (map[metadata.TopicID]string, error) {
	remove()
	return nil, nil
}

func (f *fakeCluster) Full() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.full
}

// topic creates a topic and returns its partitions in memory.
func (f *fakeCluster) topic(name string, partitions int32, configs map[string]string) []*fakePartition {
	f.t.Helper()
	return f.topicWithID(metadata.NewTopicID(), name, partitions, configs)
}

func (f *fakeCluster) topicWithID(
	id metadata.TopicID, name string, partitions int32, configs map[string]string,
) []*fakePartition {
	f.t.Helper()
	res := f.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{{
		Name: name, ID: id, Partitions: partitions, ReplicationFactor: 3, Configs: configs,
	}}}).(*metadata.CreateTopicsResult)
	if err := res.Topics[0].Err; err != nil {
		f.t.Fatalf("topic %s: %v", name, err)
	}
	var parts []*fakePartition
	for _, mp := range f.Image().Topic(name).Partitions {
		parts = append(parts, f.parts[mp.RaftGroup])
	}
	return parts
}

// moveLeader makes another node the leader of a partition.
func (f *fakeCluster) moveLeader(topic string, n int32, to ident.NodeID, term ident.Term) {
	f.t.Helper()
	mp := f.Image().TopicPartition(topic, n)
	f.parts[mp.RaftGroup].resign()
	if err := f.leaders.Merge(to, claimOf(to, mp.RaftGroup, term)); err != nil {
		f.t.Fatal(err)
	}
}

// roundTrip encodes req as a client does and returns the decoded response; nil if there was none.
func roundTrip[R kmsg.Response](t testing.TB, h *Handler, req kmsg.Request) R {
	t.Helper()
	resp, _ := serve(t, h, req).(R)
	return resp
}

// serve is roundTrip for any response.
func serve(t testing.TB, h *Handler, req kmsg.Request) kmsg.Response {
	t.Helper()
	replies := make(chan kmsg.Response, 2)
	h.Serve(t.Context(), nil, request(t, req), func(r kmsg.Response) { replies <- r })
	return decoded(t, req, <-replies)
}

// request returns req in the form in which wire passes it to a handler.
func request(t testing.TB, req kmsg.Request) *wire.Request {
	t.Helper()
	body := kafkaext.RequestForKey(req.Key())
	body.SetVersion(req.GetVersion())
	if encoded := req.AppendTo([]byte{}); encoded == nil {
		body = req // kmsg decodes a string that is too long for the protocol, but does not encode one
	} else if err := body.ReadFrom(encoded); err != nil {
		t.Fatalf("%T version %d: request: %v", req, req.GetVersion(), err)
	}
	return &wire.Request{Key: req.Key(), Version: req.GetVersion(), ClientID: "test", Body: body}
}

// decoded encodes a response and decodes it again.
func decoded(t testing.TB, req kmsg.Request, resp kmsg.Response) kmsg.Response {
	t.Helper()
	if resp == nil {
		return nil
	}
	if resp.GetVersion() != req.GetVersion() || resp.Key() != req.Key() {
		t.Fatalf("%T version %d answered by %T version %d", req, req.GetVersion(), resp, resp.GetVersion())
	}
	again := req.ResponseKind()
	if err := again.ReadFrom(resp.AppendTo(nil)); err != nil {
		t.Fatalf("%T version %d: response: %v", req, req.GetVersion(), err)
	}
	return again
}
