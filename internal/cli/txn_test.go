//go:build integration

package cli

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// fakeBroker answers Kafka requests with what answer returns. It closes the connection instead if that is nil.
func fakeBroker(t *testing.T, answer func(kmsg.Request) kmsg.Response) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", testkit.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	var conns sync.WaitGroup
	t.Cleanup(conns.Wait)
	t.Cleanup(func() { _ = l.Close() })
	conns.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return // the test has ended
			}
			conns.Go(func() {
				defer func() { _ = conn.Close() }()
				for in := bufio.NewReader(conn); ; {
					req, id, err := readRequest(in)
					if err != nil {
						return // the client is gone
					}
					resp := answer(req)
					if resp == nil {
						return
					}
					if _, err := conn.Write(frameOf(req, id, resp)); err != nil {
						return
					}
				}
			})
		}
	})
	return l.Addr().String()
}

// readRequest reads a request and its correlation id.
func readRequest(in io.Reader) (req kmsg.Request, id uint32, err error) {
	var size uint32
	if err := binary.Read(in, binary.BigEndian, &size); err != nil {
		return nil, 0, err
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(in, b); err != nil {
		return nil, 0, err
	}
	req = kmsg.RequestForKey(int16(binary.BigEndian.Uint16(b)))
	req.SetVersion(int16(binary.BigEndian.Uint16(b[2:])))
	body := b[10+binary.BigEndian.Uint16(b[8:]):] // behind the client id
	if req.IsFlexible() {
		body = body[1:] // no tags
	}
	return req, binary.BigEndian.Uint32(b[4:]), req.ReadFrom(body)
}

func portOf(addr string) int32 {
	_, port, _ := net.SplitHostPort(addr)
	n, _ := strconv.ParseInt(port, 10, 32)
	return int32(n)
}

func frameOf(req kmsg.Request, id uint32, resp kmsg.Response) []byte {
	resp.SetVersion(req.GetVersion())
	b := binary.BigEndian.AppendUint32(make([]byte, 4), id)
	if req.IsFlexible() && req.Key() != int16(kmsg.ApiVersions) {
		b = append(b, 0) // no tags
	}
	b = resp.AppendTo(b)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// fakeCoordinator is a broker with the transactional id "pay". abort answers InitProducerId.
func fakeCoordinator(
	t *testing.T, describe func() kmsg.DescribeTransactionsResponseTransactionState, abort func() kmsg.Response,
) (addr string) {
	addr = fakeBroker(t, func(req kmsg.Request) kmsg.Response {
		switch req := req.(type) {
		case *kmsg.ApiVersionsRequest:
			resp := kmsg.NewPtrApiVersionsResponse()
			for _, key := range []kmsg.Key{
				kmsg.ApiVersions, kmsg.Metadata, kmsg.FindCoordinator, kmsg.ListTransactions, kmsg.DescribeTransactions,
				kmsg.InitProducerID,
			} {
				resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{
					ApiKey: key.Int16(), MaxVersion: min(kmsg.RequestForKey(key.Int16()).MaxVersion(), 4),
				})
			}
			return resp
		case *kmsg.MetadataRequest:
			resp := kmsg.NewPtrMetadataResponse()
			resp.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "127.0.0.1", Port: portOf(addr)}}
			resp.ControllerID = 1
			return resp
		case *kmsg.FindCoordinatorRequest:
			resp := kmsg.NewPtrFindCoordinatorResponse()
			for _, id := range req.CoordinatorKeys {
				resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{
					Key: id, NodeID: 1, Host: "127.0.0.1", Port: portOf(addr),
				})
			}
			return resp
		case *kmsg.ListTransactionsRequest:
			resp := kmsg.NewPtrListTransactionsResponse()
			resp.TransactionStates = []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: "pay"}}
			return resp
		case *kmsg.DescribeTransactionsRequest:
			resp := kmsg.NewPtrDescribeTransactionsResponse()
			resp.TransactionStates = []kmsg.DescribeTransactionsResponseTransactionState{describe()}
			return resp
		case *kmsg.InitProducerIDRequest:
			return abort()
		case *kmsg.DescribeClusterRequest: // a command that has lost a connection checks the advertised addresses
		default:
			t.Errorf("an unexpected request: %T", req)
		}
		return nil
	})
	return addr
}

func payIs(state string, epoch int16) kmsg.DescribeTransactionsResponseTransactionState {
	return kmsg.DescribeTransactionsResponseTransactionState{
		TransactionalID: "pay", State: state, TimeoutMillis: 60000, ProducerEpoch: epoch,
	}
}

// TestAbortOnce: the command sends the request that aborts a transaction once, also if the connection ends before the
// answer. A second request could abort the next transaction of the same producer.
func TestAbortOnce(t *testing.T) {
	var aborts atomic.Int32
	addr := fakeCoordinator(t, func() kmsg.DescribeTransactionsResponseTransactionState { return payIs("Ongoing", 0) },
		func() kmsg.Response {
			aborts.Add(1)
			return nil
		})
	code, out, errs := chronik(t, "txn", "abort", "pay", "--bootstrap", addr)
	if n := aborts.Load(); n != 1 {
		t.Errorf("the broker got the request %d times", n)
	}
	if code != 1 || out != "" || !strings.Contains(errs, "chronik txn describe pay") {
		t.Errorf("exit code %d, stdout %q, stderr %q", code, out, errs)
	}
	testkit.Golden(t, "error", errs, testkit.MaskPorts)
}

// TestAbortReportsTheOutcome: the client may end its transaction between the description and the request.
func TestAbortReportsTheOutcome(t *testing.T) {
	for _, c := range []struct {
		state string
		epoch int16
		code  int
	}{
		{"CompleteAbort", 7, 0},
		{"CompleteCommit", 7, 1},
		{"CompleteAbort", 8, 1}, // the request has aborted the next one
	} {
		var asked atomic.Bool
		addr := fakeCoordinator(t, func() kmsg.DescribeTransactionsResponseTransactionState {
			if asked.Load() {
				return payIs(c.state, c.epoch)
			}
			return payIs("Ongoing", 5)
		}, func() kmsg.Response {
			asked.Store(true)
			return kmsg.NewPtrInitProducerIDResponse()
		})
		golden(t, fmt.Sprintf("%s in epoch %d", c.state, c.epoch), c.code, "txn", "abort", "pay", "--bootstrap", addr)
	}
}
