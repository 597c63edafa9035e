package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/snapshot"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/mirror/source"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
	"chronik/internal/security/clientconfig"
	"chronik/internal/server/drill"
)

const drillLong = "Prove the backup. The command restores it into a temporary directory, reads every record and the " +
	"offsets of all groups, and compares the records with the running cluster. It prints what would be lost, and how " +
	"long the restore took. It changes neither the object store, nor the topics and groups of the cluster.\n\n" +
	"The exit code is 1 if the backup is corrupt, incomplete, too old, or differs from the cluster. The nodes keep " +
	"the result for `chronik backup status` and their metrics, except that of a drill with --at.\n\n" +
	"With --from, the command needs no cluster. It then compares only if you also give --bootstrap or --client."

// drillCommand is one run of 'chronik backup drill'.
type drillCommand struct {
	store snapshot.StoreFlags
	out   ui.Result
	opt   drill.Options
	at    string
	keep  bool
}

func newDrill() *cobra.Command {
	d := &drillCommand{}
	c := &cobra.Command{
		Use: "drill", Short: "rehearse a restore, and compare it with the cluster", Long: drillLong,
		Args: cobra.NoArgs, RunE: func(c *cobra.Command, _ []string) error { return d.run(c) },
	}
	d.store.Bootstrap.Register(c)
	d.store.RegisterStore(c)
	d.out.Register(c)
	c.Flags().StringVar(&d.at, "at", "",
		"a recovery point, such as 14:45, 'yesterday 14:45' or 10m; default: what a restore takes")
	c.Flags().BoolVar(&d.opt.AllowOlder, "allow-older", false,
		"with --at: take older backups of the partitions that the recovery point lacks, and show what they have")
	c.Flags().StringVar(&d.opt.Dir, "dir", "", "where to make the temporary directory; default: TMPDIR, then /tmp")
	c.Flags().BoolVar(&d.keep, "keep", false, "serve the restored cluster, read-only and only to you, until Ctrl-C")
	ui.DurationVar(c.Flags(), &d.opt.MaxAge, "max-age", 2*time.Hour,
		"fail if the newest backup is older; 0 allows any age")
	return c
}

func (d *drillCommand) run(c *cobra.Command) (err error) {
	ctx := c.Context()
	if !signal.Ignored(syscall.SIGHUP) { // a terminal that closes must not leave the directory behind
		var stop func()
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	ownStore := d.store.From == ""
	if err := d.readFlags(c); err != nil {
		return err
	}
	if err := d.open(ctx, c); err != nil {
		return err
	}
	if d.opt.Client != nil {
		defer d.opt.Client.Close()
	}
	run := drill.New(d.opt)
	defer func() { err = errors.Join(err, run.Close()) }()
	stop := showProgress(c.ErrOrStderr(), run)
	report, err := run.Run(ctx)
	stop()
	if ctx.Err() != nil {
		return ui.ErrInterrupted
	}
	if err != nil {
		if ownStore && !errors.Is(err, drill.ErrCluster) { // with --from, the cause may be a typing error
			d.tellNodes(ctx, c, adminapi.ReportDrill{Problem: err.Error()})
		}
		return err
	}
	var verdict error
	if len(report.Problems) == 0 {
		d.tellNodes(ctx, c, adminapi.ReportDrill{RestoreMs: new(int64(math.Round(report.RestoreSeconds * 1000)))})
	} else {
		verdict = fmt.Errorf("the drill has failed: %s%s", report.Problems[0],
			ui.Either(len(report.Problems) > 1, fmt.Sprintf(" (and %d more)", len(report.Problems)-1), ""))
	}
	if report.BackupFault != "" { // the nodes then distrust the backup
		d.tellNodes(ctx, c, adminapi.ReportDrill{Problem: report.BackupFault})
	}
	if err := d.print(c, report, run); err != nil || !d.keep {
		return cmp.Or(verdict, err)
	}
	return errors.Join(verdict, run.Wait(ctx))
}

// readFlags checks the flags that need neither the cluster nor the store.
func (d *drillCommand) readFlags(c *cobra.Command) (err error) {
	switch {
	case d.opt.MaxAge < 0:
		return ui.Usagef("--max-age must not be negative")
	case d.opt.AllowOlder && !c.Flags().Changed("at"):
		return ui.Usagef("--allow-older needs --at")
	case c.Flags().Changed("at") && c.Flags().Changed("max-age"):
		return ui.Usagef("--max-age is for the newest backup, and --at chooses another one")
	case c.Flags().Changed("at"):
		if d.opt.At, err = ui.RecoveryPointOfAt(d.at, time.Now()); err != nil {
			return err
		}
	}
	if d.keep {
		if err := drill.CheckKeep(); err != nil {
			return fmt.Errorf("--keep: %w", err)
		}
	}
	d.opt.Version = c.Root().Version
	dir, err := filepath.Abs(cmp.Or(d.opt.Dir, os.TempDir()))
	if err == nil {
		d.opt.Dir, err = filepath.EvalSymlinks(dir + "/") // with the slash, a file is an error
	}
	if err != nil {
		return ui.Usagef("--dir needs an existing directory: %w", err)
	}
	return nil
}

// open finds the store, the backup in it, and the running cluster if the backup is its own.
func (d *drillCommand) open(ctx context.Context, c *cobra.Command) (err error) {
	s := &d.store
	if s.From != "" && (c.Flags().Changed("bootstrap") || c.Flags().Changed("client") || c.Flags().Changed("profile")) {
		if s.Running, err = s.Bootstrap.Cluster(ctx); err != nil {
			return err
		}
		s.ClusterID = cmp.Or(s.ClusterID, layout.ExactName(s.Running.Folder()))
	}
	ownBackup := s.From == "" && s.ClusterID == ""
	backup, err := s.Open(ctx)
	if err != nil {
		if ownBackup && backup != nil && ctx.Err() == nil { // the cluster has a store, and its backup cannot be read
			d.opt.Running = s.Running
			d.tellNodes(ctx, c, adminapi.ReportDrill{Problem: err.Error()})
		}
		return err
	}
	if u, err := url.Parse(s.From); err == nil && u.Scheme == "file" {
		if top, err := filepath.EvalSymlinks(u.Path); err == nil && strings.HasPrefix(d.opt.Dir+"/", top+"/") {
			return ui.Usagef("--dir: %s is in the object store, to which a drill does not write", d.opt.Dir)
		}
	}
	d.opt.Cluster = backup.Name()
	d.opt.Store, err = stores.Open(s.From, stores.Options{})
	if err != nil || s.Running == nil || s.Running.Folder() != backup.ID() {
		return err
	}
	seeds, err := s.Bootstrap.Seeds()
	if err != nil {
		return err
	}
	d.opt.Running = s.Running
	d.opt.Client, err = source.New(source.Options{
		Name: "drill", Seeds: seeds, Cluster: s.Running.ClusterID,
		Login: func() (*clientconfig.File, error) { return connect.ClientFileOf(ctx), nil },
	})
	return err
}

// tellNodes sends the result for the newest backup to each node of its cluster. It warns of those that do not take it.
func (d *drillCommand) tellNodes(ctx context.Context, c *cobra.Command, result adminapi.ReportDrill) {
	cl := d.opt.Running
	if cl == nil || !d.opt.At.IsZero() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	result.Problem = fmt.Sprintf("%.500s", result.Problem)
	_, errs := connect.PostEach(ctx, cl, result)
	for i, err := range errs {
		if err != nil {
			ui.Warn(c.ErrOrStderr(),
				fmt.Sprintf("the status and the metrics of node %d lack the result of this drill: %v",
					cl.Nodes[i].ID, err))
		}
	}
}
