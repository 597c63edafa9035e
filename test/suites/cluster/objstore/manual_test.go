//go:build long

package objstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/catalog"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
	"chronik/test/lib/harness"
)

// manualCommands returns the commands of the pages about the object store. Those for drills run in drill_test.go.
func manualCommands(t *testing.T) (lines []string) {
	t.Helper()
	for _, name := range []string{
		"operate/backups.md", "operate/object-stores.md", "reference/backups.md", "reference/node-recovery.md",
	} {
		page, err := os.ReadFile(filepath.Join("..", "..", "..", "..", "docs", name))
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range regexp.MustCompile("(?ms)^ *```sh\n(.*?)\n *```$").FindAllSubmatch(page, -1) {
			for line := range strings.SplitSeq(string(block[1]), "\n") {
				lines = append(lines, strings.TrimPrefix(strings.TrimSpace(line), "chronik "))
			}
		}
	}
	return slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "backup drill") })
}

// isPointInTime reports whether a command belongs to the section "Point-in-time recovery", which has its own test.
func isPointInTime(line string) bool {
	return strings.Contains(line, " prices") || strings.HasPrefix(line, "dev run ") || strings.HasPrefix(line, "sleep ")
}

// awaitRecoveryPoint returns a complete recovery point that is later than the call.
func awaitRecoveryPoint(t *testing.T, c *harness.Cluster) (at time.Time) {
	t.Helper()
	after := time.Now()
	c.Eventually(time.Minute, "a complete recovery point", func() error {
		var ms api.RecoveryPoints
		out, err := c.CLI("snapshot", "list", "--moments", "--json")
		if err := errors.Join(err, json.Unmarshal([]byte(out), &ms)); err != nil {
			return err
		}
		for _, r := range ms.RecoveryPoints {
			if r.MissingRaftGroups == 0 && r.To.After(after) {
				at = r.To
				return nil
			}
		}
		return errors.New(out)
	})
	return at
}

// manual runs the commands of the manual on a cluster.
type manual struct {
	operator
	// store is the directory of the object store, and first the id of the first cluster.
	store, first string
	// left has the commands that have not run yet. actual has the values for their examples.
	left   []string
	actual *strings.Replacer
}

// take returns the shortest of the remaining commands that contains part.
func (m *manual) take(part string) string {
	m.t.Helper()
	k := slices.IndexFunc(m.left, func(line string) bool { return strings.Contains(line, part) })
	if k < 0 {
		m.t.Fatalf("the manual has no command %q among %q", part, m.left)
	}
	line := m.actual.Replace(m.left[k])
	m.left = slices.Delete(m.left, k, k+1)
	return line
}

func (m *manual) run(part string, want ...string) {
	m.t.Helper()
	line := m.take(part)
	m.t.Logf("chronik %s\n%s", line, m.prints(line, want...))
}

// masks adds those for the values of this run.
func (m *manual) masks(first []testkit.Mask) []testkit.Mask {
	return slices.Concat(first, []testkit.Mask{
		testkit.MaskValue(m.first, "<cluster>"),
		testkit.MaskValue(m.store, "<store>"),
		testkit.MaskValue(m.Dir, "<data>"),
		testkit.MaskPattern(`\d+: clicks, .*`, "<topics>"),
		testkit.MaskIDs,
		sizes,
	})
}

// says and fails are those of operator, with the masks of this run.
func (m *manual) says(command string, masks ...testkit.Mask) {
	m.t.Helper()
	m.operator.says(command, m.masks(masks)...)
}

func (m *manual) fails(command string, masks ...testkit.Mask) {
	m.t.Helper()
	m.operator.fails(command, m.masks(masks)...)
}

var (
	// sizes masks the sizes of backups, which depend on the number of uploads.
	sizes = testkit.MaskPattern(`\b[\d.]+ [kM]B\b`, "<bytes>")
	// liveCounts masks the numbers of records that depend on the speed of a running producer.
	liveCounts = testkit.MaskPattern(`(?m)(^orders +)[1-9]\d*|\b[1-9]\d*( records)`, "${1}<n>${2}")
	// conclusion keeps the first line of the last paragraph of a report.
	conclusion = testkit.MaskPattern(`(?s)^.*\n\n([^\n]+).*`, "${1}")
)

// awaitJSON repeats a command with --json until it succeeds and done accepts its output.
func awaitJSON[T any](c *harness.Cluster, command string, done func(T) bool) {
	c.TB.Helper()
	c.Eventually(time.Minute, command, func() error {
		var got T
		out, err := c.CLI(strings.Fields(command + " --json")...)
		if err := errors.Join(err, json.Unmarshal([]byte(out), &got)); err != nil {
			return err
		}
		if !done(got) {
			return errors.New(out)
		}
		return nil
	})
}

// clusterList is the output of 'backup list --json'.
type clusterList struct{ Clusters []listedCluster }

type listedCluster struct {
	catalog.Cluster
	This bool `json:"this_cluster"`
}

// topicList is the output of 'backup list TOPIC --json' and of 'backup verify --json'.
type topicList struct {
	Topics []listedTopic
	Points []listedPoints `json:"points_in_time"`
}

type listedTopic struct {
	Topic         string
	Records       int64
	Deleted, Good bool
}

type listedPoints struct{ Complete bool }

// verifies runs a 'backup verify' command, which must find a good backup of the topic.
func (m *manual) verifies(command, topic string) {
	m.t.Helper()
	var got topicList
	m.decode(command, &got, topic)
	if !slices.ContainsFunc(got.Topics, func(v listedTopic) bool { return v.Topic == topic && v.Good }) {
		m.t.Fatalf("%s finds no good backup of %s: %+v", command, topic, got)
	}
}

// inspectBackup runs the commands that show the first backup.
func (m *manual) inspectBackup() {
	m.verifies(m.take("backup verify"), "orders")

	status := m.take("backup status")
	awaitJSON(m.Cluster, status, func(s api.BackupState) bool { return s.State == api.BackupComplete })
	m.prints(status)

	var list clusterList
	m.decode(m.take("backup list"), &list, m.first)
	all := list.Clusters
	if len(all) != 1 || !all[0].This || !slices.Equal(all[0].Topics, []string{"clicks", "orders"}) {
		m.t.Fatalf("the clusters are %+v", all)
	}

	var orders topicList
	m.decode(m.take("backup list orders"), &orders)
	if !slices.Equal(orders.Topics, []listedTopic{{Topic: "orders", Records: 100}}) ||
		!slices.Contains(orders.Points, listedPoints{Complete: true}) {
		m.t.Fatalf("the backup of orders is %+v", orders)
	}
}

// TestManual runs the commands of the manual for backups, tiers, clones, restores and a recovery.
func TestManual(t *testing.T) {
	t.Parallel()
	m := &manual{store: filepath.Join(t.TempDir(), "store"), left: slices.DeleteFunc(manualCommands(t), isPointInTime)}
	url := "file://" + m.store
	c := harness.Start(t, harness.Options{Set: []string{"object_store.url=" + url, "object_store.upload_interval=1s"}})
	m.operator = operator{c, t}
	c.CreateTopic("orders", 1)
	c.CreateTopic("clicks", 1)
	m.produce("orders", records(1, 100))
	m.prints("group reset billing --topic orders --create --to 40")
	var cl api.Cluster
	testkit.NoErr(t, c.Get(1, "/v1/cluster", &cl))
	m.first = cl.ClusterID
	at := layout.RecoveryPointText(awaitRecoveryPoint(t, c))
	m.actual = strings.NewReplacer("14:45", at,
		"file:///mnt/backups/chronik", url,
		"/var/lib/chronik", c.Node(1).Dir, "Y3WDi-i6wKumcbLpvu18Eg", m.first)
	slices.SortStableFunc(m.left, func(a, b string) int { return len(a) - len(b) })

	m.says(m.take("backup now"))
	m.inspectBackup()
	m.prints("status -o wide --admin "+c.Node(1).Admin, "backup ")
	m.run("topic alter")
	m.run("topic describe", "remote.storage.enable=true")
	m.says(m.take("topic clone"))
	m.says("backup restore orders --as orders-1445 --at " + at)
	m.fails("backup restore orders --as x --at 2020-01-01T10:30:00Z",
		testkit.MaskValue(layout.LocalText(time.Date(2020, 1, 1, 10, 30, 0, 0, time.UTC)), "<that time>"))
	m.fails("backup verify nothing")
	m.restoreDeletedTopic()
	m.loseAllDisks()
	m.forget()
	c.Kill(1)
	m.says("cluster recover --data-dir "+c.Node(1).Dir+" --dry-run", conclusion)
	m.says("cluster recover --data-dir "+c.Node(1).Dir, conclusion)
	if len(m.left) > 0 {
		t.Errorf("no test runs these commands of the manual: %q", m.left)
	}
}

// TestManualPointInTime follows the section "Point-in-time recovery", with the records of its local exercise.
func TestManualPointInTime(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{
		Set: []string{"object_store.url=file://" + t.TempDir(), "object_store.upload_interval=1s"},
	})
	m := &manual{operator: operator{c, t}, actual: strings.NewReplacer()}
	m.left = slices.DeleteFunc(manualCommands(t), func(line string) bool { return !isPointInTime(line) })
	slices.SortStableFunc(m.left, func(a, b string) int { return len(a) - len(b) })

	// The exercise gets its cluster from 'dev run'. The other steps run on that of the harness.
	m.shell("chronik " + strings.Replace(m.take("dev run"), "-- bash", "-- chronik backup now", 1))
	m.run("topic create")
	m.shell(m.take("seq 100"))

	// A loaded machine can take longer than the exercise sleeps, so wait for the recovery point instead.
	m.take("sleep")
	m.actual = strings.NewReplacer("14:45", awaitRecoveryPoint(t, c).Local().Format(time.TimeOnly))
	m.shell(m.take("echo bad"))

	m.says(m.take("--as prices-before"))
	good := m.prints(m.take("consume prices-before"), "\n100\n")
	m.verifies(m.take("backup verify"), "prices")
	m.says(m.take("topic delete prices"))
	m.says(m.take("backup restore prices"))
	if got := m.prints("consume prices --from-beginning --exit-at-end"); got != good || strings.Contains(got, "bad") {
		t.Errorf("the recovered topic has:\n%s\nits copy has:\n%s", got, good)
	}

	m.says(m.take("cluster resume-retention"))
	m.says(m.take("topic delete prices-before"))
	if len(m.left) > 0 {
		t.Errorf("no test runs these commands of the manual: %q", m.left)
	}
}

// shell runs a line of the manual that needs a shell.
func (m *manual) shell(line string) {
	m.t.Helper()
	bin := m.t.TempDir()
	testkit.NoErr(m.t, os.Symlink(m.Exe, filepath.Join(bin, "chronik")))

	cmd := exec.CommandContext(m.t.Context(), "sh", "-e", "-c", line)
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "TMPDIR="+m.t.TempDir(),
		"CHRONIK_BOOTSTRAP="+m.Bootstrap()[0])
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("%s: %v\n%s", line, err, out)
	}
}

// shop is a producer that creates its topic on demand.
type shop struct {
	mu    sync.Mutex
	acked []string
}

func (s *shop) produce(ctx context.Context, cl *kgo.Client) {
	for n := 0; ctx.Err() == nil; n++ {
		r := &kgo.Record{Topic: "orders", Value: fmt.Append(nil, "live-", n)}
		err := cl.ProduceSync(ctx, r).FirstErr()
		if errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition) {
			cl.PurgeTopicsFromClient("orders") // this client needs it for a topic with a new id
		}
		if err == nil {
			s.mu.Lock()
			s.acked = append(s.acked, string(r.Value))
			s.mu.Unlock()
		}
	}
}

// awaitMore waits for some acknowledged records. It returns the place of the first that was sent after the call.
func (s *shop) awaitMore(c *harness.Cluster) (from int) {
	count := func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.acked)
	}
	before := count()
	c.Eventually(time.Minute, "the producer goes on", func() error {
		if count() < before+5 {
			return errors.New("too few new records")
		}
		return nil
	})
	return before + 1 // one record may have been on its way
}

// restoreDeletedTopic follows the section "Restore a deleted topic" while a producer runs.
func (m *manual) restoreDeletedTopic() {
	var s shop
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(m.t.Context())
	defer running.Wait()
	defer stop()
	cl := m.Client(kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.ProducerLinger(10*time.Millisecond))
	running.Go(func() { s.produce(ctx, cl) })
	s.awaitMore(m.Cluster)
	m.prints("topic delete orders")
	afterDeletion := s.awaitMore(m.Cluster)
	m.says(m.take("backup restore orders"), liveCounts)
	s.awaitMore(m.Cluster)
	stop()
	running.Wait()

	consume, produce, _ := strings.Cut(m.take("consume orders-recreated"), " | chronik ")
	m.produce(strings.TrimPrefix(produce, "produce "), m.prints(consume))
	m.says(m.take("topic delete orders-recreated"))
	values := strings.Fields(m.prints("consume orders --from-beginning --exit-at-end", records(1, 100), "live-0\n"))
	for _, v := range s.acked[afterDeletion:] {
		if !slices.Contains(values, v) {
			m.t.Fatalf("the acknowledged record %s is lost", v)
		}
	}
	m.prints("group describe billing", " 40 ")
	m.says(m.take("cluster resume-retention orders"), liveCounts)
}

// freezeBetweenRecoveryPoints stops the nodes while none has written only its part of a recovery point. After a crash in
// such a moment, the restore asks for --accept-loss. With a point in each second, the test would often meet one.
func (m *manual) freezeBetweenRecoveryPoints() {
	store := testkit.Must(stores.Open("file://"+m.store, stores.Options{FS: vfs.Default}))
	folder := testkit.Must(layout.New(store).Cluster(m.first))
	m.Eventually(time.Minute, "the newest recovery point is complete", func() error {
		m.SignalAll(syscall.SIGSTOP)
		recent, err := folder.RecentRecoveryPoints(m.t.Context(), 1)
		if err == nil && len(recent) > 0 && recent[0].Complete {
			return nil
		}
		m.SignalAll(syscall.SIGCONT)
		return errors.Join(err, errors.New("it is not"))
	})
}

// loseAllDisks follows the section "Restore a whole cluster".
func (m *manual) loseAllDisks() {
	const consume = "consume orders --from-beginning --exit-at-end"
	before := m.prints(consume)
	m.prints("backup now")
	m.freezeBetweenRecoveryPoints()
	m.KillAll()
	for id := 1; id <= 3; id++ {
		m.Wipe(id)
	}
	m.run("backup list --from", m.first, "clicks, orders")
	restore := m.take("--node-id 1 --data-dir /var/lib/chronik")
	m.fails(restore + " --cluster other")
	m.fails(restore+" --at 2020-01-01", testkit.MaskValue("2020-01-01 00:00", "<that midnight>"))

	// The last note names the restored topics. Those before it depend on the times of the uploads.
	fromLastNote := testkit.MaskPattern(`(?s)^.*\n([^\n]+\n\n)`, "${1}")
	m.says(m.take("/var/lib/chronik --at"), fromLastNote)
	m.says(m.take("--node-id 1 --data-dir /var/lib/chronik --dry-run"), fromLastNote, liveCounts)
	m.says(restore, conclusion)

	for id := 1; id <= 3; id++ {
		m.Restart(id)
	}
	m.prints(strings.Replace(m.take("health --wait"), "1h", "2m", 1), "healthy")
	if after := m.prints(consume); after != before {
		m.t.Fatalf("orders has %d bytes after the restore, and had %d", len(after), len(before))
	}
	m.prints("group describe billing", " 40 ")
	m.says(m.take("cluster resume-retention --dry-run"), liveCounts)
	m.says(m.take("cluster resume-retention orders"), liveCounts)
	m.says(m.take("cluster resume-retention"))
}

// forget removes a topic from both clusters in the store, and then the old cluster.
func (m *manual) forget() {
	cluster, folder := m.take("backup forget --cluster"), filepath.Join(m.store, m.first)
	awaitJSON(m.Cluster, "backup list", func(l clusterList) bool {
		return slices.ContainsFunc(l.Clusters, func(c listedCluster) bool {
			return c.Origin.Cluster == m.first && !c.Origin.BackupAt.IsZero()
		})
	})
	m.fails(cluster)
	m.fails("backup forget orders --dry-run", testkit.MaskPattern(`(?s)^.*\n(exit status)`, "${1}"))
	testkit.NoErr(m.t, filepath.WalkDir(folder, func(name string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Chtimes(name, time.Time{}, time.Now().Add(-time.Hour)))
	}))
	awaitJSON(m.Cluster, cluster+" --dry-run", func(any) bool { return true })
	m.says(cluster + " --dry-run")

	var old topicList
	m.decode("backup list orders --cluster "+m.first, &old)
	if !slices.ContainsFunc(old.Topics, func(v listedTopic) bool { return v.Deleted }) {
		m.t.Fatalf("the old cluster has no deleted topic: %+v", old)
	}

	m.says(m.take("backup forget orders"), testkit.MaskPattern(`orders \(.*\d records?\)`, "<topics named orders>"))
	m.fails("backup list orders --cluster " + m.first)
	m.verifies("backup verify orders-1445 --cluster "+m.first, "orders-1445")
	m.says(cluster)
	if _, err := os.Stat(folder); !errors.Is(err, fs.ErrNotExist) {
		m.t.Errorf("the folder of the old cluster is still there: %v", err)
	}
	m.prints("backup verify", "orders")
	m.prints("consume orders-test --from-beginning --exit-at-end", records(1, 100))
}
