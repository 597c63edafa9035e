package checkpoint

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"sort"
	"strconv"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

const stagingSuffix = ".staging"

// FirstGeneration is the generation in which a new replica begins. It may lack a checkpoint, and its directory.
const FirstGeneration = 1

// Suffixes of files in a generation directory that are no data files. CheckName refuses data files with these
// suffixes.
const (
	// PartSuffix marks a file in staging that is not complete.
	PartSuffix = ".part"
	// UnsyncedSuffix marks a file or directory whose sync failed.
	UnsyncedSuffix = ".unsynced"
)

// GenDir is the directory of generation n in a replica's directory.
func GenDir(base string, n uint64) string {
	return path.Join(base, "g"+strconv.FormatUint(n, 10))
}

// StagingDir is the directory in which generation n is built.
func StagingDir(base string, n uint64) string { return GenDir(base, n) + stagingSuffix }

// Generation is an existing generation directory.
type Generation struct {
	N       uint64
	Staging bool // not complete
	Dir     string
}

// Generations lists the generation directories in base, lowest first. It leaves out other names. A base that
// does not exist has none.
func Generations(fs vfs.FS, base string) ([]Generation, error) {
	names, err := vfs.List(fs, base)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list generations of %s: %w", base, err)
	}
	var gs []Generation
	for _, name := range names {
		digits, staging := strings.CutSuffix(name, stagingSuffix)
		digits, ok := strings.CutPrefix(digits, "g")
		n, err := strconv.ParseUint(digits, 10, 64)
		if !ok || err != nil || strconv.FormatUint(n, 10) != digits {
			continue
		}
		gs = append(gs, Generation{N: n, Staging: staging, Dir: path.Join(base, name)})
	}
	sort.Slice(gs, func(i, j int) bool {
		if gs[i].N != gs[j].N {
			return gs[i].N < gs[j].N
		}
		return !gs[i].Staging && gs[j].Staging
	})
	return gs, nil
}

// RemoveOthers removes the generations below keep and their staging directories. keep is the generation that
// the raftlog names. A complete generation above keep was fetched and never became live. It becomes a staging
// directory again, from which the next Fetch continues (DiscardStaging removes it). The function is
// idempotent. After a crash, call it again.
//
// If generation keep has no readable checkpoint, nothing is removed and the error is ErrNoGeneration. Only
// generation 1 may have none, because a new replica has no checkpoint.
func RemoveOthers(fs vfs.FS, base string, keep uint64) error {
	gs, err := Generations(fs, base)
	if err != nil || (len(gs) == 0 && keep == FirstGeneration) {
		return err
	}
	if err := checkKept(fs, base, gs, keep); err != nil {
		return err
	}
	return remove(fs, base, keep, slices.DeleteFunc(gs, func(g Generation) bool {
		return (g.N == keep && !g.Staging) || (g.N > keep && g.Staging)
	}))
}

// RemoveOlder removes the generations below keep. Unlike RemoveOthers it is for a running replica: a later
// generation may be complete, or live, by now.
func RemoveOlder(fs vfs.FS, base string, keep uint64) error {
	gs, err := Generations(fs, base)
	if err != nil {
		return err
	}
	older := slices.DeleteFunc(slices.Clone(gs), func(g Generation) bool {
		return g.N > keep || (g.N == keep && !g.Staging)
	})
	if len(older) == 0 {
		return nil // keep itself may be gone, because a newer generation is live by now
	}
	if err := checkKept(fs, base, gs, keep); err != nil {
		return err
	}
	return remove(fs, base, keep, older)
}

// remove removes generations. It turns those above keep back into staging directories.
func remove(fs vfs.FS, base string, keep uint64, gs []Generation) error {
	for _, g := range gs {
		var err error
		if g.N > keep {
			err = Unstage(fs, base, g.N)
		} else {
			invariant.Point("snapshot.generation.remove")
			err = errors.Join(vfs.RemoveLargeDir(fs, g.Dir), vfs.RemoveIfExists(fs, g.Dir+UnsyncedSuffix))
		}
		if err != nil {
			return fmt.Errorf("remove generation %s: %w", g.Dir, err)
		}
	}
	if len(gs) == 0 {
		return nil
	}
	invariant.Point("snapshot.generation.removed")
	if err := vfs.SyncDir(fs, base); err != nil {
		return err
	}
	invariant.Point("snapshot.generation.gone")
	return nil
}

func checkKept(fs vfs.FS, base string, gs []Generation, keep uint64) error {
	found := false
	for _, g := range gs {
		found = found || (g.N == keep && !g.Staging)
	}
	if !found {
		return fmt.Errorf("%s: %w; %d others were left alone", GenDir(base, keep), ErrNoGeneration, len(gs))
	}
	_, err := ReadHeader(fs, GenDir(base, keep))
	if err != nil && (keep != FirstGeneration || !errors.Is(err, ErrNoCheckpoint)) {
		return fmt.Errorf("%w: the others were left alone: %w", ErrNoGeneration, err)
	}
	return nil
}

// Unstage turns complete generation n, which must not be the live one, back into a staging directory.
func Unstage(fs vfs.FS, base string, n uint64) error {
	if err := fs.RemoveAll(StagingDir(base, n)); err != nil {
		return err
	}
	invariant.Point("snapshot.generation.unstage")
	return fs.Rename(GenDir(base, n), StagingDir(base, n))
}

// DiscardStaging removes every staging directory and every generation above live. They were fetched and never
// became live. The live generation stays.
func DiscardStaging(fs vfs.FS, base string, live uint64) error {
	gs, err := Generations(fs, base)
	if err != nil {
		return err
	}
	changed := false
	for _, g := range gs {
		if !g.Staging && g.N <= live {
			continue
		}
		invariant.Point("snapshot.staging.discard")
		if err := vfs.RemoveLargeDir(fs, g.Dir); err != nil {
			return fmt.Errorf("discard %s: %w", g.Dir, err)
		}
		changed = true
	}
	if !changed {
		return nil
	}
	if err := vfs.SyncDir(fs, base); err != nil {
		return err
	}
	invariant.Point("snapshot.staging.discarded")
	return nil
}

// Donors lists the complete generation directories of other replicas of the group on this node, newest first:
// <replicas>/<groupKey>.<replica id>/g<n>. A Fetch uses their bytes where they have the hash of the manifest,
// and ignores the rest. names are those in the directory replicas, sorted. Some may be gone.
func Donors(fs vfs.FS, replicas string, names []string, groupKey string, own ident.ReplicaID) ([]string, error) {
	var ids []uint64
	for _, name := range names[sort.SearchStrings(names, groupKey+"."):] {
		digits, ok := strings.CutPrefix(name, groupKey+".")
		if !ok {
			break
		}
		id, err := strconv.ParseUint(digits, 10, 64)
		if err == nil && ident.ReplicaID(id) != own {
			ids = append(ids, id)
		}
	}
	sort.Slice(ids, func(i, j int) bool { return ids[i] > ids[j] })
	var dirs []string
	for _, id := range ids {
		gs, err := Generations(fs, path.Join(replicas, ReplicaName(groupKey, ident.ReplicaID(id))))
		if err != nil {
			return nil, err
		}
		for i := len(gs) - 1; i >= 0; i-- {
			if !gs[i].Staging {
				dirs = append(dirs, gs[i].Dir)
			}
		}
	}
	return dirs, nil
}
