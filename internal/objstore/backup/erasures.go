package backup

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/partition"
)

// Package erasure has the rules for this file.

// The store is checked for erased records after a pause for each partition that the last check has looked at.
const pauseOfGroup, longestErasuresPause = time.Minute, time.Hour

// watchErasures confirms erasures for the object store, while this node leads the metadata.
func (b *Service) watchErasures(ctx context.Context) {
	known := newSuspects()
	b.opt.Jobs.Run(ctx, jobs.Job{
		Name: "check-erased-backups", Delay: searchDelay, MaxRetry: longestErasuresPause, While: b.opt.LeadsMetadata,
		Pause: func() time.Duration {
			return min(time.Duration(max(known.looks, 1))*pauseOfGroup, longestErasuresPause)
		},
		Failure: "the object store cannot be checked for erased records",
		Needs:   jobs.ObjectStore, Severity: jobs.Minor, Kind: api.BackupUncleaned,
		Do: func(ctx context.Context) error {
			known.looks = 0
			return b.confirmErasures(ctx, b.manager.Load().Cluster(), known)
		},
	})
}

// suspects has the objects and folders that may still have the records of an erasure, although no backup needs them.
// They are noted once, because a busy partition always has newer garbage.
type suspects struct {
	of    map[erasedGroup]map[string]bool
	looks int
}

func newSuspects() *suspects { return &suspects{of: map[erasedGroup]map[string]bool{}} }

type erasedGroup struct {
	erasure  string
	revision ident.Index
	group    ident.RaftGroupID
}

// confirmErasures confirms the erasures of whose records the folder has none any more (rule I7).
func (b *Service) confirmErasures(ctx context.Context, c *layout.Cluster, known *suspects) error {
	img := b.opt.Metadata.Image()
	cmd := &metadata.ConfirmErasures{Index: img.Index, Place: metadata.PurgedNode{At: b.opt.Wall().UnixMilli()}}
	isOpen := map[string]bool{}
	for _, e := range img.Erasures.All() {
		if e.RewrittenAt == 0 || e.BackupsAt != 0 {
			continue
		}
		gone, err := known.areGone(ctx, c, img, e)
		if err != nil {
			return fmt.Errorf("erasure %s: %w", e.ID, err)
		}
		isOpen[e.ID] = true
		if gone {
			cmd.IDs = append(cmd.IDs, e.ID)
		}
	}
	maps.DeleteFunc(known.of, func(g erasedGroup, _ map[string]bool) bool { return !isOpen[g.erasure] })
	if len(cmd.IDs) == 0 {
		return nil
	}
	_, err := b.opt.Submit(ctx, cmd)
	return err
}

// areGone looks at the partitions of an erasure. It stops at the first one with a backup from before the erasure.
func (s *suspects) areGone(
	ctx context.Context, c *layout.Cluster, img *metadata.Image, e *metadata.Erasure,
) (bool, error) {
	gone := true
	for _, t := range e.Topics {
		for _, p := range t.Partitions {
			key := erasedGroup{e.ID, e.Revision, p.RaftGroup}
			if left, seen := s.of[key]; p.RaftGroup == 0 || (p.End == 0 && !t.DeadLetters) || (seen && len(left) == 0) {
				continue
			}
			hasApplied := func(st partition.State) bool {
				return !slices.Contains(img.Erasures.After(t.ID, p.Partition, uint64(st.Erased)), e)
			}
			if ok, err := s.update(ctx, c, key, hasApplied); err != nil || !ok {
				return false, err
			}
			gone = gone && len(s.of[key]) == 0
		}
	}
	return gone, nil
}

// update renews the suspects of a group. It returns false while a backup is from before the erasure.
func (s *suspects) update(
	ctx context.Context, c *layout.Cluster, key erasedGroup, hasApplied func(partition.State) bool,
) (bool, error) {
	s.looks++
	refs, err := c.Backups(ctx, key.group)
	if err != nil {
		return false, err
	}
	needed, since := map[string]bool{}, time.Time{}
	if len(refs) > 0 {
		since = refs[len(refs)-1].Modified
		for _, r := range slices.Compact([]layout.Ref{refs[len(refs)-1], refs[0]}) {
			st, err := readNeeded(ctx, c, r, needed)
			if layout.IsLoss(err) || (err == nil && !hasApplied(st)) { // the cleaner may just have removed it
				return false, nil
			}
			if err != nil {
				return false, err
			}
		}
	}

	data, err := c.Data(ctx, key.group)
	if err != nil {
		return false, err
	}
	before, left := s.of[key], map[string]bool{}
	for name, o := range data {
		// The objects that are younger than the oldest backup are those of later ones.
		isOld := since.IsZero() || !o.Modified.After(since) || strings.HasPrefix(name, layout.SegmentsDir)
		if !needed[name] && (before[name] || (before == nil && isOld)) {
			left[name] = true
		}
	}
	s.of[key] = left
	return true, nil
}

// readNeeded returns the state of a partition's backup, and adds the names that the backup needs.
func readNeeded(ctx context.Context, c *layout.Cluster, r layout.Ref, needed map[string]bool) (partition.State, error) {
	m, err := c.Manifest(ctx, r)
	if err != nil {
		return partition.State{}, err
	}
	blob, err := c.State(ctx, m)
	if err != nil {
		return partition.State{}, err
	}
	st, err := partition.ReadState(blob)
	for _, o := range m.Objects {
		needed[layout.ObjectsDir+o.Sum.String()] = true
	}
	for _, folder := range foldersOf(st.Segments) {
		needed[layout.SegmentsDir+folder] = true
	}
	return st, err
}

// importErasures takes the erasures from the folders of the history that this one has replaced (rule I4). Its own
// metadata may be from before them.
func (b *Service) importErasures(ctx context.Context) {
	imported := map[earlierFolder]bool{}
	b.opt.Jobs.Run(ctx, jobs.Job{
		Name: "import-erasures", Wake: []jobs.Event{b.opt.Metadata.Changed, b.opt.Leaders.Changed},
		Retry: time.Second, MaxRetry: time.Minute, While: b.opt.LeadsMetadata,
		Failure: "records that were erased before the restore or recovery may be readable", Needs: jobs.ObjectStore,
		Do: func(ctx context.Context) error {
			for _, f := range b.earlierFolders() {
				if imported[f] {
					continue
				}
				if err := b.importFrom(ctx, f); err != nil {
					return fmt.Errorf("folder %s: %w", f.name, err)
				}
				imported[f] = true
			}
			return nil
		},
	})
}

// earlierFolder is that of a history up to a date in Unix milliseconds. It may live on, and its later erasures are not
// this cluster's.
type earlierFolder struct {
	name  string
	until int64
}

func (b *Service) earlierFolders() (all []earlierFolder) {
	img := b.opt.Metadata.Image()
	if img.Fence.IsUnconfirmed() {
		all = append(all, earlierFolder{img.Folder(), math.MaxInt64})
	}
	if branch := img.Fence.Branch; branch != nil && !branch.Ousted {
		all = append(all, earlierFolder{branch.From, branch.At})
	}
	if held := b.heldAtStart; len(held) > 0 {
		all = append(all, earlierFolder{held[0].Hold.From, held[0].Hold.At})
	}
	return all
}

func (b *Service) importFrom(ctx context.Context, f earlierFolder) error {
	c, err := layout.New(b.bucket).Cluster(f.name)
	if err != nil {
		return err
	}
	found, err := c.Erasures(ctx)
	if err != nil {
		return err
	}
	own, since := b.opt.Metadata.Image().Erasures, b.opt.Wall().Add(-metadata.ErasuresStay).UnixMilli()
	for _, e := range found.All() {
		isNew := slices.ContainsFunc(e.Topics, func(t metadata.ErasedTopic) bool {
			return !t.ID.IsZero() && !own.Has(e, t.ID)
		})
		if !isNew || e.At > f.until || e.At < since {
			continue
		}
		if _, err := b.opt.Submit(ctx, &metadata.ImportErasure{Erasure: e.Renewed()}); err != nil {
			return err
		}
	}
	return nil
}
