package main

import (
	"github.com/spf13/cobra"

	"chronik/cmd/chronik/bench/compact"
	"chronik/cmd/chronik/bench/limit"
	"chronik/cmd/chronik/bench/produce"
	"chronik/cmd/chronik/bench/snapshot"
	"chronik/cmd/chronik/bench/tier"
)

// newBench groups the benchmarks. Each has a package below bench.
func newBench() *cobra.Command {
	c := &cobra.Command{Use: "bench", Short: "measure the cluster and the machine", Args: cobra.NoArgs}
	var b bootstrap
	load := produce.Command(b.client, &retryReason{})
	b.register(load)
	c.AddCommand(limit.Command(), load, limit.ProcessCommand(), compact.Command(), snapshot.Command(), newBenchMirror(),
		tier.Command())
	return c
}
