//go:build long

package cli

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// scrape returns the metrics page of node id.
func scrape(t *testing.T, c *harness.Cluster, id int) string {
	t.Helper()
	resp, err := http.Get("http://" + c.Node(id).Admin + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s, %v", resp.Status, err)
	}
	return string(b)
}

// value returns the value of a series from the first node that has it. The series is written as on the metrics page.
func value(t *testing.T, c *harness.Cluster, series string) (float64, bool) {
	t.Helper()
	for id := 1; id <= 3; id++ {
		for line := range strings.Lines(scrape(t, c, id)) {
			if text, ok := strings.CutPrefix(line, series+" "); ok {
				v, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
				if err != nil {
					t.Fatal(err)
				}
				return v, true
			}
		}
	}
	return 0, false
}

// metrics checks the names of all metrics, the number of series, the values of the lags, and that their reference is up
// to date.
func metrics(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "lag", "--partitions", "1")
	must(t, c, "a\nb\nc\nd\ne", "produce", "lag")
	must(t, c, "", "consume", "lag", "--group", "late", "--max", "2")
	must(t, c, "", "group", "reset", "queued", "--topic", "lag", "--create", "--share", "--to", "earliest")
	c.Eventually(10*time.Second, "the lag of the group is reported", func() error {
		if v, ok := value(t, c, `chronik_group_consumer_lag_records{group="late",partition="0",topic="lag"}`); !ok ||
			v != 3 {
			return fmt.Errorf("%v, %t; want 3", v, ok)
		}
		return nil
	})
	must(t, c, "", "topic", "create", "halves", "--partitions", "2")
	must(t, c, "a", "produce", "halves", "--partition", "0")
	must(t, c, "", "group", "reset", "slow", "--topic", "halves", "--partition", "1", "--create", "--to", "earliest")
	must(t, c, "", "topic", "create", "emptied", "--partitions", "1")
	must(t, c, "a\nb\nc", "produce", "emptied")
	must(t, c, "", "group", "reset", "slow", "--topic", "emptied", "--create", "--to", "earliest")
	ends := kadm.Offsets{"emptied": {0: {Topic: "emptied", At: 3}}} // 'topic empty' would move the group
	testkit.NoErr(t, testkit.Must(kadm.NewClient(c.Client()).DeleteRecords(t.Context(), ends)).Error())
	c.Eventually(30*time.Second, "the removed records are reported", func() error {
		if v, _ := value(t, c, `chronik_group_removed_unread_records_total{group="slow",topic="emptied"}`); v != 3 {
			return fmt.Errorf("%v; want 3", v)
		}
		return nil
	})
	leader, _, err := c.Leader("lag-0")
	if err != nil {
		t.Fatal(err)
	}
	follower := leader%3 + 1
	lag := fmt.Sprintf(`chronik_raftgroup_replication_lag_entries{node="%d",partition="0",topic="lag"}`, follower)
	c.Eventually(10*time.Second, "a follower that runs has no lag", func() error {
		if v, ok := value(t, c, lag); !ok || v != 0 {
			return fmt.Errorf("%v, %t; want 0", v, ok)
		}
		return nil
	})
	if err := c.Client().Ping(t.Context()); err != nil { // chronik_wire_clients exists while there are clients
		t.Fatal(err)
	}
	useCertificate(t, c, 3)
	defer useMirror(t, c)()
	must(t, c, `"string"`, "schema", "register", "lag-value", "-", "--format", "avro", "--registry",
		"http://"+c.Node(1).Registry) // only the leader of _schemas has all metrics of the registry
	must(t, c, "", "consume", "lag", "--group", "joined", "--max", "1") // a restart forgets the rebalances
	all := ""
	c.Eventually(30*time.Second, "the queue of the share group is sampled", func() error {
		all = ""
		for id := 1; id <= 3; id++ {
			text := scrape(t, c, id)
			lint(t, text)
			all += text // some series exist only on a coordinator or a leader
		}
		if want := `chronik_share_waiting_jobs{group="queued",topic="lag"} 5`; !strings.Contains(all, want) {
			return fmt.Errorf("no node has %s", want)
		}
		if want := `chronik_group_consumer_lag_seconds{group="late",topic="lag"}`; !strings.Contains(all, want) {
			return fmt.Errorf("no node has %s", want)
		}
		if want := `chronik_group_partitions{group="slow",state="unassigned"`; !strings.Contains(all, want) {
			return fmt.Errorf("no node has %s", want)
		}
		if want := "chronik_group_removed_unread_records_total"; !strings.Contains(all, want) {
			return fmt.Errorf("no node has %s", want)
		}
		return nil
	})
	document(t, all)
}

// useMirror creates a mirror, because only nodes with one have its metrics. It returns the function that removes it.
func useMirror(t *testing.T, c *harness.Cluster) func() {
	t.Helper()
	source := harness.Start(t, harness.Options{Nodes: 1})
	source.CreateTopic("copied", 1)
	must(t, c, "", "mirror", "create", "old", "--from", source.Bootstrap()[0], "--topics", "copied")
	c.Eventually(30*time.Second, "the lag of the mirror is reported", func() error {
		if v, ok := value(t, c, `chronik_mirror_lag_records{mirror="old",partition="0",topic="copied"}`); !ok || v != 0 {
			return fmt.Errorf("%v, %t; want 0", v, ok)
		}
		return nil
	})
	return func() {
		must(t, c, "", "mirror", "delete", "old")
		must(t, c, "", "topic", "delete", "copied")
	}
}

// useCertificate restarts a node with a certificate, because only such nodes have metrics of certificates.
func useCertificate(t *testing.T, c *harness.Cluster, id int) {
	t.Helper()
	dir := filepath.Join(c.Dir, "certs")
	must(t, c, "", "cert", "ca", "--out", dir)
	must(t, c, "", "cert", "node", "--ca", dir, "--node-id", strconv.Itoa(id), "--kafka-addr", c.Node(id).Kafka,
		"--out", dir+"/node")
	c.Set(id, "tls.ca="+dir+"/ca.crt", "tls.cert="+dir+"/node/node.crt", "tls.key="+dir+"/node/node.key")
	c.Restart(id)
	must(t, c, "", "health", "--wait", "60s")
}

func lint(t *testing.T, text string) {
	t.Helper()
	problems, err := promlint.New(strings.NewReader(text)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		if strings.HasPrefix(p.Metric, "chronik_") {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	}
	series := 0
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "chronik_") {
			series++
		}
	}
	if series > 3000 {
		t.Errorf("%d series on one node of a small cluster", series)
	}
}

const metricsStart = `# Metrics

<!-- Generated from running nodes by test/suites/cli. Change a metric where the code reports it, and run make docs. -->

This page lists the metrics of a node. The admin address serves them in the format of Prometheus:

´´´console
$ curl -s http://127.0.0.1:9292/metrics | grep '^chronik_broker_disk'
chronik_broker_disk_free_bytes 4.8315346944e+10
chronik_broker_disk_full 0
chronik_broker_disk_size_bytes 2.70553174016e+11
´´´

Each node reports only its own part, so let Prometheus ask all nodes. A counter starts at 0 with the process. The
answer also has the usual metrics of the Go runtime (´go_*´) and of the process (´process_*´).
[Monitoring](../operate/monitoring.md) says which metrics to watch.
`

// metricSections has the headings of the reference, each with the words that may follow chronik_ in a name.
var metricSections = []struct{ heading, words string }{
	{"The node and its disk", "broker|build|memory"},
	{"Clients", "auth|kafka|wire"},
	{"The scheduler", "scheduler"},
	{"Traffic of topics and between racks", "topic|rack"},
	{"Partitions", "partition"},
	{"Compaction", "compaction"},
	{"Consumer groups and share groups", "group|share"},
	{"Transactions", "txn"},
	{"Replication", "raftgroup|transport"},
	{"The Raft log", "raftlog"},
	{"Checkpoints and snapshots", "snapshot"},
	{"Backups", "archive"},
	{"Tiered storage and clones", "tier"},
	{"Requests to the object store", "store"},
	{"Mirrors", "mirror"},
	{"The schema registry", "registry|validation"},
}

// metricRows returns a row of the reference for each metric in the text, by name.
func metricRows(t *testing.T, text string) map[string]string {
	t.Helper()
	rows := map[string]string{}
	label := regexp.MustCompile(`([a-z_]+)="`)
	header := regexp.MustCompile(`(?m)^# HELP (chronik_\S+) (.*)\n# TYPE \S+ (\w+)$`)
	for _, m := range header.FindAllStringSubmatch(text, -1) {
		name, help, kind := m[1], m[2], m[3]
		if strings.HasSuffix(name, "_total") != (kind == "counter") {
			t.Errorf("%s is a %s, and only counters end in _total", name, kind)
		}
		var labels []string
		if series := regexp.MustCompile(`(?m)^` + name + `(_sum)?\{(.*)\}`).FindStringSubmatch(text); series != nil {
			for _, l := range label.FindAllStringSubmatch(series[2], -1) {
				labels = append(labels, l[1])
			}
		}
		rows[name] = fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, kind, strings.Join(labels, ", "), help)
	}
	return rows
}

// document compares the reference with the metrics of the nodes, or writes it if CHRONIK_TEST_UPDATE is set.
func document(t *testing.T, text string) {
	t.Helper()
	rows := metricRows(t, text)
	var page strings.Builder
	page.WriteString(strings.ReplaceAll(metricsStart, "´", "`"))
	for _, section := range metricSections {
		fmt.Fprintf(&page, "\n## %s\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n", section.heading)
		belongs := regexp.MustCompile(`^chronik_(` + section.words + `)_[a-z0-9_]+$`)
		for _, name := range slices.Sorted(maps.Keys(rows)) {
			if belongs.MatchString(name) {
				page.WriteString(rows[name])
				delete(rows, name)
			}
		}
	}
	for name := range rows {
		t.Errorf("%s belongs to none of metricSections", name)
	}
	file := filepath.Join("..", "..", "..", "docs", "reference", "metrics.md")
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		if err := os.WriteFile(file, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil || string(want) != page.String() {
		t.Errorf("docs/reference/metrics.md is out of date (make docs): %v\n%s", err, &page)
	}
}
