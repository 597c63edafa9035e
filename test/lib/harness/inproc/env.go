// Package inproc runs Chronik clusters in the process of a test. All tests use it for that, except the simulation.
//
//	       time      network                      disks
//	Run    virtual   in memory, with faults       in memory, or Node.FS
//	Real   real      TCP on this machine          in memory, or Node.FS
//
// Prefer Run. It is quicker, and a busy machine does not change its result.
//
//	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
//		source := r.Kafka("old", kafkamodel.Options{Brokers: 3})
//		source.CreateTopic("orders", 1).Partition(0).Append("a=1", "b=2")
//		site := r.Cluster("site", 3, nil)
//		...
//		r.Eventually(time.Minute, "the mirror", func() error { return site.Compare(source, "orders", 0) })
//	})
//
// Virtual time passes only while all goroutines wait, so time.Sleep(time.Hour) is the way to let an hour pass. The
// order of goroutines is not repeatable: test/tools/sim has that.
package inproc

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/kafkamodel"
)

// Tester is the name of the host from which the clients and requests of a test come.
const Tester = "tester"

// waitTimeout limits single requests and the start of nodes.
const waitTimeout = 5 * time.Minute

// Disks in memory soon become garbage. With fewer collections, the tests of clusters need a fifth less processor time.
func init() { debug.SetGCPercent(400) }

// Env is a clock and a network with everything on it.
type Env struct {
	T   *testing.T // in virtual time, the T of the bubble
	Net *Network   // nil in real time

	start StartFunc
	dial  func(ctx context.Context, network, addr string) (net.Conn, error)
	http  *http.Client
	log   logBuffer
}

func (r *Env) virtual() bool { return r.Net != nil }

// bubble lets parallel tests take turns, because they share the pools of package record.
var bubble sync.Mutex

// Run runs a test in virtual time. Afterwards it stops everything, and prints the nodes' logs if the test failed.
// If virtual time freezes, Run prints the stacks and ends the process, because nothing can end the bubble.
func Run(t *testing.T, start StartFunc, test func(r *Env)) {
	t.Helper()
	bubble.Lock()
	defer bubble.Unlock()
	defer watchClock(watchInterval, func(diagnosis string) { panic(t.Name() + ": " + diagnosis) })()
	if testkit.Racing {
		// Go 1.26 runs the expired timers of a bubble in one context of the race detector, from any thread. Two at the
		// same time crash the detector. It also finds races between goroutines that take turns on one thread.
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}

	// The coders of zstd have channels, which must not pass from one bubble to the next. So the shared encoder is made
	// outside, and two collections at the end empty the pools of decoders.
	_, _ = record.Compress(nil, []byte{0}, record.Zstd)
	defer runtime.GC()
	defer runtime.GC()
	synctest.Test(t, func(t *testing.T) {
		r := &Env{T: t, Net: NewNetwork(), start: start}
		tester := r.Net.Host(Tester)
		r.dial = tester.DialContext
		r.http = &http.Client{
			Transport: &http.Transport{DialContext: r.dial, DisableKeepAlives: true}, Timeout: 3 * waitTimeout,
		}
		t.Cleanup(func() {
			tester.Kill()
			time.Sleep(time.Hour) // goroutines that only wait for a timer end
			r.CheckLogs()
		})
		test(r)
	})
}

// Real returns an Env with the real clock and real sockets. It ends with the test, in the same way as that of Run.
func Real(t *testing.T, start StartFunc) *Env {
	r := &Env{T: t, start: start, dial: new(net.Dialer).DialContext}
	r.http = &http.Client{Transport: &http.Transport{}, Timeout: time.Minute}
	t.Cleanup(func() {
		r.http.CloseIdleConnections()
		r.CheckLogs()
	})
	return r
}

// newAddr returns an address on which a node can listen.
func (r *Env) newAddr(host string, port int) string {
	if r.virtual() {
		return fmt.Sprintf("%s:%d", host, port)
	}
	return testkit.Addr(r.T)
}

// CheckLogs fails the test after a contained panic, and prints the end of the logs if the test has failed.
// CHRONIK_TEST_KEEP names a directory for the whole logs.
func (r *Env) CheckLogs() {
	if strings.Contains(r.Logs(), `msg="handler panic`) {
		r.T.Error("a node has contained the panic of a handler")
	}
	if !r.T.Failed() {
		return
	}
	logs := r.Logs()
	if dir := os.Getenv("CHRONIK_TEST_KEEP"); dir != "" {
		name := filepath.Join(dir, strings.ReplaceAll(r.T.Name(), "/", "_")+".log")
		_ = os.WriteFile(name, []byte(logs), 0o644) // the test has failed already
	}
	if logs != "" {
		r.T.Logf("the nodes' logs end with:\n%s", logs[max(0, len(logs)-30_000):])
	}
}

type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// Logs returns the lines that all nodes have logged so far.
func (r *Env) Logs() string {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	return r.log.text.String()
}

// Eventually repeats check until it returns nil. It fails the test if that takes longer than limit.
func (r *Env) Eventually(limit time.Duration, goal string, check func() error) {
	r.T.Helper()
	end, longest := time.Now().Add(limit), 10*time.Millisecond
	if r.virtual() {
		longest = time.Second // only the checks cost time
	}
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, longest) {
		err := check()
		if err == nil {
			return
		}
		if !time.Now().Before(end) {
			r.T.Fatalf("%s: not within %v: %v", goal, limit, err)
		}
		time.Sleep(min(pause, time.Until(end)))
	}
}

// Kafka starts a model whose brokers listen on NAME-1:9092, NAME-2:9092 and so on. It needs virtual time.
func (r *Env) Kafka(name string, opt kafkamodel.Options) *kafkamodel.Cluster {
	k := kafkamodel.Start(r.T, name, r.Net.Host(name).Listen, opt)
	r.T.Cleanup(k.Close)
	return k
}

// Conn is a connection for raw requests. It has no login and repeats nothing.
type Conn struct{ net.Conn }

// Connect opens a connection to a Kafka address.
func (r *Env) Connect(addr string) (*Conn, error) {
	c, err := r.dial(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	return &Conn{c}, nil
}

// Request sends one request on a connection of its own, in the version that the request has.
func (r *Env) Request(addr string, req kmsg.Request) (kmsg.Response, error) {
	c, err := r.Connect(addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	return c.Request(req)
}

// Request sends a request in the version that it has, and waits for the answer.
func (c *Conn) Request(req kmsg.Request) (kmsg.Response, error) {
	_ = c.SetDeadline(time.Now().Add(waitTimeout))
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(Tester))
	if _, err := c.Write(formatter.AppendRequest(nil, req, 1)); err != nil {
		return nil, err
	}
	frame, err := kafkamodel.ReadFrame(c)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", kmsg.NameForKey(req.Key()), err)
	}
	resp, header := req.ResponseKind(), 4 // the correlation id
	if resp.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		header++ // the empty list of tags
	}
	return resp, resp.ReadFrom(frame[min(header, len(frame)):])
}
