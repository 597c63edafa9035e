package devcluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// The lines that a guard process receives.
const (
	// keepFiles means that it must not remove the directory.
	keepFiles = "keep\n"
	// alsoKill comes before the pid of one more process to kill. The last such line counts.
	alsoKill = "kill "
)

// Guard is the connection to the guard process. That process survives a SIGKILL of this process and of its process
// group, and then kills the nodes that dev.json names.
type Guard struct {
	pipe io.WriteCloser
	cmd  *exec.Cmd
}

// StartGuard starts the guard process. Its standard input is a pipe that is closed when this process
// ends, also after a crash. With remove it also removes the cluster's directory then.
func (c *Cluster) StartGuard(remove bool) (*Guard, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(exe, "dev", "guard", "--data-dir", c.dir, "--remove="+strconv.FormatBool(remove))
	cmd.SysProcAttr = ownGroup()
	pipe, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	return &Guard{pipe, cmd}, cmd.Start()
}

// AlsoKill names a process, or with -pid a process group, that the guard kills with the nodes. 0 takes that back.
func (g *Guard) AlsoKill(pid int) { g.tell(fmt.Sprintf("%s%d\n", alsoKill, pid)) }

func (g *Guard) tell(line string) {
	_, _ = io.WriteString(g.pipe, line) // a guard process that has died needs to know nothing
}

// Close makes the guard process do its work, and waits until it has ended.
func (g *Guard) Close() {
	_ = g.pipe.Close()
	_ = g.cmd.Wait() // the caller has tried the same work, and knows its errors
}

// dismiss ends the guard process at once, because this process has done its work.
func (g *Guard) dismiss() {
	_ = g.cmd.Process.Kill() // an error means that it has ended
	g.Close()
}

// RunGuard is the work of the guard process after the end of its input, which has this text.
func RunGuard(text []byte, dir string, remove bool) error {
	other := 0
	for line := range strings.Lines(string(text)) {
		remove = remove && line != keepFiles
		if pid, ok := strings.CutPrefix(line, alsoKill); ok {
			other, _ = strconv.Atoi(strings.TrimSpace(pid))
		}
	}
	if other > 1 || other < -1 { // the others would mean all processes, or the first one
		_ = send(other, syscall.SIGKILL) // an error means that it has ended
	}
	return cleanUp(dir, remove)
}

// cleanUp kills the nodes that dev.json names, and removes the directory if remove is set. It has the lock of dev.json
// meanwhile, so Restart has either named its node before, or finds no running cluster afterwards.
func cleanUp(dir string, remove bool) error {
	lock, err := lockFile(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	c, err := Load(dir)
	if err != nil { // no node has been started, or the removal has begun
		if remove {
			(&Cluster{dir: dir}).RemoveEphemeral()
		}
		return nil
	}
	c.KillAll()
	if remove {
		return os.RemoveAll(dir)
	}
	return nil
}
