package membership

import (
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/transport"
)

// intruderLasts is how long 'chronik health' names a copy after its last attempt.
const intruderLasts = time.Hour

// intruders has the last copy of each node that has tried to connect.
type intruders struct {
	mu     sync.Mutex
	byNode map[ident.NodeID]intruder
	// suspects claim the address of a connected node. Each may only be its restart after a power cut.
	suspects map[ident.NodeID]suspect
}

type intruder struct {
	where string
	at    time.Time
}

type suspect struct {
	// beside is the run of the connected process.
	beside      uint64
	first, last time.Time
}

// maxIntruders bounds the node ids, which the Hellos choose.
const maxIntruders = 1024

func newIntruders() *intruders {
	return &intruders{byNode: map[ident.NodeID]intruder{}, suspects: map[ident.NodeID]suspect{}}
}

// note reports whether the copy is a new one.
func (in *intruders) note(h identity.Hello) (isNew bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	last, isKnown := in.byNode[h.Node]
	if !isKnown && len(in.byNode) >= maxIntruders {
		return false
	}
	const most = 256
	in.byNode[h.Node] = intruder{h.RaftAddr[:min(len(h.RaftAddr), most)], time.Now()}
	return last.where != in.byNode[h.Node].where
}

func (in *intruders) suspect(h identity.Hello, beside uint64) {
	in.mu.Lock()
	defer in.mu.Unlock()
	s := in.suspects[h.Node]
	if s.beside != beside {
		s = suspect{beside: beside, first: time.Now()}
	}
	s.last = time.Now()
	in.suspects[h.Node] = s
}

// look makes an intruder of each suspect beside which the other process has stayed connected, and forgets old ones.
func (in *intruders) look(peers []transport.PeerStatus) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, p := range peers {
		switch s, isSuspect := in.suspects[p.Node]; {
		case !isSuspect:
		case !p.Up || p.Info.Run != s.beside:
			delete(in.suspects, p.Node)
		case time.Since(s.first) >= claimGrace:
			delete(in.suspects, p.Node)
			if s.last.Sub(s.first) >= time.Second { // and not the late Hello of an earlier run
				in.byNode[p.Node] = intruder{p.RefusedFrom, s.last}
			}
		}
	}
	maps.DeleteFunc(in.byNode, func(_ ident.NodeID, i intruder) bool { return time.Since(i.at) > intruderLasts })
}

// problems are notes, because the cluster is unharmed. Their texts are the same on all nodes.
func (in *intruders) problems() (all []api.GroupProblem) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(in.byNode)) {
		all = append(all, api.GroupProblem{Problem: finding.Intruder.On(int32(node)).Textf(
			"a copy of node %d at %s has tried to connect in the last hour, and was refused",
			node, in.byNode[node].where)})
	}
	return all
}
