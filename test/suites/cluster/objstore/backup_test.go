//go:build long

package objstore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/layout"
	"chronik/test/lib/harness"
)

// noRecoveryPoints is the setting of tests that count snapshots: no recovery point adds one while they run.
const noRecoveryPoints = "object_store.upload_interval=365d"

// records returns lines from..to.
func records(from, to int) string {
	var sb strings.Builder
	for i := from; i <= to; i++ {
		fmt.Fprintf(&sb, "record %06d %s\n", i, strings.Repeat("x", 200))
	}
	return sb.String()
}

func must(t *testing.T, out string, err error) string {
	t.Helper()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return out
}

// created is the output of 'snapshot create --json'.
type created struct {
	Snapshots []struct {
		Group    string `json:"group"`
		Node     int    `json:"node"`
		Index    uint64 `json:"index"`
		Leader   bool   `json:"leader"`
		Uploaded uint64 `json:"uploaded"`
	} `json:"snapshots"`
}

// create takes snapshots of a topic and returns the index at which orders-0 is in the object store.
func create(t *testing.T, c *harness.Cluster) uint64 {
	t.Helper()
	out, err := c.CLI("snapshot", "create", "orders", "--upload", "--json")
	var got created
	if err := json.Unmarshal([]byte(must(t, out, err)), &got); err != nil {
		t.Fatal(err)
	}
	if len(got.Snapshots) != 3 {
		t.Fatalf("%s", out)
	}
	for _, s := range got.Snapshots {
		if s.Uploaded > 0 {
			if !s.Leader || s.Uploaded < s.Index {
				t.Fatalf("%s", out)
			}
			return s.Uploaded
		}
	}
	t.Fatalf("nothing was uploaded: %s", out)
	return 0
}

// objects lists the object store's files below the groups' kind of directory, oldest first.
func objects(t *testing.T, dir, kind string) map[string]bool {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*", "groups", "*", kind, "*"))
	if err != nil {
		t.Fatal(err)
	}
	set := map[string]bool{}
	for _, n := range names {
		set[n] = true
	}
	return set
}

// TestObjectStore produces, uploads, lists and verifies. Then it flips a bit in the store:
// verify must name the object, and a download must use another source and log that.
func TestObjectStore(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	url := "file://" + dir
	c := harness.Start(t, harness.Options{Threshold: 1000, Set: []string{"object_store.url=" + url, noRecoveryPoints}})
	c.CreateTopic("orders", 1)
	out, err := c.CLIInput(records(1, 500), "produce", "orders")
	must(t, out, err)
	first := create(t, c)
	before := objects(t, dir, "objects")
	out, err = c.CLIInput(records(501, 600), "produce", "orders")
	must(t, out, err)
	second := create(t, c)
	if second <= first {
		t.Fatalf("index %d after %d", second, first)
	}

	// Only the new data was sent: about a hundred records.
	group := groupOf(t, c)
	added := addedTo(t, dir, group, before)

	// Snapshots of __meta are taken automatically, and every list shows both places.
	c.Eventually(20*time.Second, "__meta and orders-0 are listed", func() error {
		out, err := c.CLI("snapshot", "list", "--from", url)
		if err != nil {
			return err
		}
		if !strings.Contains(out, "orders-0") || !strings.Contains(out, "__meta") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	out, err = c.CLI("snapshot", "list", "orders", "-o", "wide")
	for _, want := range []string{"node 1", "node 2", "node 3", "object store", fmt.Sprint(first), fmt.Sprint(second)} {
		if !strings.Contains(must(t, out, err), want) {
			t.Errorf("no %q in\n%s", want, out)
		}
	}
	wantOffsets(c, 0, 600, "orders-0")
	out, err = c.CLI("backup", "verify", "--all")
	must(t, out, err)
	metrics(t, c)
	for m := range objects(t, dir, "manifests") {
		out, err := c.CLI("debug", "snapshot", m)
		if !strings.Contains(must(t, out, err), "check           ok") {
			t.Errorf("debug: %s", out)
		}
		break
	}

	// Flip a bit in an object that only the second snapshot names.
	flip(t, added)
	_, err = c.CLI("backup", "verify", "orders", "--from", url) // so that the nodes do not repair it
	if err == nil || !strings.Contains(err.Error(), filepath.Base(added)) || !strings.Contains(err.Error(), "bytes") {
		t.Fatalf("verify: %v", err)
	}
	to := filepath.Join(t.TempDir(), "g1")
	var downloaded struct{ Index uint64 }
	c.MustJSON(&downloaded, "snapshot", "download", "orders-0", "--from", url, "--to", to)
	if downloaded.Index != first {
		t.Errorf("downloaded index %d, want %d", downloaded.Index, first)
	}
	out, err = c.CLI("debug", "snapshot", filepath.Join(to, "checkpoint"))
	if !strings.Contains(must(t, out, err), fmt.Sprintf("index           %d\n", first)) {
		t.Errorf("downloaded: %s", out)
	}
}

// wantOffsets checks the range of offsets that 'snapshot show' reports.
func wantOffsets(c *harness.Cluster, start, next int64, args ...string) {
	c.TB.Helper()
	var shown struct {
		Start int64 `json:"log_start_offset"`
		Next  int64 `json:"next_offset"`
	}
	c.MustJSON(&shown, append([]string{"snapshot", "show"}, args...)...)
	if shown.Start != start || shown.Next != next {
		c.TB.Errorf("the snapshot has the offsets %+v, want %d and %d", shown, start, next)
	}
}

// TestWrongUse checks that the error for each wrong use names the solution.
func TestWrongUse(t *testing.T) {
	t.Parallel()
	exe := harness.Binary(t)
	store := filepath.Join(t.TempDir(), "store")
	for _, w := range []struct {
		line string
		code int
	}{
		{"list --from file://STORE", 1},
		{"list --from gs://x", 2},
		{"show --from file://STORE", 2},
		{"show orders-0 --from file://STORE --cluster c1", 1},
		{"show 7 --from file://STORE --cluster ../x", 2},
		{"download 7 --from file://STORE", 2},
		{"download 7 --from file://STORE --cluster c1 --to STORE/x", 1},
		{"create --partition 1", 2},
		{"lits", 2},
	} {
		var errs strings.Builder
		cmd := exec.Command(exe, "snapshot")
		for word := range strings.FieldsSeq(w.line) {
			cmd.Args = append(cmd.Args, strings.ReplaceAll(word, "STORE", store))
		}
		cmd.Stderr = &errs
		_ = cmd.Run() // the exit code reports it

		if code := cmd.ProcessState.ExitCode(); code != w.code {
			t.Errorf("snapshot %s: exit code %d, want %d", w.line, code, w.code)
		}
		testkit.Golden(t, w.line, errs.String(), testkit.MaskValue(store, "STORE"))
	}
	if _, err := os.Stat(store); err == nil {
		t.Error("a question made the directory")
	}
}

// groupOf is the directory of orders-0 in the store.
func groupOf(t *testing.T, c *harness.Cluster) string {
	t.Helper()
	out, err := c.CLI("snapshot", "show", "orders-0", "--json")
	var v struct {
		GroupID uint64 `json:"group_id"`
	}
	if err := json.Unmarshal([]byte(must(t, out, err)), &v); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("/groups/%d/", v.GroupID)
}

func flip(t *testing.T, name string) {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)/2] ^= 4
	if err := os.WriteFile(name, b, 0o644); err != nil {
		t.Fatal(err)
	}
}

// metrics checks the metrics of the leader of orders-0.
func metrics(t *testing.T, c *harness.Cluster) {
	t.Helper()
	id, _, err := c.Leader("orders-0")
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.Get("http://" + c.Node(id).Admin + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(b), "chronik_archive_uploads_total") ||
		strings.Contains(string(b), "chronik_archive_uploads_total 0\n") {
		t.Errorf("node %d tells of no upload", id)
	}
}

// addedTo returns the largest object that was added to a group. All of them together must have about a hundred records.
func addedTo(t *testing.T, dir, group string, before map[string]bool) (largest string) {
	t.Helper()
	var sum, most int64
	for n := range objects(t, dir, "objects") {
		if before[n] || !strings.Contains(n, group) {
			continue
		}
		st, err := os.Stat(n)
		if err != nil {
			t.Fatal(err)
		}
		sum += st.Size()
		if st.Size() > most {
			largest, most = n, st.Size()
		}
	}
	if sum < 20_000 || sum > 60_000 {
		t.Fatalf("objects of %d bytes were added", sum)
	}
	return largest
}

// TestNewLeaderSendsOnlyWhatIsNew checks that a new leader uses the objects that another node sent, because the files
// of replicas are equal.
func TestNewLeaderSendsOnlyWhatIsNew(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	c := harness.Start(t, harness.Options{Threshold: 1000, Set: []string{"object_store.url=file://" + dir}})
	c.CreateTopic("orders", 1)
	out, err := c.CLIInput(records(1, 500), "produce", "orders")
	must(t, out, err)
	create(t, c)
	group, before := groupOf(t, c), objects(t, dir, "objects")
	old, _, err := c.Leader("orders-0")
	if err != nil {
		t.Fatal(err)
	}
	c.Kill(old)
	c.Eventually(20*time.Second, "another leads", func() error {
		for _, n := range c.Nodes() {
			if r, err := c.Replica(n.ID, "orders-0"); n.ID != old && err == nil && r.Role == "leader" {
				return nil
			}
		}
		return fmt.Errorf("nobody does")
	})
	c.Restart(old)
	c.Eventually(20*time.Second, "the old leader is back", func() error { return c.Ready(old) })
	out, err = c.CLIInput(records(501, 600), "produce", "orders")
	must(t, out, err)
	create(t, c)
	if id, _, err := c.Leader("orders-0"); err != nil || id == old {
		t.Fatalf("node %d leads, %v", id, err)
	}
	addedTo(t, dir, group, before)
	out, err = c.CLI("backup", "verify", "orders")
	must(t, out, err)
}

// TestUnusableStore checks that a cluster serves normally if its object store cannot be written.
func TestUnusableStore(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	c := harness.Start(t, harness.Options{Threshold: 100, Set: []string{"object_store.url=file://" + file + "/store"}})
	c.CreateTopic("orders", 1)
	out, err := c.CLIInput(records(1, 300), "produce", "orders", "--batch-records", "1")
	must(t, out, err)
	if _, err := c.CLI("snapshot", "create", "orders", "--upload"); err == nil ||
		!strings.Contains(err.Error(), "not a directory") {
		t.Fatalf("create: %v", err)
	}
	c.Eventually(20*time.Second, "a node says so", func() error {
		if !strings.Contains(c.Logs(), "Failed to upload snapshot for") {
			return fmt.Errorf("nothing in the logs")
		}
		return nil
	})
	c.Eventually(20*time.Second, "the replicas are equal", func() error { return c.DigestsEqual("orders", 0, 300) })
	for _, n := range c.Nodes() {
		if err := c.Ready(n.ID); err != nil {
			t.Error(err)
		}
	}
}

// objectsWith returns the files of a store that contain a text.
func objectsWith(t *testing.T, dir, text string) (names []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // the cluster changes the store meanwhile
		}
		if b, _ := os.ReadFile(name); bytes.Contains(b, []byte(text)) {
			names = append(names, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// TestForget removes the past of an existing tiered topic, and then a deleted topic.
func TestForget(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "store")
	c := harness.Start(t, harness.Options{
		Set: []string{"object_store.url=file://" + dir, "object_store.upload_interval=1s"},
	})
	cli := func(args ...string) string {
		t.Helper()
		out, err := c.CLI(args...)
		return must(t, out, err)
	}
	c.CreateTopic("orders", 1, "remote.storage.enable=true", "local.retention.bytes=0", "segment.bytes=100000")
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	c.Eventually(time.Minute, "a secret and another record are remote", func() error {
		text := "public "
		if len(objectsWith(t, dir, "secret ")) == 0 {
			text = "secret "
		}
		err := cl.ProduceSync(t.Context(), kgo.StringRecord(strings.Repeat(text, 10_000))).FirstErr()
		if err == nil && !strings.Contains(fmt.Sprint(objectsWith(t, dir, "public ")), "segments") {
			return errors.New("not yet")
		}
		return err
	})
	awaitRecoveryPoint(t, c)
	o := operator{c, t}
	var points api.RecoveryPoints
	o.decode("snapshot list --moments --from file://"+dir, &points)
	if len(points.RecoveryPoints) == 0 {
		t.Error("the store lists no recovery point")
	}
	deleteSecrets(t, c, cl)
	cli("snapshot", "create", "--upload")
	if len(objectsWith(t, dir, "secret ")) == 0 {
		t.Fatal("the past is gone without the command")
	}
	o.says("backup forget orders --dry-run", testkit.MaskIDs, sizes)
	cli("backup", "forget", "orders")
	if left := objectsWith(t, dir, "secret "); len(left) > 0 {
		t.Errorf("removed records are left in %v", left)
	}
	cli("backup", "verify", "orders", "--all")

	parts, _ := filepath.Glob(filepath.Join(dir, "*", "groups", "*", "segments", "*", "0"))
	if err := os.Remove(parts[0]); err != nil {
		t.Fatal(err)
	}
	_, err := c.CLI("backup", "verify", "orders")
	if err == nil || !strings.Contains(err.Error(), filepath.Base(filepath.Dir(parts[0]))) {
		t.Fatalf("verify does not name the lost segment: %v", err)
	}
	testkit.GoldenErr(t, "the hint for a lost segment", err, testkit.MaskPattern(`(?s)^.*chronik: hint: `, ""))

	var shown struct {
		TopicID string `json:"topic_id"`
	}
	if err := json.Unmarshal([]byte(cli("snapshot", "show", "orders-0", "--json")), &shown); err != nil {
		t.Fatal(err)
	}
	cli("topic", "delete", "orders")
	c.CreateTopic("orders", 1)
	deletedLast := testkit.MaskPattern(`: ([^:;]*<deleted>[^;\n]*); (.*)`, ": ${2}; ${1}") // they are sorted by id
	o.fails("backup forget orders", testkit.MaskValue(shown.TopicID, "<deleted>"), testkit.MaskIDs, deletedLast)
	o.fails("backup forget nosuch")
	cli("backup", "forget", "--", shown.TopicID)
	if left := objectsWith(t, dir, "public "); len(left) > 0 {
		t.Errorf("records of the deleted topic are left in %v", left)
	}
}

// deleteSecrets moves the log start behind the secret records. Each record has a segment of its own.
func deleteSecrets(t *testing.T, c *harness.Cluster, cl *kgo.Client) {
	t.Helper()
	var start kadm.Offsets
	secrets := strings.Count(fmt.Sprint(content(t, c, "orders")), `"secret `)
	start.AddOffset("orders", 0, int64(secrets), -1)
	done, err := kadm.NewClient(cl).DeleteRecords(t.Context(), start)
	if err := errors.Join(err, done.Error()); err != nil {
		t.Fatal(err)
	}
}

// restart gives each node its object store, restarts it, and waits until all serve.
func restart(t *testing.T, c *harness.Cluster, url func(node int) string) {
	t.Helper()
	for _, n := range c.Nodes() {
		c.Set(n.ID, "object_store.url=file://"+url(n.ID))
		c.Stop(n.ID)
		c.Restart(n.ID)
		c.Eventually(30*time.Second, "the node serves again", func() error { return c.Ready(n.ID) })
	}
}

// refuses expects a command to fail with each of want in its error.
func refuses(t *testing.T, c *harness.Cluster, args []string, want ...string) {
	t.Helper()
	out, err := c.CLI(args...)
	for _, w := range want {
		if err == nil || !strings.Contains(err.Error(), w) {
			t.Fatalf("chronik %v: %v, want %q\n%s", args, err, w, out)
		}
	}
}

// TestOwnDirectories: with a directory for each node behind the same URL, as with a disk that is not mounted, no
// node uploads, and every command fails. With a shared directory the backup has every group.
func TestOwnDirectories(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("orders", 3)
	out, err := c.CLIInput(records(1, 300), "produce", "orders", "--batch-records", "10")
	must(t, out, err)

	own := func(node int) string { return filepath.Join(dir, fmt.Sprintf("own-%d", node)) }
	restart(t, c, own)
	refuses(t, c, []string{"snapshot", "create", "--upload"}, "node 1 uploads nothing", "node 2 uploads nothing",
		"node 3 uploads nothing", layout.ErrNotShared.Error())
	refuses(t, c, []string{"backup", "verify"}, "node 3 uploads nothing")
	if names, err := filepath.Glob(dir + "/own-*/*/groups"); err != nil || len(names) > 0 {
		t.Fatalf("uploaded: %v, %v", names, err)
	}
	c.Eventually(20*time.Second, "the log has the reason", func() error {
		if !strings.Contains(c.NodeLog(2), "uploading no snapshots") {
			return fmt.Errorf("%s", c.NodeLog(2))
		}
		return nil
	})

	restart(t, c, func(int) string { return filepath.Join(dir, "shared") })
	out, err = c.CLI("snapshot", "create", "--upload")
	must(t, out, err)
	out, err = c.CLI("backup", "verify")
	must(t, out, err)
}

// TestOneOwnDirectory: if one node has a directory of its own behind the URL, the others go on, and the commands
// name it.
func TestOneOwnDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := harness.Start(t, harness.Options{Set: []string{"object_store.url=file://" + filepath.Join(dir, "shared")}})
	c.CreateTopic("orders", 3)
	out, err := c.CLIInput(records(1, 300), "produce", "orders", "--batch-records", "10")
	must(t, out, err)
	out, err = c.CLI("snapshot", "create", "--upload")
	must(t, out, err)
	c.Set(3, "object_store.url=file://"+filepath.Join(dir, "own"))
	c.Stop(3)
	c.Restart(3)
	c.Eventually(30*time.Second, "node 3 serves again", func() error { return c.Ready(3) })
	refuses(t, c, []string{"snapshot", "create", "--upload"}, "node 3 uploads nothing")
	refuses(t, c, []string{"backup", "verify"}, "node 3 uploads nothing")
}
