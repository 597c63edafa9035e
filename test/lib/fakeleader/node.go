// Package fakeleader has a node that leads Raft groups in memory, and its object store. The tests of objstore/scheduler
// and objstore/cleaner use it.
package fakeleader

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/cleaner"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/internal/raft/checkpoint"
)

// The cluster of a Site, and the group that its node leads from the start.
const (
	ClusterID = "AbCdEfGhIjKlMnOpQrStUv"
	Group     = ident.RaftGroupID(7)
)

// State is the state of a group. Its blob has the names of the remote folders.
type State struct {
	scheduler.Led
	Files  []File
	Remote []string
	First  int64
}

// File is a data file.
type File struct {
	Name string
	Data []byte
}

// Node implements RaftGroups.
type Node struct {
	mu      sync.Mutex
	States  []State
	NodeIDs []ident.NodeID
	// Total replaces the number of groups in the metadata.
	Total int

	// Deposed: other nodes lead, and this one does not know it.
	Deposed, Short atomic.Bool
	// Ahead is the error of the node's clock.
	Ahead atomic.Int64
	// Captures counts all of them, Held those that have not ended, and Read the bytes of data files.
	Captures, Held, Read atomic.Int64
}

// Lead adds a group, or gives it a new term.
func (n *Node) Lead(g ident.RaftGroupID, kind ident.RaftGroupKind, term ident.Term) {
	n.mu.Lock()
	if !slices.ContainsFunc(n.States, func(s State) bool { return s.RaftGroup == g }) {
		n.States = append(n.States, State{Led: scheduler.Led{RaftGroup: g, Kind: kind, Name: fmt.Sprintf("orders-%d", g)}})
	}
	n.mu.Unlock()
	n.Apply(g, func(s *State) { s.Term = term })
}

// Apply changes a group by one entry.
func (n *Node) Apply(g ident.RaftGroupID, change func(*State)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := &n.States[slices.IndexFunc(n.States, func(s State) bool { return s.RaftGroup == g })]
	s.Applied++
	s.Files, s.Remote = slices.Clone(s.Files), slices.Clone(s.Remote) // captures keep the old ones
	change(s)
}

// Write appends bytes to the last file of a group.
func (n *Node) Write(g ident.RaftGroupID, size int) {
	n.Apply(g, func(s *State) {
		if len(s.Files) == 0 {
			s.Files = []File{{Name: fmt.Sprintf("%d.log", s.Applied)}}
		}
		f := &s.Files[len(s.Files)-1]
		f.Data = append(f.Data, testkit.Noise(uint64(s.Applied), size)...)
	})
}

// Expire removes all records of a group, and writes new ones.
func (n *Node) Expire(g ident.RaftGroupID) {
	n.Apply(g, func(s *State) { s.Files = nil })
	n.Write(g, 100)
}

// State returns the present state of a group.
func (n *Node) State(g ident.RaftGroupID) State {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.States[slices.IndexFunc(n.States, func(s State) bool { return s.RaftGroup == g })]
}

func (n *Node) wall() time.Time { return time.Now().Add(time.Duration(n.Ahead.Load())) }

// Led implements scheduler.RaftGroups.
func (n *Node) Led() (led []scheduler.Led) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.States {
		if s.Term != 0 {
			led = append(led, s.Led)
		}
	}
	return led
}

// LedMetadata implements scheduler.RaftGroups.
func (n *Node) LedMetadata() (scheduler.Led, bool) {
	for _, l := range n.Led() {
		if l.Kind == ident.KindMetadata {
			return l, true
		}
	}
	return scheduler.Led{}, false
}

// Nodes implements scheduler.RaftGroups.
func (n *Node) Nodes() map[ident.NodeID]bool {
	all := map[ident.NodeID]bool{}
	for _, id := range n.NodeIDs {
		all[id] = true
	}
	return all
}

// Count implements scheduler.RaftGroups.
func (n *Node) Count() (groups, nodes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return max(n.Total, len(n.States)), len(n.NodeIDs)
}

// Topic implements scheduler.RaftGroups.
func (n *Node) Topic(scheduler.Led) *layout.Topic { return &layout.Topic{ID: "tid", Name: "orders"} }

// DiskShort implements scheduler.RaftGroups.
func (n *Node) DiskShort() bool { return n.Short.Load() }

// Confirm implements scheduler.RaftGroups.
func (n *Node) Confirm(_ context.Context, l scheduler.Led) error {
	if n.Deposed.Load() || n.State(l.RaftGroup).Term != l.Term {
		return scheduler.ErrNotLed
	}
	return nil
}

// RemoteState implements scheduler.RaftGroups.
func (n *Node) RemoteState(ctx context.Context, l scheduler.Led) (cleaner.RemoteState, error) {
	s := n.State(l.RaftGroup)
	return cleaner.RemoteState{Folders: s.Remote, Index: s.Applied, FirstOffset: s.First}, n.Confirm(ctx, l)
}

// RemoteFolders implements scheduler.RaftGroups.
func (n *Node) RemoteFolders(blob []byte) ([]string, error) {
	return strings.Fields(string(blob)), nil
}

// Capture implements scheduler.RaftGroups.
func (n *Node) Capture(l scheduler.Led, done func(scheduler.Capture, error)) {
	done(n.CaptureNow(l.RaftGroup), nil)
}

// CaptureNow captures the present state of a group.
func (n *Node) CaptureNow(g ident.RaftGroupID) *Capture {
	n.Captures.Add(1)
	n.Held.Add(1)
	return &Capture{State: n.State(g), n: n}
}

// Capture implements scheduler.Capture.
type Capture struct {
	State
	n        *Node
	file     []byte
	released atomic.Bool
}

// Index implements scheduler.Capture.
func (c *Capture) Index() ident.Index { return c.Applied }

// Release implements scheduler.Capture.
func (c *Capture) Release() {
	if !c.released.Swap(true) {
		c.n.Held.Add(-1)
	}
}

// Open implements scheduler.Capture.
func (c *Capture) Open(at time.Time) (layout.Info, []checkpoint.DataFile, error) {
	if c.released.Load() {
		return layout.Info{}, nil, layout.ErrReleased
	}
	ck := checkpoint.Checkpoint{Group: c.RaftGroup, Point: checkpoint.Point{Index: c.Applied, Term: 1}, CreatedAt: at}
	for _, f := range c.Files {
		ck.Files = append(ck.Files, checkpoint.DataFile{Name: f.Name, Size: int64(len(f.Data))})
	}
	c.file = testkit.Must(checkpoint.Encode(ck, checkpoint.None,
		strings.NewReader(strings.Join(c.Remote, " ")).WriteTo))
	info := layout.Info{Name: c.Name, Kind: c.Kind, Index: c.Applied, Term: 1, CreatedAt: at, NextOffset: int64(len(c.Files))}
	return info, append([]checkpoint.DataFile{{Name: checkpoint.FileName, Size: int64(len(c.file))}}, ck.Files...), nil
}

// ReadPinned implements scheduler.Capture.
func (c *Capture) ReadPinned(_ context.Context, file string, p []byte, off int64) error {
	if file == checkpoint.FileName {
		copy(p, c.file[off:])
		return nil
	}
	if c.released.Load() {
		return layout.ErrReleased
	}
	c.n.Read.Add(int64(len(p)))
	copy(p, c.Files[slices.IndexFunc(c.Files, func(f File) bool { return f.Name == file })].Data[off:])
	return nil
}

// Upload uploads the capture as a backup of the time at.
func (c *Capture) Upload(ctx context.Context, cl *layout.Claim, at time.Time) (layout.Uploaded, error) {
	defer c.Release()
	info, files, err := c.Open(at)
	if err != nil {
		return layout.Uploaded{}, err
	}
	return cl.Upload(ctx, info, files, c)
}
