//go:build unix

package devcluster

import (
	"context"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"chronik/internal/base/task"
)

// freeze stops a process. Linux does that only a moment after the signal, so freeze waits for it there.
func freeze(ctx context.Context, pid int) error {
	if err := send(pid, syscall.SIGSTOP); err != nil {
		return err
	}
	for {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil || strings.Contains(string(stat), ") T ") {
			return nil
		}
		if !task.Sleep(ctx, time.Millisecond) {
			return fmt.Errorf("process %d does not stop: %w", pid, ctx.Err())
		}
	}
}
