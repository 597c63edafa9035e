package devcluster

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strconv"
	"syscall"
)

// keepFiles is the text that a guard process receives if it must not remove the directory.
const keepFiles = "keep\n"

// Guard is the connection to the guard process. That process survives a SIGKILL of this process, and then
// kills the nodes that dev.json names.
type Guard struct{ pipe io.WriteCloser }

// StartGuard starts the guard process. Its standard input is a pipe that is closed when this process
// ends, also after a crash. With remove it also removes the cluster's directory then.
func (c *Cluster) StartGuard(remove bool) (*Guard, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(exe, "dev", "guard", "--data-dir", c.dir, "--remove="+strconv.FormatBool(remove))
	cmd.Stdin = r
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, r.Close(), w.Close())
	}
	go func() { _ = cmd.Wait() }()
	return &Guard{w}, r.Close()
}

// KeepFiles makes the guard process leave the directory in place.
func (g *Guard) KeepFiles() {
	_, _ = io.WriteString(g.pipe, keepFiles) // a guard process that has died removes nothing
}

// Close ends the guard process. It kills the nodes that still run.
func (g *Guard) Close() { _ = g.pipe.Close() }

// RunGuard is the guard process. It waits for the end of in and kills the cluster's nodes then.
func RunGuard(in io.Reader, dir string, remove bool) error {
	text, _ := io.ReadAll(in)
	c, err := Load(dir)
	if err != nil {
		return nil // --ephemeral has removed dev.json after an orderly stop
	}
	c.KillAll()
	if remove && string(text) != keepFiles {
		return os.RemoveAll(c.dir)
	}
	return nil
}
