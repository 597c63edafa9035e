package raftgroup

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// offering is a snapshot on its way to a follower, on the leader. Invariant: a follower in raft's StateSnapshot has one
// that was heard of lately, or offers.watch reports Failure.
type offering struct {
	// seq is the number of the latest attempt. Earlier ones may still be being prepared.
	seq uint64
	pin uint64 // of the snapshot server; 0: none yet
	// index of the pinned checkpoint, or raft's placeholder before.
	index ident.Index
	// heard is when the transfer last showed life.
	heard time.Time
	// attempts without success; they space out the next.
	attempts int
}

// offers are the snapshots on their way to followers.
type offers struct {
	*raftCore
	all map[ident.ReplicaID]*offering
}

const (
	// offerBackoff is the least time between a failed offer and the next, doubled each time.
	offerBackoff    = 200 * time.Millisecond
	offerBackoffMax = 10 * time.Second
)

// offerMsg is the body of an offer item: uvarint FirstIndex of the sender's log, then package snapshot's offer.
type offerMsg struct {
	first ident.Index
	offer snapshot.Offer
}

func (m offerMsg) encode() []byte {
	return m.offer.Append(binary.AppendUvarint(nil, uint64(m.first)))
}

func decodeOfferMsg(b []byte) (offerMsg, error) {
	r := codec.NewReader(b, ErrBadFrame)
	m := offerMsg{first: ident.Index(r.Uvarint("first index"))}
	if err := r.Err(); err != nil {
		return m, fmt.Errorf("offer: %w", err)
	}
	var err error
	m.offer, err = snapshot.DecodeOffer(b[r.Offset():])
	return m, err
}

// begin takes raft's MsgSnap: the checkpoint is pinned in the background and offered to the follower.
func (r *offers) begin(m *pb.Message) {
	to := ident.ReplicaID(m.GetTo())
	of := r.all[to]
	if of == nil {
		of = &offering{}
		r.all[to] = of
	}
	of.seq++
	of.attempts++
	of.heard = time.Now()
	of.index = ident.Index(m.GetSnapshot().GetMetadata().GetIndex())
	seq := of.seq
	pin := func() { r.pin(to, seq) }
	if of.attempts == 1 {
		pin()
		return
	}
	wait := min(offerBackoff<<min(of.attempts-2, 10), offerBackoffMax)
	of.heard = of.heard.Add(wait) // waiting is not silence
	r.h.timers.after(wait, pin)
}

// pin has the checkpoint pinned in the background, unless the attempt is void by then.
func (r *offers) pin(to ident.ReplicaID, seq uint64) {
	r.onRaftWorker(func(r *raftSide, _ *outbox) {
		node := r.nodeOf(uint64(to))
		of := r.offers.all[to]
		void := of == nil || of.seq != seq || r.isHalted(to)
		if void || r.ckpt == nil || r.ended() {
			return
		}
		if r.damage.err != nil && !r.stateless { // the receiver would fetch all files, and refuse them
			r.offers.failed(to)
			return
		}
		dir := checkpoint.GenDir(r.base, r.gen)
		r.h.pins.run(1, func() {
			p, err := r.h.opt.Server.Pin(r.spec.Group, r.spec.Replica, dir, node)
			r.onRaftWorker(func(r *raftSide, o *outbox) { r.offers.pinned(o, to, seq, p, err) })
		})
	})
}

// pinned sends the offer.
func (r *offers) pinned(o *outbox, to ident.ReplicaID, seq uint64, p *snapshot.Pin, err error) {
	of := r.all[to]
	if of == nil || of.seq != seq || r.role != raft.StateLeader {
		if err == nil {
			r.h.opt.Server.Unpin(p.ID)
		}
		return
	}
	if err != nil {
		r.log.Warn("snapshot not offered", "replica", to, "err", err)
		r.failed(to)
		return
	}
	if of.pin != 0 {
		r.h.opt.Server.Unpin(of.pin)
	}
	of.pin, of.index, of.heard = p.ID, p.Point.Index, time.Now()
	r.h.opt.Server.Attempt(p.ID, of.attempts)
	node := r.nodeOf(uint64(to))
	f := o.frame(node, transport.Control)
	body := offerMsg{first: r.st.first, offer: p.Offer(r.h.opt.Node)}
	body.offer.Peers = r.peersFor(to, p.Point.Index)
	f.offer(r.spec.Group, r.spec.Replica, to, r.hs.Term, body.encode())
	f.sent = append(f.sent, dropNote{r: r.shared, to: uint64(to), offer: true})
	r.log.Info("offered snapshot", "peer", node, "index", p.Point.Index, "term", p.Point.Term, "bytes", p.Bytes,
		"peers", len(body.offer.Peers))
}

// transferStatus is a receiver's word about the transfer.
func (r *offers) transferStatus(it *item) {
	if r.role != raft.StateLeader || it.term != r.hs.Term {
		return
	}
	if it.state == haltedHere || it.state == fileMissing || it.state == fileHere {
		r.answers.noteStateless(it.from, it.state)
		r.unpublished.status = true
		return
	}
	if it.state == damagedHere {
		r.answers.noteDamaged(it.from)
		r.unpublished.status = true
		return
	}
	of := r.all[it.from]
	if of == nil {
		return
	}
	switch it.state {
	case transferAlive:
		of.heard = time.Now()
	case transferFailed:
		r.failed(it.from)
	case transferDamaged:
		r.failed(it.from)
		r.noticed(DamagedTransfer, errSentDamage)
		r.h.opt.Server.ForgetHashes()
		r.verifySelf()
		r.renewCheckpoint(errSentDamage) // the receiver does not report which file it was
	case transferDone:
		r.h.opt.Server.Unpin(of.pin)
		of.pin = 0
		r.rn.ReportSnapshot(uint64(it.from), raft.SnapshotFinish)
	case wakeAsked, heartbeatPart, nodeFull, haltedHere, fileMissing, fileHere, damagedHere: // not of a transfer
	case leaderResigned, listPart:
	}
}

// sendStatus sends the state of the transfer to the current leader.
func (r *raftCore) sendStatus(o *outbox, st transferState, index ident.Index) {
	node := r.nodeOf(r.lead)
	if r.lead == raft.None || node == 0 || node == r.h.opt.Node {
		return
	}
	o.frame(node, transport.Control).status(r.spec.Group, r.spec.Replica, ident.ReplicaID(r.lead), r.hs.Term, index,
		st)
}

// failed reports the failure to raft, which probes the follower and sends another snapshot if it must.
func (r *offers) failed(to ident.ReplicaID) {
	if of := r.all[to]; of != nil {
		if of.pin != 0 {
			r.h.opt.Server.Unpin(of.pin)
			of.pin = 0
		}
		of.seq++ // attempts still being prepared are void
	}
	if r.rn != nil {
		r.rn.ReportSnapshot(uint64(to), raft.SnapshotFailure)
	}
}

// timeout is how long a transfer may show no life.
func (r *offers) timeout() time.Duration {
	return max(5*r.h.opt.ElectionTimeout, 4*slowInterval)
}

// watch reports Failure for every follower in StateSnapshot whose
// transfer shows no life, and forgets offers that have served.
func (r *offers) watch() {
	if r.role != raft.StateLeader {
		return
	}
	now := time.Now()
	followers := r.followers()
	for to, of := range r.all { // a member that was removed takes none, and a group with one under way is never idle
		if !slices.ContainsFunc(followers, func(f Follower) bool { return f.Replica == to }) {
			r.forget(to, of)
		}
	}
	for _, f := range followers {
		of := r.all[f.Replica]
		switch {
		case f.State == "StateSnapshot" && of == nil:
			r.rn.ReportSnapshot(uint64(f.Replica), raft.SnapshotFailure)
		case f.State == "StateSnapshot" && now.Sub(of.heard) > r.timeout():
			r.log.Warn("snapshot transfer shows no life", "peer", f.Node, "index", of.index)
			r.failed(f.Replica)
		case of != nil && (f.State == stateReplicate || f.State == "StateProbe" && f.Match >= of.index):
			// probed: it installed it and was cut off
			r.forget(f.Replica, of)
		}
	}
}

func (r *offers) forget(to ident.ReplicaID, of *offering) {
	if of.pin != 0 {
		r.h.opt.Server.Unpin(of.pin)
	}
	delete(r.all, to)
}
