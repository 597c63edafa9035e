package group

import (
	"errors"
	"fmt"
	"sync"

	"chronik/internal/base/codec"
	"chronik/internal/base/vfs"
	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
)

// StateMachine is the state machine of a coordinator shard: committed offsets and consumer groups.
type StateMachine struct {
	shard.Role // the Coordinator follows it

	mu sync.RWMutex // guards st; held for computing only
	st *state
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

// Apply implements raftgroup.StateMachine. A Result is nil, errKept, or the
// error of an entry that does not decode, which changes nothing on any replica. An entry
// that only a newer release knows halts the replica.
func (m *StateMachine) Apply(entries []raftgroup.Entry) ([]raftgroup.Result, error) {
	results := make([]raftgroup.Result, len(entries))
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, e := range entries {
		m.st.index = e.Index
		err := m.st.apply(e.Data)
		if errors.Is(err, codec.ErrNewer) {
			return nil, fmt.Errorf("entry %d: %w", e.Index, err)
		}
		if err != nil {
			results[i] = err
		}
	}
	return results, nil
}

// Capture implements raftgroup.StateMachine.
func (m *StateMachine) Capture() (raftgroup.Capture, error) {
	return raftgroup.BlobCapture{WriterTo: m.view()}, nil
}

// view returns the state at this moment in O(1). It is private to the caller.
func (m *StateMachine) view() *state {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.st.clone()
}

// group returns a replicated consumer group, or nil.
func (m *StateMachine) group(id string) *groupState {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.st.group(id)
}

// Install implements raftgroup.StateMachine.
func (m *StateMachine) Install(dir string, blob []byte) error {
	st, err := readState(blob)
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.st = st
	return nil
}

// Close implements raftgroup.StateMachine.
func (m *StateMachine) Close() error { return nil }
