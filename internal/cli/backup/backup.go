// Package backup has the commands for the backups in the object store. Their output uses five words: backup, restore,
// point in time, tiered and clone. It names topics rather than Raft groups, and shows local times.
package backup

import "github.com/spf13/cobra"

// Command returns 'chronik backup' with the commands below it.
func Command() *cobra.Command {
	c := &cobra.Command{Use: "backup", Short: "check, list, rehearse and restore backups", Args: cobra.NoArgs}
	c.AddCommand(newRestore())
	c.Hidden = !c.HasSubCommands()
	return c
}
