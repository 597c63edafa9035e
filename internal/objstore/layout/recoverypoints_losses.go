package layout

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/objstore/bucket"
)

// A note says that a backup was in the store. This file finds out whether it still is.

const (
	// corruptDir has a corruption mark for each object in which a leader has found wrong bytes.
	corruptDir = "damaged/"
	// lossReaders is the number of recovery points or groups that CountLosses reads at a time.
	lossReaders = 16
)

// NewestCover reads the newest complete recovery point or backup on request, with which a restore begins. If there is
// none, the Cover has no groups.
func (c *Cluster) NewestCover(ctx context.Context) (*Cover, error) {
	all, err := c.RecentRecoveryPoints(ctx, 1)
	for _, point := range all {
		if point.Complete {
			return point.Cover, nil
		}
	}
	return &Cover{c: c}, err
}

// CountLosses adds the groups to Missing whose backups of a recovery point are gone, lack an object, or have an object
// with a corruption mark. It looks for the objects only of the groups that closely accepts, because that needs a request
// for each of their manifests.
func (c *Cluster) CountLosses(ctx context.Context, points RecoveryPoints, closely func(ident.RaftGroupID) bool) error {
	covers := make([]*Cover, len(points))
	err := task.Each(len(points), lossReaders, func(i int) (err error) {
		covers[i], err = c.ReadRecoveryPoint(ctx, points[i])
		return err
	})
	if err != nil {
		return err
	}
	named := map[ident.RaftGroupID]ident.Index{}
	for i, cv := range covers {
		maps.Copy(named, cv.RaftGroups)
		for _, n := range points[i].notes { // a corrupt note names no groups
			points[i].Missing = max(points[i].Missing, n.Total-len(cv.RaftGroups))
		}
	}
	var mu sync.Mutex
	groups := slices.Sorted(maps.Keys(named))
	return task.Each(len(groups), lossReaders, func(k int) error {
		lost, err := c.lossesOf(ctx, groups[k], covers, closely(groups[k]))
		mu.Lock()
		defer mu.Unlock()
		for _, i := range lost {
			points[i].Missing++
		}
		return err
	})
}

// lossesOf returns the positions of the covers whose backup of a group is lost.
func (c *Cluster) lossesOf(ctx context.Context, g ident.RaftGroupID, covers []*Cover, closely bool) ([]int, error) {
	refs, err := c.Backups(ctx, g)
	if err != nil {
		return nil, err
	}
	var there map[Sum]int64
	if closely {
		if there, err = c.unmarkedObjects(ctx, g); err != nil {
			return nil, err
		}
	}
	var lost []int
	var m *Manifest
	read := "" // the name of m
	for i, cv := range covers {
		index := cv.RaftGroups[g]
		at := positionOf(refs, index)
		switch {
		case index == 0:
			continue
		case at < 0:
			lost = append(lost, i)
			continue
		case !closely && refs[at].Index == index:
			continue
		case read != refs[at].Object:
			read = refs[at].Object
			if m, err = c.Manifest(ctx, refs[at]); err != nil && !IsCorruption(err) {
				return nil, err
			}
		}
		fits := m != nil && (m.Index == index || !m.CreatedAt.After(cv.At)) // as in Cover.Backup
		if !fits || (closely && len(LostObjects(m, there)) > 0) {
			lost = append(lost, i)
		}
	}
	return lost, nil
}

// positionOf returns the position of the newest backup at an index, or else that of the next higher one, or else -1.
func positionOf(refs []Ref, index ident.Index) int {
	at := slices.IndexFunc(refs, func(r Ref) bool { return r.Index <= index })
	switch {
	case at < 0:
		return len(refs) - 1
	case refs[at].Index < index:
		return at - 1
	}
	return at
}

// unmarkedObjects is objects without those that have a corruption mark. An object that was put back is newer than its
// mark.
func (c *Cluster) unmarkedObjects(ctx context.Context, g ident.RaftGroupID) (map[Sum]int64, error) {
	marked := map[string]time.Time{}
	err := c.b.List(ctx, c.GroupDir(g)+corruptDir, func(o bucket.Object) error {
		marked[path.Base(o.Name)] = o.Modified
		return nil
	})
	if err != nil {
		return nil, err
	}
	there := map[Sum]int64{}
	err = c.b.List(ctx, c.GroupDir(g)+ObjectsDir, func(o bucket.Object) error {
		name := path.Base(o.Name)
		if sum, ok := ParseSum(name); ok && o.Modified.After(marked[name]) {
			there[sum] = listedSize(o)
		}
		return nil
	})
	return there, err
}

// objectError is the error of an object whose SHA-256 is not its name.
type objectError struct {
	error
	sum Sum
}

func (e *objectError) Unwrap() error { return e.error }

// MarkCorrupt writes a corruption mark for each object that one of the errors blames.
func (c *Cluster) MarkCorrupt(ctx context.Context, g ident.RaftGroupID, corruption []error) error {
	for _, err := range corruption {
		if e, ok := errors.AsType[*objectError](err); ok {
			if err := c.b.Put(ctx, c.GroupDir(g)+corruptDir+e.sum.String(), []byte(e.Error()+"\n")); err != nil {
				return err
			}
		}
	}
	return nil
}
