package devcluster

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// commandGrace is the time between SIGTERM and SIGKILL for a command that must end.
const commandGrace = 10 * time.Second

// Signals receives the signals that are meant for a command.
type Signals chan os.Signal

// CatchSignals keeps the usual signals from ending this process.
func CatchSignals() Signals {
	signal.Notify(make(Signals, 1), syscall.SIGPIPE) // if it stayed ignored, the command would ignore it too
	signals := make(Signals, 16)
	for _, sig := range passedOn {
		if !signal.Ignored(sig) { // as under nohup
			signal.Notify(signals, sig)
		}
	}
	return signals
}

// Run runs a command, passes the signals on to it, and returns its exit code as a shell does. It stops the command when
// ctx ends, and the guard kills it if this process is killed.
//
// With a terminal, the command stays in this process group, so that it can read the terminal and Ctrl-Z works. Then it
// receives Ctrl-C and Ctrl-\ directly. Without a terminal it has its own group, so that it does not receive a signal
// twice that is sent to this group.
func (t *Temporary) Run(ctx context.Context, cmd *exec.Cmd, signals Signals) (int, error) {
	shared, _ := terminal()
	if !shared {
		cmd.SysProcAttr = ownGroup()
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	target := cmd.Process.Pid
	if !shared {
		target = -target
	}
	t.Guard.AlsoKill(target)
	defer t.Guard.AlsoKill(0)
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	var late <-chan time.Time
	for stop := ctx.Done(); ; {
		next := syscall.SIGKILL
		select {
		case err := <-ended:
			return exitCode(err)
		case sig := <-signals:
			next = sig.(syscall.Signal)
		case <-stop:
			next, stop, late = syscall.SIGTERM, nil, time.After(commandGrace)
		case <-late:
		}
		if _, foreground := terminal(); !foreground || (next != syscall.SIGINT && next != syscall.SIGQUIT) {
			_ = send(target, next) // an error means that it has just ended
		}
	}
}

// exitCode returns the code for the result of Cmd.Wait. That of a process that a signal has ended is 128 + the signal.
func exitCode(err error) (int, error) {
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return 0, err
	}
	if status := exit.Sys().(syscall.WaitStatus); status.Signaled() {
		return 128 + int(status.Signal()), nil
	}
	return exit.ExitCode(), nil
}
