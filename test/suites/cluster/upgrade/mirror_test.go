//go:build long

package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestFixtureOfMirror writes a data directory with a mirror, or checks every one that is kept. Its checkpoints have one
// half of each topic, and its raftlog the other.
func TestFixtureOfMirror(t *testing.T) {
	if *write != "" {
		dir := filepath.Join(t.TempDir(), "data")
		writeMirror(t, dir)
		testkit.NoErr(t, pack(dir, filepath.Join("testdata", "mirror", *write+".tar.gz")))
	}
	kept, err := filepath.Glob("testdata/mirror/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			testkit.NoErr(t, unpack(name, dir))
			start(t, dir, keepOffsets...).checkMirror(t)
		})
	}
}

// keepOffsets lets the offsets outlive the years for which the directory is kept.
var keepOffsets = []string{"--set", "group.offsets_retention=3650d"}

// do runs a command for the node, and returns its output.
func (p *process) do(t *testing.T, args ...string) string {
	t.Helper()
	out, err := run(t, append(args, "--bootstrap", p.Kafka)...)
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return out
}

// awaitOutput repeats a command until its output is want.
func (p *process) awaitOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	out := ""
	for until := time.Now().Add(2 * time.Minute); time.Now().Before(until); time.Sleep(200 * time.Millisecond) {
		if out, _ = run(t, append(args, "--bootstrap", p.Kafka)...); strings.Contains(out, want) {
			return
		}
	}
	t.Fatalf("%v: want %q in\n%s", args, want, out)
}

// writeMirror leaves the topics "copied", whose last transaction is open, and "taken", which has failed over. The
// consumer groups "first" and "second" follow the source.
func writeMirror(t *testing.T, dir string) {
	t.Helper()
	source, p := start(t, filepath.Join(t.TempDir(), "source")), start(t, dir, keepOffsets...)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	plain := source.client(t)
	inTxn := source.client(t, kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	_, err := kadm.NewClient(plain).CreateTopics(ctx, 1, 1, map[string]*string{"retention.ms": new("-1")}, "copied",
		"taken")
	testkit.NoErr(t, err)
	p.do(t, "mirror", "create", "old", "--from", source.Kafka)
	for i, group := range []string{"first", "second"} {
		for _, topic := range []string{"copied", "taken"} {
			testkit.NoErr(t, plain.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value(i))}).FirstErr())
		}
		if i == 0 {
			testkit.NoErr(t, inTxn.BeginTransaction())
			testkit.NoErr(t, inTxn.ProduceSync(ctx, &kgo.Record{Topic: "copied", Value: []byte("open")}).FirstErr())
		}
		source.do(t, "group", "reset", group, "--topic", "copied", "--to", "1", "--create")
		p.awaitGroupsInSource(t, i+1)
		if i == 0 {
			p.do(t, "snapshot", "create")
		}
	}
	p.do(t, "mirror", "failover", "old", "taken", "--accept-loss")
	testkit.NoErr(t, p.client(t).ProduceSync(ctx, &kgo.Record{Topic: "taken", Value: []byte("own")}).FirstErr())
	p.do(t, "mirror", "pause", "old", "copied")
	p.Kill()
}

// awaitGroupsInSource waits until the mirror has this number of groups, none of which has moved here.
func (p *process) awaitGroupsInSource(t *testing.T, n int) api.Mirror {
	t.Helper()
	return awaitJSON(p.operator(t), "mirror status old", func(m api.Mirror) bool {
		return len(m.Groups) == n && !slices.ContainsFunc(m.Groups, func(g api.MirrorGroup) bool { return g.Here })
	})
}

func (p *process) checkMirror(t *testing.T) {
	t.Helper()
	status := p.awaitGroupsInSource(t, 2)
	if len(status.Topics) != 2 || status.Topics[0].State != api.MirrorStatePaused || !status.Topics[1].CutOver {
		t.Errorf("the topics are %+v", status.Topics)
	}
	check := func(topic, isolation string, want ...string) {
		t.Helper()
		out, err := exec.Command(harness.Binary(t), "consume", topic, "--from-beginning", "--exit-at-end",
			"--isolation", isolation, "--bootstrap", p.Kafka).Output() // stderr warns of the open transaction
		testkit.NoErr(t, err)
		if got := strings.Fields(string(out)); !slices.Equal(got, want) {
			t.Errorf("%s with %s has %q, want %q", topic, isolation, got, want)
		}
	}
	check("taken", "read_committed", value(0), value(1), "own")
	check("copied", "read_uncommitted", value(0), "open", value(1))
	check("copied", "read_committed", value(0))
	produce := exec.Command(harness.Binary(t), "produce", "copied", "--bootstrap", p.Kafka)
	produce.Stdin = strings.NewReader("refused\n")
	out, err := produce.CombinedOutput()
	if err == nil {
		t.Errorf("the mirror takes a write: %s", out)
	}
	testkit.Golden(t, "write", string(out), testkit.MaskPattern(`seconds=.*`, "<times>"))
	p.do(t, "mirror", "failover", "old", "copied")
	check("copied", "read_committed", value(0), value(1))
}

// createMirror creates a mirror through node 1.
func createMirror(t *testing.T, c *harness.Cluster) {
	t.Helper()
	source := start(t, filepath.Join(t.TempDir(), "source"))
	defer source.Kill()
	source.operator(t).await("", "topic create mirrored")
	var plan api.MirrorPlan
	testkit.NoErr(t, postJSON(c.Node(1).Admin, "/v1/mirrors/old?topics=mirrored&from="+source.Kafka, &plan))
	if !plan.Done {
		t.Fatalf("a new mirror: %+v", plan)
	}
}

func postJSON(addr, path string, into any) error {
	resp, err := http.Post("http://"+addr+path, "", nil)
	return readJSON(resp, err, into)
}

func getJSON(addr, path string, into any) error {
	resp, err := http.Get("http://" + addr + path)
	return readJSON(resp, err, into)
}

func readJSON(resp *http.Response, err error, into any) error {
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %w", resp.Status, body, err)
	}
	return json.Unmarshal(body, into)
}
