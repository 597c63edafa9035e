//go:build !linux

package harness

import (
	"errors"
	"os"
	"os/exec"
	"testing"
)

// DiesWithParent does nothing. A test process that crashes leaves the process of the command behind.
func DiesWithParent(*exec.Cmd) {}

// Terminal skips the test.
func Terminal(tb testing.TB) (keyboard, input *os.File) {
	tb.Skip("a terminal for tests needs Linux")
	return nil, nil
}

// DisksMissing returns why small disks are not possible here.
func DisksMissing() error { return errors.New("mounting a small disk needs Linux") }

func mountDisk(tb testing.TB, _ string, _ int64) { tb.Skip(DisksMissing()) }

// FillDisk skips the test.
func (c *Cluster) FillDisk(int, int64) { c.TB.Skip(DisksMissing()) }

// EmptyDisk skips the test.
func (c *Cluster) EmptyDisk(int) { c.TB.Skip(DisksMissing()) }
