package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/layout"
	"chronik/internal/server/operate"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// Verified is a row of 'chronik snapshot verify'.
type Verified struct {
	RaftGroup   string `json:"group"`
	RaftGroupID uint64 `json:"group_id"`
	Index       uint64 `json:"index"`
	Bytes       int64  `json:"bytes"`
	// RemoteBytes is the size of the remote segments that the backup names.
	RemoteBytes int64    `json:"cold_bytes,omitempty"`
	Good        bool     `json:"good"`
	Errors      []string `json:"errors,omitempty"`
	// lacksRemote: a remote segment is missing or damaged.
	lacksRemote bool
}

// Remedy returns the advice for backups that are not good.
func Remedy(rows []Verified) string {
	if slices.ContainsFunc(rows, func(r Verified) bool { return r.lacksRemote }) {
		return "the nodes have no copy of remote records, so a new backup does not repair them; put these objects " +
			"back from a copy or an earlier version"
	}
	return "new backups use the same objects, so move the damaged ones out of the store; the nodes upload missing " +
		"bytes again within minutes, and 'chronik backup now' makes missing backups"
}

func newVerify() *cobra.Command {
	var s StoreFlags
	var l ui.Listing
	var index uint64
	var all bool
	c := &cobra.Command{
		Use: "verify [GROUP]", Short: "check all bytes of backups in the object store", Args: cobra.MaximumNArgs(1),
		Long: "Check all bytes of backups in the object store.\n\n`chronik backup verify` does this by topic.",
		RunE: func(c *cobra.Command, args []string) error {
			if all && index > 0 || index > 0 && len(args) == 0 {
				return ui.Usagef("--index wants a GROUP, and no --all")
			}
			rows, err := verifyBackups(c.Context(), &s, args, index, all)
			if err != nil {
				return err
			}
			var text [][]string
			var bad []error
			for _, r := range rows {
				verdict := "good"
				if !r.Good {
					verdict = strings.Join(r.Errors, "; ")
					bad = append(bad,
						fmt.Errorf("%s at index %d: %s", cmp.Or(r.RaftGroup, fmt.Sprint(r.RaftGroupID)), r.Index,
							verdict))
				}
				bytes := r.Bytes + r.RemoteBytes
				text = append(text, []string{
					ui.OrDash(r.RaftGroup), fmt.Sprint(r.RaftGroupID), fmt.Sprint(r.Index), fmt.Sprint(bytes), verdict,
				})
			}
			if err := l.Print(c.OutOrStdout(), map[string]any{"snapshots": rows},
				[]string{"GROUP", "ID", "INDEX", "BYTES", "VERDICT"}, text); err != nil {
				return err
			}
			var errs []error
			if len(bad) > 0 {
				errs = append(errs, fmt.Errorf("damaged backups: %w", operate.JoinErrors(bad)))
			}
			if s.Running != nil && len(args) == 0 {
				errs = append(errs, Incomplete(c.Context(), &s, rows)...)
			}
			if len(errs) > 0 {
				return hint.With(operate.JoinErrors(errs), Remedy(rows))
			}
			return nil
		},
	}
	s.Register(c)
	l.Register(c)
	c.Flags().Uint64Var(&index, "index", 0, "the backup at this index; default: the newest")
	c.Flags().BoolVar(&all, "all", false, "check all backups, not only the newest")
	return c
}

func verifyBackups(
	ctx context.Context, s *StoreFlags, args []string, index uint64, all bool,
) ([]Verified, error) {
	a, cl, err := s.Open(ctx)
	if err != nil {
		return nil, err
	}
	ids, err := cl.RaftGroups(ctx)
	if len(args) > 0 && err == nil {
		ids = make([]ident.RaftGroupID, 1)
		ids[0], err = groupNamed(ctx, cl, args[0])
	}
	if err != nil {
		return nil, err
	}
	if len(args) > 0 {
		if _, err := snapshotsOf(ctx, cl, ids[0], index); err != nil {
			return nil, err
		}
	}
	rows, err := Verify(ctx, cl, ids, index, all)
	if err == nil && len(rows) == 0 { // an empty object store is an error
		nothing := fmt.Errorf("nothing to verify: %s has no backup of cluster %s", a, cl.ID())
		return nil, hint.With(operate.JoinErrors(append([]error{nothing}, storeProblems(s.stores)...)),
			"are the URL, with its prefix, and --cluster right?")
	}
	return rows, err
}

// Verify reads the newest backup of each group, or the one at an index, or all. Groups without one get no row.
func Verify(
	ctx context.Context, cl *layout.Cluster, ids []ident.RaftGroupID, index uint64, all bool,
) (rows []Verified, _ error) {
	for _, g := range ids {
		refs, err := snapshotsOf(ctx, cl, g, index)
		if errors.Is(err, layout.ErrNoBackup) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if !all {
			refs = refs[:1]
		}
		remote := remoteVerdicts{}
		for _, r := range refs {
			row, err := verifyBackup(ctx, cl, r, remote)
			if err != nil {
				return nil, err
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// maxDamages limits the list of damaged chunks of a backup.
const maxDamages = 10

func verifyBackup(
	ctx context.Context, cl *layout.Cluster, r layout.Ref, remote remoteVerdicts,
) (Verified, error) {
	row := Verified{RaftGroupID: uint64(r.RaftGroup), Index: uint64(r.Index)}
	m, err := cl.Manifest(ctx, r)
	if errors.Is(err, layout.ErrCorrupt) || errors.Is(err, layout.ErrIncomplete) {
		row.Errors = []string{err.Error()}
		return row, nil
	}
	if err != nil {
		return row, err
	}
	row.RaftGroup, row.Bytes = m.Name, m.Bytes()
	v, err := cl.Verify(ctx, m, func(d layout.Damage) {
		if len(row.Errors) < maxDamages {
			row.Errors = append(row.Errors, d.Err.Error())
		}
	})
	if more := v.Damaged - len(row.Errors); more > 0 {
		row.Errors = append(row.Errors, "and "+ui.Counted(more, "more chunk"))
	}
	if err == nil && v.Damaged == 0 && m.Kind == ident.KindPartition {
		err = remote.verify(ctx, cl, m, &row)
	}
	row.Good = len(row.Errors) == 0
	return row, err
}

// remoteVerdicts has the damage of each remote segment of a group that was read, by its folder; nil if it is good. Many
// backups name the same segments.
type remoteVerdicts map[string]error

// verify reads the remote segments of a partition's backup. It returns an error only if the store does not answer.
func (known remoteVerdicts) verify(
	ctx context.Context, cl *layout.Cluster, m *layout.Manifest, row *Verified,
) error {
	blob, err := cl.State(ctx, m)
	if err != nil {
		return err
	}
	st, err := partition.ReadState(blob)
	if err != nil {
		row.Errors = append(row.Errors, err.Error())
	}
	damaged := 0
	for _, i := range slices.DeleteFunc(st.Segments, func(i segment.Info) bool { return !i.IsRemote() }) {
		damage, ok := known[i.FolderName()]
		if !ok {
			damage = cl.VerifySegment(ctx, m.RaftGroup, i)
			if damage != nil && !errors.Is(damage, layout.ErrCorrupt) && !errors.Is(damage, layout.ErrIncomplete) {
				return damage
			}
			known[i.FolderName()] = damage
		}
		row.RemoteBytes += i.Size
		if damage == nil {
			continue
		}
		damaged++
		row.lacksRemote = true
		if damaged <= maxDamages {
			row.Errors = append(row.Errors,
				fmt.Sprintf("the remote offsets %d to %d: %v", i.BaseOffset, i.NextOffset-1, damage))
		}
	}
	if damaged > maxDamages {
		row.Errors = append(row.Errors, "and "+ui.Counted(damaged-maxDamages, "more remote segment"))
	}
	return nil
}
