package raftgroup

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftlog"
)

// handleReady hands on everything that raft has ready: to the raftlog, the apply worker and the peers.
func (r *raftDriver) handleReady(o *raftwire.Outbox) {
	for !r.ended() {
		rd, ok := r.pacer.NextReady()
		if !ok {
			break
		}

		r.unpublished.indexes = true
		if !raft.IsEmptyHardState(rd.HardState) {
			r.hs = raftlog.HardState{
				Term: ident.Term(rd.HardState.GetTerm()), Vote: ident.ReplicaID(rd.HardState.GetVote()),
				Commit: ident.Index(rd.HardState.GetCommit()),
			}
		}
		if rd.SoftState != nil {
			r.softState(rd.SoftState)
		}

		last := r.last // including the entries of this Ready
		if n := len(rd.Entries); n > 0 {
			last = ident.Index(rd.Entries[n-1].GetIndex())
		}
		for _, m := range rd.Messages {
			switch m.GetTo() {
			case raft.LocalAppendThread:
				r.storageAppend(m)
				r.files.expect(o, m.GetEntries())
			case raft.LocalApplyThread:
				it := applyItem{entries: m.GetEntries(), responses: m.GetResponses()}
				lazy := r.role != raft.StateLeader && !r.spec.Priority && !r.ownReaders.present
				r.publishIndexes()
				r.toApply.postEntries(it, lazy, r.snapIndex.Load())
				r.view.NoteApplied(ident.Index(it.entries[len(it.entries)-1].GetIndex()))
			default:
				if m.GetType() == pb.MsgTimeoutNow {
					r.handover.postpone(m)
					continue
				}
				if r.canSkip(m, last) {
					continue
				}
				r.route(o, m)
			}
		}

		r.reads.HandleAnswers(r.rn, rd.ReadStates, r.termStart)
	}

	if m := r.handover.takeTimeoutNow(); m != nil {
		r.route(o, m)
	}
}

// softState takes a change of role or leader. When a leadership ends, the outcome of its uncommitted
// proposals is unknown (rule 4).
func (r *raftDriver) softState(ss *raft.SoftState) {
	was := r.role
	r.lead = ss.Lead
	r.role = ss.RaftState
	r.activity.NoteRoleChange()

	if was == raft.StateLeader && r.role != raft.StateLeader {
		r.leadershipLost()
	}
	if r.role == raft.StateLeader && was != raft.StateLeader {
		r.termStart = 0
		r.ledTerm = r.hs.Term
		r.noteCommitted(r.last) // a new leader has to apply everything in its log
	}

	r.newLeader = r.lead != raft.None && r.role == raft.StateFollower
	r.files.reported = false
	if r.last > etcdraft.InitialIndex { // before the first leader, no client has sent a batch
		r.pausePlaces()
	}
}

func (r *raftDriver) leadershipLost() {
	r.termStart = 0
	r.urgentCommit = 0
	r.activity.NoteLeadershipLost()
	r.health.Reset()
	clear(r.fullLogs)
	r.pacer.ForgetFollowers()
	r.theirReaders = followerReaders{}

	r.deposed = true
	r.serving.Store(false)
	r.proposals.Fail(r.hs.Commit, ErrLeadershipLost)
	r.handover.refuseHeld(ErrNotLeader)
	r.reads.Fail(ErrLeadershipLost)

	r.offers.LeadershipLost()
	r.resign()
}

// storageAppend submits one MsgStorageAppend as one frame with the whole latest
// HardState, changed or not (correctness rule 5).
func (r *raftDriver) storageAppend(m *pb.Message) {
	a := &raftlog.Append{Replica: r.spec.Replica, HardState: r.hs}
	var inst *snaprecv.Snapshot
	if s := m.GetSnapshot(); !raft.IsEmptySnap(s) {
		inst = r.acceptSnapshot(s)
		a.Install = installRecord(inst)
		r.last = inst.Index
		r.unpreparedAt.Store(0)
		r.storage.ResetTo(inst.Index, inst.Term)
	}

	var proposed, received int64
	if es := m.GetEntries(); len(es) > 0 {
		a.Entries = etcdraft.ToLog(es)
		if a.Entries[0].Index <= r.last {
			r.pacer.ReadAgain()
		}
		r.setSums(a.Entries)
		if a.Entries[0].Summed > 0 { // it has records
			r.noteUse(r.now)
			a.Light = r.toRaft.light.Load()
		}
		r.last = a.Entries[len(es)-1].Index
		if r.role == raft.StateLeader {
			a.Own = true // raft has copied the proposed data
			r.ownEntries(es)
			proposed = etcdraft.DataBytes(es)
		} else {
			received = etcdraft.DataBytes(es)
		}
	}
	r.planPlaces(a)
	r.h.flow.Reserve(proposed, received)

	responses := m.GetResponses()
	hs := r.hs
	a.Done = func(err error) {
		r.h.flow.ReleaseStored(proposed, received)
		switch {
		case err == nil && (len(responses) > 0 || inst != nil):
			r.toRaft.post(localEvent{durable: &hs, install: inst, responses: responses})
		case err != nil && r.h.opt.Log.Err() == nil:
			// The raftlog works and refuses only this replica. If it had failed
			// permanently, the host would call Events.Fatal.
			r.failLog(fmt.Errorf("append to the raftlog: %w", err))
		}
	}

	a.Lazy = r.isCommitOnly(a, responses)
	r.logged = hs
	invariant.Point("raftgroup.append.submit")
	r.h.opt.Log.Append(a)
}

// planPlaces gives an append the places of its entries.
func (r *raftCore) planPlaces(a *raftlog.Append) {
	switch {
	case r.placer == nil:
		return
	case a.Install != nil || r.installer.Installing() || r.sharesFiles.Load() || r.dying.Load(): // rule O13
		r.placer.Forget()
		return
	case len(a.Entries) == 0:
		return
	}

	places := r.placer.Plan(a.Entries, ident.Index(r.applied.Load()))
	if len(places) == 0 || time.Now().Before(r.placesFrom) || r.placesPaused.Load() > 0 {
		return
	}

	gen := r.gen
	a.Places = places
	a.SyncFailed = func(err error) {
		// The replica's successor on this node would link its files.
		r.h.opt.Receiver.MarkUnsynced(checkpoint.GenDir(r.dir.Path(), gen))
		r.failApply(fmt.Errorf("blocks of entries from %d: %w", a.Entries[0].Index, err))
	}
}

// setSums adds the checksums that the raftlog checks.
func (r *raftDriver) setSums(es []raftlog.Entry) {
	if r.h.opt.Checksum == nil {
		return
	}
	for i := range es {
		if e := &es[i]; pb.EntryType(e.Type) == pb.EntryNormal {
			e.Summed, e.Sum = r.h.opt.Checksum(r.spec.Kind, e.Data)
		}
	}
}

// ownEntries checks the entries that this leader appends: the first one of its term
// begins its leadership, the others must be those that were proposed.
func (r *raftDriver) ownEntries(es []*pb.Entry) {
	for _, e := range es {
		if r.termStart == 0 && e.GetTerm() == uint64(r.hs.Term) {
			r.termStart = ident.Index(e.GetIndex())
			r.urgentCommit = r.termStart
		}
		if e.GetType() != pb.EntryNormal {
			r.urgentCommit = ident.Index(e.GetIndex())
		}
	}
	r.proposals.CheckEntries(es)
}

// setMembers makes an applied membership the replica's.
func (r *raftCore) setMembers(m *etcdraft.Membership) {
	r.roster.SetMembership(m)
	r.unpublished.status = true
	if !r.released.Load() {
		r.publishStatus() // a peer may connect right after the event, and its Hello is judged by the status
	}
	r.h.opt.Events.MembersChanged(r.spec.Group, m.Members())
}

// route sends a raft message. Appends keep their order among themselves on the append stream, empty ones too: one
// that overtakes another would be rejected and sent again. Everything else is small and never waits behind them:
// answers keep their order on the control stream, and a heartbeat commits only entries that the receiver has
// acknowledged, so overtaking appends does no harm.
func (r *raftDriver) route(o *raftwire.Outbox, m *pb.Message) {
	if m.GetType() == pb.MsgSnap {
		r.offers.Begin(m)
		return
	}

	node := r.roster.NodeOf(m.GetTo())
	if node == 0 || node == r.h.opt.Node || !raftwire.IsSendable(m.GetType()) || r.delaysSuccessor(m) {
		return
	}
	switch {
	case m.GetType() == pb.MsgApp:
		r.markIfNeeded(node, m)
		r.pacer.SendAppend(o, node, m)
	case isGrant(m) && r.isUnsureIn(m.GetTerm()):
		r.sendUnsureGrant(o, node, m)
	default:
		o.Control(node).Message(r.spec.Group, m)
	}
}
