package group

import (
	"chronik/internal/base/ordered"
	"chronik/internal/coordinator/share/sharestate"
)

// These are estimates of the heap, without texts. A group and a member include their state on the leader.
const (
	// OffsetBytes is the memory of a committed offset, without the names of its group and topic and its metadata.
	OffsetBytes  = 128
	groupBytes   = 512
	memberBytes  = 512
	bindingBytes = 64
	// itemBytes is for a topic or a partition in a list, and subtopologyBytes for a part of a Streams topology.
	itemBytes        = 32
	subtopologyBytes = 1024
	// runBytes is for a run of a share-partition state.
	runBytes = 5
	// maxForecast keeps a few huge groups from making each new one look huge.
	maxForecast = 256 << 10
)

// sized is a tree that estimates its memory. The estimate is not replicated, and apply never reads it.
type sized[V any] struct {
	*ordered.Map[string, V]
	bytes int64
}

func newSized[V any]() *sized[V] { return &sized[V]{Map: &ordered.Map[string, V]{}} }

func (t *sized[V]) Copy() *sized[V] { return &sized[V]{t.Map.Copy(), t.bytes} }

func (t *sized[V]) Set(key string, value V) (old V, had bool) {
	old, had = t.Map.Set(key, value)
	switch {
	case !had:
		t.bytes += int64(len(key) + sizeOf(value))
	case !sameMembers(old, value):
		t.bytes += int64(sizeOf(value) - sizeOf(old))
	}
	return old, had
}

func (t *sized[V]) Delete(key string) {
	if old, had := t.Map.Delete(key); had {
		t.bytes -= int64(len(key) + sizeOf(old))
	}
}

// sameMembers reports whether two groups differ only in their counts. So a commit need not visit the members.
func sameMembers(old, now any) bool {
	a, isGroup := old.(*groupState)
	b, _ := now.(*groupState)
	return isGroup && a.meta == b.meta && a.nextGen == b.nextGen
}

func sizeOf(value any) int {
	switch v := value.(type) {
	case *Offset:
		return OffsetBytes + len(v.Metadata)
	case binding:
		return bindingBytes
	case *sharestate.State:
		return OffsetBytes + runBytes*int(v.Runs.Len())
	default:
		return value.(*groupState).size()
	}
}

func (g *groupState) size() int {
	n := groupBytes
	if g.meta != nil {
		n += groupBytes // the leader keeps a classic group in memory after its last member
		for i := range g.meta.Members {
			m := &g.meta.Members[i]
			n += memberBytes + len(m.ID) + len(m.ClientID) + len(m.Subscription) + len(m.Assignment)
		}
	}
	if g.nextGen == nil {
		return n
	}
	for _, m := range g.nextGen.Members {
		items := len(m.Topics) + len(m.Assigned) + len(m.TargetAssignment)
		n += memberBytes + len(m.ID) + len(m.Client.ID) + itemBytes*items
	}
	if t := g.nextGen.Topology; t != nil {
		n += subtopologyBytes * len(t.Subtopologies)
	}
	return n + itemBytes*len(g.nextGen.Topics)
}

func (s *state) bytes() int64 {
	pending := 2 * OffsetBytes * int64(s.pending.Len()) // each is in two trees
	return s.groups.bytes + s.offsets.bytes + s.bindings.bytes + s.shareState.bytes + pending
}

// Bytes estimates the memory of the shard's groups, also on a follower.
func (c *Coordinator) Bytes() int64 {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	return c.sm.st.bytes()
}

// BytesIfNew returns the memory that a new group will probably take. Its offsets come later, so that is the mean of the
// shard. It returns 0 if the group exists, or if the Coordinator does not serve.
func (c *Coordinator) BytesIfNew(id string) (bytes int64) {
	if c.sm.group(id) != nil {
		return 0
	}
	c.shard.Do(func() {
		if c.shard.Err() != nil || c.groups[id] != nil || c.nextGen[id] != nil {
			return
		}
		c.sm.mu.RLock()
		defer c.sm.mu.RUnlock()
		if c.sm.st.group(id) != nil { // a new leader has applied it meanwhile
			return
		}
		mean := c.sm.st.bytes() / int64(c.sm.st.groups.Len()+1)
		bytes = max(min(mean, maxForecast), int64(groupBytes+len(id)))
	})
	return bytes
}
