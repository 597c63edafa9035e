// Package cluster has the commands that act on a cluster as a whole: those below 'chronik cluster', and status, health,
// verify and restore.
package cluster

import "github.com/spf13/cobra"

// Command returns 'chronik cluster' with the commands below it.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "cluster", Short: "restart, upgrade, rebalance and decommission nodes; found or recover a cluster",
		Args: cobra.NoArgs,
	}
	c.AddCommand(newRebalance(), newMaintenance(), newMayStop(), newDrain(), newRemoveNode(), newReadmit())
	c.AddCommand(newRecover(), newRelease())
	c.AddCommand(newInit(), newSettings(), newSpeedUp(), newUpgrade(), newAcceptLoss(), newConfirm())
	return c
}
