package cluster

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
)

// RestoreLong is the help for the restore of a whole cluster.
const RestoreLong = "The command fills an empty data directory. Start the node on it as usual; the other nodes then " +
	"join with empty directories. Records after the newest complete backup of a partition are lost. All topics keep " +
	"their records and committed offsets, whatever their age, until `chronik cluster release`.\n\n" +
	"With --at, the cluster comes back as it was at that time: topics, settings, records and committed offsets. " +
	"Users, ACLs and quotas are the newest ones. The time goes back to the nearest point in time that " +
	"`chronik backup list --cluster ID` shows."

// Restore returns the command 'chronik restore'.
func Restore() *cobra.Command {
	var l ui.Listing
	var r Restoring
	c := &cobra.Command{
		Use: "restore --from URL", Short: "make a new cluster from backups; see also 'chronik backup restore'",
		Long: "Make a new cluster from the backups in an object store, when all disks of the old cluster are lost. " +
			"`chronik backup restore --data-dir DIR` does the same, and shows the result by topic.\n\n" + RestoreLong,
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return hint.With(ui.Usagef("'chronik restore' makes a whole new cluster, and takes no topic"),
					fmt.Sprintf("'chronik backup restore %s' brings back a topic", ui.ShellWord(args[0])))
			}
			return r.Run(c, &l, printGroups)
		},
	}
	r.Register(c)
	c.Flags().String("from", "", "the object store: "+bucket.URLForms)
	c.Flags().String("cluster", "", "the lost cluster's id, if the object store holds more than one")
	c.Flags().String("at", "", "the time whose state comes back: '2026-12-22 14:29' (local), "+
		"2026-12-22T13:29:00Z, 14:29 (the last one), or a duration before now such as 2h")
	c.Flags().Bool("dry-run", false, "read and check the backups, and write nothing")
	l.Register(c)
	return c
}

// Restoring has the flags that only the restore of a whole cluster has.
type Restoring struct {
	settings   ui.NodeSettings
	allowOlder bool
	ifEmpty    bool
	again      bool
}

// Register adds the flags to c, which must also have --from, --cluster, --at and --dry-run.
func (r *Restoring) Register(c *cobra.Command) {
	r.settings.RegisterDir(c)
	r.settings.Values["node-id"] = c.Flags().String("node-id", "",
		"the node that will use the data directory (node.id)")
	c.Flags().BoolVar(&r.allowOlder, "allow-older", false,
		"with --at and a data directory: take older backups of the partitions that the point in time lacks")
	c.Flags().BoolVar(&r.ifEmpty, "if-empty", false, "for a step before each start of a node: restore only on the "+
		"first node of cluster.peers, and only if none of them belongs to a cluster. It waits for the others, and "+
		"asks them at the port of admin.listen")
	c.Flags().BoolVar(&r.again, "again", false,
		"with --if-empty: restore although the store has a cluster that was restored from this one")
}

// Run restores the cluster. table prints what has come back.
func (r *Restoring) Run(c *cobra.Command, l *ui.Listing, table ReportTable) (err error) {
	o := restore.Options{
		From: ui.FlagValue(c, "cluster"), DryRun: ui.FlagValue(c, "dry-run") == "true", AllowOlder: r.allowOlder,
	}
	from := ui.FlagValue(c, "from")
	if from == "" {
		return ui.Usagef("--from is needed: the object_store.url of the lost cluster")
	}
	if !c.Flags().Changed("node-id") && r.settings.File == "" {
		return ui.Usagef("--node-id is needed: the node that is started on the directory")
	}
	if c.Flags().Changed("at") {
		if o.At, err = ui.RestorePointOfAt(ui.FlagValue(c, "at"), time.Now()); err != nil {
			return err
		}
	} else if o.AllowOlder {
		return ui.Usagef("--allow-older needs --at")
	}
	if r.again && !r.ifEmpty {
		return ui.Usagef("--again needs --if-empty")
	}
	cfg, err := r.settings.Load(c)
	if err != nil {
		return err
	}
	b, err := bucket.Open(from, bucket.Options{})
	if err != nil {
		return ui.Usagef("%w", err)
	}
	o.Archive, o.Dir, o.Node = layout.New(b), cfg.Node.DataDir, cfg.Node.ID
	if r.ifEmpty {
		if due, err := r.isDue(c, cfg, &o); !due {
			return err
		}
	}
	rep, err := restore.Restore(c.Context(), o)
	if err != nil && rep == nil {
		return fmt.Errorf("restore: %w", err)
	}
	return printRecovery(c, l, rep, err, table)
}
