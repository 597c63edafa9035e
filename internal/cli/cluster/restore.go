package cluster

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/cli/ui"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
)

const restoreLong = "Make a new cluster from the backups in an object store, when all disks of the old cluster are " +
	"lost.\n\n" +
	"The command fills an empty data directory. Start the node on it as usual; the other nodes then join with empty " +
	"directories. Records after the newest complete backup of a partition are lost. All topics keep their " +
	"records and committed offsets, whatever their age, until `chronik cluster release`.\n\n" +
	"With --at, the cluster comes back as it was at that time: topics, settings, records and committed offsets. " +
	"Users, ACLs and quotas are the newest ones. The time goes back to the nearest restore point that " +
	"`chronik snapshot list` shows."

// Restore returns the command 'chronik restore'.
func Restore() *cobra.Command {
	var l ui.Listing
	var s ui.NodeSettings
	var from, at string
	var o restore.Options
	c := &cobra.Command{
		Use: "restore --from URL", Short: "make a new cluster from the backups in an object store", Long: restoreLong,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if from == "" {
				return ui.Usagef("--from is needed: the object_store.url of the lost cluster")
			}
			if !c.Flags().Changed("node-id") && s.File == "" {
				return ui.Usagef("--node-id is needed: the node that is started on the directory")
			}
			var err error
			if c.Flags().Changed("at") {
				if o.At, err = ui.RestorePointOfAt(at, time.Now()); err != nil {
					return err
				}
			} else if o.AllowOlder {
				return ui.Usagef("--allow-older needs --at")
			}
			cfg, err := s.Load(c)
			if err != nil {
				return err
			}
			b, err := bucket.Open(from, bucket.Options{})
			if err != nil {
				return ui.Usagef("%w", err)
			}
			o.Archive, o.Dir, o.Node = layout.New(b), cfg.Node.DataDir, cfg.Node.ID
			rep, err := restore.Restore(c.Context(), o)
			if err != nil && rep == nil {
				return fmt.Errorf("restore: %w", err)
			}
			return printRecovery(c, &l, rep, err)
		},
	}
	s.RegisterDir(c)
	c.Flags().StringVar(&from, "from", "",
		"the object store: file:///directory or s3://bucket/prefix?endpoint=…&region=…")
	c.Flags().StringVar(&o.From, "cluster", "", "the lost cluster's id, if the object store holds more than one")
	s.Values["node-id"] = c.Flags().String("node-id", "", "the node that will use the data directory (node.id)")
	c.Flags().StringVar(&at, "at", "", "the time whose state comes back: '2026-12-22 14:29' (local), "+
		"2026-12-22T13:29:00Z, 14:29 (the last one), or a duration before now such as 2h")
	c.Flags().BoolVar(&o.AllowOlder, "allow-older", false,
		"with --at: take older backups of the Raft groups that the restore point lacks, instead of refusing it")
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "read and check the backups, and write nothing")
	l.Register(c)
	return c
}
