//go:build integration

package drill_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cli"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/stores"
	"chronik/internal/server/drill"
	"chronik/internal/storage/partition"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("os/signal.loop"))
}

// gate is the object store of the nodes. While it is shut, they cannot write, so each change is that of a drill.
type gate struct {
	bucket.Bucket
	mu   sync.RWMutex
	shut bool
	// noCopies lets clones stay unfinished.
	noCopies bool
	// noReads keeps backfills from the backups.
	noReads atomic.Bool
}

func (g *gate) set(shut bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shut = shut
}

func (g *gate) pass(name string, write func() error) error {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.shut || (g.noCopies && strings.Contains(name, "/segments/")) {
		return errors.New("the test has shut the store")
	}
	return write()
}

func (g *gate) Put(ctx context.Context, name string, data []byte) error {
	return g.pass(name, func() error { return g.Bucket.Put(ctx, name, data) })
}

func (g *gate) PutIfAbsent(ctx context.Context, name string, data []byte) error {
	return g.pass(name, func() error { return g.Bucket.PutIfAbsent(ctx, name, data) })
}

func (g *gate) ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error) {
	if g.noReads.Load() {
		return 0, errors.New("the test has shut the store")
	}
	return g.Bucket.ReadAt(ctx, name, p, off)
}

func (g *gate) Copy(ctx context.Context, from, to string) error {
	return g.pass(to, func() error { return g.Bucket.Copy(ctx, from, to) })
}

func (g *gate) Delete(ctx context.Context, name string) error {
	return g.pass(name, func() error { return g.Bucket.Delete(ctx, name) })
}

// site is a cluster with an object store in a directory.
type site struct {
	*inproc.Env
	c          *inproc.Cluster
	gate       *gate
	store, dir string // dir is for the drills
}

func newSite(t *testing.T, settings map[string]string) *site {
	t.Helper()
	return newSiteOf(t, 1, settings)
}

func newSiteOf(t *testing.T, nodes int, settings map[string]string) *site {
	t.Helper()
	s := &site{store: t.TempDir(), dir: t.TempDir()}
	s.Env = inproc.Real(t, testnode.Start)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	b, err := stores.Open(s.url(), stores.Options{})
	s.must(err)
	all := map[string]string{"object_store.url": s.url(), "object_store.upload_interval": "365d", "txn.partitions": "1"}
	maps.Copy(all, settings)
	s.gate = &gate{Bucket: b}
	s.c = s.ClusterWithStore("a", nodes, s.gate, all)
	return s
}

func (s *site) url() string { return "file://" + s.store }

func (s *site) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

// run runs a command, and returns its exit code, its output and its errors.
func run(ctx context.Context, in, line string) (code int, out, errs string) {
	var o, e strings.Builder
	code = cli.Run(ctx, strings.Fields(line), strings.NewReader(in), &o, &e)
	return code, o.String(), e.String()
}

// do runs a command on the cluster. It must succeed.
func (s *site) do(in, line string) string {
	s.T.Helper()
	code, out, errs := run(s.T.Context(), in, line+" --bootstrap "+s.c.Addr(1))
	if code != 0 {
		s.T.Fatalf("chronik %s: exit code %d\n%s%s", line, code, out, errs)
	}
	return out
}

// backUp makes the last backup.
func (s *site) backUp() {
	s.T.Helper()
	s.do("", "snapshot create --upload")
	s.gate.set(true)
}

// files returns the hashes of the files in the store.
func (s *site) files() map[string][sha256.Size]byte {
	s.T.Helper()
	all := map[string][sha256.Size]byte{}
	s.must(filepath.WalkDir(s.store, func(name string, d fs.DirEntry, err error) error {
		var data []byte
		if err == nil && !d.IsDir() {
			data, err = os.ReadFile(name)
		}
		all[name] = sha256.Sum256(data)
		return err
	}))
	return all
}

// leavesNothing returns a check that the store is as it is now, and that no directory of a drill remains.
func (s *site) leavesNothing() func() {
	before := s.files()
	return func() {
		s.T.Helper()
		if !maps.Equal(before, s.files()) {
			s.T.Error("the drill has changed the store")
		}
		if left, err := os.ReadDir(s.dir); err != nil || len(left) > 0 {
			s.T.Errorf("the drill has left %v, %v", left, err)
		}
	}
}

// result is the JSON of a drill.
type result struct {
	Passed bool
	drill.Report
	Kept struct{ Bootstrap, Admin, Dir string }
}

// drill runs a drill with further flags, and checks its exit code.
func (s *site) drill(flags string, code int) (out, errs string) {
	s.T.Helper()
	defer s.leavesNothing()()
	if !strings.Contains(flags, "--from") {
		flags += " --bootstrap " + s.c.Addr(1)
	}
	got, out, errs := run(s.T.Context(), "", "backup drill --dir "+s.dir+" "+flags)
	s.T.Logf("chronik backup drill %s\n%s%s", flags, out, errs)
	if got != code {
		s.T.Fatalf("the exit code is %d, want %d", got, code)
	}
	return out, errs
}

// golden compares the lines of an output that match a pattern with the golden file.
func (s *site) golden(step, output, pattern string) {
	s.T.Helper()
	lines := regexp.MustCompile(`(?m)^.*(`+pattern+`).*\n`).FindAllString(output, -1)
	if len(lines) == 0 {
		s.T.Fatalf("%s: no line matches %s in\n%s", step, pattern, output)
	}
	testkit.Golden(s.T, step, strings.Join(lines, ""), drillMasks...)
}

var drillMasks = []testkit.Mask{
	// These causes have hashes, positions in files, or depend on the minute in which the test runs.
	testkit.MaskPattern(`(: (download|object store|corrupt segment|unable to dial|its recovery point)|; the nearest).*`,
		"${1}<details>"),
	testkit.MaskPattern(`\S*/Test\w+/\d{3}`, "<dir>"), // before MaskIDs, which can take its name for an id
	testkit.MaskPattern(`(index|of its|last at offset) \d+`, "${1} <n>"),
	testkit.MaskPattern(`(2020-01-01)[T ][\d:]+\d[^ ]*:`, "${1} <clock>:"),
	testkit.MaskPattern(`(backup is|the last) \d\S*`, "${1} <duration>"),
	testkit.MaskIDs, testkit.MaskTimes, testkit.MaskPorts, testkit.MaskPadding,
}

// fails runs a drill that must fail, and compares its problems and its error with the golden file.
func (s *site) fails(step, flags string, code int) {
	s.T.Helper()
	out, errs := s.drill(flags, code)
	problems := regexp.MustCompile(`(?m)^problem: .*\n`).FindAllString(out, -1)
	s.golden(step, strings.Join(problems, "")+errs, ".")
}

// passes runs a drill that must pass. The times of lost records are 1 if they are set.
func (s *site) passes(flags string) (r result, topics []drill.Topic) {
	s.T.Helper()
	out, _ := s.drill("--json "+flags, 0)
	s.must(json.Unmarshal([]byte(out), &r))
	if !strings.Contains(out, `"passed": true`) {
		s.T.Fatal(out)
	}
	for _, t := range r.Topics {
		if t.LostSeconds > 0 {
			t.LostSeconds = 1
		}
		topics = append(topics, *t)
	}
	return r, topics
}

// keep runs a drill with --keep and one more flag until the returned function is called.
func (s *site) keep(flag, value string) (r result, end func()) {
	s.T.Helper()
	check, codes := s.leavesNothing(), make(chan int, 1)
	ctx, interrupt := context.WithCancel(s.T.Context())
	out, w := io.Pipe()
	go func() {
		args := []string{"backup", "drill", "--keep", "--json", "--dir", s.dir, flag, value}
		code := cli.Run(ctx, args, nil, w, os.Stderr)
		_ = w.Close()
		codes <- code
	}()
	end = sync.OnceFunc(func() {
		interrupt()
		if code := <-codes; code != 0 {
			s.T.Errorf("the exit code is %d", code)
		}
		check()
	})
	s.T.Cleanup(end)
	s.must(json.NewDecoder(out).Decode(&r))
	return r, end
}

func (s *site) drills() api.Drills {
	s.T.Helper()
	var h api.Health
	s.must(s.c.Get(1, "/v1/health", &h))
	return h.Backup.Drills
}

// tiered creates a topic whose records are only in the store, except the last. It returns their number.
func (s *site) tiered(topic string) int64 {
	s.T.Helper()
	s.do("", "topic create "+topic+" -p 1 --config remote.storage.enable=true --config segment.bytes=1500 "+
		"--config local.retention.bytes=1")
	p := s.segments(topic, strings.Repeat("x", 1000))
	s.Eventually(time.Minute, "remote segments", func() error {
		if p.LocalStartOffset() < p.HighWatermark()-1 {
			return errors.New("some are local")
		}
		return nil
	})
	return p.HighWatermark()
}

// segments writes a record again and again, until the only partition of a topic has three segments.
func (s *site) segments(topic, value string) *partition.Partition {
	s.T.Helper()
	client := s.c.Client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	var p *partition.Partition
	s.Eventually(time.Minute, "three segments", func() error {
		s.must(client.ProduceSync(s.T.Context(), kgo.KeyStringRecord("k", value)).FirstErr())
		p = testnode.Broker(s.c, 1).Partition(s.group(topic))
		if len(p.Segments()) < 3 {
			return errors.New("too few")
		}
		return nil
	})
	return p
}

// group returns the Raft group of a topic's first partition.
func (s *site) group(topic string) ident.RaftGroupID {
	topics := testnode.Broker(s.c, 1).Source().Cluster().Topics
	at := slices.IndexFunc(topics, func(t api.Topic) bool { return t.Topic == topic })
	return ident.RaftGroupID(topics[at].Partitions[0].RaftGroupID)
}

// objects returns the files that match a pattern in the folder of a topic's first partition.
func (s *site) objects(topic, pattern string) []string {
	s.T.Helper()
	names, err := filepath.Glob(fmt.Sprintf("%s/*/groups/%d/%s", s.store, s.group(topic), pattern))
	if err != nil || len(names) == 0 {
		s.T.Fatalf("%s has no %s: %v", topic, pattern, err)
	}
	return names
}

// spoil corrupts or removes files until the returned function is called.
func (s *site) spoil(names []string, remove bool) (repair func()) {
	s.T.Helper()
	good := map[string][]byte{}
	for _, name := range names {
		data, err := os.ReadFile(name)
		s.must(errors.Join(err, os.Remove(name)))
		good[name] = slices.Clone(data)
		if !remove {
			data[len(data)/2]++
			s.must(os.WriteFile(name, data, 0o600))
		}
	}
	return func() {
		for name, data := range good {
			s.must(os.WriteFile(name, data, 0o600))
		}
	}
}
