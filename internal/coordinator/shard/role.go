package shard

import (
	"sync"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

// Role is whether a replica leads its Raft group. The state machine of a coordinator embeds a Role, so that raftgroup
// reports changes to it. The zero value does not lead.
type Role struct {
	mu      sync.Mutex
	leading bool
	term    ident.Term
	changed func() // called after each change, without mu; nil: no Shard is started
}

var _ raftgroup.RoleWatcher = (*Role)(nil)

// RoleChanged implements raftgroup.RoleWatcher.
func (r *Role) RoleChanged(_ ident.NodeID, term ident.Term, leading bool) {
	r.mu.Lock()
	r.leading, r.term = leading, term
	changed := r.changed
	r.mu.Unlock()
	if changed != nil {
		changed()
	}
}

func (r *Role) watch(changed func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changed = changed
}

func (r *Role) current() (term ident.Term, leading bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.term, r.leading
}
