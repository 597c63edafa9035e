package raftgroup

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// This file keeps a replica within the quotas of its node. Raft has no call to pause a follower or the applying, so:
//
//   - The storage returns no entries while there is no room for them. Raft asks again later. The library does not
//     document that, so TestRaftAsksAgainForWithheldEntries checks it.
//   - The newest entries do not come from the storage. Their appends are left out. When the follower's turn comes, raft
//     is set back to the follower's last acknowledgement, and the entries that are on their way are not sent again.
//
// Raft sees only what a network may do: appends are lost, and a follower's answer comes twice. Such an answer has no
// context, so it confirms no read.

const (
	// sendTurn is what a follower is sent in one turn while others wait.
	sendTurn = etcdraft.MaxSizePerMsg
	// applyTurnBytes is what a replica may read to apply it, however little room is left. It is above MaxUnreported, so
	// that raft hears at once when it is applied.
	applyTurnBytes = 2 * etcdraft.MaxUnreported
	// expressBytes bounds the entries of an append that may take the control stream.
	expressBytes = 64 << 10
)

// pacing is a replica's state in the quotas of its node.
type pacing struct {
	// held are the followers that wait for a turn. They are sent no appends.
	held []*heldFollower
	// turn is the follower whose turn it is, or nil.
	turn *heldFollower
	// read counts the bytes that raft has read for followers since the last Ready. starved are the followers for which
	// it got none. They are held after the Ready, which may have earlier appends for them.
	read    int64
	starved []uint64

	// inReady: what raft reads now, it reads to apply it.
	inReady bool
	// applyWaits: the replica is in the line to apply. applyCalled: its turn has come.
	applyWaits, applyCalled bool
}

// heldFollower is a follower whose node has no room.
type heldFollower struct {
	id uint64
	// missing is the first entry that raft takes for sent and that was left out, or 0.
	missing uint64
	// spent counts the bytes of its turn.
	spent int64
}

func (p *pacing) find(id uint64) *heldFollower {
	for _, f := range p.held {
		if f.id == id {
			return f
		}
	}
	return nil
}

// turnOf returns the follower if it is its turn, else nil.
func (p *pacing) turnOf(id uint64) *heldFollower {
	if p.turn != nil && p.turn.id == id {
		return p.turn
	}
	return nil
}

// nextReady returns raft's next results, if it has any.
func (r *raftDriver) nextReady() (rd raft.Ready, ok bool) {
	p := &r.pace
	if r.ended() {
		return rd, false
	}
	if r.rn.HasReady() {
		p.inReady = true
		rd = r.rn.Ready()
		p.inReady = false
		// While entries wait to be applied, raft has one empty Ready after another. A new HardState is a message.
		if !p.applyWaits || rd.SoftState != nil || len(rd.Messages)+len(rd.ReadStates) > 0 {
			return rd, true
		}
	}
	for _, id := range p.starved {
		r.holdFollower(id, r.h.memory.flow.window(r.roster.NodeOf(id)))
	}
	p.starved = nil
	p.read = 0
	return rd, false
}

// readEntries is storage.Entries within the quotas. It returns no entries and no error if there is no room.
func (r *raftDriver) readEntries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	switch {
	case r.spec.Priority || ident.Index(lo) < r.st.First():
	case r.pace.inReady:
		return r.readToApply(lo, hi, maxSize)
	case maxSize == etcdraft.MaxSizePerMsg: // else raft looks for membership changes, and keeps nothing
		return r.readToSend(lo, hi)
	}
	return r.st.Entries(lo, hi, maxSize)
}

// pacedStorage is the storage that raft gets.
type pacedStorage struct {
	*etcdraft.Storage
	r *raftDriver
}

// Entries implements raft.Storage.
func (s pacedStorage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	return s.r.readEntries(lo, hi, maxSize)
}

func (r *raftDriver) readToApply(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	p := &r.pace
	q := &r.h.memory.applying
	called := p.applyCalled
	p.applyCalled = false
	if free := q.free(called); free > 0 {
		return r.st.Entries(lo, hi, min(maxSize, uint64(max(free/int64(r.h.opt.Workers), applyTurnBytes))))
	}
	if r.isUrgent(lo) {
		return r.st.Entries(lo, lo+1, maxSize)
	}
	if !p.applyWaits {
		p.applyWaits = true
		need := min(r.bytesBetween()(ident.Index(lo), ident.Index(hi)), applyTurnBytes)
		q.wait(claim{r: r.shared, need: need, turn: (*raftSide).resumeApply}, called || r.inHurry())
	}
	return nil, nil
}

func (r *raftSide) resumeApply(o *raftwire.Outbox) {
	r.pace.applyWaits = false
	r.pace.applyCalled = true
	r.handleReady(o)
	r.pace.applyCalled = false
}

// isUrgent reports whether an entry is this leader's first one, or its latest membership change. Both are small.
func (r *raftCore) isUrgent(index uint64) bool {
	return ident.Index(index) == r.termStart || ident.Index(index) == r.urgentCommit
}

// inHurry reports whether an election, a membership change or a hand-over waits for the entries of this leader.
func (r *raftDriver) inHurry() bool {
	return r.role == raft.StateLeader && (!r.serving.Load() || r.urgentCommit > r.hs.Commit || r.handover.underWay())
}

// readToSend reads entries for a follower. Raft does not say for which, so one of those at lo must have room.
func (r *raftDriver) readToSend(lo, hi uint64) ([]*pb.Entry, error) {
	p := &r.pace
	if p.turn != nil && lo < p.turn.missing { // they are on their way, and mayAppend leaves them out
		return r.st.Entries(lo, min(hi, p.turn.missing), etcdraft.MaxSizePerMsg)
	}
	end := lo
	if r.isUrgent(lo) {
		end++
	}
	var starved []uint64
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		switch {
		case id == uint64(r.spec.Replica) || pr.Next != lo || pr.IsPaused() || p.find(id) != nil:
		case !r.hasRoom(id, r.h.memory.flow.window(r.roster.NodeOf(id)), p.read):
			starved = append(starved, id)
		case pr.State == tracker.StateProbe:
			end = max(end, lo+1) // raft repeats a probe at each heartbeat until a slow disk has stored it
		default:
			end = hi
		}
	})
	if end == lo {
		p.starved = append(p.starved, starved...)
		return nil, nil
	}
	es, err := r.st.Entries(lo, end, etcdraft.MaxSizePerMsg)
	p.read += etcdraft.DataBytes(es)
	return es, err
}

// hasRoom reports whether a follower may be sent entries, after so many bytes that its window does not count yet.
func (r *raftDriver) hasRoom(id uint64, w *window, pending int64) bool {
	t := r.pace.turnOf(id)
	return w == nil || w.free(t != nil && t.spent+pending < sendTurn) > pending
}

// mayAppend reports whether an append is sent now, and the bytes that it takes of the window w, which may be nil. It
// removes the entries from m that are on their way.
func (r *raftDriver) mayAppend(m *pb.Message, w *window) (bytes int64, ok bool) {
	id := m.GetTo()
	t := r.pace.turnOf(id)
	if t != nil && !cutBefore(m, t.missing) {
		return 0, false
	}
	f := r.pace.find(id)
	exempt := r.spec.Priority || etcdraft.IsSmall(m.GetEntries())
	if f == nil && !exempt && !r.hasRoom(id, w, 0) {
		f = r.holdFollower(id, w)
	}
	if f != nil {
		if first := m.GetIndex() + 1; len(m.GetEntries()) > 0 && (f.missing == 0 || first < f.missing) {
			f.missing = first
		}
		return 0, false
	}
	if exempt || w == nil {
		return 0, true
	}
	bytes = etcdraft.DataBytes(m.GetEntries())
	w.add(bytes)
	if t != nil {
		t.spent += bytes
	}
	return bytes, true
}

// cutBefore removes the entries before an index from an append. It returns false if that were all of them.
func cutBefore(m *pb.Message, index uint64) bool {
	es := m.GetEntries()
	if len(es) == 0 || es[0].GetIndex() >= index {
		return true
	}
	n := index - es[0].GetIndex()
	if n >= uint64(len(es)) {
		return false
	}
	m.Index = es[n-1].Index
	m.LogTerm = es[n-1].Term
	m.Entries = es[n:]
	return true
}

// sendAppend sends an append, if the follower's node has room.
func (r *raftDriver) sendAppend(o *raftwire.Outbox, node ident.NodeID, m *pb.Message) {
	w := r.h.memory.flow.window(node)
	bytes, ok := r.mayAppend(m, w)
	if !ok {
		return
	}
	class := transport.Append
	if bytes == 0 && r.mayOvertake(node, m) {
		class = transport.Control
	}
	o.AddAppend(node, class, raftwire.Append{Group: r.spec.Group, Message: m, OnDrop: r, Meter: w, Bytes: bytes})
}

// Dropped implements raftwire.DropListener: raft must probe the follower again.
func (r *raftDriver) Dropped(to ident.ReplicaID) {
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.rn.ReportUnreachable(uint64(to)) })
}

// mayOvertake reports whether an append takes the control stream, to pass the records of other groups. It must not pass
// an append of its own group.
func (r *raftDriver) mayOvertake(node ident.NodeID, m *pb.Message) bool {
	urgent := r.spec.Priority || r.urgentCommit > 0
	if !urgent || !r.h.memory.flow.congested(node) || etcdraft.DataBytes(m.GetEntries()) > expressBytes {
		return false
	}
	pr := r.progressOf(m.GetTo())
	return pr.State == tracker.StateProbe || pr.Match == m.GetIndex()
}

func (r *raftCore) progressOf(id uint64) (found tracker.Progress) {
	r.rn.WithProgress(func(other uint64, _ raft.ProgressType, pr tracker.Progress) {
		if other == id {
			found = pr
		}
	})
	return found
}

// holdFollower puts a follower in the line of its window, unless it is there or its node is not connected.
func (r *raftDriver) holdFollower(id uint64, w *window) *heldFollower {
	f := r.pace.find(id)
	if f != nil || w == nil {
		return f
	}
	f = &heldFollower{id: id}
	if r.role == raft.StateLeader { // else the append is left over from a lost leadership
		r.pace.held = append(r.pace.held, f)
		r.awaitTurn(f, w, r.inHurry())
	}
	return f
}

func (r *raftDriver) awaitTurn(f *heldFollower, w *window, first bool) {
	lag := r.bytesBetween()(ident.Index(r.progressOf(f.id).Match), r.last+1)
	turn := func(r *raftSide, o *raftwire.Outbox) { r.resumeFollower(o, f, w) }
	w.wait(claim{r: r.shared, need: min(max(lag, 1), sendTurn), turn: turn}, first)
}

// resumeFollower is the turn of a held follower.
func (r *raftDriver) resumeFollower(o *raftwire.Outbox, f *heldFollower, w *window) {
	p := &r.pace
	r.handleReady(o) // the appends of this pass follow those that were left out
	at := slices.Index(p.held, f)
	if at < 0 || r.ended() {
		return
	}
	if w.free(true) <= 0 { // those before it took more than was estimated
		r.awaitTurn(f, w, true)
		return
	}
	p.held = slices.Delete(p.held, at, at+1)
	p.turn = f
	defer func() { p.turn = nil }()
	pr := r.progressOf(f.id)
	if f.missing > 0 && pr.State == tracker.StateReplicate {
		r.rn.ReportUnreachable(f.id)
		r.repeatAnswer(o, pb.MsgAppResp, f.id, pr.Match)
		return
	}
	f.missing = 0
	for { // raft sends one append for each answer to a heartbeat
		before := pr.Next
		r.repeatAnswer(o, pb.MsgHeartbeatResp, f.id, 0)
		pr = r.progressOf(f.id)
		if pr.Next <= before || pr.Next > uint64(r.last) || p.find(f.id) != nil {
			return
		}
	}
}

// repeatAnswer gives raft an answer of a follower that says nothing new.
func (r *raftDriver) repeatAnswer(o *raftwire.Outbox, typ pb.MessageType, from, index uint64) {
	_ = r.rn.Step(&pb.Message{ // an error means that the follower was removed
		Type: &typ, From: &from, To: new(uint64(r.spec.Replica)), Term: new(uint64(r.hs.Term)), Index: &index,
	})
	r.handleReady(o)
}
