//go:build long

package clients

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/hosts"
)

// TestHostLimits takes from a single node what its host may lack. The node names the cause, keeps running, and
// recovers by itself (rule 31).
func TestHostLimits(t *testing.T) {
	for name, test := range map[string]func(*testing.T){
		"ext4": func(t *testing.T) {
			n := startOnFileSystem(t, "ext4", "-m", "0", "-N", "1000")
			n.surviveFullDisk()
			n.surviveWithoutInodes()
		},
		"xfs": func(t *testing.T) {
			n := startOnFileSystem(t, "xfs")
			n.surviveFullDisk()
			n.useAllRoom()
		},
		"btrfs":      func(t *testing.T) { startOnFileSystem(t, "btrfs").surviveFullDisk() },
		"open files": surviveWithFewFiles,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}

// limitedNode is a single node with the topic "a".
type limitedNode struct {
	*harness.Process
	t          *testing.T
	exe        string
	client     *kgo.Client
	partitions int32
	acked      int
}

// startOnFileSystem starts a node on a small file system of its own.
func startOnFileSystem(t *testing.T, kind string, options ...string) *limitedNode {
	dir := filepath.Join(t.TempDir(), "disk")
	disk, err := hosts.MountFileSystem(dir, 320<<20, kind, options...)
	if errors.Is(err, hosts.ErrMissing) {
		t.Skip(err)
	}
	testkit.NoErr(t, err)
	t.Cleanup(func() { testkit.NoErr(t, disk.Close()) })
	return startLimited(t, dir, 12)
}

// startLimited starts a node below dir. wrapper is a command that runs it.
func startLimited(t *testing.T, dir string, partitions int32, wrapper ...string) *limitedNode {
	n := &limitedNode{t: t, exe: harness.Binary(t), partitions: partitions}
	node := harness.NewNode(t, n.exe, filepath.Join(dir, "data"),
		"--set", "raftlog.file_bytes=2MiB", "--set", "raftlog.max_bytes=16MiB")
	node.Argv = append(wrapper, node.Argv...)
	n.Process = harness.Run(t, node)

	n.client = testkit.Must(kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.DefaultProduceTopic("a"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0),
		kgo.ProducerBatchMaxBytes(16<<10), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(100*time.Millisecond)))
	t.Cleanup(n.client.Close)

	testkit.Must(kadm.NewClient(n.client).CreateTopic(t.Context(), partitions, 1, nil, "a"))
	n.recovers()
	return n
}

// await fails unless try succeeds soon, while the node runs.
func (n *limitedNode) await(what string, try func() error) {
	n.t.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		err := try()
		if n.Ended() || (err != nil && time.Since(began) > 40*time.Second) {
			n.t.Fatalf("%s: %v; the node has ended: %v\n%s", what, err, n.Ended(), n.Log())
		}
		if err == nil {
			return
		}
	}
}

// healthSays waits until 'chronik health' prints a text.
func (n *limitedNode) healthSays(text string) {
	n.t.Helper()
	n.await("health says "+text, func() error {
		cmd := exec.Command(n.exe, "health")
		cmd.Env = append(os.Environ(), "CHRONIK_BOOTSTRAP="+n.Kafka)
		if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), text) {
			return errors.Join(errors.New(string(out)), err)
		}
		return nil
	})
}

// produce sends so many records of 4 KB to each partition.
func (n *limitedNode) produce(each int32) error {
	var records []*kgo.Record
	value := testkit.Noise(1, 4000)
	for i := range each * n.partitions {
		records = append(records, &kgo.Record{Partition: i % n.partitions, Value: value})
	}

	results := n.client.ProduceSync(n.t.Context(), records...)
	for _, r := range results {
		if r.Err == nil {
			n.acked++
		}
	}
	return results.FirstErr()
}

// recovers checks that the node takes records, and that a consumer gets as many as were acknowledged.
func (n *limitedNode) recovers() {
	n.t.Helper()
	n.await("records are accepted", func() error { return n.produce(1) })

	consumer := testkit.Must(kgo.NewClient(kgo.SeedBrokers(n.Kafka), kgo.ConsumeTopics("a")))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(n.t.Context(), 20*time.Second)
	defer cancel()
	for got := 0; got < n.acked; got += consumer.PollFetches(ctx).NumRecords() {
		if ctx.Err() != nil {
			n.t.Fatalf("the consumer gets %d of %d records\n%s", got, n.acked, n.Log())
		}
	}
}

// otherDir makes a directory for the files of another application on the node's disk.
func (n *limitedNode) otherDir() string {
	dir := filepath.Join(filepath.Dir(n.Dir), "other")
	testkit.NoErr(n.t, os.Mkdir(dir, 0o755))
	return dir
}

// surviveFullDisk lets another application take all bytes. The raftlog goes on in its reserved room.
func (n *limitedNode) surviveFullDisk() {
	other := n.otherDir()
	f := testkit.Must(os.Create(filepath.Join(other, "filler")))
	for _, step := range []int{1 << 20, 4 << 10} {
		block := make([]byte, step)
		for err := error(nil); !errors.Is(err, syscall.ENOSPC); {
			if _, err = f.Write(block); !errors.Is(err, syscall.ENOSPC) {
				testkit.NoErr(n.t, err)
			}
		}
		_ = f.Sync() // a file system may find more room after it
	}
	_ = f.Close()

	n.healthSays("the disk is full")
	testkit.WantErr(n.t, n.produce(1), kerr.KafkaStorageError)
	for i := range 20 { // each is an entry in the raftlog
		_, err := kadm.NewClient(n.client).AlterTopicConfigs(n.t.Context(),
			[]kadm.AlterConfig{{Name: "retention.ms", Value: new(fmt.Sprint(1<<40 + i))}}, "a")
		testkit.NoErr(n.t, err)
	}
	if strings.Contains(n.Log(), "raftlog waits") {
		n.t.Fatalf("the raftlog has no reserved room\n%s", n.Log())
	}

	testkit.NoErr(n.t, os.RemoveAll(other))
	n.recovers()
}

// surviveWithoutInodes lets another application take all inodes.
func (n *limitedNode) surviveWithoutInodes() {
	other := n.otherDir()
	for i := 0; ; i++ {
		err := os.WriteFile(filepath.Join(other, fmt.Sprint(i)), nil, 0o644)
		if errors.Is(err, syscall.ENOSPC) {
			break
		}
		testkit.NoErr(n.t, err)
	}

	n.healthSays("inodes are free")
	testkit.WantErr(n.t, n.produce(1), kerr.KafkaStorageError)

	testkit.NoErr(n.t, os.RemoveAll(other))
	n.recovers()
}

// useAllRoom produces until the disk stays full. Then little of it may be only set aside behind the ends of segments.
func (n *limitedNode) useAllRoom() {
	// The node measures those blocks only now and then, so it may refuse records briefly when XFS takes more of them.
	for accepted := time.Now(); time.Since(accepted) < 3*time.Second; {
		if err := n.produce(40); err == nil {
			accepted = time.Now()
		} else if !errors.Is(err, kerr.KafkaStorageError) {
			n.t.Fatalf("%v\n%s", err, n.Log())
		}
	}

	var size, unused int64
	testkit.NoErr(n.t, filepath.WalkDir(n.Dir, func(name string, _ fs.DirEntry, _ error) error {
		var st syscall.Stat_t
		if strings.HasSuffix(name, ".seg") && syscall.Stat(name, &st) == nil {
			size += st.Size
			unused += max(0, st.Blocks*512-st.Size)
		}
		return nil
	}))
	if size == 0 || unused > size/10 {
		n.t.Errorf("records are refused when the segments have %d MiB, and %d MiB are set aside", size>>20, unused>>20)
	}
}

// surviveWithFewFiles reads and writes more partitions than the node may open files. Then connections to the admin
// address, which have no limit of their own, take all files.
func surviveWithFewFiles(t *testing.T) {
	const limit, shortage = 256, "out of open files"
	n := startLimited(t, t.TempDir(), 300, "sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, limit), "sh")
	if strings.Contains(n.Log(), shortage) {
		t.Fatalf("the shares exceed the limit\n%s", n.Log())
	}

	var conns []net.Conn
	for range limit {
		conns = append(conns, testkit.Must(net.Dial("tcp", n.Admin)))
	}
	produced := make(chan error, 1)
	go func() { produced <- n.produce(1) }()
	n.await("the log names the cause", func() error {
		if !strings.Contains(n.Log(), shortage) {
			return errors.New("not yet")
		}
		return nil
	})

	for _, conn := range conns {
		_ = conn.Close()
	}
	n.healthSays(shortage)
	testkit.NoErr(t, <-produced)
	n.recovers()
}
