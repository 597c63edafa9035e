//go:build long

// Package upgrade opens data directories that earlier versions wrote.
package upgrade

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"chronik/test/lib/harness"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// write creates the data directory of a version: go test -tags long ./test/suites/cluster/upgrade -run TestFixture -write
// 0.2.0
var write = flag.String("write", "", "write the fixture of this version")

const (
	topic   = "kept"
	group   = "readers"
	records = 300 // spread over two partitions
)

// settings keep the directory small.
var settings = []string{
	"--set", "raftlog.file_bytes=64KiB", "--set", "raftlog.max_bytes=1MiB", "--set", "snapshot.threshold_entries=100",
}

// process is a single node on a data directory of the fixtures.
type process struct{ *harness.Process }

func start(t *testing.T, dir string, more ...string) *process {
	t.Helper()
	return startBuild(t, harness.Binary(t), dir, more...)
}

// nodeOf describes a single node of the build exe.
func nodeOf(t *testing.T, exe, dir string, more ...string) harness.Node {
	return harness.NewNode(t, exe, dir, slices.Concat(settings, more)...)
}

// startBuild starts a node of the build exe, and waits until it listens. Each start has new ports, which is a move.
func startBuild(t *testing.T, exe, dir string, more ...string) *process {
	t.Helper()
	p := &process{harness.Run(t, nodeOf(t, exe, dir, more...))}
	if exe == harness.Binary(t) {
		confirm := exec.CommandContext(t.Context(), exe, "cluster", "confirm", "moved", "--data-dir", dir, "--wait", "1m")
		if out, err := confirm.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s\n%s", err, out, p.Log())
		}
	}
	return p
}

func (p *process) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(p.Kafka)}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

func value(i int) string { return fmt.Sprintf("record-%d", i) }

// TestFixture writes a data directory, or checks every directory that is kept.
func TestFixture(t *testing.T) {
	if *write != "" {
		writeFixture(t, *write)
	}
	kept, err := filepath.Glob("testdata/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) { checkFixture(t, name) })
	}
}

func writeFixture(t *testing.T, version string) {
	dir := filepath.Join(t.TempDir(), "data")
	p := startBuild(t, programOf(t, version), dir)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := p.client(t, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0))
	adm := kadm.NewClient(cl)
	keep := "604800001"
	if _, err := adm.CreateTopic(ctx, 2, 1, map[string]*string{"retention.ms": &keep}, topic); err != nil {
		t.Fatal(err)
	}
	for i := range records {
		if err := cl.ProduceSync(ctx,
			&kgo.Record{Partition: int32(i % 2), Value: []byte(value(i))}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, 42, -1)
	if err := adm.CommitAllOffsets(ctx, group, offsets); err != nil {
		t.Fatal(err)
	}
	p.Kill() // as after a crash, with a log to replay
	if err := pack(dir, filepath.Join("testdata", version+".tar.gz")); err != nil {
		t.Fatal(err)
	}
}

func checkFixture(t *testing.T, name string) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := unpack(name, dir); err != nil {
		t.Fatal(err)
	}
	checkKept(t, dir)
}

// checkKept starts a node on a directory of writeFixture and reads all records.
func checkKept(t *testing.T, dir string) {
	t.Helper()
	p := start(t, dir)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := p.client(t, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	got := map[string]bool{}
	for len(got) < records {
		fs := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("read %d of %d records", len(got), records)
		}
		for _, r := range fs.Records() {
			if want := value(int(r.Offset)*2 + int(r.Partition)); string(r.Value) != want {
				t.Fatalf("partition %d offset %d holds %q, want %q", r.Partition, r.Offset, r.Value, want)
			}
			got[string(r.Value)] = true
		}
	}
	adm := kadm.NewClient(cl)
	offsets, err := adm.FetchOffsets(ctx, group)
	if err != nil {
		t.Fatal(err)
	}
	if o, ok := offsets.Lookup(topic, 0); !ok || o.At != 42 {
		t.Errorf("group %s is at %v", group, o)
	}
	configs, err := adm.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range configs[0].Configs {
		if c.Key == "retention.ms" && c.MaybeValue() != "604800001" {
			t.Errorf("retention.ms is %s", c.MaybeValue())
		}
	}
	if err := p.client(t).ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("new")}).FirstErr(); err != nil {
		t.Errorf("the old directory takes no new record: %v", err)
	}
}

// pack writes dir's files, without the lock and the ballast.
func pack(dir, name string) (err error) {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	z := gzip.NewWriter(f)
	w := tar.NewWriter(z)
	defer func() { err = errors.Join(err, w.Close(), z.Close(), f.Close()) }()
	return filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(dir, path)
		if err != nil || !info.Mode().IsRegular() || strings.HasPrefix(rel, "ballast") || rel == "LOCK" {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := w.WriteHeader(&tar.Header{
			Name: rel, Mode: 0o644, Size: int64(len(b)),
			ModTime: time.Unix(0, 0),
		}); err != nil {
			return err
		}
		_, err = w.Write(b)
		return err
	})
}

func unpack(name, dir string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	z, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	r := tar.NewReader(z)
	for {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		to := filepath.Join(dir, filepath.FromSlash(h.Name))
		if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
			return err
		}
		b, err := io.ReadAll(io.LimitReader(r, 64<<20))
		if err != nil {
			return err
		}
		if err := os.WriteFile(to, b, 0o644); err != nil {
			return err
		}
	}
}
