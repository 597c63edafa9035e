//go:build long

package objstore

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/stores"
	"chronik/internal/storage/segment"
	"chronik/test/lib/harness"
)

const (
	accessKey  = "chronik-test"
	secretKey  = "chronik-test-secret"
	bucketName = "snapshots"
)

var serverProgram = os.Getenv("CHRONIK_TEST_S3_SERVER")

// s3Server runs the S3 server until the test ends and returns its URL and the
// directory in which it keeps the bucket. Credentials are in the environment.
func s3Server(t *testing.T) (url, dir string) {
	t.Helper()
	if serverProgram == "" {
		t.Skip("CHRONIK_TEST_S3_SERVER names no S3 server program (versitygw); 'make compat WHAT=s3' builds one")
	}
	harness.Slot(t)
	root := t.TempDir()
	dir = filepath.Join(root, "data", bucketName)
	for _, d := range []string{dir, filepath.Join(root, "meta")} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	addr := testkit.Addr(t)
	runServer(t, addr, exec.Command(serverProgram, "--quiet", "--port", addr, "--access", accessKey, "--secret",
		secretKey, "posix", "--sidecar", filepath.Join(root, "meta"), filepath.Join(root, "data")))
	t.Setenv("AWS_ACCESS_KEY_ID", accessKey)
	t.Setenv("AWS_SECRET_ACCESS_KEY", secretKey)
	t.Setenv("AWS_SESSION_TOKEN", "")
	return fmt.Sprintf("s3://%s/%%s?endpoint=http://%s", bucketName, addr), dir
}

// runServer runs a program until the test ends, and waits until it answers at addr.
func runServer(t *testing.T, addr string, cmd *exec.Cmd) {
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = log, log
	harness.DiesWithParent(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // killed
		_ = log.Close()
		if t.Failed() {
			b, _ := os.ReadFile(log.Name())
			t.Logf("the server's log:\n%s", b)
		}
	})
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		resp, err := http.Get("http://" + addr)
		if err == nil {
			_ = resp.Body.Close()
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("the server does not answer: %v", err)
		}
	}
}

// TestS3Contract checks that the S3 bucket behaves like every bucket.
func TestS3Contract(t *testing.T) {
	url, _ := s3Server(t)
	checkContract(t, fmt.Sprintf(url, "contract/prefix"))
}

func checkContract(t *testing.T, url string) {
	b, err := stores.Open(url, stores.Options{})
	if err != nil {
		t.Fatal(err)
	}
	buckettest.Run(t, b)
	// More than one page of a listing.
	for i := range 1100 {
		if err := b.Put(t.Context(), fmt.Sprintf("many/%04d", i), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	n := 0
	if err := b.List(t.Context(), "many/", func(bucket.Object) error { n++; return nil }); err != nil || n != 1100 {
		t.Fatalf("%d objects listed, %v", n, err)
	}
}

// TestS3Refusals checks that errors contain the server's message.
func TestS3Refusals(t *testing.T) {
	url, _ := s3Server(t)
	for name, c := range map[string]struct{ key, secret, url, want string }{
		"wrong secret": {accessKey, "wrong", fmt.Sprintf(url, "p"), "SignatureDoesNotMatch"},
		"unknown key":  {"nobody", secretKey, fmt.Sprintf(url, "p"), "access key ID"},
		"anonymous":    {"", "", fmt.Sprintf(url, "p"), "AccessDenied"},
		"no bucket": {
			accessKey, secretKey, strings.Replace(fmt.Sprintf(url, "p"), bucketName, "nosuch", 1), "NoSuchBucket",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("HOME", t.TempDir()) // it has no credentials
			t.Setenv("AWS_ACCESS_KEY_ID", c.key)
			t.Setenv("AWS_SECRET_ACCESS_KEY", c.secret)
			b, err := stores.Open(c.url, stores.Options{})
			if err != nil {
				t.Fatal(err)
			}
			if err := b.Put(t.Context(), "x", []byte("x")); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("put: %v", err)
			}
			if err := b.List(t.Context(), "", func(bucket.Object) error { return nil }); err == nil ||
				!strings.Contains(err.Error(), c.want) {
				t.Errorf("list: %v", err)
			}
		})
	}
}

// TestS3Cluster keeps a cluster's snapshots on the S3 server.
func TestS3Cluster(t *testing.T) {
	format, dir := s3Server(t)
	url := fmt.Sprintf(format, "east")
	c := harness.Start(t, harness.Options{Threshold: 1000, Set: []string{"object_store.url=" + url}})
	c.CreateTopic("orders", 1)
	must := func(out string, err error) string {
		t.Helper()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return out
	}
	produce := func(from, to int) {
		var sb strings.Builder
		for i := from; i <= to; i++ {
			fmt.Fprintf(&sb, "record %06d %s\n", i, strings.Repeat("x", 200))
		}
		must(c.CLIInput(sb.String(), "produce", "orders"))
		must(c.CLI("snapshot", "create", "orders", "--upload"))
	}
	produce(1, 300)
	before, _ := filepath.Glob(filepath.Join(dir, "east", "*", "groups", "*", "objects", "*"))
	produce(301, 400)
	if out := must(c.CLI("snapshot", "show", "orders-0", "--from", url)); !strings.Contains(out, "0 to before 400") {
		t.Fatalf("show: %s", out)
	}
	must(c.CLI("backup", "verify", "--from", url, "--all"))
	to := filepath.Join(t.TempDir(), "g1")
	must(c.CLI("snapshot", "download", "orders-0", "--from", url, "--to", to))
	must(c.CLI("debug", "snapshot", filepath.Join(to, "checkpoint")))

	// The objects that only the second snapshot names are corrupt directly on the server's disk.
	after, _ := filepath.Glob(filepath.Join(dir, "east", "*", "groups", "*", "objects", "*"))
	for _, name := range after {
		if strings.Contains(strings.Join(before, " "), name) {
			continue
		}
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		b[len(b)/2] ^= 1
		if err := os.WriteFile(name, b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	// With --from, the nodes do not learn of the corruption, and do not repair it.
	if out, err := c.CLI("backup", "verify", "orders", "--from", url); err == nil ||
		!strings.Contains(err.Error(), "/objects/") {
		t.Fatalf("verify: %v %s", err, out)
	}
	if out := must(c.CLI("snapshot", "download", "orders-0", "--from", url, "--to", to+"b")); strings.Contains(out,
		"index 4:") {
		t.Fatalf("download: %s", out)
	}
}

const (
	// minute stands for the full minute at which the nodes capture their groups.
	minute = 2 * time.Second
	// The first records fill two segments of two parts each.
	s3RecordBytes, s3SegmentBytes, firstRecords, laterRecords = 10_000, 20 << 20, 4500, 100
)

func s3Value(n int) string { return fmt.Sprintf("%-*d", s3RecordBytes, n) }

// onServer is a cluster whose store is on a server.
type onServer struct {
	*harness.Cluster
	t     *testing.T
	url   string
	store bucket.Bucket
}

// produce writes the records from..to-1, and lets a consumer group commit half of them.
func (s *onServer) produce(topic string, from, to int) {
	s.t.Helper()
	var lines strings.Builder
	for n := from; n < to; n++ {
		lines.WriteString(s3Value(n) + "\n")
	}
	testkit.Must(s.CLIInput(lines.String(), "produce", topic))
	s.Must("group", "reset", "billing", "--topic", topic, "--to", fmt.Sprint(to/2), "--create")
}

// check checks that a topic has exactly n records, and the offset that produce has committed.
func (s *onServer) check(topic string, n int) {
	s.t.Helper()
	testkit.NoErr(s.t, s.CheckRecords(topic, 0, n, s3Value))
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

// recoveryPoint waits until the store has a recovery point that is later than now, and returns it.
func (s *onServer) recoveryPoint() string {
	s.t.Helper()
	at := time.Now().Truncate(minute).Add(minute).UTC().Format(time.RFC3339)
	s.Eventually(30*time.Second, "the store has the recovery point "+at, func() error {
		out, err := s.CLI("backup", "restore", "--from", s.url, "--at", at, "--node-id", "1",
			"--data-dir", s.t.TempDir(), "--dry-run", "--json")
		if err == nil && !strings.Contains(out, at[len("2006-01-02T"):len(at)-1]) {
			return errors.New(out)
		}
		return err
	})
	return at
}

// objects returns the names of the objects below dir that match a pattern.
func (s *onServer) objects(dir, pattern string) (names []string) {
	s.t.Helper()
	matches := regexp.MustCompile(pattern).MatchString
	testkit.NoErr(s.t, s.store.List(s.t.Context(), dir, func(o bucket.Object) error {
		if matches(o.Name) {
			names = append(names, o.Name)
		}
		return nil
	}))
	return names
}

// indexes returns the indexes of all remote segments.
func (s *onServer) indexes() []string { return s.objects("", `/segments/[^/]+/index$`) }

func (s *onServer) awaitIndexes(n int) {
	s.t.Helper()
	s.Eventually(time.Minute, "the store has the remote segments", func() error {
		if got := s.indexes(); len(got) < n {
			return fmt.Errorf("it has %d of %d: %v", len(got), n, got)
		}
		return nil
	})
}

func TestS3TiersAndThePast(t *testing.T) {
	format, _ := s3Server(t)
	tiersAndThePast(t, fmt.Sprintf(format, "west"))
}

// tiersAndThePast offloads segments and reads them, makes a clone, restores a topic and the whole cluster as of
// an earlier recovery point, and forgets a deleted topic.
func tiersAndThePast(t *testing.T, url string) {
	t.Setenv("TZ", "UTC")
	s := &onServer{t: t, url: url, store: testkit.Must(stores.Open(url, stores.Options{}))}
	s.Cluster = harness.Start(t, harness.Options{
		Set: []string{"object_store.url=" + s.url, fmt.Sprint("object_store.upload_interval=", minute)},
	})
	s.CreateTopic("orders", 1, "remote.storage.enable=true", fmt.Sprint("segment.bytes=", s3SegmentBytes),
		"local.retention.ms=1")
	s.produce("orders", 0, firstRecords)
	s.awaitIndexes(2)
	s.check("orders", firstRecords)
	at := s.recoveryPoint()
	s.produce("orders", firstRecords, firstRecords+laterRecords)

	s.Must("topic", "clone", "orders", "staging")
	s.check("staging", firstRecords+laterRecords)
	s.Must("backup", "restore", "orders", "--tiered", "--at", at, "--as", "earlier")
	s.check("earlier", firstRecords)
	s.awaitCopied("staging")
	s.awaitCopied("earlier")
	s.Must("snapshot", "create", "--upload")
	s.Must("backup", "verify", "--from", s.url)

	before := s.indexes()
	s.Must("topic", "delete", "staging", "--yes")
	s.Must("backup", "forget", "staging", "--yes")
	if after := s.indexes(); len(after) > len(before)-3 {
		t.Errorf("the store had the remote segments %v, and still has %v", before, after)
	}
	s.check("orders", firstRecords+laterRecords)
	s.restore(at)
}

// awaitCopied waits until a topic needs no other topic's objects, and those of no other cluster.
func (s *onServer) awaitCopied(topic string) {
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

// restore replaces the cluster by that of a recovery point. When that has copied the remote segments, the old folder can
// go.
func (s *onServer) restore(at string) {
	s.t.Helper()
	for id := 1; id <= 3; id++ {
		s.Kill(id)
		s.Wipe(id)
	}
	old := testkit.Must(s.store.Dirs(s.t.Context(), ""))
	before := len(s.indexes())
	s.Must("backup", "restore", "--from", s.url, "--at", at, "--node-id", "1", "--data-dir", s.Node(1).Dir)
	for id := 1; id <= 3; id++ {
		s.Restart(id)
	}
	s.check("orders", firstRecords)
	s.awaitIndexes(before + 2)
	s.awaitCopied("orders")
	for _, folder := range old {
		for _, name := range s.objects(folder+"/", "") {
			testkit.NoErr(s.t, s.store.Delete(s.t.Context(), name))
		}
	}
	s.Must("snapshot", "create", "orders", "--upload")
	s.Must("backup", "verify", "orders")
	s.check("orders", firstRecords)
}

// TestS3Copies reports how many objects the server copies in a second.
func TestS3Copies(t *testing.T) {
	format, _ := s3Server(t)
	b := testkit.Must(stores.Open(fmt.Sprintf(format, "copies"), stores.Options{}))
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
