//go:build long

package cli

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// result is the exit code and the output of a command.
type result struct {
	code      int
	out, errs string
}

// runCLI runs chronik against a cluster with the standard input in, for at most two minutes.
func runCLI(t *testing.T, c *harness.Cluster, in io.Reader, args ...string) result {
	t.Helper()
	return run(t, c.Exe, c.Bootstrap(), in, args...)
}

func run(t *testing.T, exe string, bootstrap []string, in io.Reader, args ...string) result {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), exe, args...)
	cmd.Env = append(os.Environ(), "CHRONIK_BOOTSTRAP="+strings.Join(bootstrap, ","))
	var out, errs bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = in, &out, &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	late := time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() })
	_ = cmd.Wait() // the exit code is checked instead
	if !late.Stop() {
		t.Fatalf("chronik %v hangs: %s", args, errs.String())
	}
	return result{cmd.ProcessState.ExitCode(), out.String(), errs.String()}
}

// must runs a command that must succeed. It returns the standard output.
func must(t *testing.T, c *harness.Cluster, in string, args ...string) string {
	t.Helper()
	r := runCLI(t, c, strings.NewReader(in), args...)
	if r.code != 0 {
		t.Fatalf("chronik %v: exit code %d: %s", args, r.code, r.errs)
	}
	return r.out
}

// fails runs a command that must fail with exit code 1, an error with this code or other data, and a hint.
func fails(t *testing.T, c *harness.Cluster, want string, args ...string) {
	t.Helper()
	r := runCLI(t, c, strings.NewReader("x\n"), args...)
	if r.code != 1 || !strings.Contains(r.errs, "chronik: error: ") || !strings.Contains(r.errs, want) ||
		!strings.Contains(r.errs, "chronik: hint: ") {
		t.Errorf("chronik %v: exit code %d, %q; want 1 and %q", args, r.code, r.errs, want)
	}
}

func equal(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %.300q, want %.300q", what, got, want)
	}
}

// TestCommands runs all tests that need a cluster of three nodes, on the same cluster.
func TestCommands(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{
		Threshold: 100, Set: []string{"object_store.url=file://" + filepath.Join(t.TempDir(), "store")},
	})
	for _, s := range []struct {
		name string
		f    func(*testing.T, *harness.Cluster)
	}{
		{"Topics", topics},
		{"RoundTrip", roundTrip},
		{"LongLines", longLines},
		{"Keys", keys},
		{"Selection", selection},
		{"Copies", copies},
		{"Fields", fields},
		{"Ends", ends},
		{"Groups", groups},
		{"Interrupt", interrupt},
		{"Pipe", pipe},
		{"Transactions", transactions},
		{"Listings", listings},
		{"Results", results},
		{"Completion", completion},
		{"Metrics", metrics},
		{"Corruption", corruption},
		{"NodeDies", nodeDies},
	} {
		t.Run(s.name, func(t *testing.T) { s.f(t, c) })
	}
}

func topics(t *testing.T, c *harness.Cluster) {
	says(t, c, "topic", "create", "one", "--partitions", "2", "--config", "retention.ms=100000")
	says(t, c, "topic", "create", "one", "--if-not-exists")
	fails(t, c, "TOPIC_ALREADY_EXISTS", "topic", "create", "one")
	fails(t, c, "INVALID_CONFIG", "topic", "create", "two", "--config", "nonsense=1")
	fails(t, c, "INVALID_REPLICATION_FACTOR", "topic", "create", "two", "--replication-factor", "4")
	fails(t, c, "INVALID_TOPIC", "topic", "create", "t/o")
	must(t, c, "", "topic", "alter", "one", "--partitions", "3", "--config", "max.message.bytes=2000000",
		"--delete-config", "retention.ms")
	var d struct {
		Partitions []struct{ Partition int }
		Configs    map[string]string
	}
	if err := json.Unmarshal([]byte(must(t, c, "", "topic", "describe", "one", "--json")), &d); err != nil {
		t.Fatal(err)
	}
	if len(d.Partitions) != 3 || len(d.Configs) != 1 || d.Configs["max.message.bytes"] != "2000000" {
		t.Errorf("%+v", d)
	}
	must(t, c, "", "topic", "create", "changes", "--config", "cleanup.policy=compact")
	if out := must(t, c, "", "topic", "compact", "changes", "--wait"); !strings.Contains(out, "clean") {
		t.Errorf("compact: %s", out)
	}
	if out := must(t, c, "", "topic", "describe", "changes"); !strings.Contains(out, "LAST PASS") {
		t.Errorf("describe has no compaction: %s", out)
	}
	refuses(t, c, "topic", "compact", "one")
	says(t, c, "topic", "delete", "one")
	refuses(t, c, "topic", "delete", "one")
	fails(t, c, "UNKNOWN_TOPIC_OR_PARTITION", "topic", "describe", "one")
	fails(t, c, "UNKNOWN_TOPIC_OR_PARTITION", "consume", "one")
	refuses(t, c, "verify", "one")
}

// roundTrip checks that consume prints the same bytes that produce read, with every value of --acks and --compression.
func roundTrip(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "trip", "--partitions", "1")
	want := ""
	rng := rand.New(rand.NewPCG(1, 2))
	for _, acks := range []string{"all", "1", "0"} {
		for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
			var in strings.Builder
			fmt.Fprintf(&in, "%s %s\n\n\x00\xff\t\r\n", acks, codec)
			for range 50 {
				fmt.Fprintf(&in, "%x\n", rng.Uint64())
			}
			in.WriteString("no newline")
			r := runCLI(t, c, strings.NewReader(in.String()), "produce", "trip", "--acks", acks, "--compression", codec)
			if r.code != 0 || !strings.HasPrefix(r.errs, "records=54 bytes=") {
				t.Fatalf("acks %s, %s: exit code %d, %s", acks, codec, r.code, r.errs)
			}
			want += in.String() + "\n"
			if acks == "0" { // there is no answer, so the record may arrive later
				c.Eventually(10*time.Second, "records without acknowledgement arrive", func() error {
					if got := must(t, c, "", "consume", "trip", "--from-beginning", "--exit-at-end"); got != want {
						return fmt.Errorf("%d bytes of %d", len(got), len(want))
					}
					return nil
				})
			}
		}
	}
	equal(t, "consume", must(t, c, "", "consume", "trip", "--from-beginning", "--exit-at-end", "--isolation",
		"read_committed"), want)
	file := filepath.Join(t.TempDir(), "in")
	if err := os.WriteFile(file, []byte("from a file"), 0o600); err != nil {
		t.Fatal(err)
	}
	equal(t, "produce --quiet",
		runCLI(t, c, nil, "produce", "trip", "--file", file, "--batch-records", "1", "--quiet").errs, "")
	equal(t, "the last", must(t, c, "", "consume", "trip", "--partition", "0", "--offset", "810", "--exit-at-end",
		"--format", "%p %o %v"), "0 810 from a file\n")
	if r := runCLI(t, c, strings.NewReader(""), "produce", "by-produce"); !strings.Contains(r.errs, "\nrecords=0 ") {
		t.Errorf("a new topic: %s", r.errs)
	}
}

// longLines checks that lines up to max.message.bytes are accepted, and that the error for a longer line has its
// number.
func longLines(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "long", "--partitions", "1")
	line := strings.Repeat("0123456789abc", 100_000)
	r := complains(t, c, 1, "short\n"+line, "produce", "long")
	if !strings.Contains("\n"+r.errs, "\nrecords=1 ") {
		t.Errorf("%.300s", r.errs)
	}
	must(t, c, "", "topic", "alter", "long", "--config", "max.message.bytes=2000000")
	must(t, c, line+"\n"+line, "produce", "long")
	must(t, c, line, "produce", "long", "--compression", "lz4")
	equal(t, "long lines", must(t, c, "", "consume", "long", "--from-beginning", "--exit-at-end"),
		"short\n"+strings.Repeat(line+"\n", 3))
}

func keys(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "keys", "--partitions", "1")
	must(t, c, "k:v\nk:\n:v\nnone\na:b:c", "produce", "keys", "--key-separator", ":")
	equal(t, "keys", must(t, c, "", "consume", "keys", "--from-beginning", "--exit-at-end", "--format", "%o<%k>%v"),
		"0<k>v\n1<k>\n2<>v\n3<>none\n4<a>b:c\n")
}

// ends checks that --exit-at-end always ends, also if there are no records or if they were deleted.
func ends(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "empty", "--partitions", "3")
	for _, more := range [][]string{
		{},
		{"--from-beginning"},
		{"--group", "of-nothing"},
		{"--partition", "2"},
		{"--partition", "0", "--offset", "0"},
	} {
		equal(t, fmt.Sprint(more), must(t, c, "", append([]string{"consume", "empty", "--exit-at-end"}, more...)...),
			"")
	}
	refuses(t, c, "consume", "empty", "--partition", "0", "--offset", "1")
	complains(t, c, 1, "", "consume", "empty", "--partition", "3")
	equal(t, "from now on", must(t, c, "", "consume", "trip", "--exit-at-end"), "")
	equal(t, "--max", must(t, c, "", "consume", "keys", "--from-beginning", "--max", "2"), "v\n\n")
	// Retention removes only full segments.
	must(t, c, "", "topic", "create", "cut", "--partitions", "1", "--config", "segment.bytes=1048576", "--config",
		"retention.bytes=1048576")
	must(t, c, strings.Repeat(strings.Repeat("x", 1023)+"\n", 4096), "produce", "cut")
	must(t, c, "last", "produce", "cut")
	got := must(t, c, "", "consume", "cut", "--from-beginning", "--exit-at-end")
	if !strings.HasSuffix(got, "\nlast\n") {
		t.Errorf("%d bytes that end with %q", len(got), got[max(0, len(got)-20):])
	}
	if got := must(t, c, "", "consume", "cut", "--partition", "0", "--offset", "0",
		"--exit-at-end"); !strings.HasSuffix(got, "\nlast\n") {
		t.Errorf("%d bytes that end with %q", len(got), got[max(0, len(got)-20):])
	}
}

func groups(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "work", "--partitions", "1")
	must(t, c, "a\nb\nc\nd", "produce", "work")
	equal(t, "first two", must(t, c, "", "consume", "work", "--group", "g", "--max", "2"), "a\nb\n")
	equal(t, "the rest", must(t, c, "", "consume", "work", "--group", "g", "--exit-at-end"), "c\nd\n")
	equal(t, "nothing", must(t, c, "", "consume", "work", "--group", "g", "--exit-at-end"), "")
	must(t, c, "", "group", "reset", "g", "--topic", "work", "--to", "earliest")
	equal(t, "again", must(t, c, "", "consume", "work", "--group", "g", "--max", "3"), "a\nb\nc\n")
	var d struct {
		State      string
		Partitions []struct{ Committed, Lag int64 }
	}
	if err := json.Unmarshal([]byte(must(t, c, "", "group", "describe", "g", "-o", "json")), &d); err != nil {
		t.Fatal(err)
	}
	if d.State != "Empty" || len(d.Partitions) != 1 || d.Partitions[0].Committed != 3 || d.Partitions[0].Lag != 1 {
		t.Errorf("%+v", d)
	}
	must(t, c, "", "group", "reset", "g", "--topic", "work", "--to", "latest")
	equal(t, "after the latest", must(t, c, "", "consume", "work", "--group", "g", "--exit-at-end"), "")
	fails(t, c, "UNKNOWN_TOPIC_OR_PARTITION", "group", "reset", "g", "--topic", "absent", "--to", "earliest")
	resets(t, c)
	// Both must fail while the group has a member.
	member := exec.Command(c.Exe, "consume", "work", "--group", "g", "--bootstrap", strings.Join(c.Bootstrap(), ","))
	if err := member.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = member.Process.Kill() }()
	c.Eventually(20*time.Second, "the member is there", func() error {
		if g := decode[describedGroup](t, must(t, c, "", "group", "describe", "g", "--json")); g.State != "Stable" ||
			g.Members != 1 {
			return fmt.Errorf("%+v", g)
		}
		return nil
	})
	refuses(t, c, "group", "reset", "g", "--topic", "work", "--to", "earliest")
	fails(t, c, "NON_EMPTY_GROUP", "group", "delete", "g")
	says(t, c, "group", "delete", "--match", "g")
	if err := member.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := member.Wait(); err != nil {
		t.Errorf("Ctrl-C of consume: %v", err)
	}
	says(t, c, "group", "delete", "--match", "g", "--dry-run")
	says(t, c, "group", "delete", "g")
	fails(t, c, "GROUP_ID_NOT_FOUND", "group", "delete", "g")
	fails(t, c, "GROUP_ID_NOT_FOUND", "group", "describe", "g")
}

// resets checks where 'group reset' sets the offsets of g on work, which has four records in one partition.
func resets(t *testing.T, c *harness.Cluster) {
	committed := func() int64 {
		var d struct{ Partitions []struct{ Committed int64 } }
		if err := json.Unmarshal([]byte(must(t, c, "", "group", "describe", "g", "--json")), &d); err != nil ||
			len(d.Partitions) != 1 {
			t.Fatalf("%+v, %v", d, err)
		}
		return d.Partitions[0].Committed
	}
	for _, s := range []struct {
		args string
		want int64
	}{
		{"--to 2", 2},
		{"--shift-by 1", 3},
		{"--shift-by -2 --partition 0", 1},
		{"--shift-by 100", 4},
		{"--to 1h", 0},
		{"--to latest", 4},
		{"--to 2000-01-01", 0},
		{"--to 0s", 4},
		{"--to 1 --dry-run", 4},
	} {
		must(t, c, "", append([]string{"group", "reset", "g", "--topic", "work"}, strings.Fields(s.args)...)...)
		if got := committed(); got != s.want {
			t.Errorf("%s: %d, want %d", s.args, got, s.want)
		}
	}
	refuses(t, c, "group", "reset", "g", "--topic", "work", "--to", "5")
	refuses(t, c, "group", "reset", "g", "--topic", "work", "--to", "1766599200000")
	refuses(t, c, "group", "reset", "g", "--topic", "work", "--partition", "0,1", "--to", "earliest")
	refuses(t, c, "group", "reset", "typo", "--topic", "work", "--to", "earliest")
	if list := must(t, c, "", "group", "list"); strings.Contains(list, "typo") {
		t.Errorf("a typing error created a group: %s", list)
	}
	must(t, c, "", "group", "reset", "typo", "--topic", "work", "--create", "--to", "earliest")
	must(t, c, "", "group", "delete", "typo")
}

// interrupt checks that Ctrl-C ends a produce that waits for input, after all lines that it has read are acknowledged.
func interrupt(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "silent", "--partitions", "1")
	r, w := io.Pipe()
	defer func() { _ = w.Close() }()
	cmd := exec.Command(c.Exe, "produce", "silent", "--bootstrap", strings.Join(c.Bootstrap(), ","))
	var errs bytes.Buffer
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = io.Copy(in, r) }()
	cmd.Stderr = &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(w, "said\n"); err != nil {
		t.Fatal(err)
	}
	c.Eventually(20*time.Second, "the line arrives", func() error {
		if got := must(t, c, "", "consume", "silent", "--from-beginning", "--exit-at-end"); got != "said\n" {
			return fmt.Errorf("%q", got)
		}
		return nil
	})
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err == nil || cmd.ProcessState.ExitCode() != 1 {
		t.Errorf("%v", err)
	}
	golden(t, "produce", errs.String())
}

// pipe checks that consume ends when the reader of its output has closed the pipe, even without new records, and that
// it commits only the offsets of printed records.
func pipe(t *testing.T, c *harness.Cluster) {
	cmd := exec.Command("sh", "-c", `"$0" consume work --group piped --bootstrap "$1" | head -n 2`, c.Exe,
		strings.Join(c.Bootstrap(), ","))
	var errs bytes.Buffer
	cmd.Stderr = &errs
	done := make(chan struct{})
	var out []byte
	var err error
	go func() { out, err = cmd.Output(); close(done) }()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("consume | head hangs")
	}
	if err != nil || string(out) != "a\nb\n" || errs.Len() > 0 {
		t.Errorf("%q, %q, %v", out, errs.String(), err)
	}
	c.Eventually(10*time.Second, "the member has left", func() error {
		if g := decode[describedGroup](t, must(t, c, "", "group", "describe", "piped", "--json")); g.State != "Empty" {
			return fmt.Errorf("%+v", g)
		}
		return nil
	})
}

// listings checks that every listing has JSON and wide output, and reports a full disk as an error.
func listings(t *testing.T, c *harness.Cluster) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip("no /dev/full here")
	}
	defer func() { _ = full.Close() }()
	for _, line := range []string{
		"topic list", "topic describe trip", "group list", "group describe piped", "status", "verify trip",
		"dev ps --data-dir " + c.Dir, "config print",
	} {
		args := strings.Fields(line)
		if out := must(t, c, "", append(args, "--json")...); !json.Valid([]byte(out)) ||
			(strings.Contains(out, "null,") && !strings.Contains(out, `"transfer": null`)) {
			t.Errorf("chronik %s --json: %.200s", line, out)
		}
		if out, wide := must(t, c, "", args...), must(t, c, "", append(args, "-o", "wide")...); len(wide) <= len(out) &&
			line != "config print" {
			t.Errorf("chronik %s -o wide shows no more:\n%s%s", line, out, wide)
		}
		cmd := exec.Command(c.Exe, args...)
		cmd.Env = append(os.Environ(), "CHRONIK_BOOTSTRAP="+c.Bootstrap()[0])
		var errs bytes.Buffer
		cmd.Stdout, cmd.Stderr = full, &errs
		err := cmd.Run()
		if cmd.ProcessState.ExitCode() != 1 || !strings.Contains(errs.String(), "no space left on device") {
			t.Errorf("chronik %s on a full disk: %v, %s", line, err, errs.String())
		}
	}
}

// results checks that commands that change something print JSON on request.
func results(t *testing.T, c *harness.Cluster) {
	for _, line := range []string{
		"topic create made -p 1 -r 1", "topic create made --if-not-exists", "topic alter made -p 2", "produce made",
		"group reset made --topic made --create --to earliest",
		"group delete made", "topic rm made", "version", "config check",
	} {
		args := strings.Fields(line)
		if out := must(t, c, "x", append(args, "--json")...); !json.Valid([]byte(out)) {
			t.Errorf("chronik %s --json: %.200s", line, out)
		}
	}
}

// completion checks that names from the running cluster are completed.
func completion(t *testing.T, c *harness.Cluster) {
	for line, want := range map[string]string{
		"consume": "trip\n", "group describe": "piped\n", "group reset g --topic": "trip\n", "txn abort": "payments\n",
		"topic alter trip --config": "retention.ms=\n",
	} {
		if out := must(t, c, "",
			append(append([]string{"__complete"}, strings.Fields(line)...), "")...); !strings.Contains(out, want) {
			t.Errorf("chronik %s: %s, want %q", line, out, want)
		}
	}
}

// flipOne corrupts the last occurrence of a text in a node's segments, and returns the file's name.
func flipOne(dir, text string) (string, error) {
	files, err := filepath.Glob(filepath.Join(dir, "replicas", "*", "g*", "*.seg"))
	if err != nil {
		return "", err
	}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			return "", err
		}
		if at := bytes.LastIndex(b, []byte(text)); at >= 0 {
			b[at] ^= 1
			return f, os.WriteFile(f, b, 0o600)
		}
	}
	return "", fmt.Errorf("none of %v has it", files)
}

// corruption changes a byte in a file of a replica. 'chronik verify' must find it and name the file, and the cluster must
// repair the replica.
func corruption(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "hurt", "--partitions", "1")
	must(t, c, strings.Repeat("precious\n", 1000), "produce", "hurt")
	must(t, c, "", "verify", "hurt")
	if all := must(t, c, "", "verify"); !strings.HasPrefix(all, "TOPIC ") || !strings.Contains(all, "\nhurt ") {
		t.Errorf("verify of all topics: %s", all)
	}
	var hurt string
	c.Eventually(5*time.Second, "a file of node 3 has the records", func() (err error) {
		hurt, err = flipOne(c.Node(3).Dir, "precious")
		return err
	})
	r := runCLI(t, c, nil, "verify", "hurt")
	if r.code != 1 {
		t.Errorf("verify: %+v", r)
	}
	golden(t, "verify hurt", r.errs, testkit.MaskPattern(`(hurt-0: [^:]*): .*`, "$1: <corruption>"))
	c.Eventually(20*time.Second, "the replica is repaired", func() error {
		if r := runCLI(t, c, nil, "verify", "hurt"); r.code != 0 || strings.Contains(r.out, "false") {
			return fmt.Errorf("%s%s", r.out, r.errs)
		}
		return nil
	})
	if !regexp.MustCompile(`(?m)^chronik_broker_damage_total\{dir="[^"]+",kind="read"\} 1$`).MatchString(scrape(t, c,
		3)) {
		t.Error("the metrics of node 3 have no corruption")
	}
	wantProblem(t, c, "disk_damage", testkit.MaskTimes, testkit.MaskPattern(`(hurt-0): .*`, "$1: <corruption>"))
	if !strings.Contains(c.NodeLog(3), hurt+": byte ") {
		t.Errorf("the log of node 3 does not name %s", hurt)
	}
}

// nodeDies checks that produce and consume continue after a kill -9, and that their errors name the problem when too
// many nodes are down.
func nodeDies(t *testing.T, c *harness.Cluster) {
	must(t, c, "", "topic", "create", "over", "--partitions", "1")
	leader, _, err := c.Leader("over-0")
	if err != nil {
		t.Fatal(err)
	}
	in, w := io.Pipe()
	ended := make(chan result, 1)
	go func() { ended <- runCLI(t, c, in, "produce", "over", "--linger", "1ms") }()
	sum := sha256.New()
	for i := range 20_000 {
		if i == 5_000 {
			c.Kill(leader)
		}
		line := fmt.Sprintf("line %d\n", i)
		sum.Write([]byte(line))
		if _, err := io.WriteString(w, line); err != nil {
			t.Fatal(err)
		}
	}
	_ = w.Close()
	if r := <-ended; r.code != 0 || !strings.Contains(r.errs, "records=20000 ") {
		t.Errorf("exit code %d, %s", r.code, r.errs)
	}
	got := sha256.Sum256([]byte(must(t, c, "", "consume", "over", "--from-beginning", "--exit-at-end")))
	if !bytes.Equal(got[:], sum.Sum(nil)) {
		t.Error("what came out is not what went in")
	}
	fails(t, c, fmt.Sprintf("node %d", leader), "verify", "over")
	if s := must(t, c, "", "status"); !strings.Contains(s, "unreachable") {
		t.Errorf("status does not name the dead node:\n%s", s)
	}
	must(t, c, "", "dev", "restart", fmt.Sprint(leader), "--data-dir", c.Dir)
	c.Eventually(20*time.Second, "replicas are equal", func() error {
		if r := runCLI(t, c, nil, "verify", "over"); r.code != 0 {
			return fmt.Errorf("%s", r.errs)
		}
		return nil
	})
}
