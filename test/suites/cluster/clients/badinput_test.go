//go:build long

package clients

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
)

// rss returns a process' resident bytes.
func rss(t *testing.T, pid int) int64 {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		t.Fatal(err)
	}
	pages, err := strconv.ParseInt(strings.Fields(string(b))[1], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return pages * int64(os.Getpagesize())
}

// throw sends b on a fresh connection and waits until the node closes it or answers.
func throw(t *testing.T, addr string, b []byte) {
	t.Helper()
	c, err := net.DialTimeout("tcp", addr, 2*time.Second)
	if err != nil {
		t.Fatalf("%s does not accept: %v", addr, err)
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(300 * time.Millisecond))
	_, _ = c.Write(b) // the node may close at any byte
	_, _ = io.Copy(io.Discard, c)
}

// request frames a Kafka request by hand.
func request(key, version int16, body ...byte) []byte {
	b := binary.BigEndian.AppendUint16(nil, uint16(key))
	b = binary.BigEndian.AppendUint16(b, uint16(version))
	b = binary.BigEndian.AppendUint32(b, 7)
	b = append(b, 0xff, 0xff) // no client id
	b = append(b, body...)
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
}

func hostile(rng *rand.Rand) map[string][]byte {
	noise := make([]byte, 64<<10)
	for i := range noise {
		noise[i] = byte(rng.Uint32())
	}
	return map[string][]byte{
		"random bytes":         noise,
		"a 2 GiB length":       {0x7f, 0xff, 0xff, 0xff, 0, 3, 0, 1},
		"a negative length":    {0xff, 0xff, 0xff, 0xff},
		"a length and no more": {0x05, 0xf5, 0xe1, 0x00},
		"HTTP":                 []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"),
		"a TLS hello":          {0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3},
		"an unknown key":       request(9999, 0),
		"an unknown version":   request(3, 99),
		"a negative version":   request(3, -1),
		"a truncated body":     request(0, 9, 0, 1),
		"a huge array":         request(3, 1, 0x7f, 0xff, 0xff, 0xff),
		"a huge compact array": request(3, 9, 0, 0xff, 0xff, 0xff, 0xff, 0x0f),
		"produce with junk": request(0, 3,
			append([]byte{0xff, 0xff, 0xff, 0xff, 0, 0, 0x10, 0, 0, 0, 0, 1}, noise[:200]...)...),
		"an endless tag section": request(18, 3, 0, 1, 'x', 1, 'y', 0xff, 0xff, 0xff, 0xff, 0x0f),
	}
}

func TestHostileBytes(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("t", 1)
	c.Eventually(time.Minute, "node 1 has its replica", func() error {
		if r, err := c.Replica(1, "t-0"); err != nil || r.LeaderNode == 0 {
			return errors.Join(err, errors.New("it knows no leader"))
		}
		return c.Ready(1)
	})
	n := c.Node(1)
	before := rss(t, n.PID)
	for name, b := range hostile(rng) {
		for _, addr := range []string{n.Kafka, n.Raft, n.Admin} {
			throw(t, addr, b)
		}
		if err := c.Ready(1); err != nil {
			t.Fatalf("after %s: %v", name, err)
		}
	}
	// Many connections that announce a large request and send nothing.
	var held []net.Conn
	for range 200 {
		conn, err := net.Dial("tcp", n.Kafka)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = conn.Write([]byte{0x05, 0xf5, 0xe1, 0x00, 0, 0, 0, 9})
		held = append(held, conn)
	}
	if after := rss(t, n.PID); after > before+128<<20 {
		t.Errorf("memory grew from %d to %d MiB", before>>20, after>>20)
	}
	for _, conn := range held {
		_ = conn.Close()
	}
	cl := c.Client(kgo.DefaultProduceTopic("t"))
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("still here")).FirstErr(); err != nil {
		t.Errorf("the cluster does not serve any more: %v", err)
	}
}

// produceRaw sends one partition's records as they are and returns the partition's error.
func produceRaw(t *testing.T, cl *kgo.Client, topic string, partition int32, records []byte) error {
	t.Helper()
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 5000
	rt := kmsg.NewProduceRequestTopic()
	rt.Topic = topic
	rp := kmsg.NewProduceRequestTopicPartition()
	rp.Partition, rp.Records = partition, records
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	req.Version = 9
	resp, err := cl.Broker(1).Request(t.Context(), req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

func TestBadBatches(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.CreateTopic("t", 1)
	cl := c.Client(kgo.MaxVersions(versionsOf2021()))
	good := func() []byte {
		var b record.Builder
		for i := range 5 {
			b.Append(record.Record{Timestamp: time.Now().UnixMilli(), OffsetDelta: int32(i), Value: []byte("v")})
		}
		out, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	if err := produceRaw(t, cl, "t", 0, good()); err != nil {
		t.Fatalf("a good batch: %v", err)
	}
	for _, bad := range []struct {
		name      string
		topic     string
		partition int32
		records   []byte
		want      error
	}{
		{"a corrupt CRC", "t", 0, flip(good(), 30), kerr.CorruptMessage},
		{"a truncated batch", "t", 0, good()[:40], kerr.CorruptMessage},
		{"wrong offset deltas", "t", 0, recrc(set32(good(), 23, 99)), kerr.InvalidRecord},
		{"a negative partition", "t", -1, good(), kerr.UnknownTopicOrPartition},
		{"a partition beyond the last", "t", 7, good(), kerr.UnknownTopicOrPartition},
		{"an unknown topic", "nope", 0, good(), kerr.UnknownTopicOrPartition},
		{"an oversized batch", "t", 0, oversized(t), kerr.MessageTooLarge},
		{"random bytes", "t", 0, []byte(strings.Repeat("\x8f\x01\xaa", 200)), nil},
	} {
		err := produceRaw(t, cl, bad.topic, bad.partition, bad.records)
		if (bad.want == nil && err == nil) || (bad.want != nil && !errors.Is(err, bad.want)) {
			t.Errorf("%s: got %v, want %v", bad.name, err, bad.want)
		}
	}
	if err := produceRaw(t, cl, "t", 0, good()); err != nil {
		t.Errorf("a good batch after the bad ones: %v", err)
	}
}

func TestDeletedTopic(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("gone", 3)
	cl := c.Client(kgo.DefaultProduceTopic("gone"), kgo.UnknownTopicRetries(1), kgo.RecordRetries(3))
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.CLI("topic", "delete", "gone"); err != nil {
		t.Fatal(err)
	}
	// Each node learns of the topic on its own.
	c.Eventually(10*time.Second, "no records are taken for a deleted topic", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := cl.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err == nil {
			return errors.New("produced to a deleted topic")
		}
		return nil
	})
	c.Eventually(10*time.Second, "the replicas' data is gone", func() error {
		for _, n := range c.Nodes() {
			dirs, err := filepath.Glob(filepath.Join(n.Dir, "replicas", "*-*")) // not the metadata's
			if err != nil {
				return err
			}
			if len(dirs) > 0 {
				return fmt.Errorf("node %d has %v", n.ID, dirs)
			}
		}
		return nil
	})
}

// TestWrongStarts checks the output of the command line: an error, a hint, exit code 1 or 2.
func TestWrongStarts(t *testing.T) {
	t.Parallel()
	exe := harness.Binary(t)
	other := harness.Start(t, harness.Options{Nodes: 1})
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	bad := filepath.Join(dir, "bad.toml")
	if err := os.WriteFile(bad, []byte("[kafka]\nlisten = \"127.0.0.1:9092\"\nadvertized = \"x:1\"\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	free := []string{
		"--kafka-addr", testkit.Addr(t), "--raft-addr", testkit.Addr(t), "--admin-addr", testkit.Addr(t),
	}
	for _, c := range []struct {
		name string
		args []string
		code int
	}{
		{"a port in use", append(free[2:], "--data-dir", dir+"/a", "--kafka-addr", other.Node(1).Kafka), 1},
		{"a directory in use", append(free, "--data-dir", other.Node(1).Dir), 1},
		{"a file as directory", append(free, "--data-dir", file), 1},
		{"an unwritable disk", append(free, "--data-dir", "/proc/nothing"), 1},
		{"an unknown setting", []string{"--config", bad}, 1},
		{"a wrong flag", []string{"--nonsense"}, 2},
		{"advertising every address", append(free[2:], "--data-dir", dir+"/b", "--kafka-addr", "0.0.0.0:39092"), 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			out, err := exec.CommandContext(ctx, exe, append([]string{"start"}, c.args...)...).CombinedOutput()
			var exit *exec.ExitError
			if !errors.As(err, &exit) || exit.ExitCode() != c.code {
				t.Fatalf("ended with %v, want exit code %d: %s", err, c.code, out)
			}
			ofSystem := testkit.MaskPattern(`: (listen tcp|open|mkdir) .*`, ": <error of the system>")
			testkit.Golden(t, "", harness.ErrorLines(string(out)), testkit.MaskPorts, ofSystem)
			if strings.Contains(string(out), "goroutine ") {
				t.Errorf("a stack: %s", out)
			}
		})
	}
}

// TestDirectoryOfAnotherCluster starts node 3 of a cluster on node 3's directory of another one.
func TestDirectoryOfAnotherCluster(t *testing.T) {
	t.Parallel()
	a, b := harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{})
	a.Kill(3)
	b.Kill(3)
	n := a.Node(3)
	harness.CopyDir(t, b.Node(3).Dir, n.Dir)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, n.Argv[0], n.Argv[1:]...).CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != 1 {
		t.Fatalf("ended with %v: %s", err, out)
	}
	testkit.Golden(t, "error", harness.ErrorLines(string(out)), testkit.MaskValue(n.Dir, "<data>"), testkit.MaskIDs)
	if err := a.Ready(1); err != nil {
		t.Errorf("the stranger harmed the cluster: %v", err)
	}
}

// versionsOf2021 keeps the client at Produce 9, whose topics have names.
func versionsOf2021() *kversion.Versions { return kversion.V2_8_0() }

// flip turns a bit of byte i.
func flip(b []byte, i int) []byte {
	b[i] ^= 1
	return b
}

func set32(b []byte, at int, v uint32) []byte {
	binary.BigEndian.PutUint32(b[at:], v)
	return b
}

// recrc corrects a batch's checksum.
func recrc(b []byte) []byte {
	return set32(b, 17, crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
}

// oversized returns a valid batch above max.message.bytes.
func oversized(t *testing.T) []byte {
	t.Helper()
	var b record.Builder
	b.Append(record.Record{Value: make([]byte, 2<<20)})
	out, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return out
}
