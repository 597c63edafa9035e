package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
)

// notOnWindows are the commands that run nodes, or write files as nodes do. Those below them count, too.
var notOnWindows = []string{
	"start", "format", "dev", "demo", "cluster recover", "backup drill", "snapshot download",
	"bench limit", "bench loop", "bench snapshot", "bench compact", "bench tier",
}

// notOnMacOS are the commands that must empty the page cache and read /proc to measure.
var notOnMacOS = []string{"bench compact", "bench tier"}

// refuseOn makes those commands at and below c return an error that do not work on the system.
func refuseOn(system string, c *cobra.Command) {
	path := strings.TrimPrefix(c.CommandPath(), "chronik ") + " "
	covers := func(name string) bool { return strings.HasPrefix(path, name+" ") }
	var err error
	switch {
	case system == "windows" && slices.ContainsFunc(notOnWindows, covers):
		err = hint.With(fmt.Errorf("'%s' does not run on Windows: run the Linux binary in WSL", c.CommandPath()),
			"'wsl --install' installs WSL; the client commands of this binary reach the nodes there at localhost")
	case system == "darwin" && slices.ContainsFunc(notOnMacOS, covers):
		err = fmt.Errorf("'%s' needs Linux, because only Linux drops files from its page cache", c.CommandPath())
	}
	if err != nil {
		c.Args, c.PreRunE = cobra.ArbitraryArgs, func(*cobra.Command, []string) error { return err }
	}
	for _, sub := range c.Commands() {
		refuseOn(system, sub)
	}
}
