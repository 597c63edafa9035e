package layout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/objstore/bucket"
)

// This file removes the folders of deleted groups, which have no leader to clean them (rules W4 and W5). The objects
// in deletedDir are empty. Only their names and dates count:
//
//	<group id>         since this date, the group is known to be deleted
//	<group id>.stays   the group was deleted before the first search
//	first              the first search has found all of these
//	latest             the date of the latest search

const (
	deletedDir   = "deleted/"
	staysSuffix  = ".stays"
	firstSearch  = "first"
	latestSearch = "latest"
	// deletedStay is the least time for which the folder of a deleted group stays.
	deletedStay = 7 * 24 * time.Hour
)

// Known describes the groups in the metadata of a cluster.
type Known struct {
	// Next is the lowest id that the metadata has not given yet.
	Next ident.RaftGroupID
	// Needed reports whether a group exists, or is the source of an unfinished copy.
	Needed func(ident.RaftGroupID) bool
}

// DeletedRaftGroups returns the groups that have a folder, and are not needed any more.
func (c *Cluster) DeletedRaftGroups(ctx context.Context, k Known) ([]ident.RaftGroupID, error) {
	groups, err := c.RaftGroups(ctx)
	return slices.DeleteFunc(groups, func(g ident.RaftGroupID) bool { return g >= k.Next || k.Needed(g) }), err
}

func (c *Cluster) deletedName(name string) string { return c.id + "/" + deletedDir + name }

func groupText(g ident.RaftGroupID) string { return strconv.FormatUint(uint64(g), 10) }

// RemoveDeleted notes the groups that were deleted since the last call, and removes those that have waited long enough.
// keep is object_store.keep. It returns the removed groups, also with an error.
func (c *Cluster) RemoveDeleted(
	ctx context.Context, k Known, keep time.Duration,
) (removed []ident.RaftGroupID, _ error) {
	deleted, err := c.DeletedRaftGroups(ctx, k)
	if err != nil {
		return nil, err
	}
	dates, err := c.deletedDates(ctx)
	if err != nil {
		return nil, err
	}
	if _, ok := dates[firstSearch]; !ok {
		return nil, c.noteFirstSearch(ctx, deleted)
	}
	wait := max(deletedStay, keep+24*time.Hour) // rule W3
	for _, g := range deleted {
		_, stays := dates[groupText(g)+staysSuffix]
		switch since, noted := dates[groupText(g)]; {
		case stays:
		case !noted:
			err = c.b.Put(ctx, c.deletedName(groupText(g)), nil)
		case dates[latestSearch].Sub(since) > wait: // rule W1
			if _, err = c.RemoveRaftGroup(ctx, g); err == nil {
				removed = append(removed, g)
			}
		}
		if err != nil {
			return removed, err
		}
	}
	return removed, nil
}

// deletedDates returns the dates of the objects in deletedDir. That of latestSearch is the store's present time.
func (c *Cluster) deletedDates(ctx context.Context) (map[string]time.Time, error) {
	if err := c.b.Put(ctx, c.deletedName(latestSearch), nil); err != nil {
		return nil, err
	}
	dates := map[string]time.Time{}
	err := c.b.List(ctx, c.deletedName(""), func(o bucket.Object) error {
		dates[strings.TrimPrefix(o.Name, c.deletedName(""))] = o.Modified
		return nil
	})
	return dates, err
}

// noteFirstSearch lets the groups stay that were deleted when the store kept them for ever (rule W5).
func (c *Cluster) noteFirstSearch(ctx context.Context, deleted []ident.RaftGroupID) error {
	for _, g := range deleted {
		if err := c.b.Put(ctx, c.deletedName(groupText(g)+staysSuffix), nil); err != nil {
			return err
		}
	}
	return c.b.Put(ctx, c.deletedName(firstSearch), nil)
}

// RemoveRaftGroup removes the folder of a deleted group, and the description of its topic. It returns the number of
// removed bytes. The manifests go first, so that an interrupted call leaves no backup that lacks objects.
func (c *Cluster) RemoveRaftGroup(ctx context.Context, g ident.RaftGroupID) (freed int64, _ error) {
	m, err := c.NewestInfo(ctx, g)
	if err == nil && m.TopicID != "" {
		err = c.b.Delete(ctx, c.topicObject(m.TopicID))
	}
	if err != nil && !errors.Is(err, ErrNoBackup) {
		return 0, err
	}
	for _, dir := range []string{c.GroupDir(g) + ManifestsDir, c.GroupDir(g)} {
		n, err := c.removeAll(ctx, dir, "")
		freed += n
		if err != nil {
			return freed, fmt.Errorf("group %d: %w", g, err)
		}
	}
	name := c.deletedName(groupText(g))
	return freed, errors.Join(c.b.Delete(ctx, name), c.b.Delete(ctx, name+staysSuffix))
}

// deletesAtOnce is the number of requests that removeAll sends at the same time.
const deletesAtOnce = 8

// removeAll removes the objects below dir, and returns the number of their bytes. If except is not empty, the names
// that begin with it stay.
func (c *Cluster) removeAll(ctx context.Context, dir, except string) (int64, error) {
	var all []bucket.Object
	err := c.b.List(ctx, dir, func(o bucket.Object) error {
		if except == "" || !strings.HasPrefix(o.Name, except) {
			all = append(all, o)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	var freed atomic.Int64
	err = task.Each(len(all), deletesAtOnce, func(i int) error {
		err := c.b.Delete(ctx, all[i].Name)
		if err == nil {
			freed.Add(all[i].Size)
		}
		return err
	})
	return freed.Load(), err
}
