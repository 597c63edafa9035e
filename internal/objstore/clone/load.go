package clone

import (
	"context"
	"fmt"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// This file brings the segments of a restored topic back to the disks.

// loadsAtOnce limits the segments that a node loads at the same time. Each holds one part in memory.
const loadsAtOnce = 4

// methodRoom asks a node how many more bytes its disk can take.
var methodRoom = peers.Method[struct{}, int64]{Name: "clone.room", Timeout: reportTimeout}

// forDisks returns the segments that belong on the disks: all after the last one that tiered storage has made remote.
func forDisks(all []segment.Info) []segment.Info {
	first := len(all)
	for first > 0 && all[first-1].Folder.Count == 0 {
		first--
	}
	return all[first:]
}

func sizeOf(all []segment.Info) (n int64) {
	for _, i := range all {
		n += i.Size
	}
	return n
}

// checkRoom chooses the nodes of the new topic, and refuses it if one of them that answers has too little room.
func (p *plan) checkRoom(ctx context.Context, cmd metadata.Command) error {
	placed := p.here.Place(cmd, nil)
	if placed == nil || !p.wanted.Origin.Load {
		return nil
	}
	p.wanted.Assignments = placed.Nodes
	need := map[ident.NodeID]int64{}
	for k, nodes := range placed.Nodes {
		size := sizeOf(forDisks(p.states[k].Segments))
		p.out.DiskBytes += size
		for _, node := range nodes {
			need[node] += size
		}
	}
	for _, r := range methodRoom.AskAll(ctx, p.opt.Self, struct{}{}) {
		if r.Err == nil && need[r.Node] > r.Answer {
			return hint.With(api.Errorf(api.ErrRefused,
				"node %d needs %d MiB for %s, and its disk has %d MiB available",
				r.Node, need[r.Node]>>20+1, p.wanted.Name, r.Answer>>20), "free space or add a node; unless the "+
				"topic is compacted, 'chronik backup restore --tiered' brings it back without disk space")
		}
	}
	return nil
}

// unloaded returns the segments that the partition has yet to load. It has none once its topic is tiered.
func (j *job) unloaded() []segment.Info {
	if t := j.opt.Metadata.Image().TopicByID(j.mp.TopicID); !j.origin.Loads() || t == nil || t.Tiered() {
		return nil
	}
	return slices.DeleteFunc(forDisks(j.p.Segments()), func(i segment.Info) bool { return !i.IsRemote() })
}

// load loads one segment after another, the newest first, until the job ends. Each must be in the partition's own
// folder before, because backups of the partition name it there.
func (c *copier) load(j *job) {
	for j.origin.Loads() {
		var next segment.Info
		err := task.Await(j.ctx, c.work.Wait, func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			left := j.unloaded()
			if len(left) == 0 {
				return false
			}
			next = left[len(left)-1]
			return !slices.ContainsFunc(j.left, func(it *item) bool { return it.BaseOffset == next.BaseOffset })
		})
		if err != nil {
			return
		}
		select {
		case c.loading <- struct{}{}:
		case <-j.ctx.Done():
			return
		}
		err = j.load(next)
		<-c.loading
		c.mu.Lock()
		pause := j.note(err)
		c.mu.Unlock()
		if err != nil && !task.Sleep(j.ctx, pause) {
			return
		}
	}
}

func (j *job) load(i segment.Info) error {
	own, err := j.folder(j.img.Folder())
	if err != nil {
		return err
	}
	if j.opt.Room() < i.Size {
		return fmt.Errorf("the disk of node %d has no free space for the records from offset %d on",
			j.opt.Node, i.BaseOffset)
	}
	return partition.Load(j.ctx, j.p, i, own.OpenSegment(j.ctx, j.mp.RaftGroup, i), j.opt.Yield)
}
