package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
)

const recoverLong = "Make a new cluster from the data directory of one node, when a majority of the disks is lost " +
	"permanently.\n\n" +
	"The node must be stopped. The directory becomes a new cluster of this one node. Topics, their settings, records " +
	"and committed offsets remain. The other nodes then join with empty directories. The old files remain as " +
	"`*.before-recovery-<store>`. If the command is interrupted, run it again.\n\n" +
	"If the directory is known to lack records or offsets, the command names them, changes nothing and exits with 1, " +
	"unless you add `--accept-loss`.\n\n" +
	"With `--staging`, it turns a copy of a data directory into a staging cluster, which may run beside the " +
	"original. That cluster refuses the original's addresses, has no mirrors, and writes to no object store " +
	"(docs/operate/copies.md).\n\n" +
	"Retention is paused for all topics and committed offsets until `chronik cluster resume-retention`."

func newRecover() *cobra.Command {
	var l ui.Listing
	var s ui.NodeSettings
	var dry, acceptLoss bool
	var step recoveryStep
	c := &cobra.Command{
		Use: "recover", Short: "make a new cluster from the data directory of one node", Long: recoverLong,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := s.Load(c)
			if err != nil {
				return err
			}
			starts := printAutomaticStarts
			switch {
			case c.Flags().Changed("survivor") || c.Flags().Changed("cluster"):
				if due, err := step.isDue(c.Context(), c.ErrOrStderr(), cfg); !due {
					return cmp.Or(err, step.checkSkipped(cfg))
				}
			case step.staging:
				starts = printStagingStarts
			default:
				starts = printStarts
				ui.Warn(c.ErrOrStderr(), "the command does not ask the other nodes. If a majority of them still has its "+
					"data, start those instead: a recovery can lose acknowledged records. For a copy that runs beside "+
					"its original, use --staging")
			}

			log := slog.New(slog.NewTextHandler(c.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelError}))
			rep, err := restore.Recover(c.Context(), restore.RecoverOptions{
				Dir: cfg.Node.DataDir, DryRun: dry, Staging: step.staging, LogDir: cfg.Raftlog.Dir, Log: log,
				RefuseLoss: !acceptLoss,
			})
			if errors.Is(err, restore.ErrLoss) {
				err = hint.With(err, "another node's directory or a backup may have more; "+
					acceptLossAdvice("recover", step.survivor > 0))
			}
			return printRecovery(c, &l, rep, err, printGroups, starts)
		},
	}
	s.RegisterDir(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "only list the remaining and the lost data")
	c.Flags().BoolVar(&acceptLoss, "accept-loss", false, "recover although records or offsets are known to be lost")
	c.Flags().BoolVar(&step.staging, "staging", false,
		"the directory is a copy: make a staging cluster, which cannot harm the original")
	c.Flags().Int32Var(&step.survivor, "survivor", 0, "for a step before each start of a node: recover only on this "+
		"node, and only if no other one of cluster.peers belongs to a cluster. It waits for the others, and asks them "+
		"at the port of admin.listen")
	c.Flags().StringVar(&step.cluster, "cluster", "",
		"with --survivor: the id of the lost cluster. The directory of any other cluster stays as it is")
	l.Register(c)
	return c
}

// acceptLossAdvice is the last way out of a known loss. The Helm chart runs the command as a step before each start.
func acceptLossAdvice(verb string, isStep bool) string {
	advice := "to " + verb + " with these losses, add --accept-loss"
	if isStep {
		advice += ", which is " + verb + ".acceptLoss=true in the Helm chart"
	}
	return advice
}

// recoveryStep has the flags with which the command may run before each start of each node.
type recoveryStep struct {
	survivor int32
	cluster  string
	staging  bool
}

// checkSkipped decides whether a node may start after a step that has recovered nothing. For a staging cluster, it must
// neither run a copy as it is, nor found an ordinary cluster.
func (s recoveryStep) checkSkipped(cfg *config.Config) error {
	if !s.staging {
		return nil
	}

	own, _ := clusterIn(cfg.Node.DataDir)
	if ident.IsStaging(own) || (own == "" && int32(cfg.Node.ID) != s.survivor) {
		return nil
	}
	return &hint.Error{
		Msg: fmt.Sprintf("node %d must not start: %s is no part of a staging cluster", cfg.Node.ID, cfg.Node.DataDir),
		Hint: fmt.Sprintf("node %d needs a copy of its volume in cluster %s, and all other nodes need empty ones",
			s.survivor, s.cluster),
	}
}

// isDue decides whether the step recovers. A recovery changes the cluster id, so it happens once. A silent node may
// have the data that makes a majority, so each one must answer.
func (s recoveryStep) isDue(ctx context.Context, w io.Writer, cfg *config.Config) (bool, error) {
	if s.survivor < 1 || s.cluster == "" {
		return false, ui.Usagef("give both --survivor, the id of a node, and --cluster, the id of the lost cluster")
	}
	if int32(cfg.Node.ID) != s.survivor {
		fmt.Fprintf(w, "nothing is recovered here: the survivor is node %d\n", s.survivor)
		return false, nil
	}

	switch own, interrupted := clusterIn(cfg.Node.DataDir); {
	case interrupted:
		return true, nil
	case own == "":
		fmt.Fprintf(w, "nothing is recovered: found no cluster in %s; is another node the survivor?\n",
			cfg.Node.DataDir)
		return false, nil
	case own != s.cluster:
		fmt.Fprintf(w, "nothing is recovered: %s belongs to cluster %s, not to %s\n", cfg.Node.DataDir, own, s.cluster)
		return false, nil
	}
	return othersAreEmpty(ctx, w, cfg, "recovered")
}

// ReportTable prints the parts of a cluster that a restore or recovery has brought back, and the notes of its report.
type ReportTable func(io.Writer, *ui.Listing, *restore.Report)

func printRecovery(
	c *cobra.Command, l *ui.Listing, rep *restore.Report, err error, table ReportTable, starts startSteps,
) error {
	if rep == nil {
		return err
	}
	w := c.OutOrStdout()
	if l.AsJSON() {
		return cmp.Or(err, ui.PrintJSON(w, rep))
	}
	if rep.Resumed {
		printResumed(w, rep)
	} else {
		printHarm(w, rep)
		table(w, l, rep)
		printKept(w, rep, time.Now())
	}
	if err != nil {
		return err
	}
	printNext(w, rep, starts)
	return nil
}

// printHarm prints what is known to be lost, and what may not fit together.
func printHarm(w io.Writer, rep *restore.Report) {
	for _, loss := range rep.Losses {
		ui.Printf(w, "LOSS: %s\n", loss)
	}
	witnessed := 0
	for i := range rep.RaftGroups {
		if rep.RaftGroups[i].Witness {
			witnessed++
		}
	}
	if witnessed > 0 {
		ui.Printf(w, "WARNING: node %d was only the witness of %s, and has at most the newest records. The lines above "+
			"name the nodes that had all: recover one of those if you can, and keep their disks\n",
			rep.Node, ui.Counted(witnessed, "partition"))
	}
	for _, split := range rep.Split {
		ui.Printf(w, "WARNING: %s\n", split)
	}
	if rep.Ahead != nil {
		ui.Printf(w, "WARNING: %s\n", rep.Ahead)
	}
	if len(rep.Losses)+len(rep.Split) > 0 || rep.Ahead != nil {
		fmt.Fprintln(w)
	}
}

func printResumed(w io.Writer, rep *restore.Report) {
	if rep.DryRun {
		ui.Printf(w, "%s: an earlier run was interrupted after it had made cluster %s: run the command without "+
			"--dry-run to finish\n", rep.DataDir, rep.NewCluster)
		return
	}
	ui.Printf(w, "%s: finished the interrupted earlier run\n", rep.DataDir)
}

func printGroups(w io.Writer, l *ui.Listing, rep *restore.Report) {
	header := []string{"GROUP", "OUTCOME", "FROM", "TO", "COMMIT", "BEYOND", "START", "NEXT"}
	wide := []string{"TERM", "NEW-TERM", "REPLICA", "NEW", "OTHERS", "AT"}
	at, atColumn := "", len(header)+len(wide)-1
	if !rep.At.IsZero() {
		at, atColumn = " as of "+ui.RecoveryPointText(rep.At), len(header)
		header, wide = append(header, "AT"), wide[:len(wide)-1]
	}
	ui.Printf(w, "from %s: cluster %s%s, for node %d\n\n", rep.Source, rep.OldCluster, at, rep.Node)
	var rows [][]string
	for i := range rep.RaftGroups {
		g := &rep.RaftGroups[i]
		var others []int32
		for _, o := range g.Others {
			others = append(others, o.Node)
		}
		row := []string{
			g.RaftGroup, string(g.Outcome), fmt.Sprint(g.FromIndex), fmt.Sprint(g.ToIndex), fmt.Sprint(g.KnownCommit),
			fmt.Sprint(g.Beyond), ui.OffsetText(g.LogStart), ui.OffsetText(g.NextOffset), fmt.Sprint(g.Term),
			fmt.Sprint(g.NewTerm), fmt.Sprint(g.Replica), fmt.Sprint(g.NewReplica),
			ui.OrDash(ui.NodeList(others)),
		}
		rows = append(rows, slices.Insert(row, atColumn, ui.RecoveryPointText(g.At)))
	}
	// ui.Output remembers a failed write
	_ = l.Table(w, header, wide, rows)
	fmt.Fprintln(w)
	for i := range rep.RaftGroups {
		for _, n := range rep.RaftGroups[i].Notes {
			ui.Printf(w, "%s: %s\n", rep.RaftGroups[i].RaftGroup, n)
		}
	}
	for _, n := range rep.Notes {
		ui.Printf(w, "%s\n", n)
	}
	lost, corrupt := rep.Count(restore.Lost), rep.Count(restore.Corrupt)
	ui.Printf(w, "%s kept, %d lost, %d corrupt", ui.Counted(rep.Count(restore.Kept), "Raft group"), lost, corrupt)
	if lost+corrupt > 0 {
		fmt.Fprint(w, "; the lost and corrupt ones start again, empty")
	}
	fmt.Fprintln(w)
}

// printKept prints the age of the backup, and the topics that are held.
func printKept(w io.Writer, rep *restore.Report, now time.Time) {
	if rep.BackupAt.Sub(now) > layout.ClockTolerance {
		ui.Printf(w, "the backup is dated %s, in the future: a clock is wrong, so its age is not known\n",
			layout.LocalText(rep.BackupAt))
	} else if !rep.BackupAt.IsZero() {
		ui.Printf(w, "the backup is of %s: it is %s old\n", layout.LocalText(rep.BackupAt),
			ageText(now.Sub(rep.BackupAt)))
	}
	if len(rep.Behind) > 0 {
		ui.Printf(w, "but the newest recovery point lacks %s, whose state may be as old as the table shows: %s\n",
			ui.Counted(len(rep.Behind), "partition"), ui.SomeOf(rep.Behind))
		fmt.Fprintln(w, "possible causes: they had no leader, corrupt records blocked their uploads, or their leaders "+
			"were late, could not reach this object store or wrote to another one")
		ui.Printf(w, "'chronik backup list --cluster %s' shows the complete recovery points\n", rep.OldCluster)
	}
	if len(rep.Held) == 0 {
		return
	}
	var records int64
	for i := range rep.RaftGroups {
		records += rep.RaftGroups[i].NextOffset - rep.RaftGroups[i].LogStart
	}
	ui.Printf(w, "retention is paused for %s with %s, and for the committed offsets in them: %s\n",
		ui.Counted(len(rep.Held), "topic"), ui.Counted(records, "record"), ui.SomeOf(rep.Held))
}

func ageText(age time.Duration) string {
	if days := int(age.Hours()) / 24; days > 0 {
		return ui.Counted(days, "day") + " and " + ui.Counted(int(age.Hours())%24, "hour")
	}
	return ui.ShortTime(max(0, age.Seconds()))
}

// printNext prints the result and the next steps of the operator.
func printNext(w io.Writer, rep *restore.Report, starts startSteps) {
	if rep.DryRun {
		fmt.Fprintln(w, "\nnothing was changed; without --dry-run this directory becomes a new cluster")
		return
	}
	ui.Printf(w, "\n%s is now node %d of the new cluster %s\n", rep.DataDir, rep.Node, rep.NewCluster)
	for _, name := range rep.Aside {
		ui.Printf(w, "kept aside: %s\n", name)
	}
	starts(w, rep)
	fmt.Fprintln(w, "last: when the old records are read, run 'chronik cluster resume-retention'; until then "+
		"the disks fill")
	if !rep.BackupAt.IsZero() {
		ui.Printf(w,
			"the backups of the old cluster have all earlier recovery points and deleted topics, and stay until you "+
				"forget them: 'chronik backup list --cluster %s' shows them\n", rep.OldCluster)
	}
}

// startSteps prints how the nodes of the new cluster get started.
type startSteps func(io.Writer, *restore.Report)

func printStarts(w io.Writer, rep *restore.Report) {
	ui.Printf(w, "next: start node %d as before: it serves the remaining data\n", rep.Node)
	others := "other nodes"
	if len(rep.Nodes) > 0 {
		others = "nodes " + strings.ReplaceAll(ui.NodeList(rep.Nodes), ",", ", ")
	}
	ui.Printf(w, "then: on %s, %s and start them: they join and receive their replicas\n", others,
		hint.MoveAside("the contents of the data directories"))
}

func printStagingStarts(w io.Writer, rep *restore.Report) {
	if len(rep.OriginalAddresses) > 0 {
		ui.Printf(w, "it refuses the addresses of the original: %s\n", strings.Join(rep.OriginalAddresses, ", "))
	}
	ui.Printf(w, "next: start node %d with other addresses, and with a cluster.peers that names only staging nodes\n",
		rep.Node)
	if len(rep.Nodes) > 0 {
		ui.Printf(w, "then: start nodes %s on new volumes, with the same cluster.peers. With that of the "+
			"original, they would try to join the original\n",
			strings.ReplaceAll(ui.NodeList(rep.Nodes), ",", ", "))
	}
}
