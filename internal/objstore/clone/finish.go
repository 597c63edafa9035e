package clone

import (
	"context"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
)

// This file asks the leaders of the partitions how far they are. A partition that has all its segments never lacks one
// in that folder again, so an old answer is still true.

// methodReport asks a node for the state of its copies.
var methodReport = peers.Method[struct{}, report]{Name: "clone.report", Timeout: reportTimeout}

type report struct {
	// Begun are the partitions that take records, and Done those that have all their segments.
	Begun []ident.RaftGroupID `json:"begun,omitempty"`
	Done  []ident.RaftGroupID `json:"done,omitempty"`
	// Folder is the metadata.Fence.Folder in which they have them.
	Folder string `json:"folder,omitempty"`
}

func (c *copier) serveReport(context.Context, struct{}) (r report, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for g, j := range c.jobs {
		if begun, _ := j.p.Leader(); begun {
			r.Begun = append(r.Begun, g)
		}
		if j.done() {
			r.Done, r.Folder = append(r.Done, g), j.img.Fence.Folder // all jobs have the same
		}
	}
	return r, nil
}

const (
	reportTimeout = 2 * time.Second
	// finishEvery is the pause between two searches for copies that are done.
	finishEvery = 500 * time.Millisecond
	// begunTimeout limits the time for which a request waits until the new topic takes records.
	begunTimeout = 10 * time.Second
)

// groupSet is a set of Raft groups.
type groupSet map[ident.RaftGroupID]bool

func (s groupSet) hasAll(t *metadata.Topic) bool {
	return !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return !s[p.RaftGroup] })
}

// gather asks all nodes for their reports. A node that does not answer is left out. Only copies into the folder of
// img are done.
func (c *Clones) gather(ctx context.Context, img *metadata.Image) (begun, done groupSet) {
	begun, done = groupSet{}, groupSet{}
	for _, r := range methodReport.AskAll(ctx, c.opt.Self, struct{}{}) {
		for _, g := range r.Answer.Begun {
			begun[g] = true
		}
		for _, g := range r.Answer.Done {
			done[g] = done[g] || r.Answer.Folder == img.Fence.Folder
		}
	}
	return begun, done
}

// awaitBegun waits until all partitions of a new topic take records, for begunTimeout at most.
func (c *Clones) awaitBegun(ctx context.Context, t *metadata.Topic) {
	ctx, cancel := context.WithTimeout(ctx, begunTimeout)
	defer cancel()
	for task.Sleep(ctx, askAgain/2) {
		begun, _ := c.gather(ctx, c.opt.Metadata.Image())
		if now := c.opt.Metadata.Image().TopicByID(t.ID); now == nil || now.Origin == nil || begun.hasAll(t) {
			return
		}
	}
}

// finish does step 6 until ctx ends, while this node leads the metadata.
func (c *Clones) finish(ctx context.Context) {
	copying := func() bool {
		img := c.opt.Metadata.Image()
		return len(img.Tiers.Ancestors) > 0 || len(unfinished(img)) > 0
	}
	c.opt.Jobs.Run(ctx, jobs.Job{
		Name: "finish-copies", Delay: finishEvery, Do: c.clearDone, Needs: jobs.Majority,
		Failure: "copied topics are not marked as complete yet",
		While:   func() bool { return c.opt.LeadsMetadata() && copying() },
		Wake:    []jobs.Event{c.opt.Metadata.Changed},
		Settle:  func(ctx context.Context) { task.Sleep(ctx, finishEvery) },
		Pause: func() time.Duration {
			if copying() {
				return finishEvery
			}
			return 0
		},
	})
}

// clearDone clears the origins of topics that have all their segments, and the ancestors if all topics have.
func (c *Clones) clearDone(ctx context.Context) (failed error) {
	img := c.opt.Metadata.Image()
	_, done := c.gather(ctx, img)
	all := true
	for _, t := range unfinished(img) {
		whole := done.hasAll(t)
		all = all && whole
		if !whole || t.Origin == nil {
			continue
		}
		if _, err := c.opt.Submit(ctx, &metadata.ClearOrigin{Topic: t.ID}); err != nil {
			failed = err
		} else {
			c.opt.Log.Info("copied all segments of a topic", "topic", t.Name)
		}
	}
	// The folder of this cluster gets the id of the store from that of an ancestor. Usable may be about the folder
	// before a move.
	if !all || len(img.Tiers.Ancestors) == 0 || c.opt.Tiers.Prepare(ctx) != nil {
		return failed
	}
	if _, err := c.opt.Submit(ctx, &metadata.ClearAncestors{Folder: img.Fence.Folder}); err != nil {
		return err
	}
	c.opt.Log.Info("copied all remote segments: this cluster no longer needs the folders of its ancestors",
		"ancestors", img.Tiers.Ancestors)
	return failed
}
