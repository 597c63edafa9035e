package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/bytepool"
	"chronik/internal/group"
	"chronik/internal/ident"
	"chronik/internal/leaders"
	"chronik/internal/metadata"
	"chronik/internal/partition"
	"chronik/internal/raftgroup"
	"chronik/internal/record"
	"chronik/internal/segment"
	"chronik/internal/ticket"
	"chronik/internal/txn"
	"chronik/internal/wire"
)

// fakeCluster is a node with the real metadata state machine, which applies commands
// at once, and partitions in memory. It leads them unless a test changes that.
type fakeCluster struct {
	t       testing.TB
	store   *metadata.Store
	leaders *leaders.Table
	cfg     Config

	mu     sync.Mutex
	sm     raftgroup.StateMachine
	index  ident.Index
	parts  map[ident.GroupID]*fakePartition
	coords map[ident.GroupID]Coordinator
	txns   map[ident.GroupID]TxnCoordinator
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
	elected    []ident.GroupID
	notElected map[ident.GroupID]*metadata.Error
	// submitErr is the error of Submit, which then applies nothing.
	submitErr error
	// lostAnswers is the number of commands that are applied, but whose answer does not come.
	lostAnswers int
	submitted   []metadata.Command
	// disconnected has the users of Disconnect, silent is its result.
	disconnected []string
	silent       []ident.NodeID
	// onRead is called by ReadMetadata, whose error is readErr.
	onRead  func()
	readErr error
}

const fakeSelf ident.NodeID = 1

func newFakeCluster(t testing.TB) *fakeCluster {
	f := &fakeCluster{
		t:       t,
		store:   metadata.NewStore(),
		leaders: leaders.New(fakeSelf),
		cfg: Config{
			AutoCreateTopics:  true,
			DefaultPartitions: 2,
			ReplicationFactor: 3,
			TxnPartitions:     2,
			TopicSettings:     map[string]string{"min.insync.replicas": "2"},
			MaxFetchSessions:  3,
			DataDir:           "/var/lib/chronik",
		},
		parts:  map[ident.GroupID]*fakePartition{},
		coords: map[ident.GroupID]Coordinator{},
		txns:   map[ident.GroupID]TxnCoordinator{},
		down:   map[ident.NodeID]bool{},
	}
	sm, err := metadata.Open(f.store)(nil, "", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	f.sm = sm
	genesis := &metadata.Genesis{ClusterID: "abcdefghijklmnopqrstuv", Coordinators: 4}
	for n := ident.NodeID(1); n <= 3; n++ {
		genesis.Members = append(genesis.Members,
			metadata.GenesisMember{Node: n, Store: fakeStore(n), Replica: ident.ReplicaID(n)})
	}
	f.apply(genesis)
	for n := ident.NodeID(1); n <= 3; n++ {
		f.apply(&metadata.RegisterBroker{
			Node:      n,
			Store:     fakeStore(n),
			Previous:  f.Image().StoreOf(n),
			KafkaHost: fmt.Sprintf("node-%d", n),
			KafkaPort: 9091 + int32(n),
			RaftAddr:  "r",
			AdminAddr: "a",
			Rack:      fmt.Sprintf("rack-%d", n),
		})
	}
	return f
}

func fakeStore(n ident.NodeID) ident.StoreID { return ident.StoreID{0: 0xaa, 15: byte(n)} }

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
	for g := range f.store.Image().Groups() {
		f.host(g)
	}
	if f.lostAnswers > 0 {
		f.lostAnswers--
		return nil, fmt.Errorf("metadata: %w", partition.ErrLeadershipLost)
	}
	r := results[0].(*metadata.Reply)
	return r.Result, r.Err
}

// host makes this node the leader of a group it does not know yet. f.mu is held.
func (f *fakeCluster) host(g *metadata.Partition) {
	if g.Topic == metadata.OffsetsTopic && f.coords[g.Group] == nil {
		f.coords[g.Group] = newShard(f.t)
		f.leaders.Set(g.Group, 1, true)
		return
	}
	if g.Kind == ident.KindTxn && f.txns[g.Group] == nil {
		f.txns[g.Group] = newTxnShard(f.t,
			txn.Options{Shard: g.Partition, NextProducerID: f.NextProducerID, Mark: f.mark})
		f.leaders.Set(g.Group, 1, true)
		return
	}
	if g.TopicID.IsZero() || f.parts[g.Group] != nil {
		return
	}
	p := newFakePartition()
	f.parts[g.Group] = p
	if f.leaderless {
		p.leading = false
		return
	}
	f.leaders.Set(g.Group, ident.Term(p.epoch), true)
}

func (f *fakeCluster) ElectPreferred(_ context.Context, groups []ident.GroupID) map[ident.GroupID]*metadata.Error {
	f.elected = groups
	return f.notElected
}

func (f *fakeCluster) Lags(_ ident.GroupID, node ident.NodeID) bool { return f.lags[node] }

func (f *fakeCluster) Changing(g ident.GroupID) bool { return f.leaders.Changing(g, f.gap) }

func (f *fakeCluster) ReadMetadata(context.Context) error {
	if f.onRead != nil {
		f.onRead()
	}
	return f.readErr
}

func (f *fakeCluster) Image() *metadata.Image { return f.store.Image() }
func (f *fakeCluster) Self() ident.NodeID     { return fakeSelf }
func (f *fakeCluster) Config() Config         { return f.cfg }

func (f *fakeCluster) Leader(g ident.GroupID) (ident.NodeID, int32, bool) {
	l := f.leaders.Get(g)
	return l.Node, int32(l.Term), l.Node != 0
}

func (f *fakeCluster) Alive(n ident.NodeID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.down[n]
}

func (f *fakeCluster) AliveLately(n ident.NodeID) bool { return f.lately[n] }

func (f *fakeCluster) Changed() (image, leaders <-chan struct{}) {
	return f.store.Changed(), f.leaders.Changed()
}

func (f *fakeCluster) RemoveNode(ctx context.Context, retire metadata.Command, _ ident.NodeID) error {
	_, err := f.Submit(ctx, retire)
	return err
}

func (f *fakeCluster) Disconnect(_ context.Context, user string) (int, []ident.NodeID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.disconnected = append(f.disconnected, user)
	return 1, f.silent
}

func (f *fakeCluster) Partition(g ident.GroupID) Partition {
	f.mu.Lock()
	defer f.mu.Unlock()
	if p := f.parts[g]; p != nil {
		return p
	}
	return nil
}

func (f *fakeCluster) Coordinator(g ident.GroupID) Coordinator {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.coords[g]
}

func (f *fakeCluster) TxnCoordinator(g ident.GroupID) TxnCoordinator {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.txns[g]
}

func (f *fakeCluster) Enlist(ctx context.Context, e txn.Enlist) (ticket.Ticket, error) {
	if f.enlistErr != nil {
		return ticket.Ticket{}, f.enlistErr
	}
	type answer struct {
		ticket.Ticket
		err error
	}
	answers := make(chan answer, 1)
	f.TxnCoordinator(shardOf(f.Image().TxnCoordinators, e.TransactionalID).Group).Enlist(ctx, e,
		func(t ticket.Ticket, err error) {
			answers <- answer{t, err}
		})
	a := <-answers
	return a.Ticket, a.err
}

// AskCoordinators ends the transactions of producer 7, unless they go on.
func (f *fakeCluster) AskCoordinators(context.Context) {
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

// mark ends transactions in a partition, which forgets their tickets.
func (f *fakeCluster) mark(g ident.GroupID, ms []ticket.Marker, done func(error)) {
	if c, ok := f.Coordinator(g).(*group.Coordinator); ok {
		c.Mark(ms, done)
		return
	}
	if p, ok := f.Partition(g).(*fakePartition); ok {
		p.mu.Lock()
		p.markers = append(p.markers, ms...)
		clear(p.tickets)
		p.mu.Unlock()
	}
	done(nil)
}

func (f *fakeCluster) DiskBytes() (total, free int64) { return 1 << 40, 1 << 39 }

// Mirrors is never called: test/mirror has the topics of mirrors.
func (f *fakeCluster) Mirrors() Mirrors { return nil }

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
		parts = append(parts, f.parts[mp.Group])
	}
	return parts
}

// moveLeader makes another node the leader of a partition.
func (f *fakeCluster) moveLeader(topic string, n int32, to ident.NodeID, term ident.Term) {
	f.t.Helper()
	mp := f.Image().TopicPartition(topic, n)
	f.parts[mp.Group].resign()
	other := leaders.New(to)
	if err := f.leaders.Merge(to, other.Set(mp.Group, term, true)); err != nil {
		f.t.Fatal(err)
	}
}

// fakePartition is a partition in memory.
type fakePartition struct {
	mu       sync.Mutex
	batches  [][]byte // stamped
	next     int64
	start    int64
	open     map[int64]int64 // producers with an open transaction, and its first offset
	aborted  []segment.Aborted
	epoch    int32
	leading  bool
	watchers map[*partition.Watcher]bool
	// appendErr and readIndexErr are the errors of Append and ReadIndex, which then do nothing.
	appendErr    error
	appendResult *partition.AppendResult
	readIndexErr error
	// onReadIndex runs in ReadIndex.
	onReadIndex func()
	// readIndexStuck: no majority answers ReadIndex.
	readIndexStuck bool
	// held collects appends until release, if hold is set.
	hold bool
	held []func()
	opts []partition.AppendOptions
	// tickets are those of the last appends, by producer id. markers ended their transactions.
	tickets map[int64]ticket.Ticket
	markers []ticket.Marker
	// over: the transaction of producer 7 has ended.
	over bool
	// reads counts calls of Read, refused those of Refused.
	reads, refused int
}

func newFakePartition() *fakePartition {
	return &fakePartition{
		epoch:    5,
		leading:  true,
		watchers: map[*partition.Watcher]bool{},
		open:     map[int64]int64{},
		tickets:  map[int64]ticket.Ticket{},
	}
}

func (p *fakePartition) Append(batch []byte, opt partition.AppendOptions, done func(partition.AppendResult)) {
	p.mu.Lock()
	p.opts = append(p.opts, opt)
	if b, err := record.Header(batch); err == nil && !opt.Ticket.IsZero() {
		p.tickets[b.ProducerID()] = opt.Ticket
	}
	run := func() { done(p.apply(batch)) }
	if p.hold {
		p.held = append(p.held, run)
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()
	run()
}

func (p *fakePartition) Ticket(producerID int64, _ int16) (ticket.Ticket, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t, ok := p.tickets[producerID]
	return t, ok
}

func (p *fakePartition) Refused([]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refused++
}

func (p *fakePartition) apply(batch []byte) partition.AppendResult {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.appendResult != nil:
		return *p.appendResult
	case p.appendErr != nil:
		return partition.AppendResult{BaseOffset: -1, LogAppendTimeMs: -1, LogStartOffset: -1, Err: p.appendErr}
	case !p.leading:
		return partition.AppendResult{
			BaseOffset: -1, LogAppendTimeMs: -1, LogStartOffset: -1, Err: partition.ErrNotLeader,
		}
	}
	b, err := record.Header(batch)
	if err != nil {
		return partition.AppendResult{Err: err}
	}
	stamped := append([]byte(nil), batch...)
	record.Stamp(stamped, p.next, p.epoch)
	res := partition.AppendResult{BaseOffset: p.next, LogAppendTimeMs: -1, LogStartOffset: p.start}
	first, ok := p.open[b.ProducerID()]
	if b.IsControl() {
		if m, _ := b.Marker(); !m.Commit {
			p.aborted = append(p.aborted, segment.Aborted{ProducerID: b.ProducerID(), First: first, Marker: p.next})
		}
		delete(p.open, b.ProducerID())
	} else if b.IsTransactional() && !ok {
		p.open[b.ProducerID()] = p.next
	}
	p.next += int64(b.LastOffsetDelta()) + 1
	p.batches = append(p.batches, stamped)
	if b.TimestampType() == record.LogAppendTime {
		res.LogAppendTimeMs = b.MaxTimestamp()
	}
	p.wake()
	return res
}

// release continues the held appends.
func (p *fakePartition) release() {
	p.mu.Lock()
	held := p.held
	p.held, p.hold = nil, false
	p.mu.Unlock()
	for _, run := range held {
		run()
	}
}

func (p *fakePartition) resign() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leading = false
	p.wake()
}

func (p *fakePartition) Read(offset int64, maxBytes int) (partition.ReadResult, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.read(offset, maxBytes, p.next)
}

func (p *fakePartition) ReadCommitted(offset int64, maxBytes int) (partition.ReadResult, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	res, err := p.read(offset, maxBytes, p.lastStable())
	end := int64(0)
	for rest := res.Data; len(rest) > 0; {
		b, _ := record.Header(rest)
		end, rest = b.NextOffset(), rest[b.Size():]
	}
	for _, a := range p.aborted {
		if a.First < end && a.Marker >= offset {
			res.Aborted = append(res.Aborted, a)
		}
	}
	slices.SortFunc(res.Aborted, func(a, b segment.Aborted) int { return cmp.Compare(a.First, b.First) })
	return res, err
}

// read reads batches that end at or before the given end. p.mu is held.
func (p *fakePartition) read(offset int64, maxBytes int, end int64) (partition.ReadResult, error) {
	p.reads++
	res := partition.ReadResult{
		HighWatermark: p.next, LastStableOffset: p.lastStable(), LogStartOffset: p.start, LeaderEpoch: p.epoch,
	}
	if offset < p.start || offset > p.next {
		return res, partition.ErrOffsetOutOfRange
	}
	for _, raw := range p.batches {
		b, _ := record.Header(raw)
		if b.LastOffset() < offset {
			continue
		}
		if b.NextOffset() > end || len(res.Data) > 0 && len(res.Data)+len(raw) > maxBytes {
			break
		}
		res.Data = append(res.Data, raw...)
	}
	if res.Data != nil { // in a buffer that is used again, as in a real partition
		res.Buffer = bytepool.Get(len(res.Data) + 10)
		res.Data = res.Buffer[10:][:copy(res.Buffer[10:], res.Data)]
	}
	return res, nil
}

func (p *fakePartition) Leader() (bool, int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leading, p.epoch
}

func (p *fakePartition) HighWatermark() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.next
}

func (p *fakePartition) LastStable() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lastStable()
}

// lastStable is LastStable. p.mu is held.
func (p *fakePartition) lastStable() int64 {
	stable := p.next
	for _, first := range p.open {
		stable = min(stable, first)
	}
	return max(stable, p.start)
}

func (p *fakePartition) LogStartOffset() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.start
}

func (p *fakePartition) find(ok func(record.Record) bool) (partition.RecordAt, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	offset, ts := int64(-1), int64(-1)
	for _, raw := range p.batches {
		err := record.ForEach(raw, func(r record.Record) error {
			if ok(r) {
				offset, ts = r.Offset, r.Timestamp
			}
			return nil
		})
		if err != nil {
			return partition.RecordAt{}, err
		}
	}
	return partition.RecordAt{Offset: offset, Timestamp: ts, Epoch: p.epoch}, nil
}

func (p *fakePartition) OffsetForTimestamp(ts int64) (partition.RecordAt, error) {
	found := false
	return p.find(func(r record.Record) bool {
		hit := !found && r.Timestamp >= ts
		found = found || hit
		return hit
	})
}

func (p *fakePartition) MaxTimestamp() (partition.RecordAt, error) {
	high := int64(-1)
	return p.find(func(r record.Record) bool {
		if r.Timestamp > high {
			high = r.Timestamp
			return true
		}
		return false
	})
}

func (p *fakePartition) EpochEndOffset(epoch int32) (int32, int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if epoch > p.epoch || epoch < 0 {
		return -1, -1
	}
	if epoch < p.epoch {
		return epoch, 0 // everything is of the newest epoch
	}
	return p.epoch, p.next
}

func (p *fakePartition) Producers() []partition.Producer {
	p.mu.Lock()
	defer p.mu.Unlock()
	first := int64(1)
	if p.over {
		first = -1
	}
	return []partition.Producer{
		{ID: 7, Epoch: 2, LastSequence: 5, Idle: time.Second, FirstOffset: first},
		{ID: 8, LastSequence: -1, FirstOffset: -1},
	}
}

func (p *fakePartition) ReadIndex(ctx context.Context) error {
	p.mu.Lock()
	f, err, stuck := p.onReadIndex, p.readIndexErr, p.readIndexStuck
	p.mu.Unlock()
	if stuck {
		<-ctx.Done()
		return ctx.Err()
	}
	if f != nil {
		f()
	}
	return err
}

func (p *fakePartition) Watch(w *partition.Watcher) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.watchers[w] = true
}

func (p *fakePartition) Unwatch(w *partition.Watcher) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.watchers, w)
}

// wake notifies the watchers. p.mu is held.
func (p *fakePartition) wake() {
	for w := range p.watchers {
		w.Notify()
	}
}

func (p *fakePartition) Size() int64 { return p.HighWatermark() }

func (p *fakePartition) IsMirror() bool    { return false }
func (p *fakePartition) MirrorEnded() bool { return false }
func (p *fakePartition) LastEpoch() int32  { return -1 }

func (p *fakePartition) SetLogStart(_ context.Context, offset int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.start = max(p.start, offset)
	return nil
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
	h.Serve(t.Context(), request(t, req), func(r kmsg.Response) { replies <- r })
	return decoded(t, req, <-replies)
}

// request returns req in the form in which wire passes it to a handler.
func request(t testing.TB, req kmsg.Request) *wire.Request {
	t.Helper()
	body := kmsg.RequestForKey(req.Key())
	body.SetVersion(req.GetVersion())
	if err := body.ReadFrom(req.AppendTo(nil)); err != nil {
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
