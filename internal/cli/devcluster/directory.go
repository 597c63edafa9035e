package devcluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"chronik/internal/base/hint"
	"chronik/internal/cli/devnode"
)

const (
	lockName = "dev.lock"
	// ephemeralMark is an empty file. It marks a directory whose cluster may be removed.
	ephemeralMark = "dev.ephemeral"
)

// Lock prevents two dev clusters in one directory. Closing the result ends the lock.
func Lock(dir string) (io.Closer, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockName), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	free, err := tryLock(f)
	if free {
		return f, nil
	}
	_ = f.Close()
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	return nil, hint.With(fmt.Errorf("a dev cluster already runs on %s", dir),
		"stop it, or choose another --data-dir and --base-port")
}

// running reports whether a dev process holds the lock of the directory.
func (c *Cluster) running() bool {
	lock, err := Lock(c.dir)
	if err == nil {
		_ = lock.Close()
	}
	return err != nil
}

// lockFile waits until no other process changes dev.json. If two processes wrote it at the same
// time, one would overwrite the other's pid, and that node would never be stopped.
func lockFile(dir string) (io.Closer, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := awaitLock(d); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// MarkEphemeral allows RemoveEphemeral to remove the cluster's files. It refuses a directory that
// holds anything else. It first empties a directory that an ephemeral cluster left behind when it was killed.
func (c *Cluster) MarkEphemeral() error {
	mark := filepath.Join(c.dir, ephemeralMark)
	if _, err := os.Stat(mark); err == nil {
		c.clear()
	}
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.Name() != lockName {
			return hint.With(fmt.Errorf("--ephemeral would remove what is in %s", c.dir),
				"choose an empty directory with --data-dir")
		}
	}
	return os.WriteFile(mark, nil, 0o644)
}

// UnmarkEphemeral keeps the files of a cluster that was ephemeral before.
func (c *Cluster) UnmarkEphemeral() error {
	if err := os.Remove(filepath.Join(c.dir, ephemeralMark)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// RemoveEphemeral removes the cluster's files, and the directory if it is empty then.
func (c *Cluster) RemoveEphemeral() {
	c.clear()
	_ = os.Remove(filepath.Join(c.dir, lockName))
	_ = os.Remove(c.dir) // fails if the directory holds other files
}

// clear removes all files of the cluster except the lock.
func (c *Cluster) clear() {
	entries, _ := os.ReadDir(c.dir) // not filepath.Glob: the name of the directory may contain wildcards
	for _, e := range entries {
		switch name := e.Name(); {
		case strings.HasPrefix(name, "node-"), name == "dev.json", strings.HasPrefix(name, "dev.json.new-"),
			name == ephemeralMark, name == secureName, name == devnode.FailuresName:
			_ = os.RemoveAll(filepath.Join(c.dir, name)) // the data is worthless: an error changes nothing
		}
	}
}
