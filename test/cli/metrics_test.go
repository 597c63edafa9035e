package cli

import (
	"fmt"
	"io"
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

	"chronik/test/harness"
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

// name matches chronik_<package>_<quantity>.
var name = regexp.MustCompile(`^chronik_(auth|compaction|raftlog|raftgroup|broker|partition|snapshot|wire|group|` +
	`transport|kafka|archive|txn|build|mirror|share|registry|store|tier)_[a-z0-9_]+$`)

// metrics checks the names of all metrics, the number of series, the values of the lags, and that docs/metrics.md is up
// to date.
func metrics(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "lag", "--partitions", "1")
	must(t, c, "a\nb\nc\nd\ne", "produce", "lag")
	must(t, c, "", "consume", "lag", "--group", "late", "--max", "2")
	c.Eventually(10*time.Second, "the lag of the group is reported", func() error {
		if v, ok := value(t, c, `chronik_group_consumer_lag_records{group="late",partition="0",topic="lag"}`); !ok ||
			v != 3 {
			return fmt.Errorf("%v, %t; want 3", v, ok)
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
	all := ""
	for id := 1; id <= 3; id++ {
		text := scrape(t, c, id)
		lint(t, text)
		all += text // some series exist only on a coordinator or a leader
	}
	document(t, all)
}

// useMirror creates a mirror, because only nodes with one have its metrics. It returns the function that removes it.
func useMirror(t *testing.T, c *harness.Cluster) func() {
	t.Helper()
	source := harness.Start(t, harness.Options{Nodes: 1})
	source.CreateTopic("copied", 1)
	must(t, c, "", "mirror", "create", "old", "--from", source.Bootstrap()[0], "--topics", "copied")
	c.Eventually(30*time.Second, "the lag of the copy is reported", func() error {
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

// document compares docs/metrics.md with the metrics of the nodes, or writes it if CHRONIK_TEST_UPDATE is set.
func document(t *testing.T, text string) {
	t.Helper()
	kinds, rows := map[string]string{}, []string{}
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if strings.HasPrefix(line, "# TYPE chronik_") {
			kinds[f[2]] = f[3]
		}
	}
	label := regexp.MustCompile(`([a-z_]+)="`)
	for line := range strings.Lines(text) {
		rest, ok := strings.CutPrefix(line, "# HELP chronik_")
		if !ok {
			continue
		}
		n, help, _ := strings.Cut("chronik_"+strings.TrimSpace(rest), " ")
		if !name.MatchString(n) {
			t.Errorf("%s is not chronik_<package>_<what>_<unit>", n)
		}
		var labels []string
		if m := regexp.MustCompile(`(?m)^` + n + `(_sum)?\{(.*)\}`).FindStringSubmatch(text); m != nil {
			for _, l := range label.FindAllStringSubmatch(m[2], -1) {
				labels = append(labels, l[1])
			}
		}
		switch counts := strings.HasSuffix(n, "_total"); {
		case counts != (kinds[n] == "counter"):
			t.Errorf("%s is a %s, and only counters end in _total", n, kinds[n])
		case kinds[n] == "histogram":
			help = "Histogram. " + help
		}
		if len(labels) > 0 {
			n += "{" + strings.Join(labels, ",") + "}"
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s |", n, help))
	}
	slices.Sort(rows)
	rows = slices.Compact(rows)
	got := `# Metrics

<!-- Generated from a running node by test/cli. Change the metrics there and run make docs. -->

` + "`GET /metrics`" + ` on the admin address returns these metrics in the format of Prometheus, and those of the Go runtime and the process
(` + "`go_*`, `process_*`" + `). Counters end in ` + "`_total`" + ` and start at 0 with the process. The labels are in braces.

| metric | meaning |
|---|---|
` + strings.Join(rows, "\n") + "\n"
	file := filepath.Join("..", "..", "docs", "metrics.md")
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil || string(want) != got {
		t.Errorf("docs/metrics.md is out of date (make docs): %v\n%s", err, got)
	}
}
