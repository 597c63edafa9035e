package harness

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"time"
)

// StartProbe runs 'chronik probe' as a service, and returns when it has used all nodes for some seconds. The function
// stop ends it, and returns what it has reported.
func StartProbe(ctx context.Context, exe string, bootstrap []string) (stop func() string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	cmd := exec.CommandContext(ctx, exe, "probe", "--bootstrap", strings.Join(bootstrap, ","), "--listen", "127.0.0.1:0")
	DiesWithParent(cmd)
	var said strings.Builder
	cmd.Stderr = &said
	stop = func() string {
		cancel()
		_ = cmd.Wait() // its status is that of a killed process
		return said.String()
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		defer time.AfterFunc(time.Minute, cancel).Stop()
		_, err = bufio.NewReader(out).ReadString('\n')
	}
	if err != nil {
		return nil, fmt.Errorf("chronik probe does not start: %w: %s", err, stop())
	}
	time.Sleep(5 * time.Second)
	return stop, nil
}
