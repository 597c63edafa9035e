//go:build integration && unix

package devcluster

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// TestReservation checks that a reserved port refuses connections, that a node can listen there again and again, and
// that the port is in use in between.
func TestReservation(t *testing.T) {
	var r reservations
	port := testkit.Must(r.add())
	defer r.release()
	for range 2 {
		_, err := net.Dial("tcp", loopback(port))
		testkit.WantErr(t, err, syscall.ECONNREFUSED)
		plain := testkit.Must(syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0))
		testkit.WantErr(t, syscall.Bind(plain, &syscall.SockaddrInet4{Port: port, Addr: [4]byte{127, 0, 0, 1}}),
			syscall.EADDRINUSE)
		testkit.NoErr(t, syscall.Close(plain))
		testkit.NoErr(t, checkPort(loopback(port)))
	}
}

func TestAliveByPs(t *testing.T) {
	const dir = "/tmp/größe 1/node-1"
	cmd := exec.Command("sh", "-c", "echo; read -r _", dir)
	in, out := testkit.Must(cmd.StdinPipe()), testkit.Must(cmd.StdoutPipe())
	testkit.NoErr(t, cmd.Start())
	testkit.Must(out.Read(make([]byte, 1)))
	pid := cmd.Process.Pid
	if !aliveByPs(pid, dir) || aliveByPs(pid, "/tmp/other/node-1") {
		t.Error("the command line is not compared")
	}
	testkit.NoErr(t, in.Close())
	for i := 0; aliveByPs(pid, dir); i++ {
		if i == 1000 {
			t.Fatal("a zombie counts as alive")
		}
	}
	_ = cmd.Wait() // read has failed
	if aliveByPs(pid, dir) {
		t.Error("a process that is gone counts as alive")
	}
}

// TestNodeIsHeldUntilItIsNamed checks that a node is not released if dev.json cannot be written.
func TestNodeIsHeldUntilItIsNamed(t *testing.T) {
	for _, named := range []bool{true, false} {
		c := &Cluster{dir: t.TempDir()}
		fifo := filepath.Join(c.dir, "input")
		testkit.NoErr(t, syscall.Mkfifo(fifo, 0o600))
		c.Nodes = []Node{{ID: 1, Argv: []string{"sh", "-c", `test "$` + heldVariable + `" && cat >"$0"`, fifo}}}
		if !named {
			testkit.NoErr(t, os.Mkdir(c.File(), 0o700))
		}
		if err := c.Start(0); (err == nil) != named {
			t.Fatal(err)
		}
		t.Setenv(heldVariable, "1")
		if got := AwaitRelease(strings.NewReader(string(testkit.Must(os.ReadFile(fifo))))); got != named {
			t.Errorf("named %t, released %t", named, got)
		}
	}
}

// TestGuardWithoutNodes checks that the guard removes a directory in which no node has been named yet.
func TestGuardWithoutNodes(t *testing.T) {
	c := &Cluster{dir: t.TempDir()}
	testkit.NoErr(t, os.WriteFile(c.LogPath(1), nil, 0o600))
	testkit.NoErr(t, RunGuard(nil, c.dir, true))
	_, err := os.Stat(c.dir)
	testkit.WantErr(t, err, os.ErrNotExist)
}

// TestOnlyUnsyncedClustersLeaveOutSyncs also checks that files elsewhere, as in an object store, are still synced.
func TestOnlyUnsyncedClustersLeaveOutSyncs(t *testing.T) {
	t.Setenv(heldVariable, "1")
	defer func(was vfs.FS) { vfs.Default = was }(vfs.Default)
	parent := t.TempDir()
	for _, unsynced := range []bool{false, true} {
		c := testkit.Must(New(Options{Dir: filepath.Join(parent, "a"), Nodes: 1, Unsynced: unsynced}))
		AwaitRelease(strings.NewReader(c.releaseText()))
		for dir, want := range map[string]bool{"a": unsynced, "ab": false} {
			testkit.NoErr(t, os.MkdirAll(filepath.Join(parent, dir), 0o700))
			f := testkit.Must(vfs.Default.Create(filepath.Join(parent, dir, "file")))
			testkit.NoErr(t, f.Close())
			if skipped := f.Sync() == nil; skipped != want { // a real sync of a closed file fails
				t.Errorf("unsynced %t: the sync in %s is left out: %t", unsynced, dir, skipped)
			}
		}
	}
}
