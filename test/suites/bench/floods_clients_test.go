//go:build bench

package bench

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
)

const (
	floodTopic    = "orders"
	floodClient   = "careless"
	floodInFlight = 5
)

type floodKind struct {
	noun string
	// most bounds the attempts.
	most int64
	// round sends a few requests, and reads their responses.
	round func(*floodSender) error
	// leaks: each round has a new connection, and the old one stays open.
	leaks bool
}

var floodKinds = map[string]floodKind{
	"producers":    {noun: "producer ids", most: 10_000_000, round: (*floodSender).newProducers},
	"groups":       {noun: "groups", most: 1_000_000, round: (*floodSender).newGroups},
	"transactions": {noun: "transactional ids", most: 1_000_000, round: (*floodSender).newTransactionalIDs},
	"connections":  {noun: "leaked connections", most: 60_000, round: (*floodSender).greet, leaks: true},
}

// flood is a careless program. It ignores errors and throttle times.
type flood struct {
	floodKind
	nodes []harness.Node
	// led has the partitions of each node.
	led                         map[int][]int32
	serial, attempted, accepted atomic.Int64
}

// newFlood also has the cluster create its coordinators.
func newFlood(c *harness.Cluster, kind floodKind) *flood {
	f := &flood{floodKind: kind, nodes: c.Nodes()}
	ctx, admin := c.TB.Context(), kadm.NewClient(c.Client())
	c.Eventually(time.Minute, "leaders and coordinators", func() error {
		topics, err := admin.ListTopics(ctx, floodTopic)
		f.led = map[int][]int32{}
		for _, p := range topics[floodTopic].Partitions.Sorted() {
			f.led[int(p.Leader)] = append(f.led[int(p.Leader)], p.Partition)
			err = errors.Join(err, p.Err)
		}
		return errors.Join(err, admin.FindGroupCoordinators(ctx, "g").Error(),
			admin.FindTxnCoordinators(ctx, "t").Error())
	})
	return f
}

func (f *flood) run(ctx context.Context) {
	var running sync.WaitGroup
	for _, n := range f.nodes {
		for range *floodConns {
			s := &floodSender{flood: f, node: n}
			running.Go(func() { s.run(ctx) })
		}
	}
	running.Wait()
}

// floodSender has one connection at a time.
type floodSender struct {
	*flood
	node harness.Node
	conn net.Conn
}

func (s *floodSender) run(ctx context.Context) {
	var dialer net.Dialer // with a local address, the search for a free port would take a whole processor
	goesOn := func() bool { return s.attempted.Load() < s.most }
	for goesOn() && task.Sleep(ctx, 20*time.Millisecond) {
		conn, err := dialer.DialContext(ctx, "tcp", s.node.Kafka)
		if err != nil {
			continue
		}
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		s.conn = conn
		err = s.round(s)
		for err == nil && !s.leaks && goesOn() {
			err = s.round(s)
		}
		if err != nil {
			_ = conn.Close()
		}
	}
}

// exchange writes all requests before it reads a response.
func (s *floodSender) exchange(requests []kmsg.Request, each func(kmsg.Response)) error {
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(floodClient))
	for _, req := range requests {
		if _, err := s.conn.Write(formatter.AppendRequest(nil, req, 0)); err != nil {
			return err
		}
	}
	for _, req := range requests {
		var head struct{ Size, Correlation int32 }
		if err := binary.Read(s.conn, binary.BigEndian, &head); err != nil {
			return err
		}
		body, err := io.ReadAll(io.LimitReader(s.conn, int64(head.Size)-4))
		if err != nil {
			return err
		}
		if req.IsFlexible() && len(body) > 0 {
			body = body[1:] // the tags of the header
		}
		resp := req.ResponseKind()
		if err := resp.ReadFrom(body); err != nil {
			return err
		}
		each(resp)
	}
	return nil
}

func (s *floodSender) count(errorCode int16) {
	if errorCode == 0 {
		s.accepted.Add(1)
	}
}

// newProducers gives each batch a producer id of its own. It makes the ids up, which is faster than InitProducerId.
func (s *floodSender) newProducers() error {
	const firstID = 1 << 30 // far from that of the quiet client
	if len(s.led[s.node.ID]) == 0 {
		return errors.New("the node leads no partition")
	}
	var requests []kmsg.Request
	for range floodInFlight {
		topic := kmsg.ProduceRequestTopic{Topic: floodTopic}
		for _, p := range s.led[s.node.ID] {
			var b record.Builder
			b.SetProducer(firstID+s.attempted.Add(1), 0, 0)
			b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("x")})
			topic.Partitions = append(topic.Partitions,
				kmsg.ProduceRequestTopicPartition{Partition: p, Records: testkit.Must(b.Build())})
		}
		requests = append(requests, &kmsg.ProduceRequest{
			Version: 7, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{topic},
		})
	}
	return s.exchange(requests, func(resp kmsg.Response) {
		for _, p := range resp.(*kmsg.ProduceResponse).Topics[0].Partitions {
			s.count(p.ErrorCode)
		}
	})
}

// forNewNames returns a request for each of some new names whose coordinator is this node.
func (s *floodSender) forNewNames(coordinator int8, request func(string) kmsg.Request) (all []kmsg.Request, err error) {
	find := &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorType: coordinator}
	for range floodInFlight * len(s.nodes) {
		find.CoordinatorKeys = append(find.CoordinatorKeys, fmt.Sprint("job-", s.serial.Add(1)))
	}
	err = s.exchange([]kmsg.Request{find}, func(resp kmsg.Response) {
		for _, c := range resp.(*kmsg.FindCoordinatorResponse).Coordinators {
			if int(c.NodeID) == s.node.ID {
				all = append(all, request(c.Key))
			}
		}
	})
	s.attempted.Add(int64(len(all)))
	return all, err
}

// newGroups commits one offset for each group.
func (s *floodSender) newGroups() error {
	offsets := []kmsg.OffsetCommitRequestTopic{
		{Topic: floodTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}},
	}
	requests, err := s.forNewNames(0, func(name string) kmsg.Request {
		return &kmsg.OffsetCommitRequest{Version: 7, Group: name, Generation: -1, Topics: offsets}
	})
	if err != nil {
		return err
	}
	return s.exchange(requests, func(resp kmsg.Response) {
		s.count(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	})
}

func (s *floodSender) newTransactionalIDs() error {
	requests, err := s.forNewNames(1, func(name string) kmsg.Request {
		return &kmsg.InitProducerIDRequest{Version: 1, TransactionalID: &name, TransactionTimeoutMillis: 60_000}
	})
	if err != nil {
		return err
	}
	return s.exchange(requests, func(resp kmsg.Response) { s.count(resp.(*kmsg.InitProducerIDResponse).ErrorCode) })
}

func (s *floodSender) greet() error {
	s.attempted.Add(1)
	return s.exchange([]kmsg.Request{&kmsg.ApiVersionsRequest{}}, func(resp kmsg.Response) {
		s.count(resp.(*kmsg.ApiVersionsResponse).ErrorCode)
	})
}
