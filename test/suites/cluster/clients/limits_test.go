//go:build long

package clients

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
)

const topic = "load"

// whole reports whether the tests run at full length: 'make stress WHAT=limits'.
func whole() bool { return os.Getenv("CHRONIK_FULL") != "" }

// status reads a field of /proc/PID/status, in bytes.
func status(tb testing.TB, pid int, field string) int64 {
	tb.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		tb.Fatal(err)
	}
	for line := range strings.SplitSeq(string(b), "\n") {
		if rest, ok := strings.CutPrefix(line, field+":"); ok {
			var kb int64
			if _, err := fmt.Sscan(rest, &kb); err != nil {
				tb.Fatal(err)
			}
			return kb << 10
		}
	}
	tb.Fatalf("process %d has no %s", pid, field)
	return 0
}

// peak returns the largest amount of memory that the process used.
func peak(tb testing.TB, n harness.Node) int64 { return status(tb, n.PID, "VmHWM") }

// files is the number of file descriptors a process has open.
func files(tb testing.TB, pid int) int {
	tb.Helper()
	fds, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		tb.Fatal(err)
	}
	return len(fds)
}

// needFiles ends the test if this machine allows too few open files for it.
func needFiles(tb testing.TB, n uint64) {
	tb.Helper()
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		tb.Fatal(err)
	}
	if l.Max < n {
		tb.Fatalf("a process may have %d files open here, this test needs %d: raise the hard limit (ulimit -Hn %d), "+
			"or run with CHRONIK_TEST_IDLE=%d", l.Max, n, n, l.Max/4)
	}
	l.Cur = l.Max
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		tb.Fatal(err)
	}
}

// terms returns the term of every group on every node.
func terms(c *harness.Cluster) map[string]uint64 {
	c.TB.Helper()
	all := map[string]uint64{}
	for _, n := range c.Nodes() {
		var rs api.Replicas
		if err := c.Get(n.ID, "/v1/replicas", &rs); err != nil {
			c.TB.Fatal(err)
		}
		for _, r := range rs.Replicas {
			all[fmt.Sprintf("node %d %s", n.ID, r.RaftGroup)] = r.Term
		}
	}
	return all
}

// elections returns the groups that had an election since before, and logs the nodes' messages about them.
func elections(c *harness.Cluster, before map[string]uint64) []string {
	c.TB.Helper()
	var where []string
	for who, term := range terms(c) {
		if was, ok := before[who]; ok && was != term {
			where = append(where, fmt.Sprintf("%s was in term %d and is in %d", who, was, term))
		}
	}
	if where == nil {
		return nil
	}
	slices.Sort(where)
	for _, n := range c.Nodes() {
		var said []string
		for line := range strings.Lines(c.NodeLog(n.ID)) {
			if electing.MatchString(line) && !strings.Contains(line, `msg="connection lost"`) { // a client's
				said = append(said, line)
			}
		}
		c.TB.Logf("node %d:\n%s", n.ID, strings.Join(said[max(0, len(said)-60):], ""))
	}
	return where
}

// sameTerms fails the test if there was an election.
func sameTerms(c *harness.Cluster, before map[string]uint64) {
	c.TB.Helper()
	for _, where := range elections(c, before) {
		c.TB.Errorf("an election: %s", where)
	}
}

// electing matches the nodes' log lines, at level debug, about elections and their causes.
var electing = regexp.MustCompile("became|election|elected|lost leader|stepped " +
	"down|quorum|contact|connection|handing over")

// sample is one operation and its duration.
type sample struct {
	began time.Time
	took  time.Duration
}

// samples are the operations of one kind.
type samples struct {
	mu  sync.Mutex
	all []sample
}

func (s *samples) add(began time.Time) {
	took := time.Since(began)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, sample{began, took})
}

// between returns the quantile of the operations that started in [from, to), and their number.
func (s *samples) between(from, to time.Time, q float64) (time.Duration, int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var took []time.Duration
	for _, x := range s.all {
		if !x.began.Before(from) && x.began.Before(to) {
			took = append(took, x.took)
		}
	}
	if len(took) == 0 {
		return 0, 0
	}
	slices.Sort(took)
	return took[min(len(took)-1, int(q*float64(len(took))))], len(took)
}

// rawConn is a connection without a client library, for requests that no library would send.
type rawConn struct {
	net.Conn
	br   *bufio.Reader
	next int32
}

// dial connects. window > 0 limits the bytes that the kernel receives ahead of the test.
func dial(addr string, window int) (*rawConn, error) {
	d := net.Dialer{Timeout: 10 * time.Second}
	if window > 0 {
		d.Control = func(_, _ string, c syscall.RawConn) (err error) {
			cerr := c.Control(func(fd uintptr) {
				err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, window)
			})
			if cerr != nil {
				return cerr
			}
			return err
		}
	}
	nc, err := d.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	// As the Java client does. The clients run on the nodes' machine here, and the kernel would hold megabytes for
	// each.
	if err := nc.(*net.TCPConn).SetWriteBuffer(128 << 10); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return &rawConn{Conn: nc, br: bufio.NewReaderSize(nc, 4<<10)}, nil
}

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("limits"))

// send writes a request.
func (c *rawConn) send(req kmsg.Request) error {
	c.next++
	_, err := c.Write(formatter.AppendRequest(nil, req, c.next))
	return err
}

// frame reads one response behind its correlation id.
func (c *rawConn) frame() ([]byte, error) {
	var head [8]byte
	if _, err := io.ReadFull(c.br, head[:]); err != nil {
		return nil, err
	}
	n := int32(binary.BigEndian.Uint32(head[:]))
	if n < 4 || n > 200<<20 {
		return nil, fmt.Errorf("response of %d bytes", n)
	}
	b := make([]byte, n-4)
	_, err := io.ReadFull(c.br, b)
	return b, err
}

// ask sends a request and reads its response.
func (c *rawConn) ask(req kmsg.Request, resp kmsg.Response) error {
	if err := c.send(req); err != nil {
		return err
	}
	b, err := c.frame()
	if err != nil {
		return err
	}
	resp.SetVersion(req.GetVersion())
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		b = b[1:] // no tags
	}
	return resp.ReadFrom(b)
}

// batch is a record batch of n records of size bytes each.
func batch(tb testing.TB, n, size int) []byte {
	tb.Helper()
	var b record.Builder
	value := make([]byte, size)
	for i := range n {
		for j := range value {
			value[j] = byte(i*31 + j*7)
		}
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: value})
	}
	out, err := b.Build()
	if err != nil {
		tb.Fatal(err)
	}
	return out
}

// produceRequest carries one batch with acks=all.
func produceRequest(topic string, partition int32, batch []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, -1, 30_000
	t := kmsg.NewProduceRequestTopic()
	t.Topic = topic
	p := kmsg.NewProduceRequestTopicPartition()
	p.Partition, p.Records = partition, batch
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// produceError returns a response's error.
func produceError(r *kmsg.ProduceResponse) int16 {
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return p.ErrorCode
			}
		}
	}
	return 0
}

// fetchRequest requests up to size bytes at once.
func fetchRequest(topic string, partition int32, offset int64, size int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version = 12
	req.ReplicaID = -1
	req.MaxBytes = size
	req.MinBytes = 1
	req.MaxWaitMillis = 100
	req.SessionEpoch = -1
	t := kmsg.NewFetchRequestTopic()
	t.Topic = topic
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = partition
	p.FetchOffset = offset
	p.PartitionMaxBytes = size
	p.CurrentLeaderEpoch = -1
	p.LastFetchedEpoch = -1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	return req
}

// first produces a record to the node at addr, which must lead the partition.
func first(addr, topic string, partition int32, b []byte) error {
	x, err := dial(addr, 0)
	if err != nil {
		return err
	}
	defer func() { _ = x.Close() }()
	resp := kmsg.NewPtrProduceResponse()
	if err := x.ask(produceRequest(topic, partition, b), resp); err != nil {
		return err
	}
	return kerr.ErrorForCode(produceError(resp))
}

// leaders returns the Kafka address of each partition's leader, which has taken a record.
func leaders(c *harness.Cluster, topic string) []string {
	c.TB.Helper()
	var addrs []string
	b := batch(c.TB, 1, 10)
	adm := kadm.NewClient(c.Client())
	c.Eventually(20*time.Second, "partitions have leaders", func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		m, err := adm.Metadata(ctx, topic)
		if err != nil {
			return err
		}
		addrs = nil
		for _, p := range m.Topics[topic].Partitions.Sorted() {
			for _, b := range m.Brokers {
				if b.NodeID == p.Leader {
					addrs = append(addrs, fmt.Sprintf("%s:%d", b.Host, b.Port))
				}
			}
		}
		if n := len(m.Topics[topic].Partitions); n == 0 || len(addrs) != n {
			return fmt.Errorf("%d of %d partitions have a leader", len(addrs), n)
		}
		for i, addr := range addrs {
			if err := first(addr, topic, int32(i), b); err != nil {
				return fmt.Errorf("partition %d at %s: %w", i, addr, err)
			}
		}
		return nil
	})
	return addrs
}
