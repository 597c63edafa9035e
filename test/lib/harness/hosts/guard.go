package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// guard starts a shell that runs a script when this process has ended in any way, because the pipe between them closes
// then. The returned function runs it at once. The script has the files as descriptors from 3 on.
func guard(script string, files []*os.File, args ...string) (release func() error, err error) {
	// The output is collected first, because a program that writes to a dead parent would be killed.
	whole := "trap '' HUP INT TERM; read -r _; said=$(exec 2>&1\n" + script + "\n) || { echo \"$said\"; exit 1; }"
	cmd := detached(append([]string{"sh", "-c", whole, "guard"}, args...)...)
	var said strings.Builder
	cmd.Stdout, cmd.ExtraFiles = &said, files
	pipe, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	return func() error {
		if err := errors.Join(pipe.Close(), cmd.Wait()); err != nil {
			return fmt.Errorf("remove %s: %w: %s", args[0], err, &said)
		}
		return nil
	}, nil
}

// detached returns a command that gets no signal of this process's group, such as Ctrl-C.
func detached(argv ...string) *exec.Cmd {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}
