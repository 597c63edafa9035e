//go:build long

package upgrade

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// A site is a directory with the data directory of a node and its object store.
type site string

func (s site) data() string  { return filepath.Join(string(s), "data") }
func (s site) store() string { return filepath.Join(string(s), "store") }
func (s site) url() string   { return "file://" + s.store() }

func (s site) settings() []string {
	return slices.Concat(roomyLog, []string{"--set", "object_store.url=" + s.url()})
}

// keptSite unpacks a site.
func keptSite(t *testing.T, name string) site {
	t.Helper()
	dir := t.TempDir()
	testkit.NoErr(t, unpack(name, dir))
	return site(dir)
}

// sizes returns the size of each object in a kind of folder of the groups.
func (s site) sizes(kind string) map[string]int64 {
	all := map[string]int64{}
	for _, name := range testkit.Must(filepath.Glob(filepath.Join(s.store(), "*", "groups", "*", kind, "*"))) {
		all[name] = testkit.Must(os.Stat(name)).Size()
	}
	return all
}

// restore makes a data directory from a store with the program exe.
func restore(t *testing.T, exe, url string, more ...string) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "restored")
	args := append([]string{"backup", "restore", "--from", url, "--node-id", "1", "--data-dir", dir}, more...)
	if out, err := exec.Command(exe, args...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return dir
}

const (
	savedTopic = "saved"
	// savedRecords of savedBytes each fill several segments. Two snapshots have one half more each.
	savedRecords, savedBytes = 200, 2000
)

func savedValue(n int) string { return fmt.Sprintf("%-*s", savedBytes, value(n)) }

// TestFixtureOfStores writes a data directory and an object store with the program of a release, or checks all that
// are kept. This build restores from the store. It also continues the store, and uploads only the new records.
func TestFixtureOfStores(t *testing.T) {
	for _, r := range releases {
		if r.version == *write {
			s := site(t.TempDir())
			writeStore(t, harness.BinaryOf(t, r.commit), s)
			testkit.NoErr(t, pack(string(s), filepath.Join("testdata", "stores", *write+".tar.gz")))
		}
		name := filepath.Join("testdata", "stores", r.version+".tar.gz")
		t.Run(r.version, func(t *testing.T) {
			t.Parallel()
			s := keptSite(t, name)
			s.checkRestore(t, savedRecords)
			continueStore(t, s)
		})
	}
}

func writeStore(t *testing.T, exe string, s site) {
	t.Helper()
	p := startBuild(t, exe, s.data(), s.settings()...)
	// The records must outlive the years for which the directory is kept.
	_, err := kadm.NewClient(p.client(t)).CreateTopic(t.Context(), 1, 1,
		map[string]*string{"segment.bytes": new("100000"), "retention.ms": new("-1")}, savedTopic)
	testkit.NoErr(t, err)
	for _, from := range []int{0, savedRecords / 2} {
		p.save(t, savedTopic, from, from+savedRecords/2)
		p.upload(t, exe)
	}
	p.Kill()
}

// save writes the records from..to-1, each in a batch of its own.
func (p *process) save(t *testing.T, topic string, from, to int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := p.client(t, kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	for n := from; n < to; n++ {
		testkit.NoErr(t, cl.ProduceSync(ctx, kgo.StringRecord(savedValue(n))).FirstErr())
	}
}

// upload waits until the store has snapshots of all groups.
func (p *process) upload(t *testing.T, exe string) {
	t.Helper()
	if out, err := exec.Command(exe, "snapshot", "create", "--upload", "--bootstrap",
		p.Kafka).CombinedOutput(); err != nil {
		t.Fatalf("snapshot create: %v\n%s", err, out)
	}
}

// checkRecords checks that each offset below n of a topic's first partition holds its value.
func (p *process) checkRecords(t *testing.T, topic string, n int, value func(int) string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := p.client(t, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}),
		kgo.MetadataMinAge(50*time.Millisecond))
	for next := 0; next < n; {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("read %d of %d records: %v", next, n, fetches.Err())
		}
		for _, r := range fetches.Records() {
			if r.Offset != int64(next) || string(r.Value) != value(next) {
				t.Fatalf("offset %d holds %.30q, where record %d belongs", r.Offset, r.Value, next)
			}
			next++
		}
	}
}

// continueStore starts this build on the site of a release, and uploads a few more records.
func continueStore(t *testing.T, s site) {
	t.Helper()
	const more = 5
	objects := s.sizes("objects")
	p := start(t, s.data(), s.settings()...)
	p.save(t, savedTopic, savedRecords, savedRecords+more)
	p.upload(t, harness.Binary(t))
	if out, err := run(t, "backup", "verify", "--all", "--from", s.url()); err != nil {
		t.Errorf("verify: %v\n%s", err, out)
	}
	p.Kill()
	var added int64
	for name, size := range s.sizes("objects") {
		added += size - objects[name]
	}
	if added < more*savedBytes || added > savedRecords*savedBytes/8 {
		t.Errorf("%d bytes were uploaded for %d new records of %d bytes", added, more, savedBytes)
	}
	if log := p.Log(); strings.Contains(log, "level=ERROR") {
		t.Error("the node has logged an error")
	}
	s.checkRestore(t, savedRecords+more)
}

// checkRestore restores from the store with this build, and reads n records.
func (s site) checkRestore(t *testing.T, n int) {
	t.Helper()
	start(t, restore(t, harness.Binary(t), s.url()), roomyLog...).checkRecords(t, savedTopic, n, savedValue)
}

// restoreWith uploads snapshots of the running cluster. The program of a release must restore from them.
func (w *work) restoreWith(exe string, s site) {
	w.t.Helper()
	w.mu.Lock()
	read := int(w.next[0])
	w.mu.Unlock()
	w.c.Eventually(30*time.Second, "all groups are uploaded", func() error {
		_, err := w.c.CLI("snapshot", "create", "--upload") // it fails while a leadership returns
		return err
	})
	p := startBuild(w.t, exe, restore(w.t, exe, s.url()), roomyLog...)
	defer p.Kill()
	p.checkRecords(w.t, rolled, read, func(n int) string { return content(0, n) })
}

// useTiers creates a tiered topic and a clone through node 1.
func useTiers(t *testing.T, c *harness.Cluster) {
	t.Helper()
	o := newOperator(t, c, harness.Binary(t))
	o.do("topic create tiered --config remote.storage.enable=true")
	o.do("topic alter " + rolled + " --config remote.storage.enable=true")
	o.do("topic clone " + rolled + " cloned")
}

// TestFixtureOfTiers writes a data directory and an object store with a tiered topic and its clone, or checks all that
// are kept. The checkpoints name some remote segments, and the raftlog the others and the beginning of the clone.
func TestFixtureOfTiers(t *testing.T) {
	if *write != "" {
		s := site(t.TempDir())
		writeTiers(t, s)
		testkit.NoErr(t, pack(string(s), filepath.Join("testdata", "tiers", *write+".tar.gz")))
	}
	kept, err := filepath.Glob("testdata/tiers/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) {
			s := keptSite(t, name)
			p := start(t, s.data(), s.settings()...)
			p.checkRecords(t, savedTopic, savedRecords, savedValue)
			p.checkRecords(t, "cloned", savedRecords, savedValue)
			p.do(t, "backup", "verify", "--all")
			p.Kill()
			restored := restore(t, harness.Binary(t), s.url())
			start(t, restored, s.settings()...).checkRecords(t, savedTopic, savedRecords, savedValue)
		})
	}
}

func writeTiers(t *testing.T, s site) {
	t.Helper()
	p := start(t, s.data(), slices.Concat(s.settings(), []string{
		"--set", "object_store.upload_interval=2s", "--set", "snapshot.threshold_entries=1000",
	})...)
	// The records must outlive the years for which the directory is kept.
	p.do(t, "topic", "create", savedTopic, "--partitions", "1", "--config", "retention.ms=-1", "--config",
		"segment.bytes=50000", "--config", "remote.storage.enable=true", "--config", "local.retention.bytes=10000")
	p.save(t, savedTopic, 0, savedRecords/2)
	p.awaitRemote(t, savedRecords/4)
	p.upload(t, harness.Binary(t))
	p.save(t, savedTopic, savedRecords/2, savedRecords)
	p.awaitRemote(t, savedRecords*3/4)
	p.do(t, "topic", "clone", savedTopic, "cloned")
	p.checkRecords(t, "cloned", savedRecords, savedValue)
	time.Sleep(5 * time.Second) // for the notes of two recovery points
	p.Kill()
}

// awaitRemote waits until the records below an offset are only in the store.
func (p *process) awaitRemote(t *testing.T, offset int64) {
	t.Helper()
	adm := kadm.NewClient(p.client(t))
	for began := time.Now(); ; <-time.After(50 * time.Millisecond) {
		local, err := adm.ListLocalLogStartOffsets(t.Context(), savedTopic)
		if local[savedTopic][0].Offset >= offset {
			return
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("the local records begin at %v: %v", local, err)
		}
	}
}
