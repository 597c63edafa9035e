//go:build integration

package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftlog"
	"chronik/test/lib/harness/inproc"
)

// logFile is the size of the raftlog's files. Small ones save time, because a memory disk grows byte by byte. The disk
// is full when it has less room than two of them.
const logFile = 64 << 10

func testConfig(t *testing.T, flags map[string]string) *config.Config {
	t.Helper()
	all := map[string]string{
		"kafka.listen": testkit.Addr(t), "raft.listen": testkit.Addr(t), "admin.listen": testkit.Addr(t),
		"node.data_dir": "/data", "raftlog.max_bytes": "8MiB", "raftlog.file_bytes": fmt.Sprint(logFile),
		"node.require_format": "false",
	}
	for k, v := range flags {
		all[k] = v
	}
	cfg, err := config.Load(config.LoadOptions{Flags: all})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// standalone runs a node alone over fs until the test ends.
func standalone(t *testing.T, cfg *config.Config, fs vfs.FS) *Broker {
	t.Helper()
	return alone(t, cfg, fs).broker(1)
}

// alone is standalone for a test that stops the node itself.
func alone(t *testing.T, cfg *config.Config, fs vfs.FS) *trio {
	t.Helper()
	c := newNodes(t, 1)
	c.Node(1).Config, c.Node(1).FS = cfg, fs
	c.Start(1)
	return c
}

// unopened returns a node whose data directory and ports are not open yet.
func unopened(t *testing.T, cfg *config.Config, fs vfs.FS) *Broker {
	t.Helper()
	b, err := newBroker(Options{Config: cfg, Log: slog.New(slog.DiscardHandler), Version: "test", FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// client returns a client of a standalone node.
func client(t *testing.T, cfg *config.Config, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	return inproc.Real(t, nil).Client([]string{cfg.Kafka.Listen}, append(usualOptions(), opts...)...)
}

func usualOptions() []kgo.Opt {
	return []kgo.Opt{
		kgo.AllowAutoTopicCreation(), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}
}

// waitTimeout is how long a test waits for anything. A busy machine may need long, mostly with the race detector.
const waitTimeout = time.Minute

// eventually waits until f returns nil.
func eventually(t *testing.T, what string, f func() error) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	var err error
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); <-tick.C {
		if err = f(); err == nil {
			return
		}
	}
	t.Fatalf("%s: not within %v: %v", what, waitTimeout, err)
}

// TestFullDiskRefusesRecordsAndRecovers holds correctness rule 31.
func TestFullDiskRefusesRecordsAndRecovers(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	space := func(free uint64) {
		fs.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: free, UsedBytes: 1<<40 - free})
	}
	space(1 << 39)
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, fs)
	cl := client(t, cfg, kgo.DefaultProduceTopic("t"), kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	produce := func(v string) error {
		return cl.ProduceSync(t.Context(), kgo.StringRecord(v)).FirstErr()
	}
	eventually(t, "the first record", func() error { return produce("before") })
	space(logFile)
	eventually(t, "records are refused", func() error {
		if err := produce("full"); !errors.Is(err, kerr.KafkaStorageError) {
			return fmt.Errorf("produced with %w", err)
		}
		return nil
	})
	reader := client(t, cfg, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if rs := reader.PollFetches(t.Context()).Records(); len(rs) == 0 || string(rs[0].Value) != "before" {
		t.Errorf("reads do not go on with a full disk: %d records", len(rs))
	}
	space(1 << 39)
	eventually(t, "records are accepted again", func() error { return produce("after") })
	if err := partsOf(b).rlog.Err(); err != nil {
		t.Errorf("the raftlog failed: %v", err)
	}
}

// TestRestartKeepsEverything stops and starts a node, and crashes it. All acknowledged records are there.
func TestRestartKeepsEverything(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	cfg := testConfig(t, map[string]string{"snapshot.threshold_entries": "10"})
	n := 0
	produce := func(count int) {
		t.Helper()
		cl := client(t, cfg, kgo.DefaultProduceTopic("t"))
		for range count {
			r := kgo.StringRecord(fmt.Sprint(n))
			if err := cl.ProduceSync(t.Context(), r).FirstErr(); err != nil {
				t.Fatal(err)
			}
			if r.Offset != int64(n) {
				t.Fatalf("record %d got offset %d", n, r.Offset)
			}
			n++
		}
	}
	run := func(fs vfs.FS, f func()) {
		t.Helper()
		c := alone(t, cfg, fs)
		f()
		c.Stop(1)
	}
	var crashed *vfs.MemFS
	run(fs, func() { produce(35) })
	run(fs, func() {
		produce(35)
		crashed = fs.CrashClone(vfs.CrashCloneCfg{}) // only synced data
	})
	run(crashed, func() {
		cl := client(t, cfg, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		got := 0
		for got < n {
			for _, r := range cl.PollFetches(t.Context()).Records() {
				if string(r.Value) != fmt.Sprint(got) {
					t.Fatalf("offset %d holds %q", r.Offset, r.Value)
				}
				got++
			}
		}
		produce(5)
	})
}

// TestRecreatedTopicBeginsWithoutOffsets deletes a topic and creates it again. The offsets that groups had committed
// for it are gone, also if no pass ran in between.
func TestRecreatedTopicBeginsWithoutOffsets(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, nil)
	standalone(t, cfg, vfs.NewCrashableMem())
	adm := kadm.NewClient(client(t, cfg))
	made := func(topic string, offset int64) {
		t.Helper()
		if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
		var os kadm.Offsets
		os.Add(kadm.Offset{Topic: topic, At: offset, LeaderEpoch: -1})
		if err := adm.CommitAllOffsets(t.Context(), "g", os); err != nil {
			t.Fatal(err)
		}
	}
	made("anew", 5)
	made("other", 6)
	if _, err := adm.DeleteTopic(t.Context(), "anew"); err != nil {
		t.Fatal(err)
	}
	if _, err := adm.CreateTopic(t.Context(), 1, 1, nil, "anew"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the old topic's offset is gone", func() error {
		got, err := adm.FetchOffsets(t.Context(), "g")
		if err != nil {
			return err
		}
		if o, ok := got.Lookup("other", 0); !ok || o.At != 6 {
			t.Fatalf("the offset of a topic that is there: %+v, %v", o, ok)
		}
		if o, ok := got.Lookup("anew", 0); ok && o.At >= 0 {
			return fmt.Errorf("it is %d", o.At)
		}
		return nil
	})
}

// TestStartRefusesWithAdvice compares the errors and hints of a node that cannot start.
func TestStartRefusesWithAdvice(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	fs := vfs.NewCrashableMem()
	running := testConfig(t, nil)
	standalone(t, running, fs)
	for _, c := range []struct {
		name  string
		flags map[string]string
		fs    vfs.FS
	}{
		{"port in use", map[string]string{"kafka.listen": running.Kafka.Listen}, vfs.NewCrashableMem()},
		{"two processes on one directory", nil, fs},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := Start(t.Context(), Options{Config: testConfig(t, c.flags), Log: log, FS: c.fs})
			var e *hint.Error
			if !errors.As(err, &e) {
				t.Fatalf("got %v", err)
			}
			testkit.Golden(t, "", err.Error()+"\n"+e.Advice(), testkit.MaskValue(running.Kafka.Listen, "<kafka>"))
		})
	}
}

// TestDirectoryOfAnotherNode starts node 2 on node 1's directory.
func TestDirectoryOfAnotherNode(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	alone(t, testConfig(t, nil), fs).Stop(1)
	_, err := Start(t.Context(),
		Options{Config: testConfig(t, map[string]string{"node.id": "2"}), Log: slog.New(slog.DiscardHandler), FS: fs})
	var e *hint.Error
	if !errors.As(err, &e) {
		t.Fatalf("got %v", err)
	}
	testkit.Golden(t, "error and hint", err.Error()+"\n"+e.Advice(), testkit.MaskIDs)
}

// TestDataDirWithoutItsLogIsLost: the data directory and its raftlog name each other. If the log is gone, or belongs to
// another data directory, the data directory gets a new identity, and the old log is renamed (correctness rule 9).
func TestDataDirWithoutItsLogIsLost(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	cfg := testConfig(t, nil)
	const dir = "/data/raftlog"
	founder := alone(t, cfg, fs) // a blank directory has no log to lose
	founder.serving(1)
	founder.Stop(1)
	run := func() ident.DirectoryID {
		t.Helper()
		alone(t, cfg, fs).Stop(1) // a lost directory may only join, so no cluster is awaited
		s, err := openDataDir(fs, cfg)
		if err != nil {
			t.Fatal(err)
		}
		id := s.ID()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		log, err := raftlog.Open(raftlog.Options{
			FS: fs, Dir: dir, DirectoryID: id, FileBytes: 1 << 20, MaxBytes: 8 << 20,
		})
		if err != nil {
			t.Fatalf("the raftlog is not that of data directory %s: %v", id, err)
		}
		if err := log.Close(); err != nil {
			t.Fatal(err)
		}
		return id
	}
	aside := func() (n int) {
		t.Helper()
		names, err := vfs.List(fs, "/data")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if strings.HasPrefix(name, "raftlog.lost-") {
				n++
			}
		}
		return n
	}
	first := run()
	if again := run(); again != first || aside() != 0 {
		t.Fatalf("an intact data directory %s became %s", first, again)
	}
	if err := fs.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	second := run()
	if second == first {
		t.Fatal("a data directory without its log kept its identity")
	}
	if err := fs.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	foreign, err := raftlog.Open(raftlog.Options{
		FS: fs, Dir: dir, DirectoryID: first, Create: true, FileBytes: 1 << 20, MaxBytes: 8 << 20,
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := foreign.Close(); err != nil {
		t.Fatal(err)
	}
	if third := run(); third == second || third == first || aside() != 1 {
		t.Fatalf("data directory %s with the log of %s became %s, %d logs put aside", second, first, third, aside())
	}
}

// TestUnmountedObjectStore: a node that has used a directory as object store does not write into it when it is empty
// after a restart.
func TestUnmountedObjectStore(t *testing.T) {
	t.Parallel()
	fs := vfs.NewCrashableMem()
	cfg := testConfig(t, map[string]string{"object_store.url": "file:///mnt/store"})
	run := func(f func(s *parts)) {
		t.Helper()
		c := alone(t, cfg, fs)
		c.AwaitReady()
		f(c.parts(1))
		c.Stop(1)
	}
	upload := func(s *parts) (errs string) {
		t.Helper()
		rows, err := s.source.Backups.TakeCheckpoint(t.Context(), "", -1, true)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range rows {
			errs += r.Error
		}
		return errs
	}
	run(func(s *parts) {
		cl := client(t, cfg, kgo.DefaultProduceTopic("full"))
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if errs := upload(s); errs != "" {
			t.Fatal(errs)
		}
	})
	if err := fs.RemoveAll("/mnt/store"); err != nil {
		t.Fatal(err)
	}
	if err := fs.MkdirAll("/mnt/store", 0o755); err != nil {
		t.Fatal(err)
	}
	run(func(s *parts) {
		errs, problem := upload(s), s.source.Backups.ObjectStore().Problem
		if problem == "" || !strings.Contains(errs, problem) {
			t.Errorf("uploaded into the mount point: the errors are %q, and the problem is %q", errs, problem)
		}
		testkit.Golden(t, "problem", problem, testkit.MaskIDs)
	})
	if names, err := vfs.List(fs, "/mnt/store"); err != nil || len(names) > 0 {
		t.Errorf("written into the mount point: %v, %v", names, err)
	}
}

// TestDefaultsReachPartitions: a partition follows the node's configuration, and changes of the settings for the whole
// cluster.
func TestDefaultsReachPartitions(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, map[string]string{"topic.segment_bytes": "2MiB"})
	b := standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg)
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	segmentsOf := func(want int64) {
		t.Helper()
		eventually(t, "the size of segments", func() error {
			s := partsOf(b)
			p := s.served.partitions.Get(s.meta.Image().TopicPartition("t", 0).RaftGroup)
			if got := p.Config().SegmentBytes; got != want {
				return fmt.Errorf("%d bytes, want %d", got, want)
			}
			return nil
		})
	}
	segmentsOf(2 << 20)
	value := "3000000"
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "log.segment.bytes", Value: &value}},
	}}
	resp, err := req.RequestWith(t.Context(), cl)
	if err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatal(err, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	}
	segmentsOf(3000000)
}

// TestCompactByRequest: a pass that an administrator asks for also covers the active segment.
func TestCompactByRequest(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	policy := "compact"
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 2, 1, map[string]*string{"cleanup.policy": &policy},
		"t"); err != nil {
		t.Fatal(err)
	}
	for n := range 10 {
		if err := cl.ProduceSync(t.Context(),
			&kgo.Record{
				Topic: "t", Partition: int32(n % 2), Key: []byte("k"),
				Value: fmt.Append(nil, n),
			}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	got, err := b.Source().Compact(t.Context(), "t", 0, true)
	if err != nil || len(got.Partitions) != 1 || got.Partitions[0].State != api.CompactionClean ||
		got.Partitions[0].Last == nil {
		t.Fatalf("%+v, %v", got, err)
	}
	for p, want := range []int64{1, 5} {
		d, err := b.Source().Digest(t.Context(), "t", int32(p), -1, -1)
		if err != nil || d.Records != want || d.To != 5 {
			t.Errorf("partition %d: %+v, %v, want %d records", p, d, err, want)
		}
	}
	if _, err := b.Source().Compact(t.Context(), "other", -1, true); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("unknown topic: %v", err)
	}
}

// A request to compact ends well only when all its records are compacted.
func TestCompactWaitsForAllRecords(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, nil)
	cfg.Log.Cleaner.DedupeBuffer = 1 // a pass takes some thousand keys
	b := standalone(t, cfg, vfs.NewCrashableMem())
	cl := client(t, cfg, kgo.DefaultProduceTopic("t"))
	policy := map[string]*string{"cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("1")}
	testkit.Must(kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, policy, "t"))
	const keys = 5000
	for n := range keys + 100 {
		cl.Produce(t.Context(), &kgo.Record{Key: fmt.Append(nil, n%keys), Value: []byte("v")}, nil)
	}
	testkit.NoErr(t, cl.Flush(t.Context()))
	compact := func() (reason string, records int64) {
		got := testkit.Must(b.Source().Compact(t.Context(), "t", 0, true))
		return got.Partitions[0].Reason, testkit.Must(b.Source().Digest(t.Context(), "t", 0, -1, -1)).Records
	}
	if reason, records := compact(); reason != "" || records != keys {
		t.Errorf("%d records are left: %s", records, reason)
	}

	slow := client(t, cfg, kgo.DefaultProduceTopic("t"), kgo.TransactionalID("slow"))
	testkit.NoErr(t, slow.BeginTransaction())
	testkit.NoErr(t, slow.ProduceSync(t.Context(), kgo.KeyStringRecord("1", "v")).FirstErr())
	if reason, _ := compact(); !strings.HasSuffix(reason, "a transaction is open since offset 5100") {
		t.Errorf("behind an open transaction: %q", reason)
	}
	testkit.NoErr(t, slow.EndTransaction(t.Context(), kgo.TryAbort))
	if reason, records := compact(); reason != "" || records != keys+1 { // the last marker stays
		t.Errorf("after the transaction, %d records are left: %s", records, reason)
	}
}

// FuzzAsked decodes the head of a Kafka request that a peer relays.
func FuzzAsked(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte("\x00\x02{}\x00\x00\x00\x01x"))
	f.Add([]byte("\x00\x09{}"))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if _, frame, err := decodeAsked(b); err == nil && len(frame) > len(b)-2 {
			t.Fatal("the frame is longer than the request")
		}
	})
}
