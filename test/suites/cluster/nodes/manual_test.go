//go:build long

package nodes

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chronik/test/lib/harness"
)

// ssh stands in for the ssh of docs/operate/maintenance.md: 'ssh node-2 systemctl restart chronik' restarts node 2 of
// the cluster in DIR, gracefully.
const ssh = `#!/bin/sh -e
[ "$2 $3 $4" = "systemctl restart chronik" ] || [ "$2" = reboot ] ||
  { echo "no such command in this test: $*" >&2; exit 1; }
id=${1#node-}
pid=$(chronik dev ps --data-dir "$DIR" | awk -v id="$id" '$1 == id { print $2 }')
kill -TERM "$pid"
while kill -0 "$pid" 2>/dev/null; do sleep 0.05; done
chronik dev restart "$id" --data-dir "$DIR" --wait=0s
`

// The sections of other pages that TestManual also runs.
const (
	checkHealth = "Check cluster health" // docs/operate/monitoring.md
	hangs       = "A transaction hangs"  // docs/operate/runbooks.md
)

// TestManual runs the commands of docs/operate/maintenance.md in the order in which a cluster may need
// them, word for word, while clients write.
func TestManual(t *testing.T) {
	t.Parallel()
	m := readManual(t)
	m.c = harness.Start(t, harness.Options{Set: []string{"node.rack=eu-1a"}})
	run(t, m.c, "topic", "create", topic, "--partitions", "12", "--replication-factor", "1")
	l := loadTopic(t, m.c, 12, 240, []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11})

	m.do(checkHealth)
	m.do("Change the replication factor")
	for _, p := range view(t, m.c).Topic(topic).Partitions {
		if len(p.Replicas) != 3 {
			t.Errorf("%s has the replicas %+v", p.RaftGroup, p.Replicas)
		}
	}
	m.do("Rolling restart")
	m.do("Maintenance mode")
	even(t, m.c, time.Minute, 1, 2, 3)

	run(t, m.c, "cluster", "may-stop", "2", "--wait", "1m")
	m.do("Check before you stop a node")

	m.c.Join()
	m.do("Rebalance partitions")
	even(t, m.c, time.Minute, 1, 2, 3, 4)

	m.do("Drain a node")
	if replicas, _ := held(view(t, m.c)); replicas[4] > 0 {
		t.Errorf("the drained node has %d replicas", replicas[4])
	}
	m.do("Decommission a node")
	m.c.Eventually(20*time.Second, "the removed node ends", func() error {
		if m.c.Node(4).Alive() {
			return fmt.Errorf("it runs")
		}
		return nil
	})

	m.c.Kill(3)
	m.c.Wipe(3)
	m.c.Restart(3)
	m.do("Replace a node")
	even(t, m.c, time.Minute, 1, 2, 3)

	m.do("Change topic settings")
	m.do("Compact a topic")
	m.do("Rack awareness")

	// These come last, because coordinators count when leaderships are spread, and even does not see them.
	run(t, m.c, "consume", topic, "--group", "billing", "--from-beginning", "--max", "1")
	m.do("Check consumer lag")
	m.do("Reset consumer offsets")
	m.do("Change group settings")
	dieInTransaction(t, m.c)
	m.do(hangs)
	t.Logf("all the time: %v", l.look())
	l.finish()
}

// dieInTransaction kills a producer of the transactional id payments while its transaction is open.
func dieInTransaction(t *testing.T, c *harness.Cluster) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), c.Exe, "produce", "paid", "--transactional-id", "payments",
		"--transaction-timeout", "10m")
	cmd.Env = append(os.Environ(), "CHRONIK_BOOTSTRAP="+strings.Join(c.Bootstrap(), ","))
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		_, err = io.WriteString(in, "42\n")
	}
	if err != nil {
		t.Fatal(err)
	}
	c.Eventually(20*time.Second, "the transaction is open", func() error {
		show := exec.Command(c.Exe, "txn", "list")
		show.Env = cmd.Env
		if out, err := show.Output(); err != nil || !strings.Contains(string(out), "payments") {
			return fmt.Errorf("%s, %w", out, err)
		}
		return nil
	})
	_ = cmd.Process.Kill()
	_ = cmd.Wait() // killed
}

// manual has the commands of docs/operate/maintenance.md, and those of the sections checkHealth and hangs.
type manual struct {
	t *testing.T
	c *harness.Cluster
	// sections has the blocks of commands of each section.
	sections map[string][]string
	done     map[string]bool
}

var (
	heading = regexp.MustCompile(`(?m)^## (.*)$`)
	block   = regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```$")
)

// commandsOf returns the blocks of commands in each section of a page in docs/operate.
func commandsOf(t *testing.T, page string) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", "..", "docs", "operate", page))
	if err != nil {
		t.Fatal(err)
	}
	sections := map[string][]string{}
	places := heading.FindAllSubmatchIndex(text, -1)
	for i, at := range places {
		end := len(text)
		if i+1 < len(places) {
			end = places[i+1][0]
		}
		for _, b := range block.FindAllSubmatch(text[at[1]:end], -1) {
			name := string(text[at[2]:at[3]])
			sections[name] = append(sections[name], string(b[1]))
		}
	}
	return sections
}

func readManual(t *testing.T) *manual {
	t.Helper()
	m := &manual{t: t, sections: commandsOf(t, "maintenance.md"), done: map[string]bool{}}
	m.sections[checkHealth] = commandsOf(t, "monitoring.md")[checkHealth]
	// The manual test in test/suites/cluster/objstore runs the other commands of this page.
	m.sections[hangs] = commandsOf(t, "runbooks.md")[hangs]
	t.Cleanup(func() {
		for name := range m.sections {
			if !m.done[name] && !t.Failed() {
				t.Errorf("no test runs the commands of %q in docs/operate/maintenance.md", name)
			}
		}
	})
	return m
}

// do runs the commands of a section.
func (m *manual) do(section string) {
	m.t.Helper()
	m.done[section] = true
	if len(m.sections[section]) == 0 {
		m.t.Fatalf("the manual has no commands in a section %q", section)
	}
	bin := m.t.TempDir()
	if err := os.Symlink(m.c.Exe, filepath.Join(bin, "chronik")); err != nil {
		m.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(bin, "ssh"), []byte(ssh), 0o755); err != nil {
		m.t.Fatal(err)
	}
	for _, commands := range m.sections[section] {
		cmd := exec.CommandContext(m.t.Context(), "sh", "-e", "-c", commands)
		cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "DIR="+m.c.Dir,
			"CHRONIK_BOOTSTRAP="+strings.Join(m.c.Bootstrap(), ","))
		began := time.Now()
		out, err := cmd.CombinedOutput()
		if err != nil {
			m.t.Fatalf("%s:\n%s%v\n%s", section, commands, err, out)
		}
		m.t.Logf("%s, %v:\n%s\n%s", section, time.Since(began).Round(time.Millisecond), commands,
			out[max(0, len(out)-1500):])
	}
}
