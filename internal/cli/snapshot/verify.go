package snapshot

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/segment"
)

// Verified is the result for one backup of a Raft group.
type Verified struct {
	RaftGroupID uint64
	Bytes       int64
	// RemoteBytes is the size of the remote segments that the backup names.
	RemoteBytes int64
	// Errors is empty if the backup is intact.
	Errors []string
	// lacksRemote: a remote segment is missing or corrupt.
	lacksRemote bool
}

// Choice names the backups of a group that Verify reads. Its zero value is the newest one.
type Choice struct {
	// All chooses all of them.
	All bool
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
		refs, err := cl.Backups(ctx, g)
		if err != nil {
			return nil, err
		}
		if index := c.Point[g]; index > 0 && (len(refs) == 0 || refs[0].Index < index) {
			rows = append(rows, Verified{RaftGroupID: uint64(g), Errors: []string{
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
	row := Verified{RaftGroupID: uint64(r.RaftGroup)}
	m, err := cl.Manifest(ctx, r)
	if errors.Is(err, layout.ErrCorrupt) || errors.Is(err, layout.ErrIncomplete) {
		row.Errors = []string{err.Error()}
		return row, nil
	}
	if err != nil {
		return row, err
	}
	row.Bytes = m.Bytes()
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
