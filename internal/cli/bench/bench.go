// Package bench has the commands that measure a cluster and the machine. The names of a benchmark's files begin with
// its name. cluster.go and load.go are shared.
package bench

import (
	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
)

// Command returns 'chronik bench' with the commands below it.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "bench", Short: "measure the cluster and the machine", Args: cobra.NoArgs}
	var b connect.Bootstrap
	load := newProduce(b.Client, &connect.RetryReason{})
	b.Register(load)
	c.AddCommand(newLimit(), load, newLimitProcess(), newCompact(), newSnapshot(), newMirror(),
		newTier())
	return c
}
