//go:build long

package tools

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// signals has the default topic of each signal, and a request of OTLP with one item, whose name is still to be added.
var signals = []struct{ name, topic, request string }{
	{"logs", "otlp_logs", `{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"body":{"stringValue":%q}}]}]}]}`},
	{"metrics", "otlp_metrics", `{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"name":%q,` +
		`"gauge":{"dataPoints":[{"asInt":"1"}]}}]}]}]}`},
	{"traces", "otlp_spans", `{"resourceSpans":[{"scopeSpans":[{"spans":[{"name":%q,` +
		`"traceId":"0102030405060708090a0b0c0d0e0f10","spanId":"0102030405060708"}]}]}]}`},
}

var itemName = regexp.MustCompile(`item-[a-z]+-\d+`)

// pipeline sends items to a Collector, and notes those that come back.
type pipeline struct {
	t     *testing.T
	input string
	sent  int

	mu      sync.Mutex
	missing map[string]bool
}

func (p *pipeline) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the items of a broken request stay missing
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range itemName.FindAll(body, -1) {
		delete(p.missing, string(name))
	}
}

// send sends so many items of each signal.
func (p *pipeline) send(count int) {
	for range count {
		for _, s := range signals {
			p.sent++
			name := fmt.Sprintf("item-%s-%d", s.name, p.sent)
			p.mu.Lock()
			p.missing[name] = true
			p.mu.Unlock()

			body := strings.NewReader(fmt.Sprintf(s.request, name))
			resp, err := http.Post("http://"+p.input+"/v1/"+s.name, "application/json", body)
			testkit.NoErr(p.t, err)
			testkit.NoErr(p.t, resp.Body.Close())
			if resp.StatusCode != http.StatusOK {
				p.t.Fatalf("%s: %s", name, resp.Status)
			}
		}
	}
}

func (p *pipeline) allArrived() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.missing) > 0 {
		return fmt.Errorf("%d of %d items are missing", len(p.missing), p.sent)
	}
	return nil
}

// startCollector runs the program with testdata/collector.yaml until the test ends.
func startCollector(t *testing.T, program string, c *harness.Cluster) *pipeline {
	p := &pipeline{t: t, input: testkit.Addr(t), missing: map[string]bool{}}
	output := httptest.NewServer(p)
	t.Cleanup(output.Close)
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), program, append(args, "--config", "testdata/collector.yaml")...)
		brokers := "[" + strings.Join(c.Bootstrap(), ", ") + "]"
		cmd.Env = []string{"INPUT=" + p.input, "OUTPUT=" + output.URL, "BROKERS=" + brokers}
		return cmd
	}
	if out, err := command("validate").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	var log bytes.Buffer
	cmd := command()
	cmd.Stdout, cmd.Stderr = &log, &log
	testkit.NoErr(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the context has killed it
		if t.Failed() {
			t.Logf("the Collector's log:\n%s", &log)
		}
	})
	c.Eventually(time.Minute, "the Collector listens", func() error {
		conn, err := net.Dial("tcp", p.input)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return p
}

// TestCollector sends logs, metrics and traces through the Kafka exporter and the Kafka receiver of the OpenTelemetry
// Collector, while a leader is killed. Nothing is lost, and the receiver commits its offsets.
func TestCollector(t *testing.T) {
	program := filepath.Join(programs(t), "collector")
	c := harness.Start(t, harness.Options{})
	for _, s := range signals {
		c.CreateTopic(s.topic, 3)
	}
	p := startCollector(t, program, c)
	p.send(100)
	c.Eventually(2*time.Minute, "the first items", p.allArrived)

	admin := kadm.NewClient(c.Client())
	leader := testkit.Must(admin.ListTopics(t.Context()))[signals[0].topic].Partitions[0].Leader
	p.send(100)
	c.Kill(int(leader))
	p.send(100)
	c.Eventually(2*time.Minute, "the items around the kill", p.allArrived)

	c.Eventually(time.Minute, "the group has no lag", func() error {
		lags, err := admin.Lag(t.Context(), "otel-collector")
		if err != nil {
			return err
		}
		if g := lags["otel-collector"]; g.Error() != nil || len(g.Lag) != len(signals) || g.Lag.Total() != 0 {
			return fmt.Errorf("the lag is %v: %w", g.Lag.TotalByTopic(), g.Error())
		}
		return nil
	})
}
