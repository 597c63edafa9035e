// Package leaders is the table of the groups' leaders. Every node needs it to send
// requests to the right node. It is not replicated: each node records the groups that it
// leads itself, and nodes send each other these claims. A lost message is repaired by the
// next complete list (All). So an entry may be old: the node that receives a request
// decides whether it leads.
package leaders

import (
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
)

// Leader is the last known leader of a group.
type Leader struct {
	Node ident.NodeID // 0: unknown
	Term ident.Term
}

// Table has the known leader of each group. This node's replicas (Set, Observe) and the
// claims of other nodes (Merge) change it. The newest term wins; within a term only the
// claims of its leader count. Reads take no lock.
type Table struct {
	groups sync.Map // ident.RaftGroupID → *known; written with mu held

	mu      sync.Mutex
	mine    map[ident.RaftGroupID]ident.Term                // the groups that this node leads
	led     map[ident.NodeID]map[ident.RaftGroupID]struct{} // the groups of each leader
	unsent  []claim                                         // see Changes
	self    ident.NodeID
	changed task.Signal
}

// known is the table's knowledge of a group.
type known struct {
	Leader
	ended time.Time // when the last leader resigned, if there is none now
}

// New returns an empty table for node self.
func New(self ident.NodeID) *Table {
	return &Table{
		self: self,
		mine: map[ident.RaftGroupID]ident.Term{},
		led:  map[ident.NodeID]map[ident.RaftGroupID]struct{}{},
	}
}

// Get returns the leader of a group; the zero Leader if none is known.
func (l *Table) Get(group ident.RaftGroupID) Leader {
	if v, ok := l.groups.Load(group); ok {
		return v.(*known).Leader
	}
	return Leader{}
}

// Leads reports whether a node is the known leader of any group. Unlike other reads, it takes the lock.
func (l *Table) Leads(node ident.NodeID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.led[node]) > 0
}

// Changing reports whether the group's leader has resigned within the time lately and the next one is not known yet.
func (l *Table) Changing(group ident.RaftGroupID, lately time.Duration) bool {
	v, ok := l.groups.Load(group)
	return ok && v.(*known).Node == 0 && time.Since(v.(*known).ended) < lately
}

// Set records whether this node leads a group in a term. It reports whether that is news for the other nodes.
func (l *Table) Set(group ident.RaftGroupID, term ident.Term, leading bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := claim{group, term, leading}
	if leading {
		l.mine[group] = term
	} else {
		delete(l.mine, group)
		cur := l.Get(group)
		if cur.Node != l.self {
			return false // this node never claimed it
		}
		c.term = cur.Term
	}
	if !l.put(l.self, c) {
		return false
	}
	l.changed.Notify()
	l.unsent = append(l.unsent, c)
	return true
}

// Changes returns a delta with all that Set has changed since the last call, nil if that is nothing.
func (l *Table) Changes() []byte {
	l.mu.Lock()
	claims := l.unsent
	l.unsent = nil
	l.mu.Unlock()
	if len(claims) == 0 {
		return nil
	}
	return encodeClaims(claimDelta, claims)
}

// Observe records a leader that a local replica has learned from Raft. It never replaces
// the leader's own claim in that term.
func (l *Table) Observe(group ident.RaftGroupID, term ident.Term, node ident.NodeID) {
	if node == 0 || node == l.self || l.Get(group).Term >= term {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Get(group).Term < term && l.put(node, claim{group, term, true}) {
		l.changed.Notify()
	}
}

// Forget drops a deleted group.
func (l *Table) Forget(group ident.RaftGroupID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mine, group)
	cur := l.Get(group)
	if cur == (Leader{}) {
		return
	}
	delete(l.led[cur.Node], group)
	l.groups.Delete(group)
}

// Prune drops all deleted groups. Forget does not reach those without a replica on this node, and a late claim adds a
// group again.
func (l *Table) Prune(deleted func(ident.RaftGroupID) bool) {
	for key := range l.groups.Range {
		if group := key.(ident.RaftGroupID); deleted(group) {
			l.Forget(group)
		}
	}
}

// All returns all groups that this node leads. It is sent to a node that connects,
// and repeated from time to time, because deltas may be lost.
func (l *Table) All() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	claims := make([]claim, 0, len(l.mine))
	for g, t := range l.mine {
		claims = append(claims, claim{g, t, true})
	}
	return encodeClaims(claimAll, claims)
}

// ErrFrame is wrapped by the errors of Merge: the frame is malformed.
var ErrFrame = errors.New("leaders: malformed frame")

// Merge adds the result of All or a delta of node from to the table.
func (l *Table) Merge(from ident.NodeID, frame []byte) error {
	kind, claims, err := decodeClaims(frame)
	if err != nil {
		return err
	}
	if from == l.self {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	changed := false
	for _, c := range claims {
		changed = l.put(from, c) || changed
	}
	if kind == claimAll {
		said := make(map[ident.RaftGroupID]struct{}, len(claims))
		for _, c := range claims {
			said[c.group] = struct{}{}
		}
		for g := range l.led[from] {
			if _, ok := said[g]; !ok {
				changed = l.put(from, claim{g, l.Get(g).Term, false}) || changed
			}
		}
	}
	if changed {
		l.changed.Notify()
	}
	return nil
}

// Changed returns a channel that is closed at the next change of any leader. Call it
// before Get, so that no change in between is missed.
func (l *Table) Changed() <-chan struct{} { return l.changed.Wait() }

// put adds one claim of node from and reports whether it changed the table. l.mu is held.
func (l *Table) put(from ident.NodeID, c claim) bool {
	cur := l.Get(c.group)
	if c.term < cur.Term || (c.term == cur.Term && cur.Node != from && cur.Node != 0) {
		return false
	}
	next := known{Leader: Leader{Term: c.term}}
	if c.leading {
		next.Node = from
	}
	if next.Leader == cur {
		return false
	}
	if cur.Node != 0 && next.Node == 0 {
		next.ended = time.Now()
	}
	delete(l.led[cur.Node], c.group)
	if c.leading {
		if l.led[from] == nil {
			l.led[from] = map[ident.RaftGroupID]struct{}{}
		}
		l.led[from][c.group] = struct{}{}
	}
	l.groups.Store(c.group, &next)
	return true
}

// A frame is [version 1][kind][uvarint count] and for each claim
// [uvarint group][uvarint term][1 leading, 0 resigned]. The kind is 0 for everything that the sender leads, and 1 for
// changes.
const (
	claimVersion  = 1
	claimAll      = 0
	claimDelta    = 1
	claimMinBytes = 3
)

type claim struct {
	group   ident.RaftGroupID
	term    ident.Term
	leading bool
}

func encodeClaims(kind byte, claims []claim) []byte {
	b := make([]byte, 0, 8+len(claims)*8)
	b = append(b, claimVersion, kind)
	b = binary.AppendUvarint(b, uint64(len(claims)))
	for _, c := range claims {
		b = binary.AppendUvarint(b, uint64(c.group))
		b = binary.AppendUvarint(b, uint64(c.term))
		b = codec.AppendFlag(b, c.leading)
	}
	return b
}

func decodeClaims(b []byte) (kind byte, claims []claim, err error) {
	r := codec.NewReader(b, ErrFrame)
	r.Version(claimVersion)
	at := r.Offset()
	if kind = r.U8("kind"); kind > claimDelta {
		r.Fail(at, "kind %d", kind)
	}
	count := r.CountUvarint(claimMinBytes, "claims")
	claims = make([]claim, 0, count)
	for range count {
		c := claim{group: ident.RaftGroupID(r.Uvarint("group")), term: ident.Term(r.Uvarint("term"))}
		at := r.Offset()
		leading := r.U8("leading")
		if leading > 1 {
			r.Fail(at, "leading is %d, not 0 or 1", leading)
		}
		c.leading = leading == 1
		claims = append(claims, c)
	}
	return kind, claims, r.End()
}
