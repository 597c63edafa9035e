package wire

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/fairshare/fairsharetest"
	"chronik/internal/base/testkit"
)

func produceTo(topic string, bytes int) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 7, Acks: 1, Topics: []kmsg.ProduceRequestTopic{{
		Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, bytes)}},
	}}}
}

// sendAs sends a request with a client id.
func sendAs(c net.Conn, clientID string, req kmsg.Request) error {
	_, err := c.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, req, 1))
	return err
}

// exchangeAs is sendAs, and reads the response.
func exchangeAs(c net.Conn, clientID string, req kmsg.Request) error {
	if err := sendAs(c, clientID, req); err != nil {
		return err
	}
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(size[:])))
	return err
}

// TestLightProducerPassesTheQueues: heavy producers fill the window and the memory for requests. When their connections
// end in these queues, they leave nothing behind.
func TestLightProducerPassesTheQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const heavy, large = 6, 9 << 20
		conns, answers := make(chan *Conn, heavy), make(chan func(), heavy)
		serve := func(_ context.Context, req *Request, reply func(kmsg.Response)) {
			resp := req.Body.ResponseKind()
			if req.Size > large {
				answers <- func() { reply(resp) }
				return
			}
			if req.Key != keyProduce {
				conns <- req.Conn
			}
			reply(resp)
		}
		memory, scheduler := NewBudget(40<<20), fairshare.New(fairshare.Options{})
		dial, _, done := piped(t, Options{Memory: memory, Scheduler: scheduler, Handler: &testHandler{serve}})
		defer done()

		shop := dial()
		testkit.NoErr(t, exchangeAs(shop, "shop", produceTo("orders", 100)))
		for range heavy {
			c := dial()
			testkit.NoErr(t, exchangeAs(c, "backfill", kmsg.NewPtrMetadataRequest()))
			go func() { _ = exchangeAs(c, "backfill", produceTo("t", large)) }() // the server closes the connection
			synctest.Wait()
		}
		if waiting := scheduler.Report().Writes.Waiting; len(answers) != 1 || waiting != 3 {
			t.Errorf("%d heavy requests are served, and %d wait for the window", len(answers), waiting)
		}

		passed := make(chan error, 1)
		go func() { passed <- exchangeAs(shop, "shop", produceTo("orders", 100)) }()
		synctest.Wait()
		if len(passed) == 0 || <-passed != nil {
			t.Error("the light producer has no answer")
		}

		for range heavy {
			(<-conns).Close()
		}
		synctest.Wait()
		(<-answers)()
		synctest.Wait()
		if waiting := scheduler.Report().Writes.Waiting; waiting != 0 || memory.Used() != 0 || len(answers) > 0 {
			t.Errorf("%d requests wait, %d are served, %d bytes are held", waiting, len(answers), memory.Used())
		}

		// The window is empty, too.
		go func() { _ = exchangeAs(shop, "backfill", produceTo("t", large)) }()
		synctest.Wait()
		if len(answers) != 1 {
			t.Error("the next heavy request waits")
		}
		(<-answers)()
	})
}

func TestFlowOfARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		flows := make(chan fairshare.Flow, 1)
		serve := func(_ context.Context, req *Request, reply func(kmsg.Response)) {
			if req.Light() != (req.Key == keyProduce) || req.Flow().User != req.client.User {
				t.Errorf("request %d is light: %v, and has the flow %+v", req.Key, req.Light(), req.Flow())
			}
			flows <- *req.Flow()
			reply(req.Body.ResponseKind())
		}
		dial, _, done := piped(t, Options{Scheduler: fairshare.New(fairshare.Options{}), Handler: &testHandler{serve}})
		defer done()
		flowOf := func(c net.Conn, clientID string, req kmsg.Request) fairshare.Flow {
			testkit.NoErr(t, exchangeAs(c, clientID, req))
			return <-flows
		}

		a, b := dial(), dial()
		first, second := flowOf(a, "shop-1", produceTo("t", 1)), flowOf(b, "shop-2", produceTo("t", 1))
		if first.ClientID != "shop-*" || second.ClientID != "shop-*" || first.Topic != second.Topic ||
			first.Connection == second.Connection {
			t.Errorf("two instances of an application have the flows %+v and %+v", first, second)
		}
		if f := flowOf(a, "audit", produceTo("u", 1)); f.ClientID != "audit" || f.Topic == first.Topic ||
			f.Connection != first.Connection {
			t.Errorf("another client id and topic on the connection of %+v have the flow %+v", first, f)
		}
		if f := flowOf(a, "audit", kmsg.NewPtrMetadataRequest()); f.Topic != 0 {
			t.Errorf("a request that writes nothing has the flow %+v", f)
		}
	})
}

// TestRefusedWritesGiveWay: while producers are late, a heavy sender of writes that come to nothing is slowed down.
// A write that waits for a mirror is none of these.
func TestRefusedWritesGiveWay(t *testing.T) {
	for name, c := range map[string]struct {
		failed              int // of three batches
		parks, unsent, slow bool
	}{
		"stored": {}, "one fails": {failed: 1},
		"most fail": {failed: 2, slow: true}, "parked": {parks: true},
		"parked, and then most fail": {parks: true, failed: 2, slow: true},
		"stored with acks=0":         {unsent: true}, "most fail with acks=0": {unsent: true, failed: 2, slow: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			serve := func(_ context.Context, req *Request, reply func(kmsg.Response)) {
				batches := make([]kmsg.ProduceResponseTopicPartition, 3)
				for i := range c.failed {
					batches[i].ErrorCode = kerr.TopicAuthorizationFailed.Code
				}
				if c.parks {
					req.Park()
				}
				resp := &kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{{Partitions: batches}}}
				if c.unsent {
					req.Unsent = resp
					reply(nil)
					return
				}
				reply(resp)
			}
			scheduler := fairshare.New(fairshare.Options{})
			fairsharetest.Congest(t.Context(), scheduler)
			dial, _, done := piped(t, Options{Scheduler: scheduler, Handler: &testHandler{serve}})
			defer done()

			conn, req, lastSecond := dial(), produceTo("t", 100_000), 0
			for began := time.Now(); time.Since(began) < 3*time.Second; time.Sleep(5 * time.Millisecond) {
				if c.unsent {
					testkit.NoErr(t, sendAs(conn, "backfill", req))
				} else {
					testkit.NoErr(t, exchangeAs(conn, "backfill", req))
				}
				if time.Since(began) >= 2*time.Second {
					lastSecond++
				}
			}
			if (c.slow && (lastSecond < 20 || lastSecond > 50)) || (!c.slow && lastSecond < 190) {
				t.Errorf("%s: %d requests in the last second", name, lastSecond)
			}
		})
	}
}
