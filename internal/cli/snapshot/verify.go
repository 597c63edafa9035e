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
	"chronik/internal/client/kafkaerr"
	"chronik/internal/objstore/layout"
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
	// lacksRemote: a remote segment is missing or corrupt.
	lacksRemote bool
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
			if (all && index > 0) || (index > 0 && len(args) == 0) {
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
				errs = append(errs, fmt.Errorf("corrupt backups: %w", kafkaerr.Join(bad)))
			}
			var missing []uint64
			if s.Running != nil && len(args) == 0 {
				var gaps []error
				missing, gaps = Incomplete(c.Context(), &s, rows)
				errs = append(errs, gaps...)
			}
			if err := kafkaerr.Join(errs); err != nil {
				return hint.With(err, ReportFaults(c.Context(), c.ErrOrStderr(), &s, rows, missing, err))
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
	rows, err := Verify(ctx, cl, ids, Choice{Index: index, All: all})
	if err == nil && len(rows) == 0 { // an empty object store is an error
		nothing := fmt.Errorf("nothing to verify: %s has no backup of cluster %s", a, cl.Name())
		return nil, hint.With(kafkaerr.Join(append([]error{nothing}, storeProblems(s.stores)...)),
			"are the URL, with its prefix, and --cluster right?")
	}
	return rows, err
}

// Choice names the backups of a group that Verify reads. Its zero value is the newest one.
type Choice struct {
	// Index chooses another one, and All all of them.
	Index uint64
	All   bool
	// Point adds the backup at this index, which a recovery point names.
	Point map[ident.RaftGroupID]ident.Index
}

// of returns the chosen backups. Of several with the same index, the later one is the repair of the others.
func (c Choice) of(refs []layout.Ref) (chosen []layout.Ref) {
	for i, r := range slices.CompactFunc(refs, func(a, b layout.Ref) bool { return a.Index == b.Index }) {
		if i == 0 || c.All || r.Index == c.Point[r.RaftGroup] {
			chosen = append(chosen, r)
		}
	}
	return chosen
}

// Verify reads the chosen backups of each group, the newest first. Groups that never had one get no row.
func Verify(ctx context.Context, cl *layout.Cluster, ids []ident.RaftGroupID, c Choice) (rows []Verified, _ error) {
	for _, g := range ids {
		refs, err := snapshotsOf(ctx, cl, g, c.Index)
		if err != nil && !errors.Is(err, layout.ErrNoBackup) {
			return nil, err
		}
		if index := c.Point[g]; index > 0 && (len(refs) == 0 || refs[0].Index < index) {
			rows = append(rows, Verified{RaftGroupID: uint64(g), Index: uint64(index), Errors: []string{
				fmt.Sprintf("the backup of group %d at the newest recovery point is missing", g),
			}})
		}
		files, remote := layout.NewVerifier(cl), remoteVerdicts{}
		for _, r := range c.of(refs) {
			row, err := verifyBackup(ctx, cl, r, files, remote)
			if err != nil {
				return nil, err
			}
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// maxCorruptions limits the list of corrupt files of a backup.
const maxCorruptions = 10

func verifyBackup(
	ctx context.Context, cl *layout.Cluster, r layout.Ref, files *layout.Verifier, remote remoteVerdicts,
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
	found, err := files.Verify(ctx, m)
	if err != nil {
		return row, err
	}
	for _, corruption := range found.Corruption[:min(len(found.Corruption), maxCorruptions)] {
		row.Errors = append(row.Errors, corruption.Error())
	}
	if more := len(found.Corruption) - maxCorruptions; more > 0 {
		row.Errors = append(row.Errors, "and "+ui.Counted(more, "more file"))
	}
	err = remote.verify(ctx, cl, found.Remote, &row)
	row.Good = len(row.Errors) == 0
	return row, err
}

// remoteVerdicts has the error of each remote segment of a group that was read, by its folder. It is nil if intact.
// Many backups name the same segments.
type remoteVerdicts map[string]error

// verify reads the remote segments of a partition's backup. It returns an error only if the store does not answer.
func (known remoteVerdicts) verify(
	ctx context.Context, cl *layout.Cluster, remote []segment.Info, row *Verified,
) error {
	corrupt := 0
	for _, i := range remote {
		corruption, ok := known[i.FolderName()]
		if !ok {
			corruption = cl.VerifySegment(ctx, ident.RaftGroupID(row.RaftGroupID), i)
			if corruption != nil && !errors.Is(corruption, layout.ErrCorrupt) &&
				!errors.Is(corruption, layout.ErrIncomplete) {
				return corruption
			}
			known[i.FolderName()] = corruption
		}
		row.RemoteBytes += i.Size
		if corruption == nil {
			continue
		}
		corrupt++
		row.lacksRemote = true
		if corrupt <= maxCorruptions {
			row.Errors = append(row.Errors,
				fmt.Sprintf("the remote offsets %d to %d: %v", i.BaseOffset, i.NextOffset-1, corruption))
		}
	}
	if corrupt > maxCorruptions {
		row.Errors = append(row.Errors, "and "+ui.Counted(corrupt-maxCorruptions, "more remote segment"))
	}
	return nil
}
