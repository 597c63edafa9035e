//go:build long

package peers

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
)

const (
	topic   = "peers"
	patient = time.Minute // limits each wait for a server
)

// conn is a connection without a client library. A library would hide error codes and late requests.
type conn struct {
	net.Conn
	t    testing.TB
	next int32
}

func dial(t testing.TB, addr string) *conn {
	t.Helper()
	nc, err := net.DialTimeout("tcp", addr, patient)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	return &conn{Conn: nc, t: t}
}

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("peers"))

// send writes a request in one piece.
func (c *conn) send(req kmsg.Request) {
	c.t.Helper()
	c.next++
	if _, err := c.Write(formatter.AppendRequest(nil, req, c.next)); err != nil {
		c.t.Fatal(err)
	}
}

// ask sends a request and returns its response.
func (c *conn) ask(req kmsg.Request) kmsg.Response {
	c.t.Helper()
	resp, err := c.exchange(req)
	if err != nil {
		c.t.Fatalf("%s %d: %v", kmsg.NameForKey(req.Key()), req.GetVersion(), err)
	}
	return resp
}

// exchange is ask for requests after which the server may close the connection.
func (c *conn) exchange(req kmsg.Request) (kmsg.Response, error) {
	c.t.Helper()
	c.send(req)
	testkit.NoErr(c.t, c.SetReadDeadline(time.Now().Add(patient)))
	b, err := readFrame(c)
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	b = b[8:] // length and correlation id
	if resp.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		b = b[1:] // no tags
	}
	return resp, resp.ReadFrom(b)
}

// readFrame reads a request or a response with its length.
func readFrame(r io.Reader) ([]byte, error) {
	head := make([]byte, 8)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(head)
	if n < 4 || n > 1<<20 {
		return nil, fmt.Errorf("a frame of %d bytes", n)
	}
	b := append(head, make([]byte, n-4)...)
	_, err := io.ReadFull(r, b[8:])
	return b, err
}

// versions are the request versions of a generation of clients.
type versions struct {
	name                                                       string
	init, addPartitions, addOffsets, produce, offsets, endings int16
}

var (
	oldest = versions{"0.11", 0, 0, 0, 3, 0, 0}
	older  = versions{"2.8", 4, 3, 3, 9, 3, 3}
	newest = versions{"4", 5, 3, 3, 12, 5, 5} // partitions and groups join a transaction by themselves
)

// joins reports whether partitions and groups join a transaction by themselves.
func (v versions) joins() bool { return v.produce >= 12 }

// producer is a transactional producer. It sends any request in any state of its transaction.
type producer struct {
	*conn
	versions
	name    string // the transactional id
	id      int64
	epoch   int16
	written int32 // records in this epoch
	timeout time.Duration
}

func (p *producer) initRequest(id int64, epoch int16) kmsg.Request {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version, req.TransactionalID, req.TransactionTimeoutMillis = p.init, &p.name, int32(p.timeout.Milliseconds())
	req.ProducerID, req.ProducerEpoch = id, epoch
	return req
}

func (p *producer) addPartitionRequest(id int64, epoch int16) kmsg.Request {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.Version = p.addPartitions
	req.TransactionalID = p.name
	req.ProducerID = id
	req.ProducerEpoch = epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	return req
}

func (p *producer) addOffsetsRequest(id int64, epoch int16) kmsg.Request {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.Version = p.addOffsets
	req.TransactionalID = p.name
	req.ProducerID = id
	req.ProducerEpoch = epoch
	req.Group = p.name
	return req
}

func (p *producer) produceRequest(id int64, epoch int16, partition int32) kmsg.Request {
	b := record.Builder{Transactional: true}
	sequence := int32(0)
	if epoch == p.epoch && partition == 0 {
		sequence = p.written
	}
	b.SetProducer(id, epoch, sequence)
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(p.name)})
	batch, err := b.Build()
	testkit.NoErr(p.t, err)
	req := kmsg.NewPtrProduceRequest()
	req.Version = p.produce
	req.TransactionID = &p.name
	req.Acks = -1
	req.TimeoutMillis = 30_000
	req.Topics = []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}}},
	}
	return req
}

func (p *producer) offsetsRequest(id int64, epoch int16) kmsg.Request {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Version = p.offsets
	req.TransactionalID = p.name
	req.Group = p.name
	req.ProducerID = id
	req.ProducerEpoch = epoch
	part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	part.Offset = 1
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{part}},
	}
	return req
}

func (p *producer) endRequest(id int64, epoch int16, commit bool) kmsg.Request {
	req := kmsg.NewPtrEndTxnRequest()
	req.Version = p.endings
	req.TransactionalID = p.name
	req.ProducerID = id
	req.ProducerEpoch = epoch
	req.Commit = commit
	return req
}

// answer returns a response's error, and the producer id and epoch if it has them.
func answer(r kmsg.Response) (code int16, id int64, epoch int16) {
	switch r := r.(type) {
	case *kmsg.InitProducerIDResponse:
		return r.ErrorCode, r.ProducerID, r.ProducerEpoch
	case *kmsg.AddPartitionsToTxnResponse:
		return r.Topics[0].Partitions[0].ErrorCode, -1, -1
	case *kmsg.AddOffsetsToTxnResponse:
		return r.ErrorCode, -1, -1
	case *kmsg.ProduceResponse:
		return r.Topics[0].Partitions[0].ErrorCode, -1, -1
	case *kmsg.TxnOffsetCommitResponse:
		return r.Topics[0].Partitions[0].ErrorCode, -1, -1
	case *kmsg.EndTxnResponse:
		if r.Version < 5 {
			return r.ErrorCode, -1, -1
		}
		return r.ErrorCode, r.ProducerID, r.ProducerEpoch
	}
	panic(fmt.Sprintf("a response of %T", r))
}

// notReady are the errors after which clients repeat a request.
var notReady = []*kerr.Error{
	kerr.ConcurrentTransactions, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator,
	kerr.NotEnoughReplicas, kerr.NotLeaderForPartition, kerr.UnknownTopicOrPartition,
}

// do repeats a request as clients do, while the server is not ready for it, and returns the last answer.
func (p *producer) do(req kmsg.Request) (id int64, epoch int16, err error) {
	p.t.Helper()
	for end := time.Now().Add(patient); ; time.Sleep(5 * time.Millisecond) {
		code, id, epoch := answer(p.ask(req))
		err := kerr.ErrorForCode(code)
		again := slices.ContainsFunc(notReady, func(e *kerr.Error) bool { return errors.Is(err, e) })
		if !again || time.Now().After(end) {
			return id, epoch, err
		}
	}
}

// start begins a new epoch.
func (p *producer) start() {
	p.t.Helper()
	id, epoch, err := p.do(p.initRequest(-1, -1))
	testkit.NoErr(p.t, err)
	p.id, p.epoch, p.written = id, epoch, 0
}

// write writes a record, and the group's offsets, in a transaction that it begins if none is open.
func (p *producer) write() error {
	p.t.Helper()
	reqs := []kmsg.Request{p.produceRequest(p.id, p.epoch, 0), p.offsetsRequest(p.id, p.epoch)}
	if !p.joins() {
		reqs = append([]kmsg.Request{p.addPartitionRequest(p.id, p.epoch), p.addOffsetsRequest(p.id, p.epoch)}, reqs...)
	}
	for _, req := range reqs {
		if _, _, err := p.do(req); err != nil {
			return fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
		}
	}
	p.written++
	return nil
}

// end ends the transaction and waits until all its partitions know.
func (p *producer) end(commit bool) {
	p.t.Helper()
	id, epoch, err := p.do(p.endRequest(p.id, p.epoch, commit))
	testkit.NoErr(p.t, err)
	if epoch >= 0 {
		p.id, p.epoch, p.written = id, epoch, 0
	}
	p.settle()
}

// settle waits until no transaction is open, nor about to end.
func (p *producer) settle() {
	p.t.Helper()
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{p.name}
	for end := time.Now().Add(patient); ; time.Sleep(5 * time.Millisecond) {
		state := p.ask(req).(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
		switch state.State {
		case "Empty", "CompleteCommit", "CompleteAbort":
			return
		}
		if time.Now().After(end) {
			p.t.Fatalf("%s is still in state %q", p.name, state.State)
		}
	}
}

// findCoordinators asks for both kinds of coordinators, as clients do. The first such request creates them.
func findCoordinators(t testing.TB, addr string) {
	t.Helper()
	c := dial(t, addr)
	for kind := range int8(2) {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.Version, req.CoordinatorKey, req.CoordinatorType = 3, "p", kind
		end := time.Now().Add(patient)
		for c.ask(req).(*kmsg.FindCoordinatorResponse).ErrorCode != 0 {
			if time.Now().After(end) {
				t.Fatalf("no coordinator of type %d", kind)
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
}
