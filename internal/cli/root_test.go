//go:build integration

package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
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

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// chronik runs a command line in this process.
func chronik(t *testing.T, args ...string) (code int, out, errs string) {
	t.Helper()
	t.Setenv("CHRONIK_BOOTSTRAP", "")
	var o, e bytes.Buffer
	code = Run(t.Context(), args, strings.NewReader(""), &o, &e)
	return code, o.String(), e.String()
}

// TestUsage checks that a wrong command line gives one error, one hint and exit code 2, before any request is sent.
func TestUsage(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"foo", `chronik has no command "foo"`},
		{"topci", "did you mean topic"},
		{"topic foo", `chronik topic has no command "foo"`},
		{"dev foo", `chronik dev has no command "foo"`},
		{"group rest billing --topic orders", `chronik group has no command "rest"; did you mean list or reset?`},
		{"group foo", `chronik group has no command "foo"`},
		{"topic create", "want 'chronik topic create TOPIC', got 0 arguments"},
		{"topic create a b", "got 2 arguments"},
		{"topic create a --partitions x", "--partitions"},
		{"topic create a --partitions 0", "want 1 or higher"},
		{"topic create a --replication-factor 0", "want 1 or higher"},
		{"topic create a --config x", "want key=value"},
		{"topic alter a", "nothing to alter"},
		{"topic alter a --partitions 0", "want 1 or higher"},
		{"topic list -o tall", "want wide or json"},
		{"topic list --nonsense", "unknown flag"},
		{"consume", "want 'chronik consume TOPIC...'"},
		{"consume t --isolation snapshot", "unknown isolation"},
		{"consume t --offset 1", "--offset needs --partition"},
		{"consume t --partition 0 --offset x", "want an offset"},
		{"consume t --partition -2", "want 0 or higher"},
		{"consume t --partition 0 --group g", "exclude each other"},
		{"consume t --from-beginning --partition 0 --offset 1", "exclude each other"},
		{"consume t --format %q", "--format"},
		{"consume t --max -1", "want 0 or higher"},
		{"produce t --acks 2", "unknown acks"},
		{"produce t --acks 1 --idempotent", "--idempotent needs --acks all"},
		{"produce t --compression rar", "unknown compression"},
		{"produce t --linger -1s", "want 0s to 1m"},
		{"produce t --batch-records -1", "want 0 or higher"},
		{"produce t --transactional-id x --acks 1", "--transactional-id needs --acks all"},
		{"produce t --transactional-id x --transaction-timeout 1ms", "want 1s or more"},
		{"produce t --transaction-timeout 1m", "needs --transactional-id"},
		{"backup forget", "name a topic, or an old cluster"},
		{"backup forget orders --last-backup", "need --cluster"},
		{"backup restore orders --data-dir d", "exclude a topic"},
		{"backup restore --node-id 1", "need --data-dir or --config"},
		{"restore orders", "takes no topic"},
		{"txn abort", "want 'chronik txn abort ID'"},
		{"group reset g", "--topic is missing"},
		{"group reset g --topic t --to noon", "want earliest or latest"},
		{"group reset g --topic t --to -5", "want earliest or latest"},
		{"group reset g --topic t --to 5 --shift-by 1", "exclude each other"},
		{"group reset g --topic t --partition x", "want numbers such as 0,3"},
		{"group reset g --all-topics --topic t", "--all-topics excludes"},
		{"group reset g --all-topics --partition 0", "--all-topics excludes"},
		{"group reset g --all-topics --create", "--all-topics excludes"},
		{"produce t --encoding latin", "unknown encoding"},
		{"consume t --json --format %v", "exclude each other"},
		{"status --bootstrap ,", "names no broker"},
		{"status --bootstrap 127.0.0.1:x", "--bootstrap 127.0.0.1:x"},
		{"dev --nodes 0", "want 1 to 99"},
		{"dev --base-port 65400", "--base-port 65400"},
		{"dev --snapshot-threshold -1", "want 0 or higher"},
		{"dev kill x", "want a number"},
		{"dev restart x", "want a number"},
		{"start --node-id x", "node.id"},
		{"start --node-id 0", "node.id"},
		{"start --set node.id", "want key=value"},
		{"start --set nod.id=1", "did you mean node.id?"},
		{"config check --set raft.election_timeout=soon", "raft.election_timeout"},
		{"bench snapshot --only sizes,nothing", "--only"},
		{"bench snapshot --sizes 10XB", "10XB"},
		{"bench snapshot --sizes 0", "at least 1 byte"},
		{"bench snapshot --thresholds 0", "--thresholds 0"},
		{"bench snapshot --duration 1ms", "--duration"},
		{"bench snapshot --rounds 0", "--rounds"},
		{"bench limit --parts disk", "unknown part"},
	} {
		code, out, errs := chronik(t, strings.Fields(c.line)...)
		first, rest, _ := strings.Cut(errs, "\n")
		named := strings.HasPrefix(first, "chronik: error: ") && strings.Contains(first, c.want)
		hinted := strings.HasPrefix(rest, "chronik: hint: ") && strings.Count(errs, "\n") == 2
		if code != 2 || out != "" || !named || !hinted {
			t.Errorf("chronik %s: exit code %d, stdout %q, stderr %q; want 2 and %q", c.line, code, out, errs, c.want)
		}
	}
}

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
	for _, c := range []struct{ line, want, hint string }{
		{"status --bootstrap " + nobody, "no broker answers at " + nobody, "chronik dev"},
		{"topic list --bootstrap " + nobody, "no broker answers", "--bootstrap"},
		{"consume t --bootstrap " + nobody, "no broker answers", "--bootstrap"},
		{"produce t --bootstrap " + nobody, "no broker answers", "--bootstrap"},
		{"verify t --bootstrap " + nobody, "no broker answers", "--bootstrap"},
		{"produce t --file " + filepath.Join(dir, "none"), "no such file", ""},
		{"dev ps --data-dir " + dir, "no dev cluster in " + dir, "--data-dir"},
		{"dev restart 1 --data-dir " + dir, "no dev cluster in " + dir, "--data-dir"},
		{"dev kill 1 --data-dir " + dir, "no dev cluster in " + dir, "--data-dir"},
		{"config check --config " + filepath.Join(dir, "none"), "no such file", "--config"},
		{"config check --config " + file, "did you mean node.id", ""},
		{"debug segment " + segment, segment, ""},
		{"debug raftlog " + segment, segment, ""},
		{"debug snapshot " + segment, segment, ""},
	} {
		code, _, errs := chronik(t, strings.Fields(c.line)...)
		if code != 1 || !strings.HasPrefix(errs, "chronik: error: ") || !strings.Contains(errs, c.want) ||
			!strings.Contains(errs, c.hint) {
			t.Errorf("chronik %s: exit code %d, stderr %q; want 1, %q and %q", c.line, code, errs, c.want, c.hint)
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
	if code, out := interruptRequest(t, "topic", "list"); code != 1 || out != "chronik: error: interrupted\n" {
		t.Errorf("exit code %d, %q", code, out)
	}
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
	for name, want := range map[string]string{"b": "records: 0), 4 (until ", "d": "no topic d"} {
		if _, err := layout.ChooseTopic(topics, name, live); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
}

func TestConfigCheckWarnsOfTooLittleMemory(t *testing.T) {
	_, _, errs := chronik(t, "config", "check", "--set", "node.memory=512MiB", "--set", "node.max_replicas=100000")
	if !strings.Contains(errs, "enough for at most 8192 idle replicas") {
		t.Errorf("too many replicas: %s", errs)
	}
	_, _, errs = chronik(t, "config", "check", "--set", "node.memory=512000GiB")
	if _, err := os.Stat("/proc/meminfo"); err == nil && !strings.Contains(errs, "this process can use only") {
		t.Errorf("more memory than the machine has: %s", errs)
	}
}

// TestConfigCheckWarns: the default admin address is no use for a cluster of several machines.
func TestConfigCheckWarns(t *testing.T) {
	code, out, errs := chronik(t, "config", "check", "--peers", "1@far-1:9192,2@far-2:9192")
	if code != 0 || out != "ok\n" || !strings.Contains(errs, "warning: admin.listen is 127.0.0.1:9292") {
		t.Errorf("exit code %d, %s, %s", code, out, errs)
	}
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
