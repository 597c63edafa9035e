//go:build long

package alerts

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const (
	prefix = "Chronik"
	// interval is the time between two scrapes, and between two evaluations.
	interval = 3 * time.Second
	// maxAge is the highest shortened limit for an age.
	maxAge = time.Minute
)

// short shortens a duration of the rules to three times the square root of its seconds: a minute to 23 s, five minutes
// to 52 s, and an hour to 180 s. That keeps their order. A common factor would make the short ones shorter than a
// restart, or than the timers of a node.
func short(d time.Duration) time.Duration {
	return time.Duration(math.Round(3*math.Sqrt(d.Seconds()))) * time.Second
}

// outlast waits until a rule with this duration would have fired for a state that begins now.
func outlast(d time.Duration) { time.Sleep(short(d) + 4*interval) }

func releasedRules() string {
	return string(testkit.Must(os.ReadFile("../../../../deploy/alerts.yaml")))
}

var (
	duration = regexp.MustCompile(`\b(\d+)([smhd])\b`)
	units    = map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour}
	ageLimit = regexp.MustCompile(`> ([1-9]\d*)(?: \* (\d+))?`)
)

// shortRules shortens each "for", range and offset, and each limit above which a metric in seconds fires.
func shortRules(t *testing.T) []byte {
	number := func(s string) time.Duration { return time.Duration(testkit.Must(strconv.Atoi(cmp.Or(s, "1")))) }
	text := duration.ReplaceAllStringFunc(releasedRules(), func(s string) string {
		m := duration.FindStringSubmatch(s)
		return fmt.Sprint(short(number(m[1])*units[m[2]]).Seconds(), "s")
	})

	var file struct {
		Groups []struct {
			Name  string
			Rules []map[string]any
		}
	}
	testkit.NoErr(t, yaml.Unmarshal([]byte(text), &file))
	for _, rule := range file.Groups[0].Rules {
		if expr := fmt.Sprint(rule["expr"]); strings.Contains(expr, "_seconds") {
			rule["expr"] = ageLimit.ReplaceAllStringFunc(expr, func(s string) string {
				m := ageLimit.FindStringSubmatch(s)
				return fmt.Sprint("> ", min(short(number(m[1])*number(m[2])*time.Second), maxAge).Seconds())
			})
		}
	}
	return testkit.Must(yaml.Marshal(file))
}

// prometheus is a running server.
type prometheus struct {
	t    *testing.T
	addr string
}

// watch runs a Prometheus with one job for each list of nodes, and returns when it has scraped them.
func watch(t *testing.T, jobs ...[]harness.Node) *prometheus {
	config := fmt.Sprintf("global: {scrape_interval: %v, evaluation_interval: %[1]v}\n", interval) +
		"rule_files: [alerts.yaml]\nscrape_configs:\n"
	for i, nodes := range jobs {
		config += fmt.Sprintf("- job_name: cluster-%d\n  params: {partitions: ['false']}\n  static_configs:\n", i+1)
		for _, n := range nodes {
			config += fmt.Sprintf("  - targets: [%q]\n", n.Admin)
		}
	}
	dir := t.TempDir()
	testkit.NoErr(t, os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte(config), 0o600))
	testkit.NoErr(t, os.WriteFile(filepath.Join(dir, "alerts.yaml"), shortRules(t), 0o600))

	p := &prometheus{t, sparePort(jobs[0][0])}
	cmd := exec.CommandContext(t.Context(), "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data",
		"--web.listen-address="+p.addr, "--log.level=warn")
	cmd.Dir = dir
	spawn(t, cmd)

	p.eventually("Prometheus listens", func() bool { return p.get("alerts", new(any)) == nil })
	p.eventually("all nodes are scraped", func() bool {
		return len(p.query("up == 1")) == len(slices.Concat(jobs...))
	})
	return p
}

// sparePort returns an address among the ports of the node's cluster that no node uses.
func sparePort(n harness.Node) string {
	host, port, _ := strings.Cut(n.Admin, ":")
	return fmt.Sprint(host, ":", testkit.Must(strconv.Atoi(port))+50)
}

// spawn runs a command with the test's context.
func spawn(t *testing.T, cmd *exec.Cmd) {
	var log strings.Builder
	cmd.Stderr = &log
	harness.DiesWithParent(cmd)
	testkit.NoErr(t, cmd.Start())
	t.Cleanup(func() {
		if err := cmd.Wait(); t.Failed() {
			t.Logf("%s: %v\n%s", cmd, err, &log)
		}
	})
}

func (p *prometheus) get(path string, data any) error {
	resp, err := http.Get("http://" + p.addr + "/api/v1/" + path)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()

	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(&struct{ Data any }{data})
}

// query returns the sorted series of a result. Each has only the name of its alert, and its peer, group or mirror.
func (p *prometheus) query(expr string) (series []string) {
	var data struct {
		Result []struct{ Metric map[string]string }
	}
	testkit.NoErr(p.t, p.get("query?query="+url.QueryEscape(expr), &data))

	for _, r := range data.Result {
		name := strings.TrimPrefix(r.Metric["alertname"], prefix)
		series = append(series, strings.TrimSuffix(name+"/"+r.Metric["peer"]+r.Metric["group"]+r.Metric["mirror"], "/"))
	}
	slices.Sort(series)
	return series
}

const firingAlerts = `ALERTS{alertstate="firing"}`

func (p *prometheus) firing() []string { return p.query(firingAlerts) }

// fired returns all alerts since the start.
func (p *prometheus) fired() []string { return p.query("count_over_time(" + firingAlerts + "[1h])") }

func has(alerts []string, name string) bool {
	return slices.ContainsFunc(alerts, func(a string) bool { return a == name || strings.HasPrefix(a, name+"/") })
}

func (p *prometheus) eventually(what string, done func() bool) {
	p.t.Helper()
	for began := time.Now(); !done(); time.Sleep(time.Second) {
		if time.Since(began) > 5*time.Minute {
			p.t.Fatalf("waited in vain until %s; firing: %v, fired: %v", what, p.firing(), p.fired())
		}
	}
}

func (p *prometheus) awaitFired(names ...string) {
	p.t.Helper()
	for _, name := range names {
		p.eventually(name+" has fired", func() bool { return has(p.fired(), name) })
	}
}

// awaitOnly waits until exactly these alerts fire.
func (p *prometheus) awaitOnly(alerts ...string) {
	p.t.Helper()
	slices.Sort(alerts)
	p.eventually(fmt.Sprint("only ", alerts, " fire"), func() bool { return slices.Equal(p.firing(), alerts) })
}

// wantFired checks that exactly these alerts have fired since the start.
func (p *prometheus) wantFired(alerts ...string) {
	p.t.Helper()
	slices.Sort(alerts)
	if got := p.fired(); !slices.Equal(got, alerts) {
		p.t.Errorf("%v have fired, want %v", got, alerts)
	}
}

// wantSteady checks that no alert starts or ends while f runs, not even for one evaluation.
func (p *prometheus) wantSteady(f func()) {
	p.t.Helper()
	time.Sleep(interval)
	began := time.Now()
	f()

	steps := fmt.Sprintf("[%ds:1s]", int(time.Since(began).Seconds()))
	changed := p.query("count_over_time(" + firingAlerts + steps + ") < scalar(count_over_time(vector(1)" + steps + "))")
	if len(changed) > 0 {
		p.t.Errorf("%v have started or ended", changed)
	}
}

// checkRules fails for a rule that Prometheus cannot evaluate.
func (p *prometheus) checkRules() {
	var data struct {
		Groups []struct {
			Rules []struct{ Name, Health, LastError string }
		}
	}
	testkit.NoErr(p.t, p.get("rules", &data))

	for _, r := range data.Groups[0].Rules {
		if r.Health != "ok" {
			p.t.Errorf("%s: %s", r.Name, r.LastError)
		}
	}
	p.t.Log("fired:", p.fired())
}
