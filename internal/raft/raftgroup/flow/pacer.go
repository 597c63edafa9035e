package flow

import (
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/transport"
)

const (
	// sendTurnBytes is what a follower is sent in one turn while others wait.
	sendTurnBytes = etcdraft.MaxSizePerMsg
	// applyTurnBytes is what a replica may read to apply it, however little memory is left. It is above MaxUnreported,
	// so that raft hears at once when it is applied.
	applyTurnBytes = 2 * etcdraft.MaxUnreported
	// expressBytes bounds the entries of an append that may take the control stream.
	expressBytes = 64 << 10
)

// Replica is what a Pacer needs of its replica. Only RunOnWorker is called on other goroutines than the raft worker.
type Replica interface {
	// RunOnWorker has fn run on the raft worker, also after the replica has ended. It does not block.
	RunOnWorker(fn func(*raftwire.Outbox))
	// HandleReady hands on all results of Pacer.NextReady.
	HandleReady(*raftwire.Outbox)
	Ended() bool
	State() etcdraft.State
	NodeOf(id uint64) ident.NodeID
	// UrgentEntries returns this leader's first entry, and the latest one whose commit followers must learn at once:
	// that one, or a membership change. Both are small. 0 means none.
	UrgentEntries() (termStart, urgentCommit ident.Index)
	// InHurry reports whether an election, a membership change or a hand-over waits for the entries of this leader.
	InHurry() bool
	// IsLight reports whether the entries of the group go before those of others.
	IsLight() bool
	// EntriesLost is told that the log cannot read entries that raft needs. It must not call raft.
	EntriesLost(*raftlog.LostError)
}

// PacerConfig describes the replica of a Pacer.
type PacerConfig struct {
	Group ident.RaftGroupID
	// Exempt is for a replica that no budget limits.
	Exempt  bool
	Raft    etcdraft.Config
	Storage *etcdraft.Storage
}

// Pacer keeps a replica within the budgets of its node. Raft has no call to pause a follower or the applying, so:
//
//   - The storage returns no entries while there is no capacity for them. Raft asks again later.
//   - The newest entries do not come from the storage. Their appends are left out. When the follower's turn comes, raft
//     is set back to the follower's last acknowledgement, and the entries that are on their way are not sent again.
//
// Raft sees only what a network may do: appends are lost, and a follower's response comes twice. Such a response has no
// context, so it confirms no read.
type Pacer struct {
	node    *Controller
	replica Replica
	rn      *raft.RawNode
	storage *etcdraft.Storage
	group   ident.RaftGroupID
	self    uint64
	exempt  bool

	// held are the followers that wait for a turn. They are sent no appends.
	held []*heldFollower
	// turn is the follower whose turn it is, or nil.
	turn *heldFollower
	// readBytes counts the bytes that raft has read for followers since the last Ready. starved are the followers for
	// which it got none. They are held after the Ready, which may have earlier appends for them.
	readBytes int64
	starved   []uint64

	// inReady: what raft reads now, it reads to apply it.
	inReady bool
	// applyQueued: the replica is in the line to apply. applyTurn: its turn has come.
	applyQueued, applyTurn bool
	// lost is the entry that could not be read last, or 0.
	lost ident.Index
}

// heldFollower is a follower whose node has granted no credit.
type heldFollower struct {
	id uint64
	// firstMissing is the first entry that raft takes for sent and that was left out, or 0.
	firstMissing uint64
	// spentBytes counts the bytes of its turn.
	spentBytes int64
}

// NewPacer starts raft with a pacer between it and its storage. The replica must take each Ready from NextReady, and
// send each MsgApp by SendAppend.
func (c *Controller) NewPacer(replica Replica, cfg PacerConfig) (*Pacer, *raft.RawNode, error) {
	p := &Pacer{
		node: c, replica: replica, storage: cfg.Storage, group: cfg.Group, self: uint64(cfg.Raft.Replica),
		exempt: cfg.Exempt,
	}

	var err error
	p.rn, err = etcdraft.NewRawNode(cfg.Raft, pacedStorage{cfg.Storage, p})
	return p, p.rn, err
}

// NextReady returns raft's next results, if it has any.
func (p *Pacer) NextReady() (rd raft.Ready, ok bool) {
	if p.rn.HasReady() {
		p.inReady = true
		rd = p.rn.Ready()
		p.inReady = false

		// While entries wait to be applied, raft has one empty Ready after another. A new HardState is a message.
		if (!p.applyQueued && p.lost == 0) || rd.SoftState != nil || len(rd.Messages)+len(rd.ReadStates) > 0 {
			return rd, true
		}
	}

	// All appends are sent, so the windows count what raft has read.
	for _, id := range p.starved {
		p.holdFollower(id, p.windowOf(id))
	}
	p.starved = nil
	p.readBytes = 0
	return rd, false
}

// ForgetFollowers must be called when the leadership has ended.
func (p *Pacer) ForgetFollowers() { p.held = nil }

// pacedStorage is the storage that raft gets.
type pacedStorage struct {
	*etcdraft.Storage
	pacer *Pacer
}

func (s pacedStorage) read(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	switch p := s.pacer; {
	case p.exempt || ident.Index(lo) < s.First():
	case p.inReady:
		return p.readToApply(lo, hi, maxSize)
	case maxSize == etcdraft.MaxSizePerMsg: // else raft looks for membership changes, and keeps nothing
		return p.readToSend(lo, hi)
	}
	return s.Storage.Entries(lo, hi, maxSize)
}

func (p *Pacer) readToApply(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	q := &p.node.applying
	inTurn := p.applyTurn
	p.applyTurn = false

	// Each apply worker gets a share of what is free.
	if free := q.free(inTurn); free > 0 {
		share := max(free/int64(p.node.applyWorkers), applyTurnBytes)
		return p.storage.Entries(lo, hi, min(maxSize, uint64(share)))
	}
	if p.isUrgent(lo) {
		return p.storage.Entries(lo, lo+1, maxSize)
	}

	// A replica that found nothing in its turn keeps its place.
	if !p.applyQueued {
		p.applyQueued = true
		need := min(p.estimateBytes(lo, hi), applyTurnBytes)
		q.enqueue(claim{replica: p.replica, need: need, turn: p.resumeApply}, inTurn || p.goesFirst(lo-1))
	}
	return nil, nil
}

func (p *Pacer) resumeApply(o *raftwire.Outbox) {
	p.applyQueued = false
	p.applyTurn = true
	p.replica.HandleReady(o)
	p.applyTurn = false
}

// readToSend reads entries for a follower. Raft does not say for which, so one of those at lo must have credit.
func (p *Pacer) readToSend(lo, hi uint64) ([]*pb.Entry, error) {
	// Entries that are on their way take no credit, because admitAppend leaves them out.
	if p.turn != nil && lo < p.turn.firstMissing {
		return p.storage.Entries(lo, min(hi, p.turn.firstMissing), etcdraft.MaxSizePerMsg)
	}

	end := lo
	if p.isUrgent(lo) {
		end++
	}
	var starved []uint64
	p.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		switch {
		case id == p.self || pr.Next != lo || pr.IsPaused() || p.findHeld(id) != nil:
		case !p.hasCredit(id, p.windowOf(id), p.readBytes):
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

	es, err := p.storage.Entries(lo, end, etcdraft.MaxSizePerMsg)
	p.readBytes += etcdraft.DataBytes(es)
	return es, err
}

// hasCredit reports whether a follower may be sent entries, after so many bytes that its window does not count yet.
func (p *Pacer) hasCredit(id uint64, w *window, uncounted int64) bool {
	t := p.turnOf(id)
	return w == nil || w.quota.free(t != nil && t.spentBytes+uncounted < sendTurnBytes) > uncounted
}

// SendAppend sends a MsgApp to a follower's node, if that has granted credit.
func (p *Pacer) SendAppend(o *raftwire.Outbox, node ident.NodeID, m *pb.Message) {
	w := p.node.windows.find(node)
	express := false
	if p.isLightAfter(m.GetIndex()) && !etcdraft.IsNeeded(m) {
		m.Context = lightContext
		express = p.takesExpress(m, w)
	}
	bytes, ok := p.admitAppend(m, w, express)
	if !ok {
		return
	}

	class := transport.Append
	if express || (bytes == 0 && p.mayOvertake(node, m)) {
		class = transport.Control
	}
	o.AddAppend(node, class, raftwire.Append{Group: p.group, Message: m, OnDrop: p, Meter: w, Bytes: bytes})
}

// Dropped implements raftwire.DropListener: raft must probe the follower again.
func (p *Pacer) Dropped(to ident.ReplicaID) {
	p.replica.RunOnWorker(func(*raftwire.Outbox) { p.rn.ReportUnreachable(uint64(to)) })
}

// admitAppend reports whether an append is sent now, and the bytes that it takes of the window w, which may be nil. It
// removes the entries from m that are on their way.
func (p *Pacer) admitAppend(m *pb.Message, w *window, express bool) (bytes int64, ok bool) {
	id := m.GetTo()
	t := p.turnOf(id)
	if t != nil && !cutBefore(m, t.firstMissing) {
		return 0, false
	}

	// A held follower is not even sent small entries: they would leave a gap.
	f := p.findHeld(id)
	exempt := p.exempt || express || etcdraft.IsSmall(m.GetEntries())
	if f == nil && !exempt && !p.hasCredit(id, w, 0) {
		f = p.holdFollower(id, w)
	}
	if f != nil {
		if first := m.GetIndex() + 1; len(m.GetEntries()) > 0 && (f.firstMissing == 0 || first < f.firstMissing) {
			f.firstMissing = first
		}
		return 0, false
	}

	if exempt || w == nil {
		return 0, true
	}
	bytes = etcdraft.DataBytes(m.GetEntries())
	w.quota.add(bytes)
	if t != nil {
		t.spentBytes += bytes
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

// mayOvertake reports whether an append takes the control stream, to pass the records of other groups.
func (p *Pacer) mayOvertake(node ident.NodeID, m *pb.Message) bool {
	_, urgentCommit := p.replica.UrgentEntries()
	urgent := p.exempt || urgentCommit > 0
	if !urgent || !p.node.windows.isCongested(node) || etcdraft.DataBytes(m.GetEntries()) > expressBytes {
		return false
	}

	// It must not pass an append of its own group.
	pr := p.progressOf(m.GetTo())
	return pr.State == tracker.StateProbe || pr.Match == m.GetIndex()
}

// holdFollower puts a follower in the line of its window, unless it is there or its node is not connected.
func (p *Pacer) holdFollower(id uint64, w *window) *heldFollower {
	f := p.findHeld(id)
	if f != nil || w == nil {
		return f
	}

	f = &heldFollower{id: id}
	if p.replica.State().IsLeader() { // else the append is left over from a lost leadership
		p.held = append(p.held, f)
		p.awaitTurn(f, w, p.goesFirst(p.progressOf(id).Match))
	}
	return f
}

func (p *Pacer) awaitTurn(f *heldFollower, w *window, first bool) {
	lag := p.estimateBytes(p.progressOf(f.id).Match, uint64(p.replica.State().Last)+1)
	turn := func(o *raftwire.Outbox) { p.resumeFollower(o, f, w) }
	w.quota.enqueue(claim{replica: p.replica, need: min(max(lag, 1), sendTurnBytes), turn: turn}, first)
}

// resumeFollower is the turn of a held follower.
func (p *Pacer) resumeFollower(o *raftwire.Outbox, f *heldFollower, w *window) {
	p.replica.HandleReady(o) // the appends of this pass follow those that were left out
	at := slices.Index(p.held, f)
	if at < 0 || p.replica.Ended() {
		return
	}
	if w.quota.free(true) <= 0 { // those before it took more than was estimated
		p.awaitTurn(f, w, true)
		return
	}

	p.held = slices.Delete(p.held, at, at+1)
	p.turn = f
	defer func() { p.turn = nil }()

	// Raft takes entries for sent that were left out. It goes back to the last acknowledgement, and sends all from
	// there.
	pr := p.progressOf(f.id)
	if f.firstMissing > 0 && pr.State == tracker.StateReplicate {
		p.rn.ReportUnreachable(f.id)
		p.repeatResponse(o, pb.MsgAppResp, f.id, pr.Match)
		return
	}

	// Raft knows where to go on, and sends one append for each response to a heartbeat.
	f.firstMissing = 0
	for {
		before := pr.Next
		p.repeatResponse(o, pb.MsgHeartbeatResp, f.id, 0)
		pr = p.progressOf(f.id)
		if pr.Next <= before || pr.Next > uint64(p.replica.State().Last) || p.findHeld(f.id) != nil {
			return
		}
	}
}

// repeatResponse gives raft a response of a follower that says nothing new.
func (p *Pacer) repeatResponse(o *raftwire.Outbox, typ pb.MessageType, from, index uint64) {
	_ = p.rn.Step(&pb.Message{ // an error means that the follower was removed
		Type: &typ, From: &from, To: new(p.self), Term: new(uint64(p.replica.State().Term)), Index: &index,
	})
	p.replica.HandleReady(o)
}

func (p *Pacer) findHeld(id uint64) *heldFollower {
	for _, f := range p.held {
		if f.id == id {
			return f
		}
	}
	return nil
}

// turnOf returns the follower if it is its turn, else nil.
func (p *Pacer) turnOf(id uint64) *heldFollower {
	if p.turn != nil && p.turn.id == id {
		return p.turn
	}
	return nil
}

func (p *Pacer) windowOf(id uint64) *window { return p.node.windows.find(p.replica.NodeOf(id)) }

func (p *Pacer) isUrgent(index uint64) bool {
	termStart, urgentCommit := p.replica.UrgentEntries()
	return ident.Index(index) == termStart || ident.Index(index) == urgentCommit
}

// estimateBytes returns about the size of the entries from lo to before hi.
func (p *Pacer) estimateBytes(lo, hi uint64) int64 {
	return p.storage.MeanEntryBytes(p.replica.State().Last) * (int64(hi) - int64(lo))
}

func (p *Pacer) progressOf(id uint64) (found tracker.Progress) {
	p.rn.WithProgress(func(other uint64, _ raft.ProgressType, pr tracker.Progress) {
		if other == id {
			found = pr
		}
	})
	return found
}
