package raftgroup

import (
	"errors"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/backoff"
	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
)

// offering is a snapshot on its way to a follower, on the leader. Invariant: a follower in raft's StateSnapshot has one
// that waits for this node or was heard of lately, or offers.watch reports Failure.
type offering struct {
	// seq is the number of the latest attempt. Earlier ones may still be being prepared.
	seq uint64
	// ticket is its place in the node's queue, or nil.
	ticket *ticket
	// alone: it does not travel in a batch, because it is too large or a batch did not bring it.
	alone bool
	pin   *snapshot.Pin // nil: none
	// index of the pinned checkpoint, or raft's placeholder before.
	index ident.Index
	// heard is when the transfer last showed life. It is zero while the next step is this node's.
	heard time.Time
	// repeats counts how often the offer was sent again since then.
	repeats int
	// attempts without success; they space out the next.
	attempts int
}

// offers are the snapshots on their way to followers.
type offers struct {
	*raftCore
	transfers *transfers // the node's
	all       map[ident.ReplicaID]*offering
	// lastSeq numbers the attempts of all leaderships.
	lastSeq uint64
}

const (
	// offerBackoff is the least time between a failed offer and the next, doubled each time.
	offerBackoff    = 200 * time.Millisecond
	offerBackoffMax = 10 * time.Second
	// offerRepeats is how often an offer is sent again to a silent receiver before the transfer fails.
	offerRepeats = 5
)

// begin takes raft's MsgSnap: the snapshot joins the node's queue, after a pause if an attempt has failed.
func (r *offers) begin(m *pb.Message) {
	to := ident.ReplicaID(m.GetTo())
	of := r.all[to]
	if of == nil {
		of = &offering{}
		r.all[to] = of
	}
	r.endAttempt(of, r.h.opt.Server.Unpin)
	of.attempts++
	of.heard = time.Time{}
	of.index = ident.Index(m.GetSnapshot().GetMetadata().GetIndex())
	seq := of.seq
	enqueue := func() { r.inAttempt(to, seq, (*offers).enqueue) }
	if of.attempts == 1 {
		enqueue()
		return
	}
	r.h.timers.After(backoff.After(of.attempts-1, offerBackoff, offerBackoffMax), enqueue)
}

// inAttempt takes the next step of an attempt on the raft worker, unless the attempt is void by then.
func (r *shared) inAttempt(to ident.ReplicaID, seq uint64, step func(*offers, ident.ReplicaID, *offering)) {
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if of := r.offers.all[to]; of != nil && of.seq == seq && !r.ended() {
			step(&r.offers, to, of)
		}
	})
}

// enqueue lets a snapshot wait for its turn. That of the metadata does not wait.
func (r *offers) enqueue(to ident.ReplicaID, of *offering) {
	if r.spec.Priority {
		r.pin(to, of)
		return
	}
	of.ticket = &ticket{r: r.shared, to: to, node: r.roster.NodeOf(uint64(to)), seq: of.seq, term: r.hs.Term, rank: r.rank(to)}
	large := r.ckpt != nil && r.ckpt.size > snapshot.SmallBytes
	r.transfers.add(of.ticket, !of.alone && !large, r.canOfferCheckpoint())
}

// sendAlone is for a snapshot that no batch has brought. Its offer will show the reason, if there is a lasting one.
func (r *offers) sendAlone(to ident.ReplicaID, of *offering) {
	if !r.h.monitor.Reachable(of.ticket.node) {
		r.failed(to)
		return
	}
	of.alone = true
	r.enqueue(to, of)
}

// expectReports begins the timeout: the next step is the receiver's.
func (*offers) expectReports(_ ident.ReplicaID, of *offering) {
	of.heard = time.Now()
	of.repeats = 0
}

// pin has the checkpoint pinned in the background. It has a newer one taken first if that is necessary.
func (r *offers) pin(to ident.ReplicaID, of *offering) {
	seq, node := of.seq, r.roster.NodeOf(uint64(to))
	switch {
	case r.health.IsHalted(to):
		r.endAttempt(of, r.h.opt.Server.Unpin) // watch tries again
	case r.damage.err != nil && !r.stateless: // the receiver would fetch all files, and refuse them
		r.failed(to)
	case !r.canOfferCheckpoint():
		r.checkpointAndPin(to, seq)
	default:
		dir := checkpoint.GenDir(r.dir.Path(), r.gen)
		r.h.pins.Run(1, func() {
			p, err := r.h.opt.Server.Pin(r.spec.Group, r.spec.Replica, dir, node)
			r.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) { r.offers.pinned(o, to, seq, p, err) })
		})
	}
}

func (r *offers) checkpointAndPin(to ident.ReplicaID, seq uint64) {
	need := r.leastSnapshot()
	done := func(index ident.Index, err error) {
		r.inAttempt(to, seq, func(r *offers, to ident.ReplicaID, of *offering) {
			if err != nil || index < need { // the checkpoint has logged its error
				r.failed(to)
				return
			}
			r.pin(to, of)
		})
	}
	r.toApply.post(applyItem{ahead: true, fn: func(a *applySide) { a.checkpointFor(need, done) }})
}

// pinned sends the offer.
func (r *offers) pinned(o *raftwire.Outbox, to ident.ReplicaID, seq uint64, p *snapshot.Pin, err error) {
	switch of := r.all[to]; {
	case of == nil || of.seq != seq || r.role != raft.StateLeader:
		if err == nil {
			r.h.opt.Server.Unpin(p.ID)
		}
	case errors.Is(err, snapshot.ErrTooManyPins): // it keeps its slot until other pins end or expire
		r.h.timers.After(slowInterval, func() { r.inAttempt(to, seq, (*offers).pin) })
	case err != nil:
		r.log.Warn("snapshot not offered", "replica", to, "err", err)
		r.failed(to)
	default:
		of.pin = p
		of.index = p.Point.Index
		r.expectReports(to, of)
		r.h.opt.Server.Attempt(p.ID, of.attempts)
		peers := r.send(o, to, p)
		r.log.Info("offered snapshot", "peer", p.To, "index", p.Point.Index, "term", p.Point.Term, "bytes", p.Bytes,
			"peers", peers)
	}
}

// send sends the offer of a pin, and returns the number of peers that it names.
func (r *offers) send(o *raftwire.Outbox, to ident.ReplicaID, p *snapshot.Pin) int {
	body := raftwire.Offer{First: r.st.First(), Snapshot: p.Offer(r.h.opt.Node)}
	body.Snapshot.Peers = r.peersFor(to, p.Point.Index)
	o.AddOffer(p.To, r.spec.Replica, to, r.hs.Term, body, r)
	return len(body.Snapshot.Peers)
}

// transferStatus is a receiver's word about the transfer.
func (r *offers) transferStatus(it *raftwire.Item) {
	if r.role != raft.StateLeader || it.Term != r.hs.Term {
		return
	}
	if r.health.NoteReport(it.From, it.Code) {
		r.unpublished.status = true
		return
	}
	of := r.all[it.From]
	if of == nil {
		return
	}
	switch it.Code {
	case raftwire.TransferAlive:
		if !of.heard.IsZero() {
			r.expectReports(it.From, of)
		}
	case raftwire.TransferFailed:
		r.failed(it.From)
	case raftwire.TransferCorrupt:
		r.failed(it.From)
		r.noticed(DamagedTransfer, errSentDamage)
		r.h.opt.Server.ForgetHashes()
		r.verifySelf()
		r.renewCheckpoint(errSentDamage) // the receiver does not report which file it was
	case raftwire.TransferDone:
		r.catchingUp = catchingUp{it.From, it.Term, it.Index}
		r.endAttempt(of, r.h.opt.Server.Unpin)
		r.rn.ReportSnapshot(uint64(it.From), raft.SnapshotFinish)
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.offers.watch() }) // so that the group can become idle soon
	case raftwire.WakeRequest, raftwire.NodeHeartbeat, raftwire.NodeFull, raftwire.ReplicaHalted, raftwire.FileMissing, raftwire.FilePresent, raftwire.ReplicaCorrupt: // not of a transfer
	case raftwire.LeaderResigned, raftwire.ResignationsEnd, raftwire.LogFull, raftwire.NotNeeded, raftwire.CreditRequest, raftwire.CreditGrant:
	}
}

// sendStatus sends the state of the transfer to the current leader.
func (r *raftCore) sendStatus(o *raftwire.Outbox, st raftwire.Code, index ident.Index) {
	node := r.roster.NodeOf(r.lead)
	if r.lead == raft.None || node == 0 || node == r.h.opt.Node {
		return
	}
	o.Control(node).Status(r.spec.Group, r.spec.Replica, ident.ReplicaID(r.lead), r.hs.Term, index,
		st)
}

// failed reports the failure to raft, which probes the follower and sends another snapshot if it must.
func (r *offers) failed(to ident.ReplicaID) {
	if of := r.all[to]; of != nil {
		r.endAttempt(of, r.h.opt.Server.Unpin)
	}
	if r.rn != nil {
		r.rn.ReportSnapshot(uint64(to), raft.SnapshotFailure)
	}
}

// timeout is how long a transfer may show no life.
func (r *offers) timeout() time.Duration {
	return max(5*r.h.opt.ElectionTimeout, 4*slowInterval) + r.h.opt.Lateness.Grace()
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
		case f.State == liveness.StateSnapshot && of == nil:
			r.rn.ReportSnapshot(uint64(f.Replica), raft.SnapshotFailure)
		case f.State == liveness.StateSnapshot && !of.heard.IsZero() && now.Sub(of.heard) > r.timeout():
			r.repeatOrFail(f, of)
		case of != nil && (f.State == liveness.StateReplicate || f.State == liveness.StateProbe && f.Match >= of.index):
			// probed: it installed it and was cut off
			r.forget(f.Replica, of)
		}
	}
}

// repeatOrFail handles a silent receiver. It may only be slow, or the offer may be lost. So it gets the same offer
// again, which does not disturb a running fetch, and which it answers without waiting for a tick.
func (r *offers) repeatOrFail(f Follower, of *offering) {
	pin := of.pin
	switch {
	case pin == nil: // nothing is lost by another attempt
		r.failed(f.Replica)
	case !f.Alive || r.health.IsHalted(f.Replica) || of.repeats == offerRepeats || of.index < r.leastSnapshot():
		r.log.Warn("snapshot transfer shows no life", "peer", f.Node, "index", of.index)
		r.failed(f.Replica)
	default:
		of.repeats++
		of.heard = time.Now()
		r.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) {
			if of.pin == pin {
				r.offers.send(o, f.Replica, pin)
			}
		})
	}
}

// endAttempt frees the pin and the ticket of an offering. Steps that are under way become void.
func (r *offers) endAttempt(of *offering, unpin func(id uint64)) {
	if of.pin != nil {
		unpin(of.pin.ID)
		of.pin = nil
	}
	if of.ticket != nil {
		r.transfers.end(of.ticket)
		of.ticket = nil
	}
	r.lastSeq++
	of.seq = r.lastSeq
	of.heard = time.Now()
}

func (r *offers) forget(to ident.ReplicaID, of *offering) {
	r.endAttempt(of, r.h.opt.Server.Unpin)
	delete(r.all, to)
}

// dropAll ends all offerings.
func (r *offers) dropAll(unpin func(id uint64)) {
	for _, of := range r.all {
		r.endAttempt(of, unpin)
	}
	clear(r.all)
}

// Dropped implements raftwire.DropListener.
func (r *offers) Dropped(to ident.ReplicaID) {
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.offers.failed(to) })
}
