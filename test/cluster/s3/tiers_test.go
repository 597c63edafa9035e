package s3

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/storage/segment"
	"chronik/test/harness"
)

const (
	// minute stands for the full minute at which the nodes capture their groups.
	minute = 2 * time.Second
	// The first records fill two segments of two parts each.
	recordBytes, segmentBytes, firstRecords, laterRecords = 10_000, 20 << 20, 4500, 100
)

func value(n int) string { return fmt.Sprintf("%-*d", recordBytes, n) }

// site is a cluster whose store is on the S3 server.
type site struct {
	*harness.Cluster
	t *testing.T
	// dir is the directory in which the server keeps the store.
	url, dir string
}

func (s *site) must(args ...string) string {
	s.t.Helper()
	began := time.Now()
	out, err := s.CLI(args...)
	if err != nil {
		s.t.Fatalf("%v\n%s", err, out)
	}
	s.t.Logf("chronik %s (%v)", strings.Join(args, " "), time.Since(began).Round(time.Millisecond))
	return out
}

// produce writes the records from..to-1, and lets a consumer group commit half of them.
func (s *site) produce(topic string, from, to int) {
	s.t.Helper()
	var lines strings.Builder
	for n := from; n < to; n++ {
		lines.WriteString(value(n) + "\n")
	}
	testkit.Must(s.CLIInput(lines.String(), "produce", topic))
	s.must("group", "reset", "billing", "--topic", topic, "--to", fmt.Sprint(to/2), "--create")
}

// check checks that a topic has exactly n records, and the offset that produce has committed.
func (s *site) check(topic string, n int) {
	s.t.Helper()
	testkit.NoErr(s.t, s.CheckRecords(topic, 0, n, value))
	adm := kadm.NewClient(s.Client())
	s.Eventually(20*time.Second, "the offsets of "+topic, func() error {
		ends, err := adm.ListEndOffsets(s.t.Context(), topic)
		committed, failed := adm.FetchOffsets(s.t.Context(), "billing")
		if ends[topic][0].Offset != int64(n) || committed[topic][0].At != int64(n/2) {
			return errors.Join(fmt.Errorf("it ends at %v, and the group is at %v", ends, committed[topic]), err, failed)
		}
		return nil
	})
}

// restorePoint waits until the store has a restore point that is later than now, and returns it.
func (s *site) restorePoint() string {
	s.t.Helper()
	at := time.Now().Truncate(minute).Add(minute).UTC().Format(time.RFC3339)
	s.Eventually(30*time.Second, "the store has the moment "+at, func() error {
		out, err := s.CLI("restore", "--from", s.url, "--at", at, "--node-id", "1", "--data-dir", s.t.TempDir(),
			"--dry-run")
		if err == nil && !strings.Contains(out, at[len("2006-01-02T"):len(at)-1]) {
			return errors.New(out)
		}
		return err
	})
	return at
}

// indexes returns the files with the indexes of all remote segments.
func (s *site) indexes() []string {
	return testkit.Must(filepath.Glob(filepath.Join(s.dir, "*", "groups", "*", "segments", "*", "index")))
}

func (s *site) awaitIndexes(n int) {
	s.t.Helper()
	s.Eventually(time.Minute, "the store has the cold segments", func() error {
		if got := s.indexes(); len(got) < n {
			return fmt.Errorf("it has %d of %d: %v", len(got), n, got)
		}
		return nil
	})
}

// TestTiersAndThePast offloads segments and reads them, makes a clone, restores a topic and the whole cluster as of an
// earlier restore point, and forgets a deleted topic.
func TestTiersAndThePast(t *testing.T) {
	t.Setenv("TZ", "UTC")
	format, dir := server(t)
	s := &site{t: t, url: fmt.Sprintf(format, "west"), dir: filepath.Join(dir, "west")}
	s.Cluster = harness.Start(t, harness.Options{
		Set: []string{"object_store.url=" + s.url, fmt.Sprint("object_store.upload_interval=", minute)},
	})
	s.CreateTopic("orders", 1, "remote.storage.enable=true", fmt.Sprint("segment.bytes=", segmentBytes),
		"local.retention.ms=1")
	s.produce("orders", 0, firstRecords)
	s.awaitIndexes(2)
	s.check("orders", firstRecords)
	at := s.restorePoint()
	s.produce("orders", firstRecords, firstRecords+laterRecords)

	s.must("topic", "clone", "orders", "staging")
	s.check("staging", firstRecords+laterRecords)
	s.must("topic", "restore", "orders", "--at", at, "--as", "earlier")
	s.check("earlier", firstRecords)
	s.awaitCopied("staging")
	s.awaitCopied("earlier")
	s.must("snapshot", "create", "--upload")
	s.must("snapshot", "verify", "--from", s.url)

	before := s.indexes()
	s.must("topic", "delete", "staging", "--yes")
	s.must("snapshot", "forget", "staging", "--yes")
	if after := s.indexes(); len(after) > len(before)-3 {
		t.Errorf("the store had the cold segments %v, and still has %v", before, after)
	}
	s.check("orders", firstRecords+laterRecords)
	s.restore(at)
}

// awaitCopied waits until a topic needs no other topic's objects, and those of no other cluster.
func (s *site) awaitCopied(topic string) {
	s.t.Helper()
	s.Eventually(time.Minute, "the segments of "+topic+" are copied", func() error {
		var cluster api.Cluster
		var storage api.TopicStorage
		err := errors.Join(s.Get(1, "/v1/cluster", &cluster), s.Get(1, "/v1/topics/"+topic+"/storage", &storage))
		if storage.Origin != nil || len(cluster.Ancestors) > 0 {
			return fmt.Errorf("the origin is %+v, and the ancestors are %v", storage.Origin, cluster.Ancestors)
		}
		return err
	})
}

// restore replaces the cluster by that of a restore point. When that has copied the remote segments, the old folder can
// go.
func (s *site) restore(at string) {
	s.t.Helper()
	for id := 1; id <= 3; id++ {
		s.Kill(id)
		s.Wipe(id)
	}
	old := slices.DeleteFunc(testkit.Must(filepath.Glob(filepath.Join(s.dir, "*"))), func(name string) bool {
		return !testkit.Must(os.Stat(name)).IsDir()
	})
	before := len(s.indexes())
	s.must("restore", "--from", s.url, "--at", at, "--node-id", "1", "--data-dir", s.Node(1).Dir)
	for id := 1; id <= 3; id++ {
		s.Restart(id)
	}
	s.check("orders", firstRecords)
	s.awaitIndexes(before + 2)
	s.awaitCopied("orders")
	for _, folder := range old {
		testkit.NoErr(s.t, os.RemoveAll(folder))
	}
	s.must("snapshot", "create", "--upload")
	s.must("snapshot", "verify", "orders-0")
	s.check("orders", firstRecords)
}

// TestCopies reports how many objects the server copies in a second.
func TestCopies(t *testing.T) {
	format, _ := server(t)
	b := testkit.Must(bucket.Open(fmt.Sprintf(format, "copies"), bucket.Options{}))
	const workers = 4
	for size, each := range map[int]int{4 << 10: 100, segment.PartBytes: 8} {
		data := testkit.Noise(1, size)
		testkit.NoErr(t, b.Put(t.Context(), "source", data))
		began := time.Now()
		var wg sync.WaitGroup
		for w := range workers {
			wg.Go(func() {
				for i := range each {
					if err := b.Copy(t.Context(), "source", fmt.Sprintf("%d/%d", w, i)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		t.Logf("%.0f objects of %d KiB a second, with %d requests at a time",
			float64(workers*each)/time.Since(began).Seconds(), size>>10, workers)
		got := make([]byte, size+1)
		if n, err := b.ReadAt(t.Context(), "0/0", got, 0); err != nil || !slices.Equal(got[:n], data) {
			t.Errorf("the copy has %d bytes, or other ones: %v", n, err)
		}
	}
}
