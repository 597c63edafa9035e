//go:build long

package production

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// hostRoot is the directory of the host for each of its processes, because all run in that directory.
const hostRoot = "/proc/self/cwd"

// nodeUser stands in for the user chronik, and loginUser is the id of the operator's user. testdata has them, too.
const (
	nodeUser  = "daemon"
	loginUser = 65534
)

// host is a machine without Chronik at first. It runs the node as systemd does with deploy/chronik.service.
type host struct {
	t        *testing.T
	dir, log string

	mu      sync.Mutex
	enabled bool
	process *os.Process   // the newest one
	stopped chan struct{} // closing it ends the restarts; nil unless the service was started
	ended   chan struct{} // closed after the last process has ended
}

func newHost(t *testing.T, dir string) *host {
	h := &host{t: t, dir: dir, log: dir + ".log"}
	h.newMachine()

	// The stand-in for systemctl writes a line to one pipe, and reads the error from the other.
	testkit.NoErr(t, os.Mkdir(h.path("run"), 0o700))
	pipe := func(name string) *os.File {
		testkit.NoErr(t, syscall.Mkfifo(h.path("run", name), 0o600))
		return testkit.Must(os.OpenFile(h.path("run", name), os.O_RDWR, 0))
	}
	requests, responses := pipe("request"), pipe("response")
	var serving sync.WaitGroup
	serving.Go(func() {
		for lines := bufio.NewScanner(requests); lines.Scan(); {
			if err := h.systemctl(lines.Text()); err != nil {
				fmt.Fprint(responses, err)
			}
			fmt.Fprintln(responses)
		}
	})

	t.Cleanup(func() {
		_ = requests.Close()
		serving.Wait()
		_ = responses.Close()
		h.stop(syscall.SIGKILL)
		log, _ := os.ReadFile(h.log) // none if the node has never started
		harness.CheckLogs(t, "--- "+filepath.Base(dir)+"\n"+string(log))
	})
	return h
}

func (h *host) path(names ...string) string { return filepath.Join(h.dir, filepath.Join(names...)) }

// newMachine cuts the power, and replaces the host by an empty one.
func (h *host) newMachine() {
	h.stop(syscall.SIGKILL)
	h.mu.Lock()
	h.enabled = false
	h.mu.Unlock()

	for _, name := range []string{"etc", "usr", "chronik.deb"} {
		testkit.NoErr(h.t, os.RemoveAll(h.path(name)))
	}
	h.newDisk()
	if os.Getuid() == 0 {
		testkit.NoErr(h.t, os.Chown(h.dir, loginUser, loginUser)) // it is also the operator's home directory
	}
}

// newDisk mounts an empty file system as the data directory. It belongs to root.
func (h *host) newDisk() {
	testkit.NoErr(h.t, os.RemoveAll(h.path("var/lib/chronik")))
	testkit.NoErr(h.t, os.MkdirAll(h.path("var/lib/chronik/lost+found"), 0o755))
}

func (h *host) systemctl(args string) error {
	h.mu.Lock()
	enabled, active := h.enabled, h.stopped != nil
	if verb, now := strings.CutSuffix(args, " --now chronik"); now {
		h.enabled = verb == "enable"
	}
	h.mu.Unlock()

	var start bool
	switch args {
	case "enable --now chronik":
		if active {
			return nil
		}
		start = true
	case "restart chronik":
		start = true
	case "try-restart chronik":
		start = active
	case "reboot":
		start = enabled
	case "disable --now chronik":
	default:
		return fmt.Errorf("this test has no systemctl %s", args)
	}

	h.stop(syscall.SIGTERM)
	if !start {
		return nil
	}
	return h.start()
}

// start returns as soon as the process exists (Type=exec). It starts the node again whenever that ends, up to the
// unit's limit.
func (h *host) start() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	cmd, err := h.exec()
	if err != nil {
		return err
	}

	stopped, ended := make(chan struct{}), make(chan struct{})
	h.stopped, h.ended = stopped, ended
	go func() {
		defer close(ended)
		for starts := 1; cmd != nil; starts++ {
			_ = cmd.Wait() // the log has the reason
			select {
			case <-stopped:
			case <-time.After(time.Second):
			}

			h.mu.Lock()
			cmd = nil
			if h.stopped == stopped && starts < 10 {
				cmd, _ = h.exec() // the service has failed then
			}
			h.mu.Unlock()
		}
	}()
	return nil
}

var execStart = regexp.MustCompile(`(?m)^ExecStart=\S+ (.*)$`)

// exec starts the command of the unit. The caller has the lock.
func (h *host) exec() (*exec.Cmd, error) {
	unit := testkit.Must(os.ReadFile("../../../deploy/chronik.service"))
	args := strings.Fields(onHost(" " + string(execStart.FindSubmatch(unit)[1])))
	cmd := exec.Command(h.path("usr/bin/chronik"), args...)
	environment, _ := os.ReadFile(h.path("etc/chronik/environment")) // it is optional
	cmd.Dir, cmd.Env = h.dir, append(strings.Fields(string(environment)), "GOTRACEBACK=single")
	harness.DiesWithParent(cmd)

	log, err := os.OpenFile(h.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	cmd.Stdout, cmd.Stderr = log, log

	data := h.path("var/lib/chronik") // StateDirectory
	err = os.Chmod(data, 0o700)
	if os.Getuid() == 0 {
		u := testkit.Must(user.Lookup(nodeUser))
		uid, gid := testkit.Must(strconv.Atoi(u.Uid)), testkit.Must(strconv.Atoi(u.Gid))
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
		err = errors.Join(err, os.Chown(data, uid, gid))
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	h.process = cmd.Process
	return cmd, nil
}

// stop ends the service, and waits for its process.
func (h *host) stop(signal syscall.Signal) {
	h.mu.Lock()
	stopped, ended, process := h.stopped, h.ended, h.process
	h.stopped = nil
	h.mu.Unlock()
	if stopped == nil {
		return
	}

	close(stopped)
	_ = process.Signal(signal) // it may have ended
	select {
	case <-ended:
	case <-time.After(time.Minute): // TimeoutStopSec
		h.t.Errorf("%s did not stop", filepath.Base(h.dir))
		_ = process.Kill()
		<-ended
	}
}

// pid returns the id of the node's process, or 0 if the service is stopped.
func (h *host) pid() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stopped == nil {
		return 0
	}
	return h.process.Pid
}
