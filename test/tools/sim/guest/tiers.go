//go:build integration

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// tiers gives the nodes an object store, and makes the topics of the load and of transactions tiered. So the checks of
// all other parts cover remote segments, too. In most runs it is nil, and the methods change nothing.
type tiers struct {
	w     *world
	store *store
	// clone is the copy of the load's topic; nil: the run has none.
	clone *clone
	// found has the remote segments that were read from the store, with the number of its deletions at that time.
	found     map[remoteSegment]int
	clusterID string
}

type remoteSegment struct {
	group  ident.RaftGroupID
	folder string
}

const tiersEvery = 8 // seeds

// These counters are in the result of every run, so that a sweep notices if they stay 0.
const (
	remoteSegments = "cold segments"
	clonesDone     = "clones compared"
)

func newTiers(w *world) *tiers {
	if !w.has("tiers", tiersEvery) {
		return nil
	}
	t := &tiers{w: w, store: newStore(w), found: map[remoteSegment]int{}}
	if w.has("clone", 2) || w.opt.seed%8 == 0 { // so one of the fixed seeds has a clone
		t.clone = &clone{w: w, acked: map[recordPosition]string{}}
	}
	return t
}

// configure changes the settings of a node.
func (t *tiers) configure(cfg *config.Config) {
	if t == nil {
		return
	}
	cfg.ObjectStore.URL = "file:///store"
	setClusterValue(cfg, "object_store.upload_interval", 4*time.Second)
}

// link returns the store for a run of a node.
func (t *tiers) link(r *run) bucket.Bucket {
	if t == nil {
		return nil
	}
	return storeLink{t.store.mem, t.store, r}
}

// objects returns the store without its faults.
func (t *tiers) objects() bucket.Bucket {
	if t == nil {
		return nil
	}
	if t.w.hasOtherHistory() {
		return movedFolders{t.store.mem, t.w}
	}
	return t.store.mem
}

// configureTopic changes the settings of a new topic.
func (t *tiers) configureTopic(name string, configs map[string]*string) {
	if t == nil || (name != topic && name != copies) {
		return
	}
	configs["remote.storage.enable"], configs["local.retention.bytes"] = new("true"), new("1")
	if t.w.rand("tiers of "+name).IntN(2) == 0 { // this also seals the active segment
		configs["local.retention.ms"] = new("1000")
	}
}

// faults returns one to three faults of the store.
func (t *tiers) faults() (plan []*fault) {
	if t == nil {
		return nil
	}
	rng := t.w.rand("faults of the store")
	for range 1 + rng.IntN(3) {
		plan = append(plan, newFault(t.w, rng, storeKinds))
	}
	return plan
}

func (t *tiers) mend() {
	if t != nil {
		t.store.setFault("")
	}
}

func (t *tiers) start(ctx context.Context) {
	go t.w.load.readOld(ctx)
	if t.clone != nil {
		t.w.load.wg.Go(func() { t.clone.run(ctx) })
	}
}

// step checks the segments of all replicas.
func (t *tiers) step() {
	if t == nil {
		return
	}
	for _, n := range t.w.nodes {
		run := n.current()
		for _, r := range n.replicas() {
			p := run.b.Partition(r.Group())
			if p == nil || run.ended() {
				continue
			}
			name, next := fmt.Sprintf("node %d: %s", n.id, r.Spec().Name), p.LogStartOffset()
			for _, i := range p.Segments() {
				if i.BaseOffset > next && r.Spec().Topic != keys {
					t.w.fail("every offset from the log start on is in a segment", "%s: %+v follows %d", name, i, next)
				}
				next = i.NextOffset
				if err := t.look(n, r.Group(), r.Spec().Topic, r.Spec().Partition, i); err != nil {
					t.w.fail("every cold segment is in the store", "%s: %s: %v", name, i.FolderName(), err)
				}
			}
		}
	}
}

// look reads a remote segment from the store, if it is new or objects were deleted since the last time.
func (t *tiers) look(n *node, g ident.RaftGroupID, name string, partition int32, i segment.Info) error {
	if !i.IsRemote() {
		return nil
	}
	key, deletions := remoteSegment{g, i.FolderName()}, t.store.deleted()
	was, known := t.found[key]
	if known && was == deletions {
		return nil
	}
	// A node whose replica of the metadata is halted does not know the id.
	t.clusterID = cmp.Or(t.clusterID, n.source().Cluster().ClusterID)
	c, err := layout.New(t.objects()).Cluster(t.clusterID)
	if err != nil {
		return err
	}
	b := make([]byte, i.Size)
	_, err = c.SegmentIndex(context.Background(), g, i)
	if errors.Is(err, bucket.ErrNotFound) && name == cloned && !t.clone.isCopied() {
		return nil
	}
	if err = errors.Join(err, c.ReadSegment(context.Background(), g, i, b, 0)); err != nil {
		return err
	}
	if !known {
		t.w.count(remoteSegments, 1)
	}
	t.found[key] = deletions
	next := i.BaseOffset
	err = record.ForEach(b, func(r record.Record) error {
		if name == topic {
			t.w.check.read(recordPosition{partition, r.Offset}, string(r.Value))
		}
		next = r.Offset + 1
		return nil
	})
	if err == nil && name == topic && next != i.NextOffset {
		err = fmt.Errorf("its records end at %d, and not at %d", next, i.NextOffset)
	}
	return err
}

// end waits until the leaders have offloaded all sealed segments, and until the clone is complete.
func (t *tiers) end() {
	if t == nil {
		return
	}
	t.w.await("the sealed segments are cold", convergence, func() error {
		for _, n := range t.w.nodes {
			for _, r := range n.replicas() {
				p := n.current().b.Partition(r.Group())
				if p == nil || r.Spec().Topic != topic {
					continue
				}
				if all := p.Segments(); len(all) > 2 && !all[len(all)-3].IsRemote() {
					return fmt.Errorf("node %d: %s has %+v", n.id, r.Spec().Name, all)
				}
			}
		}
		return nil
	})
	if t.clone != nil {
		t.clone.end()
	}
	if t.w.has("cleaning", 2) {
		t.clean()
	}
}

// clean lets days pass in the store. After each jump all groups get new leaders, which clean their folders. The checks
// that follow need the remote segments.
func (t *tiers) clean() {
	const passBegins = 11 * time.Second
	for range 3 { // the first pass lists the garbage, and later ones remove it
		t.store.jump()
		var led []*raftgroup.Replica
		for _, n := range t.w.nodes {
			led = append(led, n.replicas()...)
		}
		for _, r := range slices.DeleteFunc(led, func(r *raftgroup.Replica) bool { return !r.IsLeader() }) {
			if followers := r.Status().Followers; len(followers) > 0 {
				r.TransferLeadership(followers[0].Replica)
			}
		}
		time.Sleep(passBegins)
		t.step()
	}
	t.store.deliver()
	t.step()
}
