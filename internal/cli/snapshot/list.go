package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/layout"
)

// objectStoreOf returns the content of the object store, from the first node that answers.
func objectStoreOf(ctx context.Context, nodes []nodeStore) (*api.BackupList, error) {
	var errs []error
	for _, n := range nodes {
		actx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
		got, err := connect.Get(actx, n.node, adminapi.ListCheckpoints{})
		cancel()
		if err == nil && got.Backups != nil {
			return got.Backups, nil
		}
		errs = append(errs, fmt.Errorf("node %d: %w", n.node.ID, err))
	}
	return nil, kafkaerr.Join(errs)
}

// listedSnapshot is a row of 'chronik snapshot list'.
type listedSnapshot struct {
	Where       string    `json:"where"` // "node 1" or "object store"
	RaftGroup   string    `json:"group"`
	RaftGroupID uint64    `json:"group_id"`
	Index       uint64    `json:"index"`
	Leader      bool      `json:"leader,omitempty"`
	LeaderTerm  uint64    `json:"leader_term,omitempty"`
	Modified    time.Time `json:"modified,omitzero"`
	Object      string    `json:"object,omitempty"`
}

func newList() *cobra.Command {
	var s StoreFlags
	var l ui.Listing
	var onlyRecoveryPoints bool
	c := &cobra.Command{
		Use:   "list [TOPIC]",
		Short: "list the checkpoints on the nodes, the backups in the object store, and the recovery points",
		Long: "List the checkpoints on the nodes, the backups in the object store, and the recovery points.\n\n" +
			"`chronik backup list` shows clusters, topics and recovery points.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if onlyRecoveryPoints {
				ms, err := listRecoveryPoints(c.Context(), &s)
				if err != nil {
					return err
				}
				return l.Print(c.OutOrStdout(), ms, recoveryPointColumns, recoveryPointRows(ms))
			}
			rows, missing, err := listSnapshots(c, &s, args)
			if err != nil {
				return err
			}
			if len(rows) == 0 && len(args) > 0 && missing == nil {
				ui.Warn(c.ErrOrStderr(), "no checkpoint or backup has the name "+args[0]+
					"; 'chronik backup list' also takes a topic's id")
			}
			if ui.IsTerminal(c.OutOrStdout()) && !l.AsJSON() {
				rows = newestOf(rows, c.ErrOrStderr())
			}
			ms, _ := listRecoveryPoints(c.Context(), &s) // the list has named a failed store
			if err := printSnapshots(c.OutOrStdout(), &l, rows, ms); err != nil || l.AsJSON() {
				return cmp.Or(err, missing)
			}
			return cmp.Or(printRecoveryPointsAside(c.ErrOrStderr(), ms), missing)
		},
	}
	s.Register(c)
	l.Register(c)
	c.Flags().BoolVar(&onlyRecoveryPoints, "moments", false, "list only the recovery points, which is much faster")
	return c
}

// listSnapshots returns the sorted snapshots of all groups, or those of the topic or group in args.
func listSnapshots(c *cobra.Command, s *StoreFlags, args []string) (rows []listedSnapshot, missing, err error) {
	if s.From != "" {
		rows, err = listStore(c.Context(), s)
	} else {
		rows, missing, err = listNodes(c.Context(), s, c.ErrOrStderr())
	}
	if len(args) > 0 {
		rows = slices.DeleteFunc(rows, func(r listedSnapshot) bool {
			return r.RaftGroup != args[0] && topicOf(r.RaftGroup) != args[0]
		})
	}
	slices.SortStableFunc(rows, func(a, b listedSnapshot) int {
		return cmp.Or(cmp.Compare(a.RaftGroupID, b.RaftGroupID), cmp.Compare(a.Where, b.Where),
			cmp.Compare(b.Index, a.Index))
	})
	return rows, missing, err
}

// shownOfGroup is how many snapshots of a group a terminal shows. A busy group has more than a thousand in the store.
const shownOfGroup = 3

// newestOf returns the newest of the sorted snapshots of each group and place, and writes a note about the others.
func newestOf(rows []listedSnapshot, note io.Writer) (newest []listedSnapshot) {
	for k, r := range rows {
		before := k - shownOfGroup
		if before < 0 || rows[before].RaftGroupID != r.RaftGroupID || rows[before].Where != r.Where {
			newest = append(newest, r)
		}
	}
	if older := len(rows) - len(newest); older > 0 {
		fmt.Fprintf(note, "chronik: the list leaves out %s; a pipe or --json gets all\n",
			ui.Counted(older, "older row"))
	}
	return newest
}

// topicOf returns the name of a group without the number of its partition.
func topicOf(group string) string {
	if i := strings.LastIndexByte(group, '-'); i > 0 {
		return group[:i]
	}
	return group
}

func printSnapshots(w io.Writer, l *ui.Listing, rows []listedSnapshot, ms api.RecoveryPoints) error {
	text := make([][]string, 0, len(rows))
	for _, r := range rows {
		modified, term := "-", "-"
		if !r.Modified.IsZero() {
			modified, term = r.Modified.Format(time.RFC3339), fmt.Sprint(r.LeaderTerm)
		}
		text = append(text, []string{
			ui.OrDash(r.RaftGroup), r.Where, fmt.Sprint(r.Index), ui.Either(r.Leader, "leader", "-"), modified,
			fmt.Sprint(r.RaftGroupID), term, ui.OrDash(r.Object),
		})
	}
	if rows == nil {
		rows = []listedSnapshot{}
	}
	return l.PrintWide(w,
		map[string]any{"snapshots": rows, "moments": append([]api.RecoveryPointRange{}, ms.RecoveryPoints...)},
		[]string{"GROUP", "WHERE", "INDEX", "LEADER", "MODIFIED"}, []string{"ID", "TERM", "OBJECT"}, text)
}

// listNodes lists the snapshots of every node, and those in the cluster's object store. missing names those that
// do not answer.
func listNodes(ctx context.Context, s *StoreFlags, warn io.Writer) (rows []listedSnapshot, missing, _ error) {
	cl, err := s.Bootstrap.Cluster(ctx)
	if err != nil {
		return nil, nil, err
	}
	answers, errs := connect.AskEach(ctx, cl, adminapi.ListCheckpoints{Archived: "false"})
	var silent []error
	for i, n := range cl.Nodes {
		if errs[i] != nil {
			silent = append(silent, fmt.Errorf("node %d does not answer: %w", n.ID, errs[i]))
		}
		for _, c := range answers[i].Checkpoints {
			rows = append(rows, listedSnapshot{
				Where:       fmt.Sprintf("node %d", n.ID),
				RaftGroup:   c.RaftGroup,
				RaftGroupID: c.RaftGroupID,
				Index:       c.Index,
				Leader:      c.Leader,
			})
		}
	}
	a, err := objectStoreOf(ctx, askStores(ctx, cl))
	if err != nil {
		return nil, nil, err
	}
	if a.Error != "" {
		silent = append(silent, fmt.Errorf("the object store: %s", a.Error))
	}
	if len(silent) > 0 {
		missing = kafkaerr.Incomplete(silent...)
	}
	if a.Omitted > 0 {
		fmt.Fprintf(warn, "chronik: the list leaves out %s; --from URL lists all\n",
			ui.Counted(a.Omitted, "older backup"))
	}
	for _, r := range a.Backups {
		rows = append(rows, listedSnapshot{
			Where:       "object store",
			RaftGroup:   r.RaftGroup,
			RaftGroupID: r.RaftGroupID,
			Index:       r.Index,
			LeaderTerm:  r.LeaderTerm,
			Modified:    r.Modified,
			Object:      r.Object,
		})
	}
	return rows, missing, nil
}

// listStore lists the snapshots in an object store. It needs no running cluster.
func listStore(ctx context.Context, s *StoreFlags) ([]listedSnapshot, error) {
	cl, err := s.Open(ctx)
	if err != nil {
		return nil, err
	}
	ids, err := cl.RaftGroups(ctx)
	if err != nil {
		return nil, err
	}
	var rows []listedSnapshot
	for _, g := range ids {
		refs, err := cl.Backups(ctx, g)
		if err != nil {
			return nil, err
		}
		name := ""
		if m, err := cl.NewestInfo(ctx, g); err == nil { // only the manifest has the group's name
			name = m.Name
		}
		for _, r := range refs {
			rows = append(rows, listedSnapshot{
				Where:       "object store",
				RaftGroup:   name,
				RaftGroupID: uint64(g),
				Index:       uint64(r.Index),
				LeaderTerm:  uint64(r.LeaderTerm),
				Modified:    r.Modified.UTC(),
				Object:      r.Object,
			})
		}
	}
	return rows, nil
}

// listRecoveryPoints returns the recovery points in the object store of --from, or in that of the running cluster.
func listRecoveryPoints(ctx context.Context, s *StoreFlags) (ms api.RecoveryPoints, _ error) {
	if s.From != "" {
		cl, err := s.Open(ctx)
		if err != nil {
			return ms, err
		}
		return backup.RecoveryPointsIn(ctx, cl)
	}
	cl, err := s.Bootstrap.Cluster(ctx)
	if err != nil {
		return ms, err
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryPointsTimeout)
	defer cancel()
	return connect.Ask(ctx, askStores(ctx, cl)[0].node, adminapi.ListRestorePoints{})
}

// recoveryPointsTimeout is a little longer than a node waits for the object store.
const recoveryPointsTimeout = 25 * time.Second

var recoveryPointColumns = []string{"FROM", "TO", "EVERY", "MISSING GROUPS"}

func recoveryPointRows(ms api.RecoveryPoints) (rows [][]string) {
	for _, r := range ms.RecoveryPoints {
		every := time.Duration(r.EverySeconds * float64(time.Second))
		rows = append(rows, []string{
			layout.RecoveryPointText(r.From), layout.RecoveryPointText(r.To), ui.Either(every == 0, "-", every.String()),
			ui.Either(r.MissingRaftGroups == 0, "-", fmt.Sprintf("up to %d", r.MissingRaftGroups)),
		})
	}
	return rows
}

// printRecoveryPointsAside prints the recovery points after the list of backups. They go to w, the standard error,
// because scripts expect only backups in the standard output.
func printRecoveryPointsAside(w io.Writer, ms api.RecoveryPoints) error {
	if len(ms.RecoveryPoints) == 0 {
		return nil
	}
	fmt.Fprintln(w, "\nRecovery points for --at:")
	return ui.Table(w, recoveryPointColumns, recoveryPointRows(ms))
}
