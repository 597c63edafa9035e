// Package guardwait lets the guard process wait before most other packages are initialized. That takes 15 ms and 4 MiB,
// and most guards are dismissed without ever needing them. Go initializes packages in the order of their paths, each as
// soon as its imports allow. So this package must import little. With another order, the guard only costs more.
package guardwait

import (
	"io"
	"os"
	"os/signal"
	"syscall"
)

// Input is all that the guard process has received until its input was closed. It is nil in other processes.
var Input = await(os.Args)

func await(args []string) []byte {
	if len(args) < 3 || args[1] != "dev" || args[2] != "guard" {
		return nil
	}
	signal.Ignore(syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM) // it ends soon after the process that it guards
	text, _ := io.ReadAll(os.Stdin)
	return text
}
