//go:build unix

package devcluster

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// supported returns an error if nodes cannot run on this system.
func supported() error { return nil }

// send sends a signal to a process, or to the process group -pid.
func send(pid int, sig syscall.Signal) error { return syscall.Kill(pid, sig) }

// resume lets a stopped process continue.
func resume(pid int) error { return send(pid, syscall.SIGCONT) }

// ownGroup gives a new process its own process group.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// tryLock locks a file until it is closed. It returns false if the file is locked already.
func tryLock(f *os.File) (bool, error) {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, err
}

// awaitLock waits until it can lock a file.
func awaitLock(f *os.File) error {
	for {
		if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// alive reports whether pid is a process with the directory dir in its command line, or one that is just ending.
func alive(pid int, dir string) bool {
	if _, err := os.Stat("/proc/self/cmdline"); err != nil {
		return aliveByPs(pid, dir)
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil || len(b) > 0 {
		return err == nil && strings.Contains(string(b), dir)
	}
	// The process is ending. Its ports are free once its last thread has ended, and only a zombie is left. A listing of
	// its threads could miss one while others end.
	b, err = os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	isZombie := strings.Contains(string(b), "\nState:\tZ") && strings.Contains(string(b), "\nThreads:\t1\n")
	return err == nil && !isZombie
}

// aliveByPs is alive for a system without /proc, such as macOS. It skips the characters of dir that ps may escape.
// For a process that is just ending, ps shows only the program's name, in brackets.
func aliveByPs(pid int, dir string) bool {
	if send(pid, 0) != nil {
		return false
	}
	out, err := exec.Command("/bin/ps", "-ww", "-o", "stat=", "-o", "args=", "-p", strconv.Itoa(pid)).Output()
	fields := strings.Fields(string(out))
	if err != nil || len(fields) < 2 { // the process has just ended, or ps does not work
		return send(pid, 0) == nil
	}
	ending := strings.ContainsAny(fields[1][:1], "([")
	parts := strings.FieldsFunc(dir, func(r rune) bool { return r <= ' ' || r > '~' || r == '\\' })
	other := slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(string(out), part) })
	return fields[0][0] != 'Z' && (ending || !other)
}

// reuseAddress sets SO_REUSEADDR of a socket to 0 or 1.
func reuseAddress(c syscall.RawConn, value int) (err error) {
	closed := c.Control(func(fd uintptr) {
		err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, value)
	})
	return errors.Join(closed, err)
}

// adopted reports whether the process that started this one has ended, and parent has only adopted it. A process has
// the session of the one that started it, unless it has a new session. In that case this function cannot tell.
func adopted(parent int) bool {
	own, ownErr := unix.Getsid(0)
	parents, err := unix.Getsid(parent)
	return ownErr == nil && err == nil && own != os.Getpid() && own != parents
}

// terminal reports whether this process has a controlling terminal, and whether it is in its foreground.
func terminal() (has, foreground bool) {
	fd, err := unix.Open("/dev/tty", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, false
	}
	defer func() { _ = unix.Close(fd) }()
	group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	return true, err == nil && group == syscall.Getpgrp()
}

// passedOn are the signals that a Command receives from this process.
var passedOn = []os.Signal{
	syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2,
}
