// Package bench has the benchmarks of the program, each in a package below it.
package bench

import (
	"github.com/spf13/cobra"

	"chronik/internal/cli/bench/compact"
	"chronik/internal/cli/bench/limit"
	"chronik/internal/cli/bench/mirror"
	"chronik/internal/cli/bench/produce"
	"chronik/internal/cli/bench/snapshot"
	"chronik/internal/cli/bench/tier"
	"chronik/internal/cli/connect"
)

// Command groups the benchmarks. Each has a package below bench.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "bench", Short: "measure the cluster and the machine", Args: cobra.NoArgs}
	var b connect.Bootstrap
	load := produce.Command(b.Client, &connect.RetryReason{})
	b.Register(load)
	c.AddCommand(limit.Command(), load, limit.ProcessCommand(), compact.Command(), snapshot.Command(), mirror.Command(),
		tier.Command())
	return c
}
