//go:build integration

package devcluster

import (
	"errors"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// TestEphemeral checks that only files of a dev cluster are removed.
func TestEphemeral(t *testing.T) {
	dir := t.TempDir()
	c := &Cluster{dir: dir}
	other := filepath.Join(dir, "other")
	if err := os.WriteFile(other, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	testkit.GoldenErr(t, "a directory with other data", c.MarkEphemeral())
	if err := os.Remove(other); err != nil {
		t.Fatal(err)
	}
	if err := c.MarkEphemeral(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "node-1"), 0o700), os.WriteFile(c.LogPath(1), nil, 0o600),
		c.save()); err != nil {
		t.Fatal(err)
	}
	if err := c.MarkEphemeral(); err != nil { // as after a SIGKILL
		t.Fatal(err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 1 || entries[0].Name() != ephemeralMark {
		t.Errorf("left: %v, %v", entries, err)
	}
}

// TestParallelRestarts restarts several nodes at the same time. dev.json must have all the new pids, because
// 'chronik dev' stops the processes that it names.
func TestParallelRestarts(t *testing.T) {
	dir := t.TempDir()
	c := &Cluster{dir: dir}
	for i := 1; i <= 8; i++ {
		n := Node{ID: i, Dir: filepath.Join(dir, "node-"+strconv.Itoa(i))}
		n.Argv = []string{"sh", "-c", "sleep 10 & wait", n.Dir}
		c.Nodes = append(c.Nodes, n)
	}
	lock, err := Lock(dir)
	if err := errors.Join(err, c.save()); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lock.Close() }()
	restart := Action{Params: ofNode("wait"), do: (*request).restart}
	var wg sync.WaitGroup
	for _, n := range c.Nodes {
		wg.Go(func() {
			params := url.Values{"node": {strconv.Itoa(n.ID)}, "wait": {"0s"}}
			if _, err := restart.Do(t.Context(), dir, params); err != nil {
				t.Errorf("restart %d: %v", n.ID, err)
			}
		})
	}
	wg.Wait()
	got, err := Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	for i := range got.Nodes {
		n := &got.Nodes[i]
		if !n.Alive() {
			t.Errorf("node %d: pid %d of dev.json does not run", n.ID, n.PID)
			continue
		}
		_ = send(-n.PID, syscall.SIGKILL) // the process group, which includes the sleep
	}
}

// TestRestartWithTakenPort checks that a node is not started if another program would answer at one of its ports.
func TestRestartWithTakenPort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	c := &Cluster{dir: t.TempDir(), Nodes: []Node{{ID: 1, Admin: l.Addr().String(), Argv: []string{"true"}}}}
	lock, err := Lock(c.dir)
	if err := errors.Join(err, c.save()); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lock.Close() }()
	_, err = c.restart(1)
	testkit.GoldenErr(t, "error", err, testkit.MaskValue(c.Nodes[0].Admin, "<admin>"))
}

// TestWaitNode checks that a node that ends at its start is an error with the reason.
func TestWaitNode(t *testing.T) {
	c := &Cluster{
		dir:   t.TempDir(),
		Nodes: []Node{{ID: 1, Argv: []string{"sh", "-c", "echo line; echo 'chronik: error: no disk'"}}},
	}
	if err := c.Start(0); err != nil {
		t.Fatal(err)
	}
	n := &c.Nodes[0]
	testkit.GoldenErr(t, "error", c.WaitNode(t.Context(), n, time.Minute))
	if got := c.LogEnd(n); got != "line\nchronik: error: no disk\n" {
		t.Errorf("%q", got)
	}
}

// TestLastError checks that only errors since the last start of the node are reported.
func TestLastError(t *testing.T) {
	c := &Cluster{dir: t.TempDir()}
	for output, want := range map[string]string{
		"killed\n": "", "chronik: error: new\nchronik: hint: x\n": ": new",
		"panic: bug\n\ngoroutine 1\n": ": panic: bug",
	} {
		c.Nodes = []Node{{ID: 1, Argv: []string{"printf", "%s", output}}}
		if err := os.WriteFile(c.LogPath(1), []byte("chronik: error: of an earlier run\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := c.Start(0); err != nil {
			t.Fatal(err)
		}
		for range 500 {
			if b, err := os.ReadFile(c.LogPath(1)); err == nil && strings.HasSuffix(string(b), output) {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		if got := c.LastError(&c.Nodes[0]); got != want {
			t.Errorf("after %q: %q, want %q", output, got, want)
		}
	}
}

// TestClearWithWildcard uses a directory whose name matches another directory as a pattern. The other
// directory must keep its data.
func TestClearWithWildcard(t *testing.T) {
	parent := t.TempDir()
	theirs, ours := filepath.Join(parent, "a", "node-1"), filepath.Join(parent, "[ab]", "node-1")
	if err := errors.Join(os.MkdirAll(theirs, 0o700), os.MkdirAll(ours, 0o700)); err != nil {
		t.Fatal(err)
	}
	(&Cluster{dir: filepath.Dir(ours)}).clear()
	if _, err := os.Stat(theirs); err != nil {
		t.Errorf("the other directory: %v", err)
	}
	if _, err := os.Stat(ours); err == nil {
		t.Error("the cluster's own data is left")
	}
}

// TestClearAfterAKilledSave checks that the next ephemeral cluster is not refused for a half-written dev.json.
func TestClearAfterAKilledSave(t *testing.T) {
	c := &Cluster{dir: t.TempDir()}
	testkit.NoErr(t, c.MarkEphemeral())
	testkit.Must(vfs.StageFile(c.File(), nil, 0o644, nil))
	testkit.NoErr(t, c.MarkEphemeral())
}

// TestGuard checks that the guard process removes the directory after its parent has died, unless it received
// keepFiles.
func TestGuard(t *testing.T) {
	for input, kept := range map[string]bool{"": false, keepFiles: true} {
		c := &Cluster{dir: t.TempDir()}
		if err := c.save(); err != nil {
			t.Fatal(err)
		}
		if err := RunGuard([]byte(input), c.dir, true); err != nil {
			t.Errorf("input %q: %v", input, err)
		}
		if _, err := os.Stat(c.File()); (err == nil) != kept {
			t.Errorf("input %q: %v, want kept %t", input, err, kept)
		}
	}
}

// FuzzDevFile reads a dev.json with any content, because users may edit the file.
func FuzzDevFile(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"nodes":[{"id":1,"argv":["chronik","start"],"pid":7}]}`))
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if err := os.WriteFile(filepath.Join(dir, "dev.json"), b, 0o600); err != nil {
			t.Fatal(err)
		}
		if c, err := Load(dir); err == nil && c.dir == "" {
			t.Fatal("a cluster without its directory")
		}
	})
}
