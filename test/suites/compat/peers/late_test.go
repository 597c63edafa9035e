//go:build long

package peers

import (
	"errors"
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// hold is a proxy for one connection. It holds back the client's first request until release, even if the client has
// closed the connection, as a network does that delivers late. The proxy is connected with the server when hold
// returns, so all connections that follow are newer.
func hold(t *testing.T, server string) (addr string, release func()) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.NoErr(t, err)
	far, err := net.Dial("tcp", server)
	testkit.NoErr(t, err)
	late := make(chan struct{})
	var wg sync.WaitGroup
	failed := errors.New("the client did not connect")
	wg.Go(func() {
		defer func() { _ = far.Close() }()
		near, err := l.Accept()
		if err != nil {
			return
		}
		defer func() { _ = near.Close() }()
		var request []byte
		if request, failed = readFrame(near); failed != nil {
			return
		}
		<-late
		if _, failed = far.Write(request); failed == nil {
			_, _ = readFrame(far) // until the server has answered, or closed the connection
		}
	})
	open := sync.OnceFunc(func() { close(late) })
	t.Cleanup(func() { _ = l.Close(); open(); wg.Wait() })
	return l.Addr().String(), func() {
		t.Helper()
		open()
		wg.Wait()
		testkit.NoErr(t, failed)
	}
}

// delayedCommit lets a producer before KIP-890 part 2 repeat a commit over a new connection. The first commit reaches
// the server during the producer's next transaction, which the producer then aborts. It returns how
// many records a reader sees, one of which was committed, and the answer to the abort.
func delayedCommit(t *testing.T, server string) (records int, aborted error) {
	t.Helper()
	findCoordinators(t, server)
	p := &producer{conn: dial(t, server), versions: older, name: "late", timeout: patient}
	p.start()
	testkit.NoErr(t, p.write())
	addr, release := hold(t, server)
	first := dial(t, addr)
	first.send(p.endRequest(p.id, p.epoch, true))
	testkit.NoErr(t, first.Close())
	p.conn = dial(t, server)
	p.end(true)
	testkit.NoErr(t, p.write())
	release()
	_, _, aborted = p.do(p.endRequest(p.id, p.epoch, false))
	p.settle()

	// The end of the partition is marked by a transaction of another producer.
	last := &producer{conn: dial(t, server), versions: older, name: "last", timeout: patient}
	last.start()
	testkit.NoErr(t, last.write())
	last.end(true)
	cl, err := kgo.NewClient(kgo.SeedBrokers(server), kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	testkit.NoErr(t, err)
	defer cl.Close()
	for {
		fetches := cl.PollFetches(t.Context())
		testkit.NoErr(t, fetches.Err())
		for _, r := range fetches.Records() {
			if string(r.Value) == last.name {
				return records, aborted
			}
			records++
		}
	}
}

// TestDelayedCommit: a commit that was delayed on a dead connection does not end the client's next transaction.
func TestDelayedCommit(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.CreateTopic(topic, 2)
	if records, err := delayedCommit(t, c.Bootstrap()[0]); err != nil || records != 1 {
		t.Errorf("the abort of the next transaction: %v; a reader sees %d records, want 1", err, records)
	}
}

// TestKafkaDelayedCommit shows that Apache Kafka commits the next transaction, which the client wants to abort.
func TestKafkaDelayedCommit(t *testing.T) {
	if records, err := delayedCommit(t, startKafka(t)); !errors.Is(err, kerr.InvalidTxnState) || records != 2 {
		t.Errorf("the abort of the next transaction: %v; a reader sees %d records, want 2", err, records)
	}
}
