//go:build long

package secure

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pelletier/go-toml/v2"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// newCluster is the section of docs/operate/security.md for nodes that have not started yet.
const newCluster = "Secure a new cluster"

// mutualTLS is the section that TestManualOfMutualTLS follows.
const mutualTLS = "mTLS with ACLs"

// ownPorts gives a local cluster free ports.
const ownPorts = `[ "$1" = dev ] && set -- "$@" --base-port %d`

// TestManual runs the commands of docs/operate/security.md word for word: a local cluster, and the first node of a new one.
func TestManual(t *testing.T) {
	harness.Slot(t)
	m := newManual(t, fmt.Sprintf(ownPorts, harness.FreeBase(t, 3)))

	stop := m.start(m.next("Try it on one machine"), "Ctrl-C stops the cluster")
	if out := m.run(m.next("Try it on one machine")); !strings.HasSuffix(out, "paid\n") {
		t.Errorf("the record was not read:\n%s", out)
	}
	stop()
	for id := 1; id <= 3; id++ {
		if log := read(t, filepath.Join(m.dir, "data", "secure", fmt.Sprintf("node-%d.log", id))); strings.Contains(log,
			"login failed") {
			t.Errorf("a login failed on node %d:\n%s", id, log)
		}
	}

	data := filepath.Join(m.dir, "data-1")
	config := fmt.Sprintf("[node]\nid = 1\ndata_dir = %q\n", data)
	for _, section := range []string{"kafka", "raft", "admin"} {
		config += fmt.Sprintf("[%s]\nlisten = %q\n", section, testkit.Addr(t))
	}
	file := filepath.Join(m.dir, "node-1.toml")
	m.write(file, config)
	printed := m.run(m.next(newCluster))
	settings := strings.ReplaceAll(m.toml[newCluster], "/etc/chronik/tls", filepath.Join(m.dir, "node-1"))
	if !slices.Equal(settingsIn(settings), settingsIn(printed)) {
		t.Errorf("the page has the settings\n%sbut the command prints\n%s", settings, printed)
	}
	m.write(file, addSettings(t, config, settings))
	defer m.start("chronik start --config node-1.toml", "serving Kafka clients")()
	m.run(strings.ReplaceAll(m.next(newCluster), "/var/lib/chronik", data))
	testkit.Golden(t, "security check", m.run(m.next(newCluster)), testkit.MaskPattern(`(?s)NODE .*\n\n`, ""))
	m.setUp = "export CHRONIK_CLIENT=admin.properties"
	m.run(m.next("Connect an application"))
	m.run("chronik topic create orders\necho paid | chronik produce orders --client billing.properties")
	m.output("chronik consume orders --group reports --max 1 --client billing.properties")
	if out := m.run(m.next("Connect an application")); !strings.Contains(out, "reports") {
		t.Errorf("the refusal is not listed:\n%s", out)
	}
	m.run(m.next("Users and ACLs")) // test/suites/console tries them
	m.run(m.next("Admin API and metrics"))
	for section, left := range m.blocks {
		if len(left) > 0 && section != running && section != mutualTLS {
			t.Errorf("no test runs %d blocks of commands of %q", len(left), section)
		}
	}
}

// addSettings puts settings into their sections of a configuration. The result must be TOML for any parser.
func addSettings(t *testing.T, config, settings string) string {
	for section := range strings.SplitSeq(settings, "\n\n") {
		head := strings.Fields(section)[0]
		if !strings.Contains(config, head) {
			config += head + "\n"
		}
		config = strings.Replace(config, head, section, 1)
	}
	testkit.NoErr(t, toml.Unmarshal([]byte(config), new(map[string]any)))
	return config
}

// TestManualOfMutualTLS runs the commands for a node whose clients authenticate only with certificates.
func TestManualOfMutualTLS(t *testing.T) {
	harness.Slot(t)
	m := newManual(t, "")
	kafka := testkit.Addr(t)
	m.write(filepath.Join(m.dir, "node-1.toml"), m.toml[mutualTLS]+fmt.Sprintf(
		"kafka.listen = %q\nraft.listen = %q\nadmin.listen = %q\n", kafka, testkit.Addr(t), testkit.Addr(t)))

	m.run(strings.ReplaceAll(m.next(mutualTLS), "127.0.0.1:9092", kafka))
	defer m.start(strings.TrimSpace(m.next(mutualTLS)), "serving Kafka clients")()
	m.run(m.next(mutualTLS))
	if left := len(m.blocks[mutualTLS]); left > 0 {
		t.Errorf("no test runs %d blocks of commands", left)
	}

	m.run("chronik security check --client admin.properties\nchronik topic create payments --client admin.properties")
	out := m.output("echo paid | chronik produce payments --client shop.properties")
	if !strings.Contains(out, "TOPIC_AUTHORIZATION_FAILED") {
		t.Errorf("the application may write to another topic:\n%s", out)
	}
}

// manual runs the commands of the page in one directory.
type manual struct {
	t        *testing.T
	dir, bin string
	setUp    string              // commands before each block: a user types all of them in the same terminal
	blocks   map[string][]string // by section
	toml     map[string]string   // the settings of each section
}

// newManual reads the page. The command chronik runs the text before.
func newManual(t *testing.T, before string) *manual {
	t.Helper()
	m := &manual{t: t, dir: t.TempDir(), bin: t.TempDir(), blocks: map[string][]string{}, toml: map[string]string{}}
	m.readBlocks()
	wrapper := fmt.Sprintf("#!/bin/sh\n%s\nexec %s \"$@\"\n", before, harness.Binary(t))
	if err := os.WriteFile(filepath.Join(m.bin, "chronik"), []byte(wrapper), 0o755); err != nil {
		t.Fatal(err)
	}
	return m
}

var (
	heading = regexp.MustCompile(`(?m)^## (.*)$`)
	block   = regexp.MustCompile("(?ms)^ *```(sh|toml)\n(.*?)^ *```$")
)

func (m *manual) readBlocks() {
	m.t.Helper()
	text := []byte(read(m.t, filepath.Join("..", "..", "..", "docs", "operate", "security.md")))
	places := heading.FindAllSubmatchIndex(text, -1)
	for i, at := range places {
		end := len(text)
		if i+1 < len(places) {
			end = places[i+1][0]
		}
		name := string(text[at[2]:at[3]])
		for _, b := range block.FindAllSubmatch(text[at[1]:end], -1) {
			if string(b[1]) == "toml" {
				m.toml[name] += string(b[2])
			} else {
				m.blocks[name] = append(m.blocks[name], string(b[2]))
			}
		}
	}
}

// next returns the next block of commands of a section.
func (m *manual) next(section string) string {
	m.t.Helper()
	if len(m.blocks[section]) == 0 {
		m.t.Fatalf("docs/operate/security.md has no further commands in a section %q", section)
	}
	first := m.blocks[section][0]
	m.blocks[section] = m.blocks[section][1:]
	return first
}

func (m *manual) command(commands string) *exec.Cmd {
	cmd := exec.CommandContext(m.t.Context(), "sh", "-e", "-c", m.setUp+"\n"+commands)
	cmd.Dir = m.dir
	cmd.Env = append(os.Environ(), "PATH="+m.bin+":"+os.Getenv("PATH"))
	return cmd
}

func (m *manual) run(commands string) string {
	m.t.Helper()
	cmd := m.command(commands)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		m.t.Fatalf("%s%v\n%s%s", commands, err, out, errs.String())
	}
	m.t.Logf("%s\n%s%s", commands, out, errs.String())
	return string(out)
}

// output returns everything that the commands print. Some may fail.
func (m *manual) output(commands string) string {
	out, _ := m.command("set +e\n" + commands).CombinedOutput() // the exit code is that of the last one
	return string(out)
}

// start runs a command that ends with stop. It waits until the output contains ready.
func (m *manual) start(command, ready string) (stop func()) {
	m.t.Helper()
	path := filepath.Join(m.t.TempDir(), "output")
	out, err := os.Create(path)
	if err != nil {
		m.t.Fatal(err)
	}
	cmd := m.command("exec " + command)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	stop = func() {
		_ = cmd.Process.Signal(syscall.SIGINT)
		_ = cmd.Wait() // the exit code of an interrupt
		_ = out.Close()
	}
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		text, err := os.ReadFile(path)
		switch {
		case err == nil && strings.Contains(string(text), ready):
			return stop
		case time.Since(began) > time.Minute:
			stop()
			m.t.Fatalf("%s: not ready (%v):\n%s", command, err, text)
		}
	}
}

func (m *manual) write(path, text string) {
	m.t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		m.t.Fatal(err)
	}
}
