//go:build long

package secure

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/manual"
)

// These sections of docs/operate/security.md have clusters of their own. test/suites/production runs the others.
const (
	local     = "Try it on one machine"
	mutualTLS = "mTLS with ACLs"
	running   = "Secure a running cluster"
)

// ownPorts gives a local cluster free ports.
const ownPorts = `[ "$1" = dev ] && set -- "$@" --base-port %d`

// TestManual runs the commands for a local cluster word for word, and then those of the guide to which they lead.
func TestManual(t *testing.T) {
	harness.Slot(t)
	m := newManual(t, fmt.Sprintf(ownPorts, harness.FreeBase(t, 3)))

	stop := m.start(m.next(local), "Ctrl-C stops the cluster")
	defer stop()
	m.setUp = m.next(local)
	m.page.CheckUsed(t, local)
	application := manual.Read(t, "operate/production.md").Next(t, "6. Connect an application")
	if out := m.run(application); !strings.HasSuffix(out, "paid\n") {
		t.Errorf("the record was not read:\n%s", out)
	}

	for id := 1; id <= 3; id++ {
		log := read(t, filepath.Join(m.dir, "data", "secure", fmt.Sprintf("node-%d.log", id)))
		if strings.Contains(log, "login failed") {
			t.Errorf("a login failed on node %d:\n%s", id, log)
		}
	}
}

// TestManualOfMutualTLS runs the commands for a node whose clients authenticate only with certificates.
func TestManualOfMutualTLS(t *testing.T) {
	harness.Slot(t)
	m := newManual(t, "")
	kafka := testkit.Addr(t)
	config := m.next(mutualTLS)
	for section, addr := range map[string]string{"kafka": kafka, "raft": testkit.Addr(t), "admin": testkit.Addr(t)} {
		config = strings.Replace(config, "["+section+"]", fmt.Sprintf("[%s]\nlisten = %q", section, addr), 1)
	}
	m.write(filepath.Join(m.dir, "node-1.toml"), config)

	m.run(strings.ReplaceAll(m.next(mutualTLS), "127.0.0.1:9092", kafka))
	defer m.start(strings.TrimSpace(m.next(mutualTLS)), "chronik cluster init")()
	m.run(m.next(mutualTLS))
	m.page.CheckUsed(t, mutualTLS)

	m.run("chronik security check --client admin.properties\nchronik topic create payments --client admin.properties")
	out := m.output("echo paid | chronik produce payments --client shop.properties")
	if !strings.Contains(out, "TOPIC_AUTHORIZATION_FAILED") {
		t.Errorf("the application may write to another topic:\n%s", out)
	}
}

// terminal runs the commands of the page in one directory.
type terminal struct {
	t        *testing.T
	dir, bin string
	setUp    string // commands before each block: a user types all of them in the same terminal
	page     *manual.Page
}

// newManual reads the page. The command chronik runs the text before.
func newManual(t *testing.T, before string) *terminal {
	t.Helper()
	m := &terminal{t: t, dir: t.TempDir(), bin: t.TempDir(), page: manual.Read(t, "operate/security.md")}
	wrapper := fmt.Sprintf("#!/bin/sh\n%s\nexec %s \"$@\"\n", before, harness.Binary(t))
	if err := os.WriteFile(filepath.Join(m.bin, "chronik"), []byte(wrapper), 0o755); err != nil {
		t.Fatal(err)
	}
	return m
}

// next returns the next block of a section.
func (m *terminal) next(section string) string {
	m.t.Helper()
	return m.page.Next(m.t, section)
}

func (m *terminal) command(commands string) *exec.Cmd {
	cmd := exec.CommandContext(m.t.Context(), "sh", "-e", "-c", m.setUp+"\n"+commands)
	cmd.Dir = m.dir
	cmd.Env = append(os.Environ(), "PATH="+m.bin+":"+os.Getenv("PATH"))
	return cmd
}

func (m *terminal) run(commands string) string {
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
func (m *terminal) output(commands string) string {
	out, _ := m.command("set +e\n" + commands).CombinedOutput() // the exit code is that of the last one
	return string(out)
}

// start runs a command that ends with stop. It waits until the output contains ready.
func (m *terminal) start(command, ready string) (stop func()) {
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

func (m *terminal) write(path, text string) {
	m.t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		m.t.Fatal(err)
	}
}
