//go:build long

package chaos

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/test/lib/harness"
)

// env is the cluster, the load and the random numbers of a test.
type env struct {
	t   *testing.T
	c   *harness.Cluster
	rng *rand.Rand
	l   *load
	// allowed are errors in the logs that the nemeses explain, in addition to errorsOfRestored.
	allowed []string
	// apart are two nodes that a cut separates; zero without a cut.
	apart [2]int
}

// seed returns the random numbers of a run. The same seed repeats its choices, as far as real processes allow.
func seed(t *testing.T) *rand.Rand {
	t.Helper()
	rng, _ := seedValue(t)
	return rng
}

// seedValue is seed, and also returns the value.
func seedValue(t *testing.T) (*rand.Rand, uint64) {
	t.Helper()
	s := uint64(time.Now().UnixNano())
	if v := os.Getenv("CHRONIK_SEED"); v != "" {
		n, err := strconv.ParseUint(v, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		s = n
	}
	t.Logf("CHRONIK_SEED=%d", s)
	return rand.New(rand.NewPCG(s, 0)), s
}

// rounds returns CHRONIK_ROUNDS, or short if it is not set.
func rounds(t *testing.T, short int) int {
	t.Helper()
	if s := os.Getenv("CHRONIK_ROUNDS"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			t.Fatalf("CHRONIK_ROUNDS=%q", s)
		}
		return n
	}
	return short
}

// between waits for a random time.
func (e *env) between(from, to time.Duration) time.Duration {
	d := from + time.Duration(e.rng.Int64N(int64(to-from)))
	<-time.After(d)
	return d
}

func (e *env) anyNode() int { return 1 + e.rng.IntN(3) }

// signal sends a signal to node id's process and does not wait.
func (e *env) signal(id int, sig syscall.Signal) {
	e.t.Helper()
	if n := e.c.Node(id); n.Alive() {
		if err := syscall.Kill(n.PID, sig); err != nil {
			e.t.Errorf("signal node %d: %v", id, err)
		}
	}
}

// gone waits until node id's process has ended.
func (e *env) gone(id int) {
	e.t.Helper()
	e.c.Eventually(15*time.Second, "node is gone", func() error {
		if e.c.Node(id).Alive() {
			return fmt.Errorf("node %d lives", id)
		}
		return nil
	})
}

func (e *env) kill(id int) {
	e.t.Helper()
	e.signal(id, syscall.SIGKILL)
	e.gone(id)
}

// healed waits until the cluster has recovered and every partition accepts records, and returns how long that took.
func (e *env) healed(what string) time.Duration {
	e.t.Helper()
	began := time.Now()
	return e.c.Eventually(40*time.Second, what, func() error {
		if err := whole(e.c); err != nil {
			return err
		}
		return e.l.acceptedSince(began)
	})
}

// placing waits until the nodes have placed blocks of large batches since their start.
func (e *env) placing(ids ...int) {
	e.t.Helper()
	e.c.Eventually(20*time.Second, "blocks are placed", func() error { return e.c.HavePlaced(ids...) })
}

// A nemesis breaks something, repairs it, and logs both.
type nemesis struct {
	name string
	run  func(e *env) string
}

var nemeses = []nemesis{
	{"kill one", killOne},
	{"kill two", killTwo},
	{"kill all", killAll},
	{"kill in succession", killInSuccession},
	{"wipe", wipe},
	{"restore a stopped copy", restoreStopped},
	{"restore a running copy", restoreRunning},
	{"stop and continue", stopAndContinue},
	{"restart gracefully", restartGracefully},
}

func killOne(e *env) string {
	id := e.anyNode()
	e.kill(id)
	e.between(0, time.Second)
	e.c.Restart(id)
	return fmt.Sprintf("node %d", id)
}

// noMajority is part of the error that a node logs when a majority has been away for two seconds. On a busy machine a
// restart takes that long.
const noMajority = "are unavailable without a majority"

func killTwo(e *env) string {
	e.allowed = append(e.allowed, noMajority)
	a := e.anyNode()
	b := 1 + (a+e.rng.IntN(2))%3
	e.signal(a, syscall.SIGKILL)
	e.signal(b, syscall.SIGKILL)
	e.gone(a)
	e.gone(b)
	d := e.between(0, time.Second)
	e.c.Restart(a)
	e.c.Restart(b)
	return fmt.Sprintf("nodes %d and %d for %v", a, b, d)
}

func killAll(e *env) string {
	e.allowed = append(e.allowed, noMajority)
	for id := 1; id <= 3; id++ {
		e.signal(id, syscall.SIGKILL)
	}
	for id := 1; id <= 3; id++ {
		e.gone(id)
	}
	for id := 1; id <= 3; id++ {
		e.c.Restart(id)
	}
	return ""
}

// killInSuccession kills a node several times, each time shortly after its start.
func killInSuccession(e *env) string {
	id := e.anyNode()
	n := 3 + e.rng.IntN(5)
	for range n {
		e.kill(id)
		e.c.Restart(id)
		e.between(30*time.Millisecond, 500*time.Millisecond)
	}
	return fmt.Sprintf("node %d, %d times", id, n)
}

func wipe(e *env) string {
	id := e.anyNode()
	e.kill(id)
	e.c.Wipe(id)
	e.between(0, 500*time.Millisecond)
	e.c.Restart(id)
	return fmt.Sprintf("node %d", id)
}

// restoreStopped replaces a node's disk by an older copy that was taken while the node was stopped.
func restoreStopped(e *env) string {
	id := e.anyNode()
	old := filepath.Join(e.t.TempDir(), "older")
	e.c.Stop(id)
	harness.CopyDir(e.t, e.c.Node(id).Dir, old)
	e.c.Restart(id)
	e.healed("whole before the restore")
	d := e.between(0, time.Second)
	e.kill(id)
	e.c.Wipe(id)
	harness.CopyDir(e.t, old, e.c.Node(id).Dir)
	e.c.Restart(id)
	return fmt.Sprintf("node %d, %v old", id, d)
}

// restoreRunning replaces a node's disk by a copy that was taken while the node ran. Such a
// copy is not consistent, so the node may refuse it, and is then wiped.
func restoreRunning(e *env) string {
	id := e.anyNode()
	old := filepath.Join(e.t.TempDir(), "running")
	// Its files were copied at different times. So the Raft log may also end before its file 'progress' says.
	e.allowed = append(e.allowed, "quarantined replica", "halted replica", "found corruption", "stays corrupt",
		"corrupt beyond repair", "raftlog has lost writes")
	// cp fails on files that are deleted while it copies. The copy is the rest.
	_ = exec.Command("cp", "-a", e.c.Node(id).Dir, old).Run()
	d := e.between(0, time.Second)
	e.kill(id)
	e.c.Wipe(id)
	harness.CopyDir(e.t, old, e.c.Node(id).Dir)
	e.c.Restart(id)
	return fmt.Sprintf("node %d, %v old%s", id, d, e.wipeIfRefused(id))
}

// wipeIfRefused waits until node id, whose disk was corrupt, is ready, and wipes it if it refused to start.
func (e *env) wipeIfRefused(id int) string {
	e.t.Helper()
	if e.apart != [2]int{} && e.apart[0] != id && e.apart[1] != id {
		// The two nodes that have voted are cut off from each other, and the third has lost its
		// vote. Until the cut heals there is no majority that it could join.
		e.heal()
	}
	refused := false
	// a cut also delays this, until leaderships have moved
	e.c.Eventually(40*time.Second, "node serves or refuses", func() error {
		if !e.c.Node(id).Alive() {
			refused = true
			return nil
		}
		return e.c.Ready(id)
	})
	if !refused {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(e.c.NodeLog(id)), "\n")
	last := ""
	for _, l := range lines[max(0, len(lines)-5):] {
		if strings.HasPrefix(l, "chronik: error") {
			last = l
		}
	}
	if last == "" {
		e.t.Errorf("node %d ended without saying why: %q", id, lines[max(0, len(lines)-5):])
	}
	e.c.Wipe(id)
	e.c.Restart(id)
	return fmt.Sprintf(", refused (%s) and wiped", last)
}

// stopAndContinue freezes a process. The others take it for dead, and it does not notice.
func stopAndContinue(e *env) string {
	id := e.anyNode()
	role := "a node"
	switch e.rng.IntN(3) {
	case 0:
		if n, _, err := e.c.Leader("__meta"); err == nil {
			id, role = n, "the metadata leader"
		}
	case 1:
		if n, _, err := e.c.Leader(e.l.o.topic + "-0"); err == nil {
			id, role = n, "the leader of partition 0"
		}
	}
	limit := 3 * time.Second
	if os.Getenv("CHRONIK_ROUNDS") != "" {
		limit = 8 * time.Second
	}
	e.signal(id, syscall.SIGSTOP)
	d := e.between(500*time.Millisecond, limit)
	e.signal(id, syscall.SIGCONT)
	return fmt.Sprintf("%s, node %d, for %v", role, id, d)
}

func restartGracefully(e *env) string {
	id := e.anyNode()
	e.c.Stop(id)
	e.c.Restart(id)
	return fmt.Sprintf("node %d", id)
}
