//go:build long

package nodes

import (
	"context"
	"errors"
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

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/manual"
)

const runbooksPage = "operate/runbooks.md"

// scenes cause the failure of each runbook, and then follow it.
var scenes = []struct {
	heading string
	play    func(*scene)
}{
	{"Common failures", nodeIsDown},
	{"A disk is full", diskIsFull},
	{"A group falls behind", groupFallsBehind},
	{"A transaction hangs", transactionHangs},
	{"Watch a node rejoin", nodeRejoins},
	{"A majority of the nodes is down", majorityIsDown},
	{"The cluster is overloaded", nodeIsShortOfCPU},
	{"A group has committed beyond the end", groupIsBeyondTheEnd},
	{"A node would not return", nodeWouldNotReturn},
	{"A node cannot open its data", nodeCannotOpenItsData},
	{"The nodes are empty", nodesAreEmpty},
	{"A node refuses its peers", nodeRefusesItsPeers},
	{"Records are corrupt", recordsAreCorrupt},
	{"A node has lost the end of its Raft log", logHasLostItsEnd},
	{"Acknowledged writes may be lost", writesMayBeLost},
	{"A majority of the disks is lost", majorityOfDisksIsLost},
	{"Only some partitions are lost", somePartitionsAreLost},
	{"The backup has several histories", backupHasHistories},

	// These wait for 30 s or more.
	{"A certificate has expired", certificateHasExpired},
	{"A background job fails", backgroundJobFails},
	{"Removed records stay on a disk", removedRecordsStay},
	{"No replica is complete", noReplicaIsComplete},
	{"A node does not gain on its leaders", nodeDoesNotGain},
}

// withoutScene has the reasons for the sections that no scene follows. These must have no blocks.
var withoutScene = map[string]string{
	"Before you begin":    "it is no runbook",
	"A node is saturated": "the load that saturates a node depends on the machine, and would slow the other scenes",
}

// TestRunbooks runs the blocks of each runbook on a cluster that has its failure, and compares the output with the
// samples.
func TestRunbooks(t *testing.T) {
	t.Parallel()
	var known []string
	for _, sc := range scenes {
		known = append(known, sc.heading)
		t.Run(sc.heading, func(t *testing.T) {
			t.Parallel()
			page := manual.Read(t, runbooksPage)
			sc.play(&scene{t: t, blocks: page.Section(t, sc.heading), home: t.TempDir()})
			page.CheckUsed(t, sc.heading)
		})
	}

	for _, b := range manual.Read(t, runbooksPage).Blocks {
		if !slices.Contains(known, b.Section) {
			t.Errorf("no scene runs this block of %q:\n%s", b.Section, b.Text)
		}
	}
	text := string(testkit.Must(os.ReadFile("../../../../docs/" + runbooksPage)))
	for _, m := range regexp.MustCompile(`(?m)^## (.*)$`).FindAllStringSubmatch(text, -1) {
		if slices.Contains(known, m[1]) == (withoutScene[m[1]] != "") {
			t.Errorf("%q needs either a scene, or its reason in withoutScene", m[1])
		}
	}
}

// A scene has a cluster, and an operator who types the blocks of one runbook in their order.
type scene struct {
	*harness.Cluster
	t      *testing.T
	blocks []*manual.Block // those that have not run yet
	home   string          // the operator's directory
	// actual has pairs of an example in the page and its value in this run.
	actual []string
	env    []string
}

// start starts the cluster, with the topic orders. Its one partition has ten records, each in its own batch.
func (s *scene) start(o harness.Options) {
	s.t.Helper()
	s.Cluster = harness.Start(s.t, o)
	s.CreateTopic("orders", 1)
	produceRange(s.t, s.Client(), "orders", 0, 0, 10)
	s.awaitRecords("orders", 10)
	s.awaitHealthy()
}

// awaitRecords waits until all nodes but the named ones have n records of a topic.
func (s *scene) awaitRecords(topic string, n int64, without ...int) {
	s.t.Helper()
	s.Eventually(10*time.Second, "equal replicas", func() error { return s.DigestsEqual(topic, 0, n, without...) })
}

func (s *scene) awaitHealthy() {
	s.t.Helper()
	s.Must("health", "--wait", "2m")
}

// problems returns the kinds of the findings in chronik health.
func (s *scene) problems() (kinds []string) {
	s.t.Helper()
	var h api.Health
	s.CLIJSON(&h, "health")
	for _, p := range h.Problems {
		kinds = append(kinds, p.Kind)
	}
	return kinds
}

// hostCommands stand in for those of the production cluster's hosts. A node is a process of the harness, and ssh gives
// the paths of a host their places in the test.
const hostCommands = `
chronik() { "$EXE" "$@"; }
ssh() (
  [ "$1" != -t ] || shift
  node=${1#node-}
  shift
  unset CHRONIK_BOOTSTRAP CHRONIK_CLIENT
  dir=DIR_$node
  line=$*
  line=${line//\/var\/lib\/chronik/${!dir}}
  line=${line//\/etc\/chronik/$CLUSTER/etc-$node}
  eval "${line//\/mnt\/spare/$CLUSTER/spare-$node}"
)
sudo() { [ "$1" != -u ] || shift 2; "$@"; }
journalctl() { [ "$1 $2 $3" = "-u chronik -n" ] && tail -n "$4" "$CLUSTER/node-$node.log"; }
runs() { [ -n "$1" ] && grep -qsaF "$CLUSTER" /proc/$1/cmdline; }
systemctl() {
  [ "$2" = chronik ]
  pid=PID_$node
  case $1 in
  start) runs "${!pid}" || chronik dev restart $node --data-dir "$CLUSTER" --wait=0s >/dev/null ;;
  stop) ! runs "${!pid}" || { kill ${!pid}; while runs ${!pid}; do sleep 0.05; done; } ;;
  *) false ;;
  esac
}
`

// next takes the next block, which must contain part.
func (s *scene) next(part string) *manual.Block {
	s.t.Helper()
	if len(s.blocks) == 0 {
		s.t.Fatalf("the runbook has no further block, but the scene expects %q", part)
	}
	b := s.blocks[0]
	if !strings.Contains(b.Text, part) {
		s.t.Fatalf("the scene expects %q, but the next block is:\n%s", part, b.Text)
	}
	b.Used, s.blocks = true, s.blocks[1:]
	return b
}

// command returns a shell that runs a block up to its first failure.
func (s *scene) command(ctx context.Context, b *manual.Block) *exec.Cmd {
	s.t.Helper()
	env := []string{"EXE=" + s.Exe, "CLUSTER=" + s.Dir, "CHRONIK_BOOTSTRAP=" + strings.Join(s.Bootstrap(), ",")}
	actual := slices.Clone(s.actual)
	for _, n := range s.Nodes() {
		actual = append(actual, fmt.Sprintf("kafka-%d.example.com:9292", n.ID), n.Admin)
		env = append(env, fmt.Sprintf("DIR_%d=%s", n.ID, n.Dir))
		if n.Alive() {
			env = append(env, fmt.Sprintf("PID_%d=%d", n.ID, n.PID))
		}
	}
	text := strings.NewReplacer(actual...).Replace(b.Text)
	if strings.Contains(text, "example.com") {
		s.t.Fatalf("the test has no address for a host name in:\n%s", text)
	}

	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", hostCommands+text)
	cmd.Dir, cmd.Env = s.home, slices.Concat(os.Environ(), env, s.env)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// try runs a block. It returns an error unless the exit code is code, and the output has the sample's lines. A block
// without a sample must print nothing.
func (s *scene) try(b *manual.Block, code int) (string, error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Minute) // the waits of the page are for large clusters
	defer cancel()
	cmd := s.command(ctx, b)
	printed, err := cmd.CombinedOutput()

	// The samples have the paths of a host.
	host := []string{}
	for _, n := range s.Nodes() {
		host = append(host, n.Dir, "/var/lib/chronik", s.hostPath(n.ID, "etc"), "/etc/chronik",
			s.hostPath(n.ID, "spare"), "/mnt/spare")
	}
	out := strings.NewReplacer(host...).Replace(string(printed))

	switch line := manual.Missing(b.Output, out); {
	case cmd.ProcessState.ExitCode() != code:
		return out, errors.Join(fmt.Errorf("%sdoes not exit with %d:\n%s", b.Text, code, out), err)
	case line != "":
		return out, fmt.Errorf("%sdoes not print %q:\n%s", b.Text, line, out)
	case b.Output == "" && out != "":
		return out, fmt.Errorf("%shas no sample, but prints:\n%s", b.Text, out)
	}
	return out, nil
}

// hostPath returns the place of /etc/chronik (etc) or /mnt/spare (spare) of a node.
func (s *scene) hostPath(id int, name string) string {
	return filepath.Join(s.Dir, fmt.Sprintf("%s-%d", name, id))
}

// do runs the next block once. It must succeed.
func (s *scene) do(part string) string {
	s.t.Helper()
	b := s.next(part)
	out, err := s.try(b, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Logf("$ %s%s", b.Text, out)
	return out
}

// see repeats the next block, which changes nothing, until the cluster has noticed what the sample shows.
func (s *scene) see(part string, code int) (out string) {
	s.t.Helper()
	b := s.next(part)
	s.Eventually(45*time.Second, "the sample", func() (err error) {
		out, err = s.try(b, code)
		return err
	})
	s.t.Logf("$ %s%s", b.Text, out)
	return out
}
