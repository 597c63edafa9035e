//go:build long

package production

import (
	"context"
	"fmt"
	"net"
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
	"chronik/test/lib/manual"
)

// operator reads the guides, and types their commands into one shell on a machine that is no node.
type operator struct {
	t      *testing.T
	home   string
	env    []string
	subnet string // the address of a host without its last number, which is the node's id
	store  *harness.Store
	hosts  map[int]*host
	nodes  []int        // the ids of the members, except while there are four
	page   *manual.Page // the one that is open
	// exe is the program with which the hosts begin.
	exe string
}

func newOperator(t *testing.T) *operator {
	dir := t.TempDir()
	o := &operator{
		t: t, home: filepath.Join(dir, "home"), subnet: freeSubnet(t), store: harness.NewStore(t),
		hosts: map[int]*host{}, nodes: []int{1, 2, 3},
	}

	// The users of the hosts must get through to them.
	hosts, bin := filepath.Join(dir, "hosts"), filepath.Join(o.home, "bin")
	testkit.NoErr(t, os.Chmod(filepath.Dir(dir), 0o755))
	testkit.NoErr(t, os.CopyFS(filepath.Join(hosts, "bin"), os.DirFS("testdata/host")))
	for id := 1; id <= 4; id++ {
		o.hosts[id] = newHost(t, filepath.Join(hosts, fmt.Sprint("node-", id)))
	}

	testkit.NoErr(t, os.CopyFS(bin, os.DirFS("testdata/operator")))
	testkit.NoErr(t, os.Symlink(harness.Binary(t), filepath.Join(bin, "chronik")))
	testkit.NoErr(t, os.WriteFile(filepath.Join(o.home, "shell"), nil, 0o600))
	o.env = []string{"HOME=" + o.home, "HOSTS=" + hosts, "TMPDIR=" + t.TempDir(), "PATH=" + bin + ":" + os.Getenv("PATH")}
	return o
}

// freeSubnet reserves loopback addresses, so that the nodes can have the ports of the guide.
func freeSubnet(t *testing.T) string {
	for n := 1; n < 255; n++ {
		subnet := fmt.Sprintf("127.92.%d.", n)
		if l, err := net.Listen("tcp", subnet+"254:9092"); err == nil {
			t.Cleanup(func() { _ = l.Close() })
			return subnet
		}
	}
	t.Fatal("another program has port 9092 on all addresses")
	return ""
}

// path returns the name of a file in the directory that the guide creates.
func (o *operator) path(name string) string { return filepath.Join(o.home, "prod", name) }

var (
	absolutePath = regexp.MustCompile(`([\s"'|:=])(/(?:etc|home|mnt|opt|root|run|srv|usr|var)\b)`)
	hostName     = regexp.MustCompile(`kafka-(\w+)\.example\.com`)
	bucket       = regexp.MustCompile(`s3://[^"\s]*`)
	owner        = regexp.MustCompile(`(--owner|--group) chronik\b`)
)

func onHost(text string) string { return absolutePath.ReplaceAllString(text, "${1}"+hostRoot+"${2}") }

// adapt makes the replacements that doc.go lists.
func (o *operator) adapt(text string) string {
	text = hostName.ReplaceAllString(onHost(text), o.subnet+"${1}")
	text = strings.ReplaceAll(text, "0.0.0.0", o.subnet+"NODE")
	text = bucket.ReplaceAllLiteralString(text, o.store.URL)
	if strings.Contains(text, "example.com") {
		o.t.Fatalf("the test has no address for a host name in:\n%s", text)
	}
	return owner.ReplaceAllString(text, "${1} "+nodeUser)
}

// open turns to a page. The blocks of the previous one must all have run.
func (o *operator) open(name string) {
	o.t.Helper()
	o.close()
	o.page = manual.Read(o.t, "operate/"+name)
}

func (o *operator) close() {
	o.t.Helper()
	if o.page != nil {
		o.page.CheckUsed(o.t)
	}
}

// section returns the blocks of a section of the open page. All earlier blocks must have run.
func (o *operator) section(heading string) []*manual.Block {
	o.t.Helper()
	blocks := o.page.Section(o.t, heading)
	for _, b := range o.page.Blocks {
		if b == blocks[0] {
			break
		}
		if !b.Used {
			o.t.Fatalf("%q is followed before this block of %q:\n%s", heading, b.Section, b.Text)
		}
	}
	return blocks
}

// follow runs all blocks of the sections.
func (o *operator) follow(headings ...string) {
	o.t.Helper()
	for _, heading := range headings {
		o.run(o.section(heading)...)
	}
}

// run saves or types the blocks, and compares the output with their samples.
func (o *operator) run(blocks ...*manual.Block) {
	o.t.Helper()
	for _, b := range blocks {
		b.Used = true
		if b.File != "" {
			testkit.NoErr(o.t, os.WriteFile(o.path(b.File), []byte(o.adapt(b.Text)), 0o644))
			continue
		}

		out := o.must(b.Text)
		if line := manual.Missing(o.adapt(b.Output), out); line != "" {
			o.t.Errorf("%s: the output lacks %q:\n%s", b.Section, line, out)
		}
	}
}

// must types commands that all have to succeed.
func (o *operator) must(commands string) string {
	o.t.Helper()
	out, err := o.try(commands)
	if err != nil {
		o.t.Fatalf("%s\n%v\n%s", commands, err, out)
	}
	return out
}

// blockLimit is shorter than the waits in the guides, which are for large clusters.
const blockLimit = 4 * time.Minute

// try types commands, up to the first one that fails. The directory and the exported variables stay for the next call.
func (o *operator) try(commands string) (string, error) {
	o.t.Helper()
	ctx, cancel := context.WithTimeout(o.t.Context(), blockLimit)
	defer cancel()

	// The guides end some loops with break after a failure, which must not pass for success.
	const before = ". ~/shell; break() { exit 1; }\n"
	const after = "\nstatus=$?; { export -p; echo \"cd '$PWD'\"; } >~/shell; exit $status"
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", before+o.adapt(commands)+after)
	cmd.Dir, cmd.Env = o.home, o.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }

	began := time.Now()
	out, err := cmd.CombinedOutput()
	o.t.Logf("%v:\n%s\n%s", time.Since(began).Round(time.Millisecond), commands, out[max(0, len(out)-2000):])
	return string(out), err
}

// until repeats commands until they succeed.
func (o *operator) until(commands string) {
	o.t.Helper()
	for began := time.Now(); ; time.Sleep(time.Second) {
		out, err := o.try(commands)
		if err == nil {
			return
		}
		if time.Since(began) > 2*time.Minute {
			o.t.Fatalf("%s\n%v\n%s", commands, err, out)
		}
	}
}

// download saves a package with a binary as chronik.deb. Each release has its own sample of the configuration.
func (o *operator) download(exe string) {
	o.t.Helper()
	dir := o.t.TempDir()
	for name, content := range map[string][]byte{
		"bin/chronik":                           testkit.Must(os.ReadFile(exe)),
		"share/doc/chronik/deploy/alerts.yaml":  testkit.Must(os.ReadFile("../../../deploy/alerts.yaml")),
		"share/doc/chronik/deploy/chronik.toml": []byte("# the sample of " + exe + "\n"),
	} {
		path := filepath.Join(dir, "usr", name)
		testkit.NoErr(o.t, os.MkdirAll(filepath.Dir(path), 0o755))
		testkit.NoErr(o.t, os.WriteFile(path, content, 0o755))
	}
	if out, err := exec.Command("tar", "-C", dir, "-cf", o.path("chronik.deb"), "usr").CombinedOutput(); err != nil {
		o.t.Fatalf("%v: %s", err, out)
	}
}
