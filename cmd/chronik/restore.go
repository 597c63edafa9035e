package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
)

const restoreLong = "Make a new cluster from the snapshots in an object store, when all disks of the old cluster are " +
	"lost.\n\n" +
	"The command fills an empty data directory. Start the node on it as usual; the other nodes then join with empty " +
	"directories. Records after the newest complete snapshot of a partition are lost. All topics keep their " +
	"records and committed offsets, whatever their age, until `chronik cluster release`.\n\n" +
	"With --at, the cluster comes back as it was at that time: topics, settings, records and committed offsets. " +
	"Users, ACLs and quotas are the newest ones. The time goes back to the nearest moment that " +
	"`chronik snapshot list` shows."

func newRestore() *cobra.Command {
	var l listing
	var s settings
	var from, at string
	var o restore.RestoreOptions
	c := &cobra.Command{
		Use:   "restore --from URL",
		Short: "make a new cluster from the snapshots in an object store",
		Long:  restoreLong,
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if from == "" {
				return usagef("--from is needed: the object_store.url of the lost cluster")
			}
			if !c.Flags().Changed("node-id") && s.file == "" {
				return usagef("--node-id is needed: the node that is started on the directory")
			}
			var err error
			if c.Flags().Changed("at") {
				if o.At, err = restorePointOfAt(at, time.Now()); err != nil {
					return err
				}
			} else if o.AllowOlder {
				return usagef("--allow-older needs --at")
			}
			cfg, err := s.load(c)
			if err != nil {
				return err
			}
			b, err := bucket.Open(from, bucket.Options{})
			if err != nil {
				return &usageError{err}
			}
			o.Archive, o.Dir, o.Node = layout.New(b), cfg.Node.DataDir, cfg.Node.ID
			rep, err := restore.Restore(c.Context(), o)
			if err != nil && rep == nil {
				return fmt.Errorf("restore: %w", err)
			}
			return printRecovery(c, &l, rep, err)
		},
	}
	s.registerDir(c)
	c.Flags().StringVar(&from, "from", "",
		"the object store: file:///directory or s3://bucket/prefix?endpoint=…&region=…")
	c.Flags().StringVar(&o.From, "cluster", "", "the lost cluster's id, if the object store holds more than one")
	s.values["node-id"] = c.Flags().String("node-id", "", "the node that will use the data directory (node.id)")
	c.Flags().StringVar(&at, "at", "", "the time whose state comes back: '2026-12-22 14:29' (local), "+
		"2026-12-22T13:29:00Z, 14:29 (the last one), or a duration before now such as 2h")
	c.Flags().BoolVar(&o.AllowOlder, "allow-older", false,
		"with --at: take older snapshots of the groups that the moment lacks, instead of refusing it")
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "read and check the snapshots, and write nothing")
	l.register(c)
	return c
}

// restorePointOfAt reads the value of --at: a time as 'group reset --to' reads it, or a time of day. That is
// the last one before now.
func restorePointOfAt(text string, now time.Time) (time.Time, error) {
	for _, day := range []time.Time{now, now.AddDate(0, 0, -1)} {
		if t, ok := parseLocal(day.Format(time.DateOnly)+" "+text, now.Location()); ok && !t.After(now) {
			return t, nil
		}
	}
	p, err := parsePosition(text, now)
	if err != nil || p.Time.IsZero() {
		return time.Time{}, usagef("--at %q: want a time such as 14:29, '2026-12-22 14:29' or "+
			"2026-12-22T13:29:00Z, or a duration before now such as 2h", text)
	}
	return p.Time, nil
}
