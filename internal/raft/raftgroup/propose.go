package raftgroup

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/pending"
)

// maxPropBytes bounds the entries of one MsgProp: raft drops a MsgProp as a whole.
const maxPropBytes = 1 << 20

// Propose appends data as one entry, if this replica leads and serves. data must not be empty nor larger than
// MaxEntry, nor modified before opt.Release is called. w gets the outcome.
func (r *Replica) Propose(data []byte, opt ProposeOptions, w Waiter) {
	invariant.Check(len(data) > 0, "group %d: empty proposal", r.spec.Group)
	if len(data) > MaxEntry {
		w.Applied(0, 0, nil, fmt.Errorf("%w: %d bytes, at most %d are possible", ErrTooLarge, len(data), MaxEntry))
		return
	}
	if !r.spec.Priority && r.h.flow.RefusesProposal(data) {
		w.Applied(0, 0, nil, ErrBusy)
		return
	}
	r.toRaft.propose(proposal{data: data, opt: opt, w: w})
}

// ProposeConfChange proposes a change of membership. The waiter's error is ErrStaleGeneration or ErrConfChangeRefused
// when it was committed or proposed without effect. A joint change is applied twice: entering, which the waiter hears,
// and leaving, which the leader proposes by itself.
func (r *Replica) ProposeConfChange(c ConfChange, opt ProposeOptions, w Waiter) {
	data, err := c.Encode()
	if err != nil {
		w.Applied(0, 0, nil, err)
		return
	}
	r.toRaft.propose(proposal{data: data, conf: true, opt: opt, w: w})
}

// leaveJoint proposes the end of a joint configuration, if raft has dropped its own proposal during a hand-over. Raft
// would try again only after the next entry, which an idle group never gets. A joint leader stays awake for this.
func (r *raftSide) leaveJoint() {
	if r.role == raft.StateLeader && r.membership().IsJoint() && r.rn.BasicStatus().Applied == uint64(r.last) {
		_ = r.rn.ProposeConfChange(nil) // dropped during another hand-over: the next slow tick repeats it
	}
}

// stepProposals gives raft everything that was proposed, in runs of at most
// maxPropBytes, and notes which index each got.
func (r *raftSide) stepProposals(props []proposal) {
	if len(props) == 0 {
		return
	}
	if !r.serving.Load() {
		refuseRun(props, ErrNotLeader)
		return
	}
	if r.lacksSpace(Proposed) {
		refuseRun(props, ErrBusy)
		return
	}
	if r.handover.underWay() || r.theirReaders.draining {
		refuseRun(r.handover.hold(props), ErrBusy)
		return
	}

	if r.needsFullVoter() {
		props = refuseRecords(props)
	}

	refused := r.needsFullLog() || r.waitsForRepair.Load() // such a log cannot be trimmed
	for from := 0; from < len(props); {
		to, size := from, 0
		for to < len(props) {
			if to > from && (size+len(props[to].data) > maxPropBytes || props[to].alone() || props[from].alone()) {
				break
			}
			size += len(props[to].data)
			to++
		}
		if refused && !props[from].conf {
			refuseRun(props[from:to], ErrBusy)
		} else {
			r.stepRun(props[from:to])
		}
		from = to
	}
}

// alone reports whether a proposal needs a run of its own.
func (p *proposal) alone() bool { return p.conf || p.opt.Term != 0 }

// refuseRun answers proposals that were not appended. Each waiter is removed first, so that none is called twice
// after a panic.
func refuseRun(run []proposal, err error) {
	for i := range run {
		w := run[i].w
		run[i].w = nil
		w.Applied(0, 0, nil, err)
	}
}

// refuseRecords answers the proposals that have records, and returns the others in their order.
func refuseRecords(props []proposal) []proposal {
	kept := 0
	for i := range props {
		if props[i].opt.Records {
			refuseRun(props[i:i+1], ErrNoRoom)
		} else {
			props[kept], props[i] = props[i], props[kept]
			kept++
		}
	}
	return props[:kept]
}

func (r *raftSide) stepRun(run []proposal) {
	if term := run[0].opt.Term; term != 0 && term != r.hs.Term {
		refuseRun(run, ErrNotLeader)
		return
	}

	bufs := make([]etcdraft.EntryBuf, len(run))
	es := make([]*pb.Entry, len(run))
	for i, p := range run {
		typ := pb.EntryNormal
		if p.conf {
			typ = pb.EntryConfChangeV2
		}
		es[i] = bufs[i].SetProposal(typ, p.data)
	}

	id := uint64(r.spec.Replica)
	if err := r.rn.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: &id, Entries: es}); err != nil {
		refuseRun(run, ErrBusy)
		return
	}
	for i := range run {
		p := run[i]
		run[i].w = nil
		r.last++
		pd := pending.Proposal{
			Index:        r.last,
			Term:         r.hs.Term,
			Waiter:       p.w,
			Bytes:        len(p.data),
			MinReplicas:  p.opt.MinReplicas,
			IsConfChange: p.conf,
			Deadline:     p.opt.Deadline,
		}
		r.proposals.Add(pd)
		if p.opt.Release != nil {
			p.opt.Release(p.data) // Step has copied it: TestProposedDataIsCopied
		}
	}
}

// ReadIndex calls done, with the index, when this replica has applied everything that was committed in the group when
// ReadIndex was called. A follower asks its leader. done runs on a raft worker, or before ReadIndex returns on a
// closed replica, and must not block. Errors: ErrNotLeader when no leader is known, ErrLeadershipLost, ErrTimeout at
// the deadline, whose grain is a heartbeat interval. Zero deadline: five election timeouts.
func (r *Replica) ReadIndex(deadline time.Time, done func(ident.Index, error)) {
	if deadline.IsZero() {
		deadline = time.Now().Add(5 * r.h.opt.ElectionTimeout)
	}

	read := pending.Read{Deadline: deadline, Done: done}
	err := r.toRaft.update(func(in *inbox) { in.reads = append(in.reads, read) })
	if err != nil {
		done(0, err)
	}
}

// stepReads accepts new reads, if the replica has its state and a leader.
func (r *raftDriver) stepReads(reads []pending.Read) {
	if len(reads) == 0 {
		return
	}

	var err error
	switch {
	case r.state == StateHalted:
		err = fmt.Errorf("%w: %w", ErrQuarantined, r.repair.Reason())
	case r.lead == raft.None || r.neverApplies():
		err = ErrNotLeader
	default:
		r.reads.Add(r.rn, reads)
		return
	}

	for _, read := range reads {
		read.Done(0, err)
	}
}
