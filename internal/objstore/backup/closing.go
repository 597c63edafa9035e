package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/internal/storage/partition"
)

// This file has step 1 of a deletion (deleting.go). It closes the topics as a restore does (rules K9 and K10 of package
// clone). The closing is in the log of each partition, so it also binds the next leader. If this node dies, package
// clone opens the topics again.

// methodUnsaved asks a node whether one of these partitions has records that the object store lacks. Nodes up to
// release 0.10 report only those of a large upload that makes progress, which explains the name.
var methodUnsaved = peers.Method[[]ident.RaftGroupID, bool]{Name: "backup.sending", Timeout: lastStepWithin}

// errUnsaved refuses a deletion. The upload goes on.
var errUnsaved = errors.New("its last records are not in the object store yet, so nothing is deleted; try again " +
	"later, and see 'chronik health' if this lasts; to give up these records, stop the producers and run " +
	"'chronik topic empty' first")

// lastTries is the number of uploads that may fail before step 1 gives up.
const lastTries = 3

// closing is step 1 for some topics.
type closing struct {
	*Service
	topics []*metadata.Topic
	// closed has the value of Topic.Closed with which each partition is uploaded.
	closed map[ident.RaftGroupID]ident.Index
	// uploaded has the indexes of the backups.
	uploaded map[ident.RaftGroupID]ident.Index

	mu sync.Mutex
	// own has the topics that this request has tried to close.
	own map[metadata.TopicID]bool
}

func (b *Service) newClosing(topics []*metadata.Topic) *closing {
	return &closing{
		Service: b, topics: topics, closed: map[ident.RaftGroupID]ident.Index{},
		uploaded: map[ident.RaftGroupID]ident.Index{}, own: map[metadata.TopicID]bool{},
	}
}

// run closes and uploads until the store has each partition with the present closing of its topic. An earlier request
// may have closed a topic, and then it can be opened at any time.
func (c *closing) run(ctx context.Context) (err error) {
	ctx, cancel := partOf(ctx, 2, lastUploadWithin)
	defer cancel()
	for failures := 0; ; {
		unclosed := c.closeTopics(ctx)
		left := c.left(append(c.sharedGroups(), groupsOf(c.topics...)...))
		if len(left) == 0 && unclosed == nil {
			return nil
		}
		silent, failed := c.askLeaders(ctx, left)
		if failed != nil {
			failures++
		}
		err = cmp.Or(failed, silent, unclosed)
		if ctx.Err() != nil || failures == lastTries || (err != nil && !task.Sleep(ctx, leaderPause)) {
			return cmp.Or(err, context.Cause(ctx))
		}
	}
}

// left returns those of the groups that exist, and still need an upload.
func (c *closing) left(groups []ident.RaftGroupID) []ident.RaftGroupID {
	img := c.opt.Metadata.Image()
	return slices.DeleteFunc(groups, func(g ident.RaftGroupID) bool {
		return c.uploaded[g] != 0 || img.Partition(g) == nil
	})
}

// closeTopics closes the topics that are open, and forgets the uploads from before the present closings. A mirror stays
// open, because it takes no records of clients.
func (c *closing) closeTopics(ctx context.Context) error {
	err := task.Each(len(c.topics), deletedAtOnce, func(i int) error {
		t := c.opt.Metadata.Image().TopicByID(c.topics[i].ID)
		if t == nil || t.Closed != 0 || t.Mirroring.Live() {
			return nil
		}
		c.mu.Lock()
		c.own[t.ID] = true
		c.mu.Unlock()
		_, err := c.opt.Submit(ctx, &metadata.CloseTopic{Topic: t.ID})
		return err
	})
	img := c.opt.Metadata.Image()
	for i, was := range c.topics {
		t := cmp.Or(img.TopicByID(was.ID), was)
		c.topics[i] = t // it may have got more partitions
		for _, g := range groupsOf(t) {
			if c.closed[g] != t.Closed {
				c.closed[g] = t.Closed
				delete(c.uploaded, g)
			}
		}
	}
	return err
}

// askLeaders asks the leaders of the groups once. It does not wait for a node that has lost the leadership. silent is
// set if a group is left, and failed is the error of an upload.
func (c *closing) askLeaders(ctx context.Context, groups []ident.RaftGroupID) (silent, failed error) {
	led := map[ident.NodeID][]ident.RaftGroupID{}
	for _, g := range groups {
		node := c.opt.Leaders.Get(g).Node
		led[node] = append(led[node], g)
	}
	for _, r := range task.Map(slices.Sorted(maps.Keys(led)), func(node ident.NodeID) peers.Reply[uploadAnswer] {
		req := uploadRequest{RaftGroups: led[node], Changed: true, Closed: c.closed}
		return methodUpload.AskLeader(ctx, c.opt.Self, led[node][0], req)
	}) {
		for _, s := range r.Answer.Backups {
			c.uploaded[s.RaftGroup] = s.Index
		}
		if r.Answer.Error != "" {
			failed = fmt.Errorf("node %d: %s", r.Node, r.Answer.Error)
		}
		silent = errors.Join(silent, r.Err)
	}
	if left := c.left(groups); len(left) > 0 {
		return errors.Join(fmt.Errorf("no leader of %s has answered", c.groupName(left[0])), silent), failed
	}
	return nil, failed
}

// hasUnsaved reports whether a leader has records that step 1 has not uploaded. A partition without a leader does not
// count: if its majority is lost for good, only the deletion of its topic gets rid of it.
func (c *closing) hasUnsaved(ctx context.Context) bool {
	ctx, cancel := partOf(ctx, 4, lastStepWithin)
	defer cancel()
	replies := methodUnsaved.AskLeaders(ctx, c.opt.Self, c.left(groupsOf(c.topics...)),
		func(led []ident.RaftGroupID) []ident.RaftGroupID { return led })
	return slices.ContainsFunc(replies, func(r peers.Reply[bool]) bool { return r.Answer })
}

func (b *Service) serveUnsaved(_ context.Context, groups []ident.RaftGroupID) (bool, error) {
	return b.manager.Load() != nil && slices.ContainsFunc(groups, b.isUnsaved), nil
}

// isUnsaved reports whether this node has records of a partition that it has not uploaded.
func (b *Service) isUnsaved(g ident.RaftGroupID) bool {
	p := b.opt.Partitions.Get(g)
	return p != nil && p.HighWatermark() > max(p.LogStartOffset(), b.manager.Load().StoredEnd(g))
}

// reopen opens the topics that this request has closed and not deleted.
func (c *closing) reopen() {
	ctx, cancel := context.WithTimeout(c.opt.Life, lastStepWithin)
	defer cancel()
	err := task.Each(len(c.topics), deletedAtOnce, func(i int) error {
		t := c.opt.Metadata.Image().TopicByID(c.topics[i].ID)
		if t == nil || t.Closed == 0 || !c.own[t.ID] {
			return nil
		}
		_, err := c.opt.Submit(ctx, &metadata.ReopenTopic{Topic: t.ID, Closed: t.Closed})
		return err
	})
	if err != nil {
		c.opt.Log.Warn("a deletion has failed, and its topics take no records for up to a minute", "err", err)
	}
}

// uploadClosed closes a partition that this node leads, gives its open transactions a moment to end, and uploads it.
func (b *Service) uploadClosed(ctx context.Context, l scheduler.Led, closed ident.Index) (layout.Ref, error) {
	p := b.opt.Partitions.Get(l.RaftGroup)
	if p == nil {
		return layout.Ref{}, scheduler.ErrNotLed
	}
	if partition.Closed(p) < closed && !p.Awaiting() {
		limited, cancel := context.WithTimeout(ctx, lastStepWithin)
		err := partition.SetClosed(limited, p, closed, true)
		cancel()
		if err != nil {
			// A partition with full disks takes no entries. Its records are still worth an upload.
			_, failed := b.manager.Load().UploadChanged(ctx, l)
			return layout.Ref{}, cmp.Or(failed, fmt.Errorf("close %s: %w", l.Name, err))
		}
	}
	patience, cancel := partOf(ctx, 4, time.Second)
	defer cancel()
	for p.LastStable() < p.HighWatermark() && patience.Err() == nil {
		task.Sleep(patience, endPause)
	}
	return b.manager.Load().UploadLast(ctx, l)
}
