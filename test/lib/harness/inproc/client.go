package inproc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/storage/record"
)

// Client returns a franz-go client for any cluster on the network. It is closed when the test ends.
//
// In virtual time, two rules keep the client from freezing the clock:
//
//   - Produce blocks until the client has a producer id, or until the record's context or delivery timeout ends.
//   - A member of a consumer group needs kgo.DisableAutoCommit, and commits with CommitPolled or CommitPolledInTxn.
//     Its own methods for commits, and a kgo.GroupTransactSession, fail the test.
func (r *Env) Client(seeds []string, opts ...kgo.Opt) *kgo.Client {
	r.T.Helper()
	all := []kgo.Opt{kgo.SeedBrokers(seeds...), kgo.DisableClientMetrics(), kgo.WithDecompressor(decompressor{})}
	if r.virtual() {
		all = append(all, kgo.Dialer(r.dial))
		all = append(all, newMutexGuard(r.T.Errorf).options()...)
	}

	client, err := kgo.NewClient(append(all, opts...)...)
	if err != nil {
		r.T.Fatal(err)
	}
	r.T.Cleanup(client.Close)
	return client
}

// decompressor replaces that of franz-go, whose finalizer closes a channel from outside the bubble, which is fatal.
type decompressor struct{}

func (decompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	return record.Decompress(nil, src, record.Codec(codec), record.DefaultMaxDecompressed)
}

// CommitPolled commits the offsets after the records that a member of a consumer group has polled. It sends the same
// request as member.CommitUncommittedOffsets, but takes no lock that a rebalance holds.
func CommitPolled(ctx context.Context, member *kgo.Client) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = member.OptValue(kgo.ConsumerGroup).(string)
	req.MemberID, req.Generation = member.GroupMetadata()
	for topic, offsets := range member.UncommittedOffsets() {
		known, err := kadm.NewClient(member).ListTopics(ctx, topic)
		if err != nil {
			return err
		}
		commits := kmsg.OffsetCommitRequestTopic{Topic: topic, TopicID: known[topic].ID}
		for partition, at := range offsets {
			commits.Partitions = append(commits.Partitions, kmsg.OffsetCommitRequestTopicPartition{
				Partition: partition, Offset: at.Offset, LeaderEpoch: at.Epoch,
			})
		}
		req.Topics = append(req.Topics, commits)
	}

	resp, err := req.RequestWith(ctx, member)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("commit for partition %d: %w", p.Partition, err)
			}
		}
	}
	return nil
}

// CommitPolledInTxn adds the offsets of CommitPolled to the open transaction of producer, as a kgo.GroupTransactSession
// does before it ends one. The transaction must have a record, or else franz-go sends no EndTxn for it.
func CommitPolledInTxn(ctx context.Context, member, producer *kgo.Client) error {
	id, epoch, err := producer.ProducerID(ctx)
	if err != nil {
		return err
	}
	add := kmsg.AddOffsetsToTxnRequest{
		TransactionalID: producer.OptValue(kgo.TransactionalID).(string), ProducerID: id, ProducerEpoch: epoch,
		Group: member.OptValue(kgo.ConsumerGroup).(string),
	}
	added, err := add.RequestWith(ctx, producer)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(added.ErrorCode); err != nil {
		return err
	}

	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group = add.TransactionalID, add.Group
	req.ProducerID, req.ProducerEpoch = id, epoch
	req.MemberID, req.Generation = member.GroupMetadata()
	for topic, offsets := range member.UncommittedOffsets() {
		commits := kmsg.TxnOffsetCommitRequestTopic{Topic: topic}
		for partition, at := range offsets {
			commits.Partitions = append(commits.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{
				Partition: partition, Offset: at.Offset, LeaderEpoch: at.Epoch,
			})
		}
		req.Topics = append(req.Topics, commits)
	}

	resp, err := req.RequestWith(ctx, producer)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return fmt.Errorf("commit for partition %d: %w", p.Partition, err)
			}
		}
	}
	return nil
}

// mutexGuard keeps the goroutines of one franz-go client from waiting for a mutex whose holder waits for time.
//
// Virtual time stands still while a goroutine waits for a sync.Mutex, so such a holder never goes on. franz-go's build
// tag synctests replaces its mutexes with channels, but our tests do not set that tag. The client holds these mutexes
// during requests:
//
//	held during                   wanted by                            the guard
//	InitProducerID                the sender of each other broker      gets the id before any sender has a record
//	JoinGroup, SyncGroup          each commit, also an automatic one   refuses the member's own commits
//	a member's commit             the next JoinGroup                   the same
//	EndTxn of a session           the callbacks of a rebalance         refuses a GroupTransactSession
//
// One case is left. If a record of a transaction fails after it was sent, as when its deadline ends during an outage,
// the senders of the other records request a new epoch. So such records need a context that outlasts the outage.
//
// Clients that only send requests, such as those inside the nodes, take none of them.
type mutexGuard struct {
	fail          func(format string, args ...any)
	client        *kgo.Client
	member        bool
	transactional bool

	// loading is a mutex on which a goroutine may wait in virtual time. Invariant: while the client lacks a producer
	// id, only the holder of loading requests one. That is a call of Produce, or the sender of the record admitted.
	loading  chan struct{}
	admitted atomic.Pointer[kgo.Record]
	// requesting says that a goroutine of the client holds the mutex of InitProducerID.
	requesting atomic.Bool
	// loaded says that the client never requests an id again. Without transactions, it raises its epoch by itself.
	loaded atomic.Bool
}

// loadBackoff is the time between two attempts to get a producer id.
const loadBackoff = 100 * time.Millisecond

func newMutexGuard(fail func(format string, args ...any)) *mutexGuard {
	return &mutexGuard{fail: fail, loading: make(chan struct{}, 1)}
}

func (g *mutexGuard) options() []kgo.Opt {
	return []kgo.Opt{kgo.WithHooks(g), kgo.WithLogger(g)}
}

const commitAdvice = "that can freeze virtual time: use kgo.DisableAutoCommit with inproc.CommitPolled or " +
	"inproc.CommitPolledInTxn, or use inproc.Real"

// OnNewClient implements kgo.HookNewClient. franz-go calls it before it starts the client's goroutines.
func (g *mutexGuard) OnNewClient(client *kgo.Client) {
	if g.client != nil {
		g.fail("a client or GroupTransactSession has the options of another client; %s", commitAdvice)
		return
	}
	g.client = client
	g.member = client.OptValue(kgo.ConsumerGroup) != ""
	g.transactional = client.OptValues(kgo.TransactionalID)[1] == true

	if g.member && client.OptValue(kgo.DisableAutoCommit) == false {
		g.fail("a member of a consumer group commits automatically; %s", commitAdvice)
	}
}

// Level implements kgo.Logger. Only the debug log shows that a commit begins.
func (g *mutexGuard) Level() kgo.LogLevel {
	if g.member {
		return kgo.LogLevelDebug
	}
	return kgo.LogLevelInfo
}

// Log implements kgo.Logger. The tests of this package fail if franz-go changes the messages.
func (g *mutexGuard) Log(_ kgo.LogLevel, message string, _ ...any) {
	switch {
	case message == "initializing producer id":
		g.requesting.Store(true)
	case strings.HasPrefix(message, "producer id initialization"):
		g.requesting.Store(false)
	case strings.HasPrefix(message, "in CommitOffsets"):
		g.fail("a member of a consumer group commits through franz-go; %s", commitAdvice)
	}
}

// awaitRequest waits for an InitProducerID request that has outlived its record or its context.
func (g *mutexGuard) awaitRequest() {
	time.Sleep(time.Millisecond) // a goroutine that is about to send one gets that far
	for g.requesting.Load() && g.client.Context().Err() == nil {
		time.Sleep(loadBackoff)
	}
}

// OnProduceRecordBuffered implements kgo.HookProduceRecordBuffered. It runs in Produce, before a sender can see r.
func (g *mutexGuard) OnProduceRecordBuffered(r *kgo.Record) {
	if g.loaded.Load() {
		return
	}

	g.loading <- struct{}{}
	if g.loaded.Load() || g.loadProducerID(r) {
		g.loaded.Store(!g.transactional)
		<-g.loading
		return
	}

	// Only the client can fail the record with the right error. It stays the only record, so only one sender asks.
	g.admitted.Store(r)
}

// OnProduceRecordUnbuffered implements kgo.HookProduceRecordUnbuffered.
func (g *mutexGuard) OnProduceRecordUnbuffered(r *kgo.Record, _ error) {
	if g.admitted.CompareAndSwap(r, nil) {
		go func() {
			g.awaitRequest()
			<-g.loading
		}()
	}
}

// loadProducerID retries as long as the client would for r. It reports whether the client has a final answer, which is
// an id or an error that fails all records.
func (g *mutexGuard) loadProducerID(r *kgo.Record) bool {
	ctx := r.Context
	if timeout := g.client.OptValue(kgo.RecordDeliveryTimeout).(time.Duration); timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}

	for began := time.Now(); ctx.Err() == nil; time.Sleep(loadBackoff) {
		_, _, err := g.client.ProducerID(ctx)
		switch {
		case err == nil:
			return true
		case ctx.Err() != nil || g.client.Context().Err() != nil:
			g.awaitRequest()
			return false
		case reflect.TypeOf(err).String() != "*kgo.errProducerIDLoadFail": // the client keeps all other errors
			return true
		case !isTransient(err):
			return false
		case time.Since(began) > waitTimeout:
			g.fail("Produce has waited %v for a producer id, and its record has no deadline: %v", waitTimeout, err)
			return false
		}
	}
	return false
}

func isTransient(err error) bool {
	_, network := errors.AsType[*net.OpError](err)
	return network || kerr.IsRetriable(err) || kgo.IsRetryableBrokerErr(err)
}
