package harness

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"chronik/internal/base/testkit"
)

// DiesWithParent makes the kernel kill the process of cmd when this one ends.
func DiesWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}

// Terminal opens a terminal until the test ends. A program reads from input what the test writes to keyboard. The test
// reads from keyboard what the terminal shows.
func Terminal(tb testing.TB) (keyboard, input *os.File) {
	tb.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		tb.Skip("there is no terminal:", err)
	}
	tb.Cleanup(func() { _ = keyboard.Close() })
	testkit.NoErr(tb, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number := testkit.Must(unix.IoctlGetUint32(int(keyboard.Fd()), unix.TIOCGPTN))
	input = testkit.Must(os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0))
	tb.Cleanup(func() { _ = input.Close() })
	return keyboard, input
}
