package raftgroup

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftlog"
)

// MemoryStateMachine is the reference StateMachine: a map from key to value. An
// entry's data is "key=value"; its Result is the value the key had before. All
// of its state is in the blob, so it has no files.
type MemoryStateMachine struct {
	mu    sync.Mutex
	state memoryState
}

// memoryState is the content of a checkpoint.
type memoryState struct {
	Values map[string]string
	// Applied counts the entries.
	Applied uint64
	Last    ident.Index
}

var errMemoryEntry = errors.New("entry is not key=value")

// OpenMemory is the OpenFunc of MemoryStateMachine.
func OpenMemory(_ vfs.FS, _ string, blob []byte, _ []CaptureFile) (StateMachine, error) {
	m := &MemoryStateMachine{}
	return m, m.load(blob)
}

func (m *MemoryStateMachine) load(blob []byte) error {
	st := memoryState{Values: make(map[string]string)}
	if len(blob) > 0 {
		if err := gob.NewDecoder(bytes.NewReader(blob)).Decode(&st); err != nil {
			return fmt.Errorf("%w: state of %d bytes: %w", ErrCorrupt, len(blob), err)
		}
	}
	if st.Values == nil {
		st.Values = make(map[string]string)
	}
	m.mu.Lock()
	m.state = st
	m.mu.Unlock()
	return nil
}

// Apply implements StateMachine.
func (m *MemoryStateMachine) Apply(entries []Entry) ([]Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([]Result, len(entries))
	for i, e := range entries {
		k, v, ok := strings.Cut(string(e.Data), "=")
		if !ok {
			return nil, fmt.Errorf("index %d: %w", e.Index, errMemoryEntry)
		}
		out[i] = m.state.Values[k]
		m.state.Values[k] = v
		m.state.Applied++
		m.state.Last = e.Index
	}
	return out, nil
}

// Get returns a key's value.
func (m *MemoryStateMachine) Get(key string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Values[key]
}

// Len returns the number of keys.
func (m *MemoryStateMachine) Len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.state.Values)
}

// Capture implements StateMachine. Copying the map is not O(1). A real state machine
// uses a copy-on-write tree.
func (m *MemoryStateMachine) Capture() (Capture, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	st := m.state
	st.Values = maps.Clone(st.Values)
	return &memoryCapture{st: st}, nil
}

// Install implements StateMachine.
func (m *MemoryStateMachine) Install(_ string, blob []byte) error { return m.load(blob) }

// Close implements StateMachine.
func (m *MemoryStateMachine) Close() error { return nil }

type memoryCapture struct{ st memoryState }

func (c *memoryCapture) Sync() error { return nil }

func (c *memoryCapture) WriteTo(w io.Writer) (int64, error) {
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(c.st); err != nil {
		return 0, err
	}
	return b.WriteTo(w)
}

func (c *memoryCapture) Files() []CaptureFile { return nil }
func (c *memoryCapture) Published()           {}
func (c *memoryCapture) Release()             {}

// TestHangingDiskHoldsLittle: if a follower's disk hangs, the entries that it accepts from leaders are bounded for
// the whole node, not for each group. No other node waits for it, and it catches up.
func TestHangingDiskHoldsLittle(t *testing.T) {
	const groups, each, size, limit = 6, 12, 64 << 10, 256 << 10
	var hang atomic.Pointer[chan struct{}] // of node 3's log
	inCluster(t, 3, func(c *cluster) {
		c.tune = func(o *Options) {
			o.MaxInflightBytes, o.MaxUnstoredBytes, o.Policy.KeepEntries = 64<<20, limit, -1
			if o.Node != 3 {
				return
			}
			slow := testkit.Watch(vfs.NewCrashableMem(), func(op testkit.Op) error {
				if h := hang.Load(); h != nil && op.Kind == testkit.OpWriteAt {
					<-*h
				}
				return nil
			})
			l, err := raftlog.Open(raftlog.Options{
				FS:          slow,
				Dir:         "/slow",
				DirectoryID: o.DirectoryID,
				Create:      true,
				FileBytes:   1 << 20,
				MaxBytes:    8 << 20,
				Logger:      c.log,
			})
			must(t, err)
			must(t, o.Log.Close())
			o.Log = l
			c.nodes[3].log = l
		}
	}, func(c *cluster) {
		group := func(i int) ident.RaftGroupID { return ident.RaftGroupID(100 + i) }
		for i := range groups {
			ms := members(3)
			for j := range ms {
				ms[j].Replica += ident.ReplicaID(100 * (i + 1))
			}
			for _, m := range ms {
				s := specFor(m, ms)
				s.Group, s.Key = group(i), fmt.Sprintf("k%d-0", i)
				must(t, c.nodes[m.Node].host.Create([]Spec{s}))
				c.nodes[m.Node].host.Start(s.Group)
			}
		}
		leader := func(i int) *Replica {
			for n := ident.NodeID(1); n <= 2; n++ {
				if r := c.nodes[n].host.Replica(group(i)); r.IsLeader() {
					return r
				}
			}
			c.nodes[3].host.Replica(group(i)).TransferLeadership(0)
			return nil
		}
		third := c.nodes[3].host
		before := uint64(0)
		for i := range groups {
			c.eventually("node 1 or 2 leads, and node 3 follows", func() bool {
				r := leader(i)
				return r != nil && third.Replica(group(i)).lastIndex.Load() == r.lastIndex.Load() &&
					third.unstored.Load() == 0
			})
			before += third.Replica(group(i)).lastIndex.Load()
		}
		h := make(chan struct{})
		hang.Store(&h)
		data := make([]byte, size)
		copy(data, "k=")
		for range each {
			for i := range groups {
				w := make(waiter, 1)
				leader(i).Propose(data, ProposeOptions{Deadline: time.Now().Add(5 * time.Second)}, w)
				must(t, (<-w).err)
			}
		}
		time.Sleep(2 * time.Second)
		held := -before * size
		for i := range groups {
			held += third.Replica(group(i)).lastIndex.Load() * size
		}
		if most := uint64(limit + groups*size); held > most || held < limit {
			t.Errorf("%d bytes are held and not on disk, want about %d", held, limit)
		}
		hang.Store(nil)
		close(h)
		c.eventually("node 3 catches up", func() bool {
			for i := range groups {
				if r := leader(i); r == nil || third.Replica(group(i)).applied.Load() < r.applied.Load() {
					return false
				}
			}
			return true
		})
		c.eventually("nothing is held", func() bool { return third.unstored.Load() == 0 })
	})
}
