package source

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// scriptedSocket keeps the bytes that it gets, and has a prepared answer.
type scriptedSocket struct {
	net.Conn
	sent, answer bytes.Buffer
}

func (s *scriptedSocket) Read(b []byte) (int, error)     { return s.answer.Read(b) }
func (s *scriptedSocket) Write(b []byte) (int, error)    { return s.sent.Write(b) }
func (*scriptedSocket) Close() error                     { return nil }
func (*scriptedSocket) SetReadDeadline(time.Time) error  { return nil }
func (*scriptedSocket) SetWriteDeadline(time.Time) error { return nil }

// fetchWith lets a session fetch from a broker that responds with resp. It also returns the request.
func fetchWith(t *testing.T, s *Session, resp kmsg.FetchResponse, asks ...Ask) (Fetched, *kmsg.FetchRequest) {
	t.Helper()
	const version = 11 // its headers have no tags
	socket, conn := &scriptedSocket{}, serving(map[kmsg.Key]int16{kmsg.Fetch: version})
	conn.Conn, resp.Version = socket, version
	frame := resp.AppendTo([]byte{0, 0, 0, 1}) // the first correlation id
	socket.answer.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))

	got, err := s.Fetch(t.Context(), conn, asks, Limits{})
	testkit.NoErr(t, err)

	const header = 14 // size, key, version, correlation id, and a null client id
	req := &kmsg.FetchRequest{Version: version}
	testkit.NoErr(t, req.ReadFrom(socket.sent.Bytes()[header:]))
	return got, req
}

func askedPartitions(req *kmsg.FetchRequest) (all []int32) {
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			all = append(all, p.Partition)
		}
	}
	slices.Sort(all)
	return all
}

// openSession returns a session with two partitions. The first has got records, and ends at 10.
func openSession(t *testing.T) (*Session, []Ask) {
	t.Helper()
	s, asks := &Session{}, []Ask{{Key: Key{"orders", 0}}, {Key: Key{"orders", 1}}}
	fetchWith(t, s, kmsg.FetchResponse{SessionID: 77, Topics: []kmsg.FetchResponseTopic{{
		Topic: "orders", Partitions: []kmsg.FetchResponseTopicPartition{
			{Partition: 0, HighWatermark: 10, RecordBatches: []byte("records")}, {Partition: 1},
		},
	}}}, asks...)
	return s, asks
}

func TestSessionExchangesOnlyChanges(t *testing.T) {
	s, asks := openSession(t)
	noNews := kmsg.FetchResponse{SessionID: 77}

	asks[0].Offset = 10
	got, req := fetchWith(t, s, noNews, asks...)
	if req.SessionID != 77 || req.SessionEpoch != 1 || !slices.Equal(askedPartitions(req), []int32{0}) {
		t.Errorf("after one offset has changed, the request is %+v", req)
	}
	if a := got.Answers[0]; !a.Known || a.High != 10 || len(a.Batches) > 0 {
		t.Errorf("a partition without news has %+v, want its last end and no records", a)
	}

	_, req = fetchWith(t, s, noNews, asks[0])
	if len(req.Topics) > 0 || len(req.ForgottenTopics) != 1 || req.ForgottenTopics[0].Partitions[0] != 1 {
		t.Errorf("after partition 1 has left, the request is %+v", req)
	}
}

// A throttled broker leaves out all partitions. Their old ends would make the copy seem caught up (rule M7).
func TestThrottledFetchKnowsNothing(t *testing.T) {
	s, asks := openSession(t)

	got, _ := fetchWith(t, s, kmsg.FetchResponse{SessionID: 77, ThrottleMillis: 1500}, asks...)
	if got.Answers[0].Known || got.Answers[1].Known || got.Throttle != 1500*time.Millisecond {
		t.Errorf("got %+v", got)
	}
}

func TestEvictedSessionBeginsAgain(t *testing.T) {
	s, asks := openSession(t)

	got, _ := fetchWith(t, s, kmsg.FetchResponse{ErrorCode: kerr.FetchSessionIDNotFound.Code}, asks...)
	if got.Answers[0].Known {
		t.Errorf("the refusal has an answer: %+v", got)
	}

	_, req := fetchWith(t, s, kmsg.FetchResponse{SessionID: 78}, asks...)
	if req.SessionID != 0 || req.SessionEpoch != 0 || len(askedPartitions(req)) != 2 {
		t.Errorf("the next request is no full fetch: %+v", req)
	}
}
