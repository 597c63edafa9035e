//go:build integration

package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/devcluster"
	"chronik/internal/objstore/layout"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "6")   // the tests with a node mostly wait, for rebalances and timeouts
	_ = os.Unsetenv("CHRONIK_BOOTSTRAP") // it names a developer's cluster
	goleak.VerifyTestMain(m)
}

// chronik runs a command line in this process.
func chronik(t *testing.T, args ...string) (code int, out, errs string) {
	t.Helper()
	var o, e bytes.Buffer
	code = Run(t.Context(), args, strings.NewReader(""), &o, &e)
	return code, o.String(), e.String()
}

// golden runs a command line that must have this exit code, and compares both outputs with the golden file.
func golden(t *testing.T, name string, wantCode int, args ...string) (out, errs string) {
	t.Helper()
	code, out, errs := chronik(t, args...)
	if code != wantCode {
		t.Errorf("chronik %v: exit code %d, want %d:\n%s%s", args, code, wantCode, out, errs)
	}
	new(testkit.Transcript).Golden(t, name, out+errs)
	return out, errs
}

// linesWith returns the lines that name a subject, for outputs whose other lines depend on the machine.
func linesWith(text, subject string) (lines string) {
	for line := range strings.Lines(text) {
		if strings.Contains(line, subject) {
			lines += line
		}
	}
	return lines
}

// TestUsage checks that a wrong command line gives one error, one hint and exit code 2, before any request is sent.
func TestUsage(t *testing.T) {
	// A command that is not refused must not reach a developer's cluster at the default address.
	t.Setenv("CHRONIK_BOOTSTRAP", testkit.Addr(t))

	for _, line := range []string{
		"foo",
		"topci",
		"topic foo",
		"dev foo",
		"group rest billing --topic orders",
		"group foo",
		"topic create",
		"topic create a b",
		"topic create a --partitions x",
		"topic create a --partitions 0",
		"topic create a --replication-factor 0",
		"topic create a --config x",
		"topic alter a",
		"topic alter a --partitions 0",
		"topic list -o tall",
		"topic list --nonsense",
		"consume",
		"consume t --isolation snapshot",
		"consume t --offset 1",
		"consume t --partition 0 --offset x",
		"consume t --partition -2",
		"consume t --partition 0 --group g",
		"consume t --from-beginning --partition 0 --offset 1",
		"consume t --format %q",
		"consume t --max -1",
		"produce t --acks 2",
		"produce t --acks 1 --idempotent",
		"produce t --compression rar",
		"produce t --linger -1s",
		"produce t --batch-records -1",
		"produce t --transactional-id x --acks 1",
		"produce t --transactional-id x --transaction-timeout 1ms",
		"produce t --transaction-timeout 1m",
		"backup forget",
		"backup forget orders --last-backup",
		"backup restore orders --data-dir d",
		"backup restore --node-id 1",
		"backup restore --tiered --data-dir d",
		"txn abort",
		"group reset g",
		"group reset g --topic t --to noon",
		"group reset g --topic t --to -5",
		"group reset g --topic t --to 5 --shift-by 1",
		"group reset g --topic t --to 0 --partition x",
		"group reset g --all-topics --topic t",
		"group reset g --all-topics --partition 0",
		"group reset g --all-topics --create",
		"produce t --encoding latin",
		"consume t --json --format %v",
		"status --bootstrap ,",
		"status --bootstrap 127.0.0.1:x",
		"dev --nodes 0",
		"dev --base-port 65400",
		"dev --snapshot-threshold -1",
		"dev kill x",
		"dev restart x",
		"start --node-id x",
		"start --node-id 0",
		"start --set node.id",
		"start --set nod.id=1",
		"config check --set raft.election_timeout=soon",
		"bench snapshot --only sizes,nothing",
		"bench snapshot --sizes 10XB",
		"bench snapshot --sizes 0",
		"bench snapshot --thresholds 0",
		"bench snapshot --duration 1ms",
		"bench snapshot --rounds 0",
		"bench limit --parts disk",
	} {
		var out, errs strings.Builder
		code := Run(t.Context(), strings.Fields(line), strings.NewReader(""), &out, &errs)
		if code != 2 || out.Len() > 0 || !errorAndHint.MatchString(errs.String()) {
			t.Errorf("chronik %s: exit code %d, stdout %q, stderr %q; want 2, one error and one hint",
				line, code, &out, &errs)
		}
		new(testkit.Transcript).Golden(t, line, errs.String())
	}
}

var errorAndHint = regexp.MustCompile(`^chronik: error: .+\nchronik: hint: .+\n$`)

// TestErrors checks that other errors give exit code 1 and a hint.
func TestErrors(t *testing.T) {
	dir := t.TempDir()
	nobody := "127.0.0.1:1"
	segment := filepath.Join(dir, "00000000000000000000.seg")
	file := filepath.Join(dir, "c.toml")
	if err := errors.Join(os.WriteFile(segment, []byte("not a batch"), 0o600),
		os.WriteFile(file, []byte("[node]\nidd = 1\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"status --bootstrap " + nobody,
		"topic list --bootstrap " + nobody,
		"consume t --bootstrap " + nobody,
		"produce t --bootstrap " + nobody,
		"verify t --bootstrap " + nobody,
		"produce t --file " + filepath.Join(dir, "none"),
		"dev ps --data-dir " + dir,
		"dev restart 1 --data-dir " + dir,
		"dev kill 1 --data-dir " + dir,
		"config check --config " + filepath.Join(dir, "none"),
		"config check --config " + file,
		"debug segment " + segment,
		"debug raftlog " + segment,
		"debug snapshot " + segment,
	} {
		if _, errs := golden(t, line, 1, strings.Fields(line)...); !strings.HasPrefix(errs, "chronik: error: ") {
			t.Errorf("chronik %s: stderr %q", line, errs)
		}
	}
}

type failing struct{ err error }

func (f failing) Write([]byte) (int, error) { return 0, f.err }

// TestOutput checks that a full disk is an error of every command, and a closed pipe is not.
func TestOutput(t *testing.T) {
	for _, c := range []struct {
		err  error
		code int
	}{{syscall.ENOSPC, 1}, {syscall.EPIPE, 0}} {
		for _, line := range []string{
			"version", "config print", "config print --json", "config check", "config reference", "reference", "--help",
			"topic",
		} {
			var errs bytes.Buffer
			code := Run(t.Context(), strings.Fields(line), strings.NewReader(""), failing{c.err}, &errs)
			if code != c.code || (errs.Len() > 0) != (c.code == 1) {
				t.Errorf("chronik %s with %v: exit code %d, want %d; stderr %q", line, c.err, code, c.code,
					errs.String())
			}
		}
	}
}

// TestClosedPipe checks that a command reports its own error even if its output goes to a closed pipe.
func TestClosedPipe(t *testing.T) {
	file := filepath.Join(t.TempDir(), "00000001.log")
	if err := os.WriteFile(file, []byte("not a raftlog"), 0o600); err != nil {
		t.Fatal(err)
	}
	var errs bytes.Buffer
	code := Run(t.Context(), []string{"debug", "raftlog", file}, strings.NewReader(""), failing{syscall.EPIPE}, &errs)
	if code != 1 || !strings.Contains(errs.String(), "chronik: error: ") || !strings.Contains(errs.String(), file) {
		t.Errorf("exit code %d, stderr %q", code, errs.String())
	}
}

// TestInterrupt checks that Ctrl-C ends a command immediately while it waits for a broker that never answers.
func TestInterrupt(t *testing.T) {
	code, out := interruptRequest(t, "topic", "list")
	if code != 1 {
		t.Errorf("exit code %d, %q", code, out)
	}
	testkit.Golden(t, "topic list", out)
	if code, out := interruptRequest(t, "status", "--watch"); code != 0 || out != "" {
		t.Errorf("a watch: exit code %d, %q", code, out)
	}
}

// interruptRequest cancels a command while it waits for a node. It returns the exit code and both outputs.
func interruptRequest(t *testing.T, args ...string) (int, string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		if _, err := l.Accept(); err == nil {
			cancel()
		}
	}()

	var out bytes.Buffer
	code := Run(ctx, append(args, "--bootstrap", l.Addr().String()), strings.NewReader(""), &out, &out)
	return code, out.String()
}

// TestConfigPrint checks the values and origins of settings in the JSON output.
func TestConfigPrint(t *testing.T) {
	t.Setenv("CHRONIK_SNAPSHOT_THRESHOLD_ENTRIES", "7")
	code, out, errs := chronik(t, "config", "print", "--json", "--set", "node.rack=r1")
	var list []config.Setting
	if err := json.Unmarshal([]byte(out), &list); code != 0 || err != nil {
		t.Fatalf("exit code %d, %v, %s", code, err, errs)
	}
	got := map[string]config.Setting{}
	for _, s := range list {
		got[s.Name] = s
	}
	if s := got["snapshot.threshold_entries"]; s.Value != "7" || s.Env != "CHRONIK_SNAPSHOT_THRESHOLD_ENTRIES" ||
		!strings.Contains(s.Origin, s.Env) {
		t.Errorf("%+v", s)
	}
	if s := got["node.rack"]; s.Value != "r1" || s.Origin != "flag --set" {
		t.Errorf("%+v", s)
	}
	if s := got["raft.election_timeout"]; s.Value != "1s" || s.Origin != "default" {
		t.Errorf("%+v", s)
	}
}

// TestReference checks that the reference of the commands is up to date.
func TestReference(t *testing.T) {
	want := testkit.Must(os.ReadFile("../../docs/reference/commands.md"))
	if _, out, _ := chronik(t, "reference"); out != string(want) {
		t.Error("docs/reference/commands.md is out of date: run 'make docs'")
	}
}

// TestDevArguments checks the ports, and that the nodes of a dev cluster are started with a valid command line.
func TestDevArguments(t *testing.T) {
	dir := t.TempDir()
	dc, err := devcluster.New(devcluster.Options{
		Dir: dir, Nodes: 3, BasePort: 9092, SnapshotThreshold: 5, Registry: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	n := dc.Nodes[2]
	addrs := []string{n.Kafka, n.Raft, n.Admin}
	if !slices.Equal(addrs, []string{"127.0.0.1:9094", "127.0.0.1:9194", "127.0.0.1:9294"}) ||
		n.Dir != filepath.Join(dir, "node-3") || n.Argv[1] != "start" {
		t.Errorf("%+v", n)
	}
	if code, out, errs := chronik(t, append([]string{"config", "print"}, n.Argv[2:]...)...); code != 0 ||
		!strings.Contains(out, "threshold_entries = 5 ") || !strings.Contains(out, `"127.0.0.1:8083"`) {
		t.Errorf("exit code %d, %s%s", code, out, errs)
	}
	b, err := json.Marshal(dc)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{
		`"nodes":[{"id":1,"pid":`, `"kafka":"127.0.0.1:9092"`, `"raft":`, `"admin":`, `"dir":`, `"argv":[`,
	} {
		if !bytes.Contains(b, []byte(key)) {
			t.Errorf("dev.json lacks %s: %s", key, b)
		}
	}
}

// TestChooseStored: a deleted topic wins over one of the same name that was created after it.
func TestChooseStored(t *testing.T) {
	topic := func(name, id string) layout.StoredTopic {
		return layout.StoredTopic{Topic: layout.Topic{Name: name, ID: id}}
	}
	topics := []layout.StoredTopic{topic("a", "1"), topic("a", "2"), topic("b", "3"), topic("b", "4"), topic("c", "5")}
	live := func(id string) bool { return id == "2" || id == "5" }
	for name, want := range map[string]string{"a": "1", "2": "2", "3": "3", "c": "5"} {
		if got, err := layout.ChooseTopic(topics, name, live); err != nil || got.ID != want {
			t.Errorf("%s: %+v, %v, want %s", name, got, err, want)
		}
	}
	for _, name := range []string{"b", "d"} {
		_, err := layout.ChooseTopic(topics, name, live)
		testkit.GoldenErr(t, name, err, testkit.MaskTimes)
	}
}

func TestConfigCheckWarnsOfTooLittleMemory(t *testing.T) {
	_, _, errs := chronik(t, "config", "check", "--set", "node.memory=512MiB", "--set", "node.max_replicas=100000")
	testkit.Golden(t, "too many replicas", linesWith(errs, "node.max_replicas"))

	if _, err := os.Stat("/proc/meminfo"); err == nil {
		_, _, errs = chronik(t, "config", "check", "--set", "node.memory=512000GiB")
		testkit.Golden(t, "more memory than the machine has", linesWith(errs, "node.memory"),
			testkit.MaskPattern(`\d[\d.]*( ?[KMGT]i?B)?`, "<size>"))
	}
}

// TestConfigCheckWarns: the default admin address is no use for a cluster of several machines.
func TestConfigCheckWarns(t *testing.T) {
	code, out, errs := chronik(t, "config", "check", "--peers", "1@far-1:9192,2@far-2:9192")
	if code != 0 || out != "ok\n" {
		t.Errorf("exit code %d, %s, %s", code, out, errs)
	}
	testkit.Golden(t, "warning", linesWith(errs, "admin.listen"))
}

func TestCheckReadsTheFirstUser(t *testing.T) {
	file := filepath.Join(t.TempDir(), "first")
	for text, warns := range map[string]bool{"admin:secret": false, "admin secret": true} {
		testkit.NoErr(t, os.WriteFile(file, []byte(text), 0o600))
		code, _, errs := chronik(t, "config", "check", "--set", "auth.first_user="+file)
		if code != 0 || strings.Contains(errs, "name:password") != warns {
			t.Errorf("%q: exit code %d: %s", text, code, errs)
		}
	}
}
