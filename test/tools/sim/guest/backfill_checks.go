//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

const (
	noBackfillEvery = 10 // seeds
	// These counters are in the result of every run, so that a sweep notices if they stay 0.
	backfillsSeen = "backfills"
	secondHits    = "backfills hit by a second fault"
	thirdHits     = "backfills hit by a third fault"

	backfilledBytes = "backfilled bytes"
	backfilledTwice = "backfilled bytes that were sent before"
)

// backfills lets the replicas of a wiped node backfill in any run, and checks the rules of decision 58 after each step.
type backfills struct {
	w  *world
	on bool
	// delay is the time that a node takes to answer a request of a backfill, in nanoseconds.
	delay atomic.Int64

	// image is the newest Image that any node has had.
	image atomic.Pointer[metadata.Image]
	// known has the replicas of partitions that were seen running. Only step uses it.
	known map[ident.ReplicaID]*knownReplica

	mu   sync.Mutex
	sent map[sentRange]bool
}

// knownReplica is what earlier steps have seen of a replica.
type knownReplica struct {
	// had has the segments that were not missing, since it was first seen incomplete.
	had map[segmentID]bool
	// isIncomplete: it was at the last step.
	isIncomplete bool
}

// segmentID has the parts of a segment's name, and its end.
type segmentID struct{ base, term, count, next int64 }

func idOf(i segment.Info) segmentID { return segmentID{i.BaseOffset, i.Term, i.Count, i.NextOffset} }

// sentRange is a request of a backfill that was answered with bytes.
type sentRange struct {
	node, disk int
	request    string
}

func newBackfills(w *world) *backfills {
	b := &backfills{w: w, known: map[ident.ReplicaID]*knownReplica{}, sent: map[sentRange]bool{}}
	rng := w.rand("backfills")
	b.on = rng.IntN(noBackfillEvery) > 0 || w.opt.hasBackfill()
	if rng.IntN(2) == 0 {
		b.delay.Store(rng.Int64N(int64(500 * time.Millisecond)))
	}
	return b
}

// configure changes the settings of a node.
func (b *backfills) configure(cfg *config.Config) {
	setClusterValue(cfg, "snapshot.backfill", b.on)
	setClusterValue(cfg, "snapshot.backfill_above_bytes", 1<<10)
}

// serve delays the answer to a request of a backfill, and counts its bytes.
func (b *backfills) serve(ctx context.Context, to *node, req []byte, answer func() ([]byte, error)) ([]byte, error) {
	key := sentRange{to.id, to.disk.number(), string(req)}
	if !task.Sleep(ctx, time.Duration(b.delay.Load())) {
		return nil, ctx.Err()
	}
	reply, err := answer()
	if hasBytes := err == nil && len(reply) > 1 && reply[0] == 0; !hasBytes {
		return reply, err
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.w.count(backfilledBytes, int64(len(reply)-1))
	if b.sent[key] {
		b.w.count(backfilledTwice, int64(len(reply)-1))
	}
	b.sent[key] = true
	return reply, nil
}

// stateOf returns nil unless r is an open replica of a partition.
func stateOf(r *raftgroup.Replica) *partition.StateMachine {
	sm, _ := r.StateMachine().(*partition.StateMachine)
	if state := r.Status().State; state.Ended() || state == raftgroup.StateHalted {
		return nil
	}
	return sm
}

// image returns the Image of the running node, or nil. No Apply runs meanwhile, because there is one thread.
func (n *node) image() *metadata.Image {
	for _, r := range n.replicas() {
		if sm, ok := r.StateMachine().(*metadata.StateMachine); ok && !r.Status().State.Ended() {
			return sm.Image()
		}
	}
	return nil
}

// needsBackfill reports whether a replica lacks segments, and its node does not take it for a witness.
func needsBackfill(r *raftgroup.Replica) bool {
	return r.IsIncomplete() && r.Status().Flaws.Any(replicastate.Incomplete)
}

// complete returns nil if the node knows of no mark, and only its witnesses lack segments.
func (n *node) complete() error {
	img := n.image()
	if img == nil {
		return errors.New("it has no metadata")
	}
	for p := range img.RaftGroups() {
		if ids := p.Incomplete(); ids != nil {
			return fmt.Errorf("the replicas %v of %s have the mark", ids, p.Name())
		}
	}
	if slices.ContainsFunc(n.replicas(), needsBackfill) {
		return errors.New("it has an incomplete replica")
	}
	return nil
}

// isLeftByBackfill reports whether a file of a running replica is a part or a list of missing files. A witness
// keeps that list.
func (n *node) isLeftByBackfill(name string) bool {
	return slices.ContainsFunc(n.replicas(), func(r *raftgroup.Replica) bool {
		return strings.HasPrefix(name, checkpoint.BackfillDir(r.Dir())+"/") ||
			(strings.HasPrefix(name, r.Dir()+"/") && path.Base(name) == checkpoint.MissingName &&
				!n.w.witnesses.is(r.ID()))
	})
}

// leaderLacks reports whether a record of the load is missing on the leader of its partition.
func (w *world) leaderLacks(p int32, offset int64) bool {
	leader := w.leaderOf(p)
	return leader != 0 && w.nodes[leader-1].misses(recordID{topic, recordPosition{p, offset}})
}

// newestImage updates image, and returns it.
func (b *backfills) newestImage() *metadata.Image {
	for _, n := range b.w.nodes {
		if img, was := n.image(), b.image.Load(); img != nil && (was == nil || img.Index > was.Index) {
			b.image.Store(img)
		}
	}
	return b.image.Load()
}

// step checks all replicas of partitions but the witnesses.
func (b *backfills) step() {
	if b.w.overload != nil || b.w.layout != nil || b.w.degraded != nil {
		return // no replica with records is lost
	}
	b.newestImage()

	for _, n := range b.w.nodes {
		for _, r := range n.replicas() {
			sm := stateOf(r)
			if b.w.witnesses.is(r.ID()) {
				delete(b.known, r.ID())
				continue
			}
			if sm == nil {
				continue
			}
			b.checkSegments(n, r, sm)
			if sm.IsIncomplete() {
				b.checkIncomplete(n, r)
			}
		}
	}
}

// checkSegments checks that only a voter or a replica on a new disk omits segments, and none that it had (rules V1 and
// V5).
func (b *backfills) checkSegments(n *node, r *raftgroup.Replica, sm *partition.StateMachine) {
	missing, _ := sm.Missing()
	k := b.known[r.ID()]
	if k == nil {
		if len(missing) == 0 {
			return // if it ever omits a segment that it had, the count of copies falls
		}
		k = &knownReplica{had: map[segmentID]bool{}}
		b.known[r.ID()] = k
	}

	if len(missing) > 0 && !k.isIncomplete {
		b.w.count(backfillsSeen, 1)
		if r.Spec().Topic != topic {
			b.w.count("backfills of the topic "+r.Spec().Topic, 1)
		}
		if !b.on || (!n.disk.isNewFor(r.Spec().Key) && b.isJoining(r)) {
			b.w.fail("only a voter or a replica on a new disk backfills", "node %d: %s", n.id, r.Spec().Name)
		}
	}
	k.isIncomplete = len(missing) > 0

	// A power loss may undo the last segment, whose entries are then in the log.
	segments := sm.Segments()
	for at, i := range segments {
		switch id := idOf(i); {
		case !slices.ContainsFunc(missing, func(m segment.Info) bool { return idOf(m) == id }):
			k.had[id] = k.had[id] || (!i.IsRemote() && at < len(segments)-1)
		case k.had[id]:
			b.w.fail("no segment becomes missing", "node %d: %s of %s", n.id, i.Name(), r.Spec().Name)
		}
	}
}

func (b *backfills) isJoining(r *raftgroup.Replica) bool {
	p := b.image.Load().Partition(r.Group())
	return p != nil && p.Replica(r.ID()) != nil && p.Replica(r.ID()).Joining
}

// checkIncomplete checks the mark of an incomplete replica (rule V2), and that nobody relies on it (rule V6).
func (b *backfills) checkIncomplete(n *node, r *raftgroup.Replica) {
	w, name := b.w, r.Spec().Name
	if p := b.image.Load().Partition(r.Group()); p != nil {
		// The Image may be older than the mark, but then the replica joins.
		if own := p.Replica(r.ID()); own != nil && !own.Incomplete && !p.MayBackfill(own.ID) {
			w.fail("an incomplete replica has the mark", "node %d: %s has %+v", n.id, name, p.Replicas)
		}
	}

	if r.ServeReaders() {
		w.fail("an incomplete follower serves no consumers", "node %d: %s", n.id, name)
	}
	if r.Status().Role == raftgroup.RoleLeader {
		w.count("incomplete replicas seen leading", 1)
	}
	if src := n.source(); src != nil {
		for _, t := range src.Transfers() {
			if t.Direction == string(snapshot.Outgoing) && t.RaftGroup == name {
				w.fail("an incomplete replica sends no snapshot", "node %d: %+v", n.id, t)
			}
		}
	}
}
