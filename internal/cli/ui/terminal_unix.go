//go:build unix

package ui

import (
	"context"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

func takesControls(f *os.File) bool { return isTerminal(f) }

// HideInput keeps a terminal from showing what is typed, until restore is called. term.ReadPassword would hide it
// only after the prompt is printed, so a quick answer would appear on the screen.
func HideInput(in *os.File) (restore func(), err error) {
	fd := int(in.Fd())
	before, err := unix.IoctlGetTermios(fd, termiosGet)
	if err != nil {
		return nil, err
	}
	hidden := *before
	hidden.Lflag &^= unix.ECHO
	return func() { _ = unix.IoctlSetTermios(fd, termiosSet, before) }, unix.IoctlSetTermios(fd, termiosSet, &hidden)
}

// Watch calls gone when the reader of the output pipe has closed it. Otherwise the command would notice that only
// when it prints the next record. It returns soon after ctx has ended.
func (o *Output) Watch(ctx context.Context, gone func()) {
	f, ok := o.W.(*os.File)
	if !ok {
		return
	}
	// Linux reports POLLERR. macOS reports POLLHUP, and only on request. There, a socket also has it if its peer still
	// reads.
	fds := []unix.PollFd{{Fd: int32(f.Fd())}}
	if st, err := f.Stat(); err == nil && st.Mode()&os.ModeNamedPipe != 0 {
		fds[0].Events = unix.POLLHUP
	}
	const pollMillis = 100
	for ctx.Err() == nil {
		ready, err := unix.Poll(fds, pollMillis)
		if ready == 0 || errors.Is(err, unix.EINTR) {
			continue
		}
		if err == nil && fds[0].Revents&(unix.POLLERR|fds[0].Events) != 0 {
			gone()
		}
		return
	}
}
