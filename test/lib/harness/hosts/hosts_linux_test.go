//go:build integration

package hosts

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
)

const (
	smallDisk = 32 << 20
	// victimDir makes the test binary a process with a degraded host in that directory.
	victimDir = "CHRONIK_TEST_DEGRADED_HOST"
)

func TestMain(m *testing.M) {
	dir := os.Getenv(victimDir)
	if dir == "" {
		goleak.VerifyTestMain(m)
		return
	}
	h := testkit.Must(New(dir, 1, smallDisk, smallDisk))
	if err := errors.Join(h.Begin(frozen(Data), 1), h.Begin(stalled(Data), 1)); err != nil {
		panic(err)
	}
	fmt.Println(h.name)
	_, _ = io.Copy(io.Discard, os.Stdin)
	_ = h.Close()
}

// keep skips the test if the machine lacks something. Otherwise it closes c at the end.
func keep(t *testing.T, c io.Closer, err error) {
	t.Helper()
	if errors.Is(err, ErrMissing) {
		t.Skip(err)
	}
	testkit.NoErr(t, err)
	t.Cleanup(func() { testkit.NoErr(t, c.Close()) })
}

// write begins a synced write in a directory.
func write(dir string) <-chan error {
	root, err := os.OpenRoot(dir)
	done := make(chan error, 1)
	if err != nil {
		done <- err
		return done
	}
	go func() {
		f, err := root.Create("file")
		if err == nil {
			_, err = f.WriteString("x")
			err = errors.Join(err, f.Sync(), f.Close())
		}
		done <- errors.Join(err, root.Close())
	}()
	return done
}

func hangs(t *testing.T, done <-chan error) {
	t.Helper()
	select {
	case err := <-done:
		t.Fatal("a write has ended on a degraded disk:", err)
	case <-time.After(200 * time.Millisecond):
	}
}

func ends(t *testing.T, done <-chan error) {
	t.Helper()
	select {
	case err := <-done:
		testkit.NoErr(t, err)
	case <-time.After(time.Minute):
		t.Fatal("a write hangs on a disk without a fault")
	}
}

func TestFaultHitsOnlyItsDisk(t *testing.T) {
	h, err := New(t.TempDir(), 1, smallDisk, smallDisk)
	keep(t, h, err)
	for _, f := range []Fault{frozen(Data), stalled(Raftlog)} {
		testkit.NoErr(t, h.Begin(f, 1))
		degraded := write(h.Disk(1, f.Disk).Dir())
		ends(t, write(h.Disk(1, 1-f.Disk).Dir()))
		hangs(t, degraded)
		testkit.NoErr(t, h.Heal())
		ends(t, degraded)
	}
}

// The outer disk stands for the machine's own.
func TestFreezeMissesTheDiskBelowTheMountPoint(t *testing.T) {
	outer, err := NewDisk(filepath.Join(t.TempDir(), "outer"), 2*smallDisk)
	keep(t, outer, err)
	d, err := NewDisk(filepath.Join(outer.Dir(), "inner"), smallDisk)
	keep(t, d, err)
	testkit.NoErr(t, syscall.Unmount(d.Dir(), syscall.MNT_DETACH))
	testkit.NoErr(t, d.freeze(true))
	if outer.freeze(false) == nil {
		t.Error("the outer disk was frozen")
	}
	testkit.NoErr(t, d.Close())
	if !errors.Is(d.freeze(true), errClosed) || !errors.Is(d.Limit(Limits{}), errClosed) {
		t.Error("a removed disk takes faults")
	}
}

func TestKilledProcessLeavesNothing(t *testing.T) {
	other, err := New(t.TempDir(), 1, smallDisk, smallDisk)
	keep(t, other, err)
	dir := t.TempDir()
	victim := detached(testkit.Must(os.Executable()))
	victim.Env, victim.Stderr = append(os.Environ(), victimDir+"="+dir), os.Stderr
	in, out := testkit.Must(victim.StdinPipe()), bufio.NewScanner(testkit.Must(victim.StdoutPipe()))
	testkit.NoErr(t, victim.Start())
	defer func() { _ = errors.Join(in.Close(), victim.Wait()) }()
	if !out.Scan() {
		t.Fatal("the process has made no host")
	}
	degraded := write(filepath.Join(dir, "data-1"))
	hangs(t, degraded)
	testkit.NoErr(t, syscall.Kill(-victim.Process.Pid, syscall.SIGKILL))
	ends(t, degraded)
	exists := func(name string) bool {
		return strings.Contains(testkit.Must(run("cat", "/proc/mounts", "/proc/net/dev")), name)
	}
	for began := time.Now(); exists(dir) || exists(out.Text()); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("a disk in %s or the network %s is left", dir, out.Text())
		}
	}
	if !exists(other.bridge()) || !exists(other.Disk(1, Data).Dir()) {
		t.Error("the host of another process is gone, too")
	}
}

func TestLimitsGoWhereWritebackIsCharged(t *testing.T) {
	root := t.TempDir()
	testkit.NoErr(t, errors.Join(os.Mkdir(filepath.Join(root, "scope"), 0o755),
		os.WriteFile(filepath.Join(root, "scope", "io.max"), nil, 0o644)))
	for groups, want := range map[string]struct{ file, text string }{
		"7:blkio:/\n0::/scope\n":     {"blkio/blkio.throttle.write_iops_device", "7:9 10"},
		"7:blkio:/user\n0::/scope\n": {},
		"0::/scope\n":                {"scope/io.max", "7:9 rbps=max riops=max wbps=max wiops=10"},
		"0::/other\n":                {},
	} {
		g, err := ownCgroup(root, groups)
		rules := g.rules("7:9", Limits{Writes: 10})
		if errors.Is(err, ErrMissing) != (want.file == "") || rules[filepath.Join(root, want.file)] != want.text {
			t.Errorf("%q: %v, %v", groups, rules, err)
		}
	}
}
