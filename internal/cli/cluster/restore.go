package cluster

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/objstore/stores"
)

// RestoreLong is the help for the restore of a whole cluster.
const RestoreLong = "The command fills an empty data directory. Start the node on it as usual; the other nodes then " +
	"join with empty directories. Offsets and transactions are those of the newest complete recovery point, or of " +
	"a later `chronik backup now`. A partition without later transactions gets its newest backup. The command first " +
	"prints what is known to be lost. With such a loss it exits with 1, and no node starts on the directory, unless " +
	"you add `--accept-loss`. If it fails, run it again: it keeps its downloads. Retention is paused " +
	"for all topics and committed offsets until `chronik cluster resume-retention`.\n\n" +
	"With --at, the cluster comes back as it was at that time: topics, settings, records and committed offsets. " +
	"Users, ACLs and quotas are the newest ones. The time goes back to the nearest recovery point that " +
	"`chronik backup list --cluster ID` shows."

// Restoring has the flags that only the restore of a whole cluster has.
type Restoring struct {
	settings   ui.NodeSettings
	allowOlder bool
	newest     bool
	ifEmpty    bool
	again      bool
}

// Register adds the flags to c, which must also have --from, --cluster, --at, --dry-run and --accept-loss.
func (r *Restoring) Register(c *cobra.Command) {
	r.settings.RegisterDir(c)
	r.settings.Values["node-id"] = c.Flags().String("node-id", "",
		"the node that will use the data directory (node.id)")
	c.Flags().BoolVar(&r.allowOlder, "allow-older", false,
		"with --at and a data directory: take older backups of the partitions that the recovery point lacks")
	c.Flags().BoolVar(&r.newest, "newest", false, "with a data directory: take the newest backup of each partition "+
		"and of the offsets, although that may split transactions and make applications skip records")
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
		Newest: r.newest, RefuseLoss: ui.FlagValue(c, "accept-loss") != "true", Waiting: warnOfWaiting(c.ErrOrStderr()),
	}
	if r.newest && c.Flags().Changed("at") {
		return ui.Usagef("--newest and --at exclude each other")
	}
	from := ui.FlagValue(c, "from")
	if from == "" {
		return ui.Usagef("--from is needed: the object_store.url of the lost cluster")
	}
	if !c.Flags().Changed("node-id") && r.settings.File == "" {
		return ui.Usagef("--node-id is needed: the node that is started on the directory")
	}
	if c.Flags().Changed("at") {
		if o.At, err = ui.RecoveryPointOfAt(ui.FlagValue(c, "at"), time.Now()); err != nil {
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
	b, err := stores.Open(from, stores.Options{})
	if err != nil {
		return ui.Usagef("%w", err)
	}
	o.Archive, o.Dir, o.Node = layout.New(b), cfg.Node.DataDir, cfg.Node.ID
	if r.ifEmpty {
		if due, err := r.isDue(c, cfg, &o); !due {
			return err
		}
	}
	if r.newest {
		ui.Warn(c.ErrOrStderr(), "with --newest, the partitions are of different times: transactions may be split, "+
			"and applications may skip or repeat records")
	}
	rep, err := restore.Restore(c.Context(), o)
	if err != nil && stores.IsTemporary(err) && !o.DryRun && hint.Of(err) == "" {
		err = hint.With(err, "when the store answers, run the same command again: it keeps what it has downloaded")
	}
	if errors.Is(err, restore.ErrLoss) {
		err = hint.With(err, "'chronik backup list' shows other recovery points for --at; "+
			acceptLossAdvice("restore", r.ifEmpty))
	}
	if err != nil && rep == nil {
		return fmt.Errorf("restore: %w", err)
	}
	if r.ifEmpty {
		return printRecovery(c, l, rep, err, table, printAutomaticStarts)
	}
	return printRecovery(c, l, rep, err, table, printStarts)
}

// warnOfWaiting returns a restore.Options.Waiting that warns once a minute at most.
func warnOfWaiting(w io.Writer) func(error) {
	var mu sync.Mutex
	var last time.Time
	return func(err error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(last) >= time.Minute {
			last = time.Now()
			ui.Warn(w, fmt.Sprintf("trying again for up to %.0f minutes: %v", layout.Patience.Minutes(), err))
		}
	}
}
