package leaders

import (
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
)

// Voter is a group's voter on a node.
type Voter struct {
	RaftGroup ident.RaftGroupID
	Node      ident.NodeID
}

// Lagging has the voters that are not in sync: they lack records, or are away. Each node sends the others the complete
// list for the groups that it leads, which is normally empty. A node that has lost a leadership repeats the voters of
// that group until the new leader's list is there. So a voter lags if any list has it.
//
// Package controller decides which voters are in sync.
type Lagging struct {
	some  atomic.Bool // a list has voters
	mu    sync.RWMutex
	lists map[ident.NodeID]lagList
}

// lagList is the latest list from one node.
type lagList struct {
	received time.Time
	voters   map[Voter]struct{}
}

// listValid is how long a list counts. Each node repeats its own every one or two seconds.
const listValid = 10 * time.Second

// NewLagging returns a table without lists.
func NewLagging() *Lagging { return &Lagging{lists: map[ident.NodeID]lagList{}} }

// Set replaces the list of node from.
func (l *Lagging) Set(from ident.NodeID, voters []Voter) {
	list := lagList{received: time.Now()}
	if len(voters) > 0 {
		list.voters = make(map[Voter]struct{}, len(voters))
		for _, v := range voters {
			list.voters[v] = struct{}{}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lists[from] = list
	some := false
	for _, list := range l.lists {
		some = some || len(list.voters) > 0
	}
	l.some.Store(some)
}

// Merge replaces the list of node from by the one in a frame.
func (l *Lagging) Merge(from ident.NodeID, frame []byte) error {
	voters, err := decodeVoters(frame)
	if err != nil {
		return err
	}
	l.Set(from, voters)
	return nil
}

// Has reports whether a voter lags, as far as this node knows.
func (l *Lagging) Has(v Voter) bool {
	if !l.some.Load() {
		return false
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, list := range l.lists {
		if _, ok := list.voters[v]; ok && time.Since(list.received) < listValid {
			return true
		}
	}
	return false
}

// A frame is [version 1][uvarint count] and for each voter [uvarint group][uvarint node].
const (
	votersVersion = 1
	voterMinBytes = 2
)

// EncodeVoters returns the frame for a list.
func EncodeVoters(voters []Voter) []byte {
	b := make([]byte, 0, 8+len(voters)*6)
	b = append(b, votersVersion)
	b = binary.AppendUvarint(b, uint64(len(voters)))
	for _, v := range voters {
		b = binary.AppendUvarint(b, uint64(v.RaftGroup))
		b = binary.AppendUvarint(b, uint64(v.Node))
	}
	return b
}

func decodeVoters(b []byte) ([]Voter, error) {
	r := codec.NewReader(b, ErrFrame)
	r.Version(votersVersion)
	count := r.CountUvarint(voterMinBytes, "voters")
	voters := make([]Voter, 0, count)
	for range count {
		group, at := r.Uvarint("group"), r.Offset()
		node := r.Uvarint("node")
		if node == 0 || node > 1<<31-1 {
			r.Fail(at, "node %d", node)
		}
		voters = append(voters, Voter{ident.RaftGroupID(group), ident.NodeID(node)})
	}
	return voters, r.End()
}
