package power

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func content(b byte) []byte {
	const size = 64 << 10
	return append(vfs.Blocks(size)[:0], bytes.Repeat([]byte{b}, size)...)
}

// overwrite writes a file without a sync.
func overwrite(name string, flag int, b []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|flag, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Close())
}

// TestFull_FilesAfterCuts checks that synced files survive, that the page cache is lost, and that direct writes tear.
func TestFull_FilesAfterCuts(t *testing.T) {
	testkit.Full(t)
	if !Isolated() {
		if out, err := Command(t, t.Name()).CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}

	r := NewRack(t, 1, Ext4, XFS)
	var lost, torn [2]bool
	for round := range byte(12) {
		old, fresh := content('a'+round), content('A'+round)
		for i := range r.kinds {
			for _, name := range []string{"cached", "direct", "synced"} {
				testkit.NoErr(t, vfs.WriteFileSync(vfs.Default, filepath.Join(r.Dir(i), name), old))
			}
			testkit.NoErr(t, overwrite(filepath.Join(r.Dir(i), "cached"), 0, fresh))
			testkit.NoErr(t, overwrite(filepath.Join(r.Dir(i), "direct"), syscall.O_DIRECT, fresh))
		}

		r.Cut()
		r.PowerOn()

		for i, kind := range r.kinds {
			read := func(name string) []byte { return testkit.Must(os.ReadFile(filepath.Join(r.Dir(i), name))) }
			if !bytes.Equal(read("synced"), old) {
				t.Errorf("%s has lost a synced file in round %d", kind.Name, round)
			}
			lost[i] = lost[i] || bytes.Equal(read("cached"), old)
			torn[i] = torn[i] || (bytes.Contains(read("direct"), old[:1]) && bytes.Contains(read("direct"), fresh[:1]))
		}
	}
	if both := [2]bool{true, true}; lost != both || torn != both {
		t.Errorf("the page cache was lost: %v; a direct write was torn: %v", lost, torn)
	}
}

// TestFull_KilledRackLeavesNothing kills the test or the server during writes and a cut. The kernel detaches a loop
// device only after its file system is gone.
func TestFull_KilledRackLeavesNothing(t *testing.T) {
	testkit.Full(t)
	if Isolated() {
		r := NewRack(t, 1, Ext4, XFS, Ext4) // the idle drive makes the cut last
		for i := range 2 {
			go func() {
				for vfs.WriteFileSync(vfs.Default, filepath.Join(r.Dir(i), "synced"), content('a')) == nil {
					_ = os.WriteFile(filepath.Join(r.Dir(i), "cached"), content('b'), 0o600)
				}
			}()
		}
		fmt.Println("rack", r.server.Process.Pid, r.dir)
		for {
			r.Cut()
		}
	}

	for _, victims := range [][]string{{"test"}, {"server"}, {"test", "server"}} {
		cmd := Command(t, t.Name())
		out := bufio.NewScanner(testkit.Must(cmd.StdoutPipe()))
		testkit.NoErr(t, cmd.Start())
		server, dir := 0, ""
		for dir == "" && out.Scan() {
			_, _ = fmt.Sscanf(out.Text(), "rack %d %s", &server, &dir) // other lines do not match
		}
		devices := loopDevices(dir)
		if dir == "" || len(devices) != 3 {
			t.Fatalf("the rack in %q has the devices %v", dir, devices)
		}
		if strings.Contains(text("/proc/self/mounts"), dir) {
			t.Error("the mounts are not private")
		}

		time.Sleep(longestCut / 2)
		pids := map[string]int{"test": cmd.Process.Pid, "server": server}
		for _, victim := range victims {
			_ = syscall.Kill(pids[victim], syscall.SIGKILL) // the second one may have ended
		}
		for device, sequence := range devices {
			for began := time.Now(); text(device+"/diskseq") == sequence; time.Sleep(20 * time.Millisecond) {
				if time.Since(began) > time.Minute {
					t.Fatalf("%s is left after the kill of %v", device, victims)
				}
			}
		}
		_ = cmd.Wait() // it has failed
	}
}

// loopDevices returns those with a file in dir, and their sequence numbers, which change when the file is detached.
func loopDevices(dir string) map[string]string {
	devices := map[string]string{}
	for _, device := range testkit.Must(filepath.Glob("/sys/block/loop*")) {
		if strings.Contains(text(device+"/loop/backing_file"), dir) {
			devices[device] = text(device + "/diskseq")
		}
	}
	return devices
}

// text returns "" for a file that is gone.
func text(name string) string {
	b, _ := os.ReadFile(name)
	return string(b)
}
