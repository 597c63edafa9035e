package layout

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

// This file removes the folder of a cluster that has ended, or topics in it. Package catalog has the rules, and decides
// whether it is allowed. The objects in removingDir are empty. Each has the id of a topic as its name, or wholeFolder.

const (
	removingDir = "removing/"
	wholeFolder = "cluster"
)

func (c *Cluster) removingName(name string) string { return c.id + "/" + removingDir + name }

// Unfinished describes the removals in a folder that have begun and not ended.
type Unfinished struct {
	Whole bool
	// Topics has the ids of the topics.
	Topics []string
}

// UnfinishedRemovals returns the unfinished removals in a folder.
func (c *Cluster) UnfinishedRemovals(ctx context.Context) (u Unfinished, _ error) {
	err := c.b.List(ctx, c.removingName(""), func(o bucket.Object) error {
		if name := strings.TrimPrefix(o.Name, c.removingName("")); name == wholeFolder {
			u.Whole = true
		} else {
			u.Topics = append(u.Topics, name)
		}
		return nil
	})
	return u, err
}

// CheckWhole returns an error if a removal in the folder is unfinished. Nothing may be restored from it then (rule F5).
func (c *Cluster) CheckWhole(ctx context.Context) error {
	u, err := c.UnfinishedRemovals(ctx)
	if err != nil || (!u.Whole && len(u.Topics) == 0) {
		return err
	}
	command := "chronik backup forget --cluster " + c.Name()
	if !u.Whole {
		command += " -- " + u.Topics[0]
	}
	return hint.With(fmt.Errorf("the backups of cluster %s are partly removed", c.id),
		fmt.Sprintf("'%s' finishes the removal", command))
}

// Usage sums up the objects of a folder, without the notes of unfinished removals.
type Usage struct {
	Bytes int64 `json:"bytes"`
	// LastWrite is the newest date of an object, by the clock of the store.
	LastWrite time.Time `json:"last_write,omitzero"`
	// Foreign: the folder has objects, but neither the mark of a node nor a backup.
	Foreign bool `json:"-"`
}

// Usage lists all objects of a folder.
func (c *Cluster) Usage(ctx context.Context) (u Usage, _ error) {
	others, own := false, false
	err := c.b.List(ctx, c.id+"/", func(o bucket.Object) error {
		if strings.HasPrefix(o.Name, c.removingName("")) {
			return nil
		}
		_, isMark := parseNode(strings.TrimPrefix(o.Name, c.marksDir()))
		_, isBackup := parseRef(o)
		others, own = true, own || isMark || (isBackup && strings.HasPrefix(o.Name, c.id+"/"+groupsDir))
		u.Bytes += o.Size
		if o.Modified.After(u.LastWrite) {
			u.LastWrite = o.Modified
		}
		return nil
	})
	u.Foreign = others && !own
	return u, err
}

// BytesOf returns the size of the folders of some Raft groups.
func (c *Cluster) BytesOf(ctx context.Context, groups []ident.RaftGroupID) (bytes int64, _ error) {
	for _, g := range groups {
		err := c.b.List(ctx, c.GroupDir(g), func(o bucket.Object) error {
			bytes += o.Size
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	return bytes, nil
}

// HasMarkAfter reports whether a node of the cluster has written its mark after a time.
func (c *Cluster) HasMarkAfter(ctx context.Context, t time.Time) (bool, error) {
	dates, err := c.MarkDates(ctx)
	for _, date := range dates {
		if date.After(t) {
			return true, err
		}
	}
	return false, err
}

// Now returns the time of the store. It writes an empty object beside the folders, and removes it again.
func (a *Store) Now(ctx context.Context) (now time.Time, _ error) {
	dir := "clock=" + rand.Text() + "/" // no cluster has such an id
	if err := a.b.Put(ctx, dir+"now", nil); err != nil {
		return now, err
	}
	err := a.b.List(ctx, dir, func(o bucket.Object) error {
		now = o.Modified
		return nil
	})
	if err == nil && now.IsZero() {
		err = fmt.Errorf("object store %s does not list a new object", a)
	}
	return now, errors.Join(err, a.b.Delete(ctx, dir+"now"), bucket.Prune(ctx, a.b, dir))
}

// RemoveFolder removes all objects of a cluster, and returns the number of their bytes. The backups of the metadata go
// first, so that older releases, which do not know the note, restore no cluster from the rest.
func (c *Cluster) RemoveFolder(ctx context.Context) (freed int64, _ error) {
	if err := c.b.Put(ctx, c.removingName(wholeFolder), nil); err != nil {
		return 0, err
	}
	groups, err := c.RaftGroups(ctx)
	if err != nil {
		return 0, err
	}
	dirs := []string{c.GroupDir(ident.MetaRaftGroup) + ManifestsDir}
	for _, g := range groups { // one by one, so that no listing is large
		dirs = append(dirs, c.GroupDir(g))
	}
	for _, dir := range append(dirs, c.id+"/") {
		n, err := c.removeAll(ctx, dir, c.removingName(wholeFolder))
		freed += n
		if err != nil {
			return freed, err
		}
	}
	if err := c.b.Delete(ctx, c.removingName(wholeFolder)); err != nil {
		return freed, err
	}
	return freed, bucket.Prune(ctx, c.b, c.id+"/")
}

// RemoveTopics removes the topics with these ids from a folder, and those of unfinished removals. It returns the number
// of removed bytes.
func (c *Cluster) RemoveTopics(ctx context.Context, ids []string) (freed int64, _ error) {
	for _, id := range ids {
		if err := c.b.Put(ctx, c.removingName(id), nil); err != nil {
			return 0, err
		}
	}
	u, err := c.UnfinishedRemovals(ctx)
	if err != nil {
		return 0, err
	}
	topics, err := c.Topics(ctx)
	if err != nil {
		return 0, err
	}
	for _, t := range slices.DeleteFunc(topics, func(t StoredTopic) bool { return !slices.Contains(u.Topics, t.ID) }) {
		n, err := c.removeTopic(ctx, t)
		freed += n
		if err != nil {
			return freed, err
		}
	}
	_, err = c.removeAll(ctx, c.removingName(""), c.removingName(wholeFolder))
	return freed, err
}

// removeTopic removes the manifests of each partition last, because only they tell the next attempt whose it is.
func (c *Cluster) removeTopic(ctx context.Context, t StoredTopic) (freed int64, _ error) {
	if err := c.b.Delete(ctx, c.topicObject(t.ID)); err != nil {
		return 0, err
	}
	for _, p := range t.Parts {
		dir := c.GroupDir(p.RaftGroup)
		for _, except := range []string{dir + ManifestsDir, ""} {
			n, err := c.removeAll(ctx, dir, except)
			freed += n
			if err != nil {
				return freed, err
			}
		}
	}
	return freed, nil
}
