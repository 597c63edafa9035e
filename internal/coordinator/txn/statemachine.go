package txn

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
)

// StateMachine is the state machine of a transaction coordinator's shard.
type StateMachine struct {
	shard.Role // the Coordinator follows it

	mu      sync.RWMutex // guards the fields below; held for computing only
	st      *state
	changed time.Time // when st changed last on this node
	// base is the shard's time at the moment at, which was before this replica became the leader.
	base int64
	at   time.Time
}

var (
	_ raftgroup.StateMachine = (*StateMachine)(nil)
	_ raftgroup.RoleWatcher  = (*StateMachine)(nil)
)

// Open opens a shard's state machine; it is a raftgroup.OpenFunc.
func Open(_ vfs.FS, dir string, blob []byte, _ []raftgroup.CaptureFile) (raftgroup.StateMachine, error) {
	m := &StateMachine{st: newState()}
	if blob != nil {
		if err := m.Install(dir, blob); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// RoleChanged implements raftgroup.RoleWatcher. A new leader has applied all entries of earlier leaders.
func (m *StateMachine) RoleChanged(leader ident.NodeID, term ident.Term, leading bool) {
	m.mu.Lock()
	m.base, m.at = m.st.nowMs, m.changed
	if m.base == 0 { // the shard is new
		m.at = time.Now()
		m.base = m.at.UnixMilli()
	}
	m.mu.Unlock()
	m.Role.RoleChanged(leader, term, leading)
}

// Now returns the shard's time in milliseconds, on the leader: that of the last entry of earlier leaders, plus the time
// since this node applied it. A change of the node's date has no effect. A node that was away has applied the entry
// late, so its time is behind. A transaction may therefore get more time than its timeout, never less. The entries of
// doChores bound how much.
func (m *StateMachine) Now() int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.base + time.Since(m.at).Milliseconds()
}

// Txn returns the state of a transactional id; nil if it is unknown.
func (m *StateMachine) Txn(id string) *Txn {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.st.txn(id)
}

// view returns the state at this moment in O(1). It is private to the caller.
func (m *StateMachine) view() *state {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.st.clone()
}

// Apply implements raftgroup.StateMachine. Each Result is a result. An entry that does not decode changes nothing on
// any replica. An entry that only a newer release knows halts the replica.
func (m *StateMachine) Apply(entries []raftgroup.Entry) ([]raftgroup.Result, error) {
	results := make([]raftgroup.Result, len(entries))
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changed = time.Now()
	for i, e := range entries {
		res, err := m.st.apply(e)
		if errors.Is(err, codec.ErrNewer) {
			return nil, fmt.Errorf("entry %d: %w", e.Index, err)
		}
		if err != nil {
			res.err = err
		}
		results[i] = res
	}
	return results, nil
}

// Capture implements raftgroup.StateMachine.
func (m *StateMachine) Capture() (raftgroup.Capture, error) {
	return raftgroup.BlobCapture{WriterTo: m.view()}, nil
}

// Install implements raftgroup.StateMachine.
func (m *StateMachine) Install(dir string, blob []byte) error {
	st, err := readState(blob)
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.st, m.changed = st, time.Now()
	return nil
}

// Close implements raftgroup.StateMachine.
func (m *StateMachine) Close() error { return nil }
