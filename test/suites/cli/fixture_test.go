//go:build long

package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// fixture is a shell script that starts fixtures. It has its own session without a terminal, and its own TMPDIR.
type fixture struct {
	t         *testing.T
	cmd       *exec.Cmd
	out       *bufio.Reader
	tmp, errs string
}

// newFixture prepares the script. It finds the program as chronik.
func newFixture(t *testing.T, script string) *fixture {
	programs := filepath.Dir(harness.Binary(t)) // before the deadline begins, because a first build takes minutes
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	f := &fixture{t: t, tmp: t.TempDir(), cmd: exec.CommandContext(ctx, "sh", "-c", script)}
	f.cmd.Dir, f.cmd.SysProcAttr = t.TempDir(), &syscall.SysProcAttr{Setsid: true}
	f.cmd.Env = append(os.Environ(), "TMPDIR="+f.tmp, "PATH="+programs+":"+os.Getenv("PATH"))
	f.errs = filepath.Join(f.cmd.Dir, "stderr")
	return f
}

func (f *fixture) start() *fixture {
	r, w, err := os.Pipe()
	testkit.NoErr(f.t, err)
	f.t.Cleanup(func() { _ = r.Close() })
	errs := testkit.Must(os.Create(f.errs))
	f.cmd.Stdout, f.cmd.Stderr, f.out = w, errs, bufio.NewReader(r)
	testkit.NoErr(f.t, errors.Join(r.SetDeadline(time.Now().Add(2*time.Minute)), f.cmd.Start(), w.Close(),
		errs.Close()))
	return f
}

func (f *fixture) stderr() string { return string(testkit.Must(os.ReadFile(f.errs))) }

func (f *fixture) line() string {
	f.t.Helper()
	line, err := f.out.ReadString('\n')
	if err != nil {
		f.t.Fatalf("%v: %s", err, f.stderr())
	}
	return strings.TrimSpace(line)
}

// wait returns the exit code and the rest of the output.
func (f *fixture) wait() result {
	out, err := io.ReadAll(f.out)
	testkit.NoErr(f.t, err)
	_ = f.cmd.Wait() // the caller checks the exit code
	return result{f.cmd.ProcessState.ExitCode(), string(out), f.stderr()}
}

// left returns an error if a file or a process of the fixture exists.
func (f *fixture) left() error {
	for line := range strings.Lines(string(testkit.Must(exec.Command("ps", "-Aww", "-o", "args=").Output()))) {
		if strings.Contains(line, f.tmp) {
			return fmt.Errorf("a process is left: %s", line)
		}
	}
	if files := testkit.Must(os.ReadDir(f.tmp)); len(files) > 0 {
		return fmt.Errorf("files are left: %v", files)
	}
	return nil
}

func (f *fixture) awaitEnd() {
	f.t.Helper()
	(&harness.Cluster{TB: f.t}).Eventually(20*time.Second, "the fixture is gone", f.left)
}

type addresses struct {
	Bootstrap, Registry, Dir string
	Control                  string
	PID                      int
	Nodes                    []struct{ Kafka string }
}

func (f *fixture) addresses() (a addresses) {
	f.t.Helper()
	testkit.NoErr(f.t, json.Unmarshal([]byte(f.line()), &a))
	return a
}

// TestFixtureIsReady uses a fixture as soon as it has printed its addresses, and then stops it.
func TestFixtureIsReady(t *testing.T) {
	t.Parallel()
	harness.Slot(t)
	for _, nodes := range []int{1, 3} {
		f := newFixture(t, fmt.Sprint("exec chronik dev --base-port 0 --json --nodes ", nodes)).start()
		a := f.addresses()
		useAtOnce(t, a)
		testkit.NoErr(t, exec.Command(harness.Binary(t), "dev", "kill", "1", "--data-dir", a.Dir).Run())
		_, err := net.Dial("tcp", a.Nodes[0].Kafka)
		testkit.WantErr(t, err, syscall.ECONNREFUSED)
		testkit.NoErr(t, f.cmd.Process.Signal(syscall.SIGTERM))
		if r := f.wait(); r != (result{}) {
			t.Errorf("%+v", r)
		}
		testkit.NoErr(t, f.left())
	}
}

func useAtOnce(t *testing.T, a addresses) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := testkit.Must(kgo.NewClient(kgo.SeedBrokers(strings.Split(a.Bootstrap, ",")...),
		kgo.TransactionalID("checkout"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DefaultProduceTopic("orders"), kgo.AllowAutoTopicCreation()))
	defer cl.Close()
	for i, seed := range cl.SeedBrokers() {
		req := kmsg.NewPtrMetadataRequest()
		req.AllowAutoTopicCreation = true
		req.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(fmt.Sprint("new-", i))}}
		resp := testkit.Must(req.RequestWith(ctx, seed))
		if p := resp.Topics[0].Partitions; len(resp.Brokers) != len(a.Nodes) || len(p) != 1 ||
			len(p[0].Replicas) != len(a.Nodes) {
			t.Errorf("node %d does not use all nodes: %+v", i+1, resp)
		}
	}
	testkit.NoErr(t, errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, kgo.StringRecord("one")).FirstErr(),
		cl.EndTransaction(ctx, kgo.TryCommit), cl.PollFetches(ctx).Err()))
	resp := testkit.Must(http.Post(a.Registry+"/subjects/orders-value/versions", "application/json",
		strings.NewReader(`{"schema":"\"string\""}`)))
	if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
		t.Error(resp.Status, err)
	}
}

// TestFixtureIsKilled checks that nothing is left: not a node that another process has started and that is frozen, and
// not the command.
func TestFixtureIsKilled(t *testing.T) {
	t.Parallel()
	harness.Slot(t)
	const script = `chronik dev run --nodes 1 -- sh -c '
		kill -STOP $(chronik dev restart 1 | tr -d "):" | cut -d " " -f 5) && echo $PPID; sleep 100; :' "$TMPDIR"; :`
	for name, victim := range map[string]func(parent, dev int) int{
		"dev":               func(_, dev int) int { return dev },
		"its parent":        func(parent, _ int) int { return parent },
		"its process group": func(parent, _ int) int { return -parent },
	} {
		t.Run(name, func(t *testing.T) {
			f, dev := newFixture(t, script).start(), 0
			testkit.Must(fmt.Sscan(f.line(), &dev))
			testkit.NoErr(t, syscall.Kill(victim(f.cmd.Process.Pid, dev), syscall.SIGKILL))
			f.awaitEnd()
			f.wait()
		})
	}
}

// TestFixtureWithoutParent starts a fixture whose parent has ended before.
func TestFixtureWithoutParent(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `exec 3<&0; (read -r _ <&3; exec chronik dev --base-port 0 --json --nodes 1) &`)
	testkit.Must(f.cmd.StdinPipe())
	testkit.NoErr(t, f.start().cmd.Wait()) // it closes the input
	var a addresses
	if json.NewDecoder(f.out).Decode(&a) == nil {
		t.Fatal("the fixture runs", syscall.Kill(a.PID, syscall.SIGTERM))
	}
	golden(t, "dev", f.wait().errs)
	testkit.NoErr(t, f.left())
}

// TestFixtureNamesTheEndOfItsParent starts a fixture as a step of CI does, whose next step expects it.
func TestFixtureNamesTheEndOfItsParent(t *testing.T) {
	t.Parallel()
	// The fixture keeps the test's pipe open as descriptor 3, so wait returns after its end.
	f := newFixture(t, `mkfifo ready; chronik dev --base-port 0 --json --nodes 1 3>&1 >ready & read -r _ <ready`)
	golden(t, "dev", f.start().wait().errs)
}

func TestDevRun(t *testing.T) {
	t.Parallel()
	harness.Slot(t)
	const one = "chronik dev run --nodes 1 "
	for _, c := range []struct {
		script string
		code   int
		out    string
		warns  bool // the standard error is in the golden file, and otherwise empty
	}{
		{"echo in | " + one + `-- sh -c 'cat; echo "$@"; exit 7' sh --nodes -h`, 7, "in\n--nodes -h\n", false},
		{one + `-- sh -c 'kill -PIPE $$'`, 128 + 13, "", false},
		{one + "-- no-such-program", 127, "", true},
		{"touch plain; " + one + "-- ./plain", 126, "", true},
		{one + "pytest -x", 2, "", true},
		{one + "--", 2, "", true},
		{one + "--set kafka.listen=127.0.0.1:1 -- true", 2, "", true},
		{one + "--set topic.retension=1h -- echo started", 1, "", true},
		{"CHRONIK_CLIENT=none CHRONIK_BOOTSTRAP=, CHRONIK_REGISTRY=, CHRONIK_DEV_DIR=none " +
			"CHRONIK_OBJECT_STORE_URL=none " + one + `-- sh -c 'chronik topic list >list && chronik schema list >list &&
				chronik dev restart 1 >list && echo "store=$CHRONIK_OBJECT_STORE_URL"'`, 0, "store=\n", true},
		{"CHRONIK_VERSION=1 " + one + "-- printenv CHRONIK_VERSION", 0, "1\n", true},
		{one + `-- sh -c 'grep -c unsynced "$CHRONIK_DEV_DIR/dev.json"'`, 0, "1\n", false},
		{one + "--data-dir kept -- grep -c unsynced kept/dev.json", 1, "0\n", false},
		{`echo 'topics: {a: {records: [{value: one}]}}' >a.yaml; echo 'topics: {b: {partitions: 2}}' >b.yaml
			chronik dev run --secure --apply a.yaml --apply b.yaml -- sh -c \
				'chronik topic describe b >b && chronik consume a --from-beginning --exit-at-end'`, 0, "one\n", true},
		{"echo 'topix: []' >a.yaml; " + one + "--apply a.yaml -- echo started", 1, "", true},
		{one + `-- sh -c 'kill -9 $(chronik dev ps | awk "NR == 2 { print \$2 }")
				until chronik dev ps | grep -q dead; do :; done'`, 0, "", true},
		{
			one + "--data-dir kept -- true; ls kept/*.log; " + one + "--data-dir kept -- true",
			1, "kept/node-1.log\n", true,
		},
	} {
		f := newFixture(t, c.script).start()
		began := time.Now()
		r := f.wait()
		if r.code != c.code || r.out != c.out || (r.errs != "") != c.warns {
			t.Errorf("%s: %+v, from %s for %v", c.script, r, began.Format(time.RFC3339Nano), time.Since(began))
		}
		if c.warns {
			golden(t, c.script, r.errs, testkit.MaskPattern(`(?m)(^time=.*\n)+`, "<log>\n"))
		}
		testkit.NoErr(t, f.left())
	}
}

// TestFixtureOnSmallDisk runs a node on a disk of which 20 MiB are free, and then on one with 10 MiB.
func TestFixtureOnSmallDisk(t *testing.T) {
	t.Parallel()
	harness.Slot(t)
	if exec.Command("unshare", "-m", "mount", "-t", "tmpfs", "tmpfs", t.TempDir()).Run() != nil {
		t.Skip("mounting needs root and Linux")
	}
	r := newFixture(t, `unshare -m sh -ec 'mount -t tmpfs -o size=100m tmpfs "$TMPDIR"
		fallocate -l 80m "$TMPDIR/a"; echo one | chronik dev run --nodes 1 -- chronik produce orders
		fallocate -l 10m "$TMPDIR/b"; chronik dev run --nodes 1 -- true'`).start().wait()
	if r.code != 1 || !strings.Contains(r.errs, "\nrecords=1 ") {
		t.Errorf("%+v", r)
	}
	golden(t, "dev run", linesOf(t, r.errs, "^chronik: "), testkit.MaskPattern(`/\S+`, "<dir>"),
		testkit.MaskPattern(`\d[\d.]*`, "<n>"))
}

// TestDevRunPassesSignalsOn sends signals to dev and to its process group. The cluster runs until the command ends.
func TestDevRunPassesSignalsOn(t *testing.T) {
	t.Parallel()
	harness.Slot(t)
	f := newFixture(t, `exec chronik dev run --nodes 1 -- sh -c '
		trap "echo INT" INT; trap "chronik topic list >list && exit 9" TERM
		echo $$ $(ps -o pgid= -p $$); while :; do sleep 0.01; done'`).start()
	if ids := strings.Fields(f.line()); ids[0] != ids[1] {
		t.Errorf("the command would receive signals twice, because it has no process group of its own: %v", ids)
	}
	dev := f.cmd.Process.Pid
	for _, to := range []int{dev, -dev} {
		testkit.NoErr(t, syscall.Kill(to, syscall.SIGINT))
		if got := f.line(); got != "INT" {
			t.Errorf("to %d: %s", to, got)
		}
	}
	testkit.NoErr(t, syscall.Kill(dev, syscall.SIGTERM))
	if r := f.wait(); r.code != 9 || r.out != "" {
		t.Errorf("%+v", r)
	}
	testkit.NoErr(t, f.left())
}

// TestDevRunInTerminal checks that the command can read the terminal, and receives Ctrl-C once. Dev is stopped until
// the command has handled the signal, so that a second one would not merge with it.
func TestDevRunInTerminal(t *testing.T) {
	t.Parallel()
	harness.Slot(t)
	keyboard, input := harness.Terminal(t)
	f := newFixture(t, `exec chronik dev run --nodes 1 -- sh -c 'trap "echo INT" INT; trap "exit 9" TERM
		read -r line </dev/tty; echo $line; while :; do sleep 0.01; done'`)
	f.cmd.Stdin, f.cmd.SysProcAttr.Setctty = input, true
	f.start()
	testkit.Must(keyboard.WriteString("typed\n"))
	got := f.line()
	testkit.NoErr(t, f.cmd.Process.Signal(syscall.SIGSTOP))
	testkit.Must(keyboard.WriteString("\x03"))
	got += " " + f.line()
	testkit.NoErr(t, errors.Join(f.cmd.Process.Signal(syscall.SIGCONT), f.cmd.Process.Signal(syscall.SIGTERM)))
	if r := f.wait(); got != "typed INT" || r != (result{code: 9}) {
		t.Errorf("%s, %+v", got, r)
	}
}

// TestFull_FixtureKilledAtItsStart kills the process group at moments that are spread over the whole start.
func TestFull_FixtureKilledAtItsStart(t *testing.T) {
	testkit.Full(t)
	harness.Slot(t)
	for i := range 200 {
		f := newFixture(t, "exec chronik dev --base-port 0 --json").start()
		time.Sleep(time.Duration(i*i) * 5 * time.Microsecond)
		testkit.NoErr(t, syscall.Kill(-f.cmd.Process.Pid, syscall.SIGKILL))
		f.wait()
		f.awaitEnd()
	}
}

// TestFull_TwentyFixtures lets twenty fixtures start a node again while the others take their ports.
func TestFull_TwentyFixtures(t *testing.T) {
	testkit.Full(t)
	harness.Slot(t)
	var all []*fixture
	for i := range 20 {
		all = append(all, newFixture(t, fmt.Sprintf(`chronik dev run -- sh -c 'chronik dev kill 2 >log &&
			chronik dev restart 2 --wait 1m >log && echo %d | chronik produce orders 2>log &&
			chronik consume orders --from-beginning --exit-at-end'`, i)).start())
	}
	for i, r := range task.Map(all, (*fixture).wait) {
		if r != (result{out: fmt.Sprintln(i)}) {
			t.Errorf("fixture %d: %+v", i, r)
		}
		testkit.NoErr(t, all[i].left())
	}
}
