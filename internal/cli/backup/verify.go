package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cli/snapshot"
	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
)

const verifyLong = "Read all bytes of the newest backup and of the newest complete recovery point. Check them by " +
	"their hashes, and check each batch. This includes the old records of tiered topics.\n\n" +
	"The exit code is 1 if something is corrupt or missing. Without --from, the command then tells the nodes, " +
	"which upload these bytes again.\n\n" + readsStore

// verifiedTopic is a row of 'chronik backup verify'. The row for the rest of the cluster has no topic.
type verifiedTopic struct {
	Topic   string   `json:"topic"`
	ID      string   `json:"id"`
	Deleted bool     `json:"deleted"`
	Bytes   int64    `json:"bytes"`
	Good    bool     `json:"good"`
	Errors  []string `json:"errors,omitempty"`
	// Unsaved counts the partitions that have no backup, unless the running cluster says that they are empty.
	Unsaved int `json:"partitions_without_backup,omitempty"`

	groups []ident.RaftGroupID
}

func newVerify() *cobra.Command {
	var s snapshot.StoreFlags
	var l ui.Listing
	var all bool
	c := &cobra.Command{
		Use: "verify [TOPIC]", Short: "check all bytes of the backup", Long: verifyLong, Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error { return verify(c, &s, &l, args, all) },
	}
	s.Register(c)
	l.Register(c)
	c.Flags().BoolVar(&all, "all", false, "also check the backups of earlier recovery points")
	return c
}

func verify(c *cobra.Command, s *snapshot.StoreFlags, l *ui.Listing, args []string, all bool) error {
	ctx := c.Context()
	folder, err := s.OpenFolder(ctx)
	if err != nil {
		return err
	}
	point, err := folder.NewestCover(ctx)
	if err != nil {
		return err
	}
	stale, err := restore.StaleWarning(ctx, folder)
	if err != nil {
		return err
	}
	rows, err := toVerify(ctx, folder, s.Running, args)
	if layout.IsLoss(err) {
		snapshot.TellNodes(ctx, c.ErrOrStderr(), s, nil, err)
	}
	if err != nil {
		return err
	}
	var read []snapshot.Verified
	for i := range rows {
		backups, err := snapshot.Verify(ctx, folder, rows[i].groups, snapshot.Choice{All: all, Point: point.RaftGroups})
		if err != nil {
			return err
		}
		rows[i].add(backups)
		read = append(read, backups...)
	}
	var missing []uint64
	var gaps []error
	if s.Running != nil && s.Running.Folder() == folder.ID() {
		s.Running = onlyTopic(s.Running, args)
		missing, gaps = snapshot.Incomplete(ctx, s, read)
		countUnsaved(rows, s.Running, missing)
	}
	failed, unprinted := printVerified(c, l, rows)
	if stale != "" {
		ui.Warn(c.ErrOrStderr(), stale)
	}
	if err := kafkaerr.Join(append(failed, gaps...)); err != nil {
		advice := snapshot.ReportFaults(ctx, c.ErrOrStderr(), s, read, missing, err)
		return hint.With(err, withForgetAdvice(advice, rows, len(failed)+len(gaps)))
	}
	return unprinted
}

// withForgetAdvice adds the advice about deleted topics. It stands alone if these have all the faults.
func withForgetAdvice(advice string, rows []verifiedTopic, faults int) string {
	var ids []string
	for _, r := range rows {
		if r.Deleted && len(r.Errors) > 0 {
			ids = append(ids, r.ID)
		}
	}
	if len(ids) == 0 {
		return advice
	}
	forget := "the nodes cannot repair the backup of a deleted topic; if you do not need it, remove it with " +
		"'chronik backup forget -- " + ui.Either(len(ids) == 1, ids[0], "ID") + "'"
	return ui.Either(len(ids) == faults, forget, advice+"; "+forget)
}

// countUnsaved sets Unsaved for the topics of a running cluster. missing has its groups that lack a backup.
func countUnsaved(rows []verifiedTopic, running *api.Cluster, missing []uint64) {
	partitions := map[string][]api.Partition{"": running.Internal}
	for _, t := range running.Topics {
		partitions[t.ID] = t.Partitions
	}
	for i := range rows {
		if rows[i].Deleted {
			continue
		}
		rows[i].Unsaved = 0
		for _, p := range partitions[rows[i].ID] {
			if slices.Contains(missing, p.RaftGroupID) {
				rows[i].Unsaved++
			}
		}
	}
}

// toVerify returns the rows without their results.
func toVerify(
	ctx context.Context, folder *layout.Cluster, running *api.Cluster, args []string,
) (rows []verifiedTopic, _ error) {
	topics, err := topicsIn(ctx, folder, args)
	if err != nil {
		return nil, err
	}
	exists, err := existing(ctx, folder, running)
	if layout.IsLoss(err) { // the row of the rest shows that
		exists = func(layout.StoredTopic) bool { return true }
	} else if err != nil {
		return nil, err
	}
	inTopic := groupsOf(topics)
	for _, t := range topics {
		row := verifiedTopic{Topic: t.Name, ID: t.ID, Deleted: !exists(t)}
		row.Unsaved = max(int(t.Partitions)-len(t.Parts), 0)
		for _, p := range t.Parts {
			row.groups = append(row.groups, p.RaftGroup)
		}
		rows = append(rows, row)
	}
	if len(args) > 0 {
		return rows, nil
	}
	groups, err := folder.RaftGroups(ctx)
	rest := slices.DeleteFunc(groups, func(g ident.RaftGroupID) bool { return inTopic[g] })
	return append(rows, verifiedTopic{groups: rest}), err
}

// add sums up the results for the backups of the row. Those of one partition follow each other, the newest first.
func (t *verifiedTopic) add(backups []snapshot.Verified) {
	for i, b := range backups {
		newest := i == 0 || backups[i-1].RaftGroupID != b.RaftGroupID
		if newest {
			t.Bytes += b.Bytes + b.RemoteBytes
		}
		for _, text := range b.Errors {
			t.Errors = append(t.Errors, ui.Either(newest, "", "at an earlier recovery point: ")+text)
		}
	}
	if t.Topic == "" && (len(backups) == 0 || backups[0].RaftGroupID != uint64(ident.MetaRaftGroup)) {
		t.Errors = append(t.Errors, "the list of topics has no backup")
	}
	t.Errors = slices.Compact(t.Errors)
}

// printVerified judges and prints the rows, and returns their errors. A deleted topic without all its partitions has
// none, because they may have been empty, and nobody can upload them.
func printVerified(c *cobra.Command, l *ui.Listing, rows []verifiedTopic) (failed []error, _ error) {
	var text [][]string
	for i, r := range rows {
		name, result := ui.Either(r.Topic == "", theRest, r.Topic), "good"
		if len(r.Errors) > 0 {
			result = "corrupt"
		} else if r.Unsaved > 0 {
			result = "incomplete"
		}
		rows[i].Good = result == "good"
		text = append(text, []string{
			name, ui.Size(r.Bytes), result, ui.Either(r.Deleted, "deleted", "-"), ui.OrDash(r.ID),
		})
		if r.Deleted {
			name += " (deleted, id " + r.ID + ")"
		}
		if len(r.Errors) > 0 {
			failed = append(failed, fmt.Errorf("%s: %s", name, strings.Join(r.Errors, "; ")))
		} else if r.Unsaved > 0 && !r.Deleted {
			failed = append(failed, fmt.Errorf("%s: no backup of %s", name, ui.Counted(r.Unsaved, "partition")))
		}
	}
	return failed, l.Print(c.OutOrStdout(), map[string]any{"topics": rows},
		[]string{"TOPIC", "SIZE", "RESULT", "STATE", "ID"}, text)
}

// onlyTopic returns the cluster with nothing but the topic in args, if there is one.
func onlyTopic(cl *api.Cluster, args []string) *api.Cluster {
	if len(args) == 0 {
		return cl
	}
	part := *cl
	part.Internal = nil
	part.Topics = slices.DeleteFunc(slices.Clone(cl.Topics), func(t api.Topic) bool {
		return t.Topic != args[0] && t.ID != args[0]
	})
	return &part
}
