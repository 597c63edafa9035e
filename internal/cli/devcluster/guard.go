package devcluster

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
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
	cmd.SysProcAttr = ownGroup()
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, r.Close(), w.Close())
	}
	go func() { _ = cmd.Wait() }()
	return &Guard{w}, r.Close()
}

// Close ends the guard process. It kills the nodes that still run.
func (g *Guard) Close() { _ = g.pipe.Close() }

// Temporary is a cluster for one run of a benchmark or of the demo.
type Temporary struct {
	*Cluster
	// Keep makes Stop leave the directory in place.
	Keep  bool
	guard *Guard
}

// TempDir returns the path of a directory in parent that does not exist yet.
func TempDir(parent, prefix string) string { return filepath.Join(parent, prefix+"-"+rand.Text()[:10]) }

// StartTemporary creates the directory o.Dir, starts a cluster on free ports in it, and waits until its nodes are
// ready. Unless keep is set, the directory is removed after an error, and also if this process is killed.
func StartTemporary(ctx context.Context, o Options, keep bool) (*Temporary, error) {
	c, err := newOnFreePorts(o)
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(c.dir, 0o700); err != nil {
		return nil, err
	}
	t := &Temporary{Cluster: c, Keep: keep}
	if t.guard, err = c.StartGuard(!keep); err != nil {
		return nil, errors.Join(err, os.Remove(c.dir))
	}
	if err = c.StartAll(); err == nil {
		err = c.WaitReady(ctx, io.Discard, time.Minute)
	}
	if err != nil {
		return nil, errors.Join(err, t.Stop())
	}
	return t, nil
}

// Stop kills the nodes and removes the directory.
func (t *Temporary) Stop() error {
	t.KillAll()
	defer t.guard.Close()
	if t.Keep {
		_, _ = io.WriteString(t.guard.pipe, keepFiles) // a guard process that has died removes nothing
		return nil
	}
	return os.RemoveAll(t.dir)
}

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
