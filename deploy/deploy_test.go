//go:build integration

package deploy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"go.yaml.in/yaml/v3"

	"chronik/test/lib/harness"
)

// metric is the kind of a metric and its labels.
type metric struct {
	kind   string
	labels []string
}

// known returns the metrics of a node: those of the reference, and those of the Go runtime and the process.
func known(t *testing.T) map[string]metric {
	t.Helper()
	text, err := os.ReadFile("../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]metric{}
	row := regexp.MustCompile("(?m)^\\| `(chronik_[a-z0-9_]+)` \\| (\\w+) \\| ([a-z_, ]*) \\|")
	for _, m := range row.FindAllStringSubmatch(string(text), -1) {
		all[m[1]] = metric{m[2], strings.Split(m[3], ", ")}
	}
	if len(all) < 50 {
		t.Fatalf("only %d metrics in the reference", len(all))
	}
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		all[f.GetName()] = metric{kind: strings.ToLower(f.GetType().String())}
	}
	return all
}

var (
	metricName = regexp.MustCompile(`\b(chronik[_:]|go_|process_)[a-z0-9_]+`)
	byLabels   = regexp.MustCompile(`\bby \(([^)]*)\)`)
	inBraces   = regexp.MustCompile(`([a-z_]+)\s*(?:=~|!~|!=|=)\s*"`)
)

// wrongWith returns the errors in a panel's expression: unknown metrics, unknown labels, counters without rate.
func wrongWith(expr string, all map[string]metric) []string {
	var wrong []string
	labels := []string{"instance", "job", "namespace"} // Prometheus's own
	names := metricName.FindAllString(expr, -1)
	if len(names) == 0 {
		return []string{"no metric"}
	}
	for _, name := range names {
		m, ok := all[name]
		if base, suffix := cutSuffix(name); !ok && suffix != "" {
			if m, ok = all[base]; ok && m.kind != "histogram" && (m.kind != "summary" || suffix == "_bucket") {
				ok = false
			}
			labels = append(labels, "le")
		}
		if !ok {
			wrong = append(wrong, "no metric "+name)
		}
		if m.kind == "counter" &&
			!slices.ContainsFunc([]string{"rate(", "increase(", "max_over_time("},
				func(f string) bool { return strings.Contains(expr, f) }) {
			wrong = append(wrong, "counter "+name+" without rate")
		}
		labels = append(labels, m.labels...)
	}
	var used []string
	for _, m := range byLabels.FindAllStringSubmatch(expr, -1) {
		used = append(used, strings.Split(m[1], ",")...)
	}
	for _, m := range inBraces.FindAllStringSubmatch(expr, -1) {
		used = append(used, m[1])
	}
	for _, l := range used {
		if l = strings.TrimSpace(l); !slices.Contains(labels, l) {
			wrong = append(wrong, "no label "+l)
		}
	}
	return wrong
}

func cutSuffix(name string) (base, suffix string) {
	for _, s := range []string{"_bucket", "_sum", "_count"} {
		if b, ok := strings.CutSuffix(name, s); ok {
			return b, s
		}
	}
	return name, ""
}

// TestDashboard checks that the metrics and labels of every panel exist, and that no panels overlap.
func TestDashboard(t *testing.T) {
	text, err := os.ReadFile("grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var d struct {
		Panels []struct {
			ID      int    `json:"id"`
			Title   string `json:"title"`
			Type    string `json:"type"`
			GridPos struct{ X, Y, W, H int }
			Targets []struct {
				Expr         string `json:"expr"`
				LegendFormat string `json:"legendFormat"`
			} `json:"targets"`
		} `json:"panels"`
	}
	if err := json.Unmarshal(text, &d); err != nil {
		t.Fatal(err)
	}
	all := known(t)
	exprs, ids, taken := 0, map[int]bool{}, map[[2]int]string{}
	for _, p := range d.Panels {
		if ids[p.ID] {
			t.Errorf("%s: id %d is used twice", p.Title, p.ID)
		}
		ids[p.ID] = true
		for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
			for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
				if other := taken[[2]int{x, y}]; other != "" || x >= 24 {
					t.Fatalf("%s overlaps %q", p.Title, other)
				}
				taken[[2]int{x, y}] = p.Title
			}
		}
		if len(p.Targets) == 0 && p.Type != "row" {
			t.Errorf("%s shows nothing", p.Title)
		}
		for _, tg := range p.Targets {
			exprs++
			for _, w := range wrongWith(tg.Expr, all) {
				t.Errorf("%s: %s: %s", p.Title, tg.Expr, w)
			}
			// Two releases of the chart may have the same job.
			const selected = `{namespace=~"$namespace",job=~"$job"`
			if strings.Count(tg.Expr, selected) != len(metricName.FindAllString(tg.Expr, -1)) {
				t.Errorf("%s: %s: a metric is not limited to the selected cluster", p.Title, tg.Expr)
			}
		}
	}
	if exprs < 20 {
		t.Errorf("only %d expressions", exprs)
	}
}

var firingAlert = regexp.MustCompile(`ALERTS\{alertname="(\w+)",alertstate="firing"[^}]*\}`)

// TestAlerts checks that the metrics and labels of every alert rule exist, and that each rule names a command or a
// section of the manual that exists.
func TestAlerts(t *testing.T) {
	text, err := os.ReadFile("alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Groups []struct {
			Name  string
			Rules []struct {
				Alert, Record, Expr, For string
				Labels, Annotations      map[string]string
			}
		}
	}
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(&file); err != nil {
		t.Fatal(err)
	}
	all, names := known(t), map[string]bool{}
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			name := r.Alert + r.Record
			if name == "" || names[name] {
				t.Errorf("the name %q is missing or used twice", name)
			}
			names[name] = true

			for _, w := range wrongWith(firingAlert.ReplaceAllString(r.Expr, ""), all) {
				t.Errorf("%s: %s: %s", name, r.Expr, w)
			}
			for _, m := range firingAlert.FindAllStringSubmatch(r.Expr, -1) {
				if !names[m[1]] {
					t.Errorf("%s uses %s, which is no earlier rule", name, m[1])
				}
			}
			if r.Record != "" {
				all[r.Record] = metric{kind: "gauge"}
				continue
			}

			if r.Labels["severity"] == "" || r.Annotations["summary"] == "" {
				t.Errorf("%s: no severity or summary", r.Alert)
			}
			if err := helps(r.Annotations["action"]); err != nil {
				t.Errorf("%s: action %q: %v", r.Alert, r.Annotations["action"], err)
			}
		}
	}
	if len(names) < 8 {
		t.Errorf("only %d rules", len(names))
	}
}

var (
	commandIn = regexp.MustCompile(`'chronik ([a-z]+( [a-z][a-z-]*)?)`)
	sectionIn = regexp.MustCompile(`(docs/[a-z/-]+\.md)#([a-z0-9-]+)`)
)

// helps returns an error if an alert's action names neither a command nor a section of the manual, or one that does not
// exist.
func helps(action string) error {
	commands, sections := commandIn.FindAllStringSubmatch(action, -1), sectionIn.FindAllStringSubmatch(action, -1)
	if len(commands)+len(sections) == 0 {
		return errors.New("names no command and no section of the manual")
	}
	reference, err := os.ReadFile("../docs/reference/commands.md")
	if err != nil {
		return err
	}
	for _, c := range commands {
		if !strings.Contains(string(reference), "# chronik "+c[1]+"\n") {
			return fmt.Errorf("no command chronik %s", c[1])
		}
	}
	for _, s := range sections {
		page, err := os.ReadFile(filepath.Join("..", s[1]))
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(strings.Split(string(page), "\n"), func(line string) bool {
			title, ok := strings.CutPrefix(strings.TrimLeft(line, "#"), " ")
			return ok && line[0] == '#' && strings.ReplaceAll(strings.ToLower(title), " ", "-") == s[2]
		}) {
			return fmt.Errorf("%s has no section %s", s[1], s[2])
		}
	}
	return nil
}

// TestJMXTable checks the expressions that stand for Kafka's MBeans, and the metrics that the remarks name.
func TestJMXTable(t *testing.T) {
	text, err := os.ReadFile("../docs/reference/works-with.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "## From Kafka's JMX metrics")
	all := known(t)

	rows := regexp.MustCompile("(?m)^\\| [^|]+ \\| `([^`]+)` \\|").FindAllStringSubmatch(section, -1)
	if len(rows) < 25 {
		t.Fatalf("only %d expressions", len(rows))
	}
	for _, row := range rows {
		if wrong := wrongWith(row[1], all); len(wrong) > 0 {
			t.Errorf("%s: %v", row[1], wrong)
		}
	}
	for _, name := range regexp.MustCompile("`(chronik_[a-z0-9_]+)`").FindAllStringSubmatch(section, -1) {
		if _, ok := all[name[1]]; !ok {
			t.Errorf("no metric %s", name[1])
		}
	}
}

// TestWrongExpressions checks wrongWith, on which TestDashboard relies.
func TestWrongExpressions(t *testing.T) {
	all := known(t)
	for expr, want := range map[string]string{
		`chronik_wire_connections{job="x"}`:                                                          "",
		`chronik_wire_connection`:                                                                    "no metric chronik_wire_connection",
		`rate(chronik_wire_connections_bucket[1m])`:                                                  "no metric chronik_wire_connections_bucket",
		`rate(chronik_raftlog_fsync_seconds_count[1m])`:                                              "",
		`chronik_raftlog_fsyncs_total`:                                                               "counter chronik_raftlog_fsyncs_total without rate",
		`sum by (topic) (chronik_wire_connections)`:                                                  "no label topic",
		`chronik_raftgroup_replicas{rolle="leader"}`:                                                 "no label rolle",
		`histogram_quantile(0.9, sum by (le, api) (rate(chronik_kafka_request_seconds_bucket[1m])))`: "",
		`process_resident_memory_bytes / go_goroutines`:                                              "",
		`1`: "no metric",
	} {
		if got := strings.Join(wrongWith(expr, all), "; "); got != want {
			t.Errorf("%s: %q, want %q", expr, got, want)
		}
	}
}

// TestSampleConfiguration checks the sample as it is, and with every setting in it switched on.
func TestSampleConfiguration(t *testing.T) {
	sample, err := os.ReadFile("chronik.toml")
	if err != nil {
		t.Fatal(err)
	}
	exe := harness.Binary(t)
	commented := regexp.MustCompile(`(?m)^#([a-z_]+ = )`)
	if n := len(commented.FindAll(sample, -1)); n < 5 {
		t.Errorf("only %d settings are commented out", n)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "chronik.toml")
	ca, node := filepath.Join(dir, "ca"), filepath.Join(dir, "tls")
	all := bytes.ReplaceAll(commented.ReplaceAll(sample, []byte("$1")), []byte("/etc/chronik/tls"), []byte(node))
	for _, step := range []struct {
		text []byte
		args []string
	}{
		{sample, []string{"config", "check", "--config", file}},
		{all, []string{"cert", "ca", "--out", ca}},
		{all, []string{"cert", "node", "--ca", ca, "--out", node, "--config", file}},
		{all, []string{"config", "check", "--config", file}},
	} {
		if err := os.WriteFile(file, step.text, 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.Command(exe, step.args...).CombinedOutput(); err != nil {
			t.Errorf("%v: %v: %s\n%s", step.args, err, out, step.text)
		}
	}
}

// TestUnit checks the unit's command line, and that systemd does not restart a node with a wrong one. If
// systemd-analyze is installed, it checks the unit too.
func TestUnit(t *testing.T) {
	text, err := os.ReadFile("chronik.service")
	if err != nil {
		t.Fatal(err)
	}
	unit := string(text)
	exe := harness.Binary(t)
	start := regexp.MustCompile(`(?m)^ExecStart=/usr/local/bin/chronik (.*)$`).FindStringSubmatch(unit)
	if start == nil {
		t.Fatal("no ExecStart")
	}
	args := strings.Fields(strings.NewReplacer("/etc/chronik/chronik.toml", "bad.toml", "/var/lib/chronik",
		t.TempDir()).Replace(start[1]))
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "bad.toml"), []byte("[kafka]\nlissten = \"x\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ends := func(args ...string) (string, int) {
		cmd := exec.Command(exe, args...)
		cmd.Dir = dir
		out, _ := cmd.CombinedOutput() // the caller checks the exit code
		return string(out), cmd.ProcessState.ExitCode()
	}
	// With an unknown setting the node ends before it creates any file.
	if out, code := ends(args...); code != 1 || !strings.Contains(out, "lissten") {
		t.Errorf("the unit's flags: exit code %d, %s", code, out)
	}
	_, code := ends(append(args, "--no-such-flag")...)
	if !regexp.MustCompile(`(?m)^RestartPreventExitStatus=` + strconv.Itoa(code) + `$`).MatchString(unit) {
		t.Errorf("a wrong command line ends with %d: the unit would restart the node", code)
	}
	analyze, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Log("no systemd-analyze here: the unit's syntax is not checked")
		return
	}
	file := filepath.Join(t.TempDir(), "chronik.service")
	if err := os.WriteFile(file, bytes.ReplaceAll(text, []byte("/usr/local/bin/chronik"), []byte(exe)),
		0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(analyze, "verify", file).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("systemd-analyze verify: %v: %s", err, out)
	}
}
