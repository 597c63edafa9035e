// Package losses keeps the notes of acknowledged writes that may be lost, until an operator accepts the loss.
//
// A node notes a loss durably before it acts on it. It also gives its notes to the other nodes, so that they stand
// while it is down. The file belongs to no directory id, and a file that cannot be read counts as a note.
//
// While a note names a group, no node deletes the files of one of its replicas, not even after the deletion of its
// topic. Moves that take a replica away wait, a witness drops nothing, and no node leaves the cluster.
//
// These losses are found:
//
//   - A majority of a group's voters has lost the end of its Raft log: before the group elects the best log.
//   - An older copy of a disk has taken part while each node that knew better was away: when such a node connects to
//     one that has accepted the copy. Each node remembers eight starts of a disk.
//   - A replica has committed entries that its leader lacks: when the leader sends to it.
//   - Two replicas have different records at an offset: by 'chronik verify', and confirmed by the nodes.
//
// A replica cannot always tell that it contradicts its leader. It gives up entries that it did not know to be
// committed, and installs a snapshot that lies beyond its log. It compares only terms, which an older copy of a disk
// can repeat. Only the note of that copy remains then.
//
//	losses.go    the notes of a node
//	book.go      their bounds and their file
//	problems.go  what 'chronik health' says
package losses

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
)

// Cause is the reason for a note. Its values are stored, and sent to other nodes.
type Cause string

// The causes.
const (
	// Diverged: replicas on the node have committed entries that their leaders lack.
	Diverged Cause = "diverged"
	// Differs: replicas on the node have other records than those on another one.
	Differs Cause = "differs"
	// Fork: an older copy of a data directory has taken part in the cluster.
	Fork Cause = "fork"
	// UnsureMajority: a majority of the voters has lost the ends of its Raft logs.
	UnsureMajority Cause = "unsure_majority"
	// Unknown: the node has lost its notes, or has too many.
	Unknown Cause = "unknown"
)

// Note says that acknowledged writes of some Raft groups may be lost.
type Note struct {
	Cause Cause `json:"cause"`
	// Node has found the loss.
	Node ident.NodeID `json:"node"`
	// Restored is the node with the older copy of a Fork.
	Restored ident.NodeID `json:"restored,omitempty"`
	// Groups are sorted names. More is set if further groups did not fit.
	Groups []string `json:"groups,omitempty"`
	More   bool     `json:"more,omitempty"`
}

// Noted has notes of any nodes.
type Noted []Note

// Concerns reports whether a note names a group, or may have omitted it. Any replica of such a group may have the only
// copy of lost writes, whatever the cause, and whichever node has found it.
func (all Noted) Concerns(group string) bool {
	return slices.ContainsFunc(all, func(note Note) bool {
		_, named := slices.BinarySearch(note.Groups, group)
		return named || note.More
	})
}

// Survey returns the notes of this node and of the connected ones. It precedes each deletion of a replica's files,
// because a node that was away may not have the notes of the others yet. After an error, nothing may be deleted.
type Survey func(context.Context) (Noted, error)

// Notes are those of one node. They are safe for concurrent use.
type Notes struct {
	fs   vfs.FS
	path string
	node ident.NodeID
	log  *slog.Logger

	// keeper is the result of Keeper.
	keeper  atomic.Int32
	changed task.Signal
	// writing has a token while the file changes. A mutex would stop the clock of tests with slow disks.
	writing chan struct{}

	mu sync.Mutex
	// all has each note. added has those that no write has begun to store, and waiters wait for them.
	all, added book
	waiters    []func()
	// version rises with each change of this node's own notes.
	version uint64
	// kept runs when the loss is accepted.
	kept map[ident.ReplicaID]func()
}

const fileName = "losses"

// Open reads the notes in a data directory.
func Open(fsys vfs.FS, dir string, node ident.NodeID, log *slog.Logger) *Notes {
	n := &Notes{
		fs: fsys, path: path.Join(dir, fileName), node: node, log: log,
		writing: make(chan struct{}, 1), kept: map[ident.ReplicaID]func(){},
	}
	b, err := vfs.ReadFile(fsys, n.path, maxFileBytes)
	if err == nil {
		n.all, err = decode(b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Error("cannot read the notes of lost writes", "err", fmt.Errorf("%s: %w", n.path, err))
		n.all.add(Note{Cause: Unknown, Node: node, More: true})
	}
	n.publish()
	return n
}

// publish follows each change of the notes.
func (n *Notes) publish() {
	var keeper ident.NodeID
	if len(n.all.Notes) > 0 {
		keeper = n.all.Notes[0].Node
	}
	n.keeper.Store(int32(keeper))
	n.changed.Notify()
}

// Changed returns a channel that is closed at the next change of the notes.
func (n *Notes) Changed() <-chan struct{} { return n.changed.Wait() }

// Add notes a loss of this node in one group. It does not block. Store calls noted when the note is durable.
func (n *Notes) Add(cause Cause, group string, noted func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.add(Note{Cause: cause, Node: n.node, Groups: []string{group}})
	if len(n.waiters) < maxWaiters { // a group asks again
		n.waiters = append(n.waiters, noted)
	}
	n.publish()
}

const maxWaiters = 1 << 20

// AddFork notes a fork, unless its proof was noted before. A node gets the same proof again with later Hellos.
func (n *Notes) AddFork(proof string, restored ident.NodeID, groups []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Contains(n.all.Proofs, proof) {
		return
	}

	n.all.Proofs = append(n.all.Proofs[max(0, len(n.all.Proofs)+1-maxProofs):], proof)
	n.add(Note{Cause: Fork, Node: n.node, Restored: restored, Groups: groups})
	n.publish()
}

// AddCopies takes the notes of another node.
func (n *Notes) AddCopies(notes []Note) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, note := range notes {
		n.add(note)
	}
	n.publish()
}

func (n *Notes) add(note Note) {
	n.all.add(note)
	n.added.add(note)
	if note.Node == n.node {
		n.version++
	}
}

// Store makes the new notes durable, with one write.
func (n *Notes) Store(context.Context) error {
	n.writing <- struct{}{}
	defer func() { <-n.writing }()

	n.mu.Lock()
	if len(n.added.Notes) == 0 {
		n.mu.Unlock()
		return nil
	}
	b, added, waiters := n.all.encode(), n.added, n.waiters
	n.added, n.waiters = book{}, nil
	n.mu.Unlock()

	if err := n.write(b); err != nil {
		n.putBack(added, waiters)
		return err
	}
	for _, p := range problems(added.Notes, shownNames) {
		n.log.Error("noted a loss of acknowledged writes", "reason", p.Text, "hint", p.Advice)
	}
	for _, noted := range waiters {
		noted()
	}
	return nil
}

func (n *Notes) write(b []byte) error { return vfs.WriteFileSync(n.fs, n.path, b) }

func (n *Notes) putBack(added book, waiters []func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, note := range added.Notes {
		n.added.add(note)
	}
	n.waiters = append(n.waiters, waiters...)
}

// Accept removes the notes durably, and returns them. Those that are not stored yet stay.
func (n *Notes) Accept() ([]Note, error) {
	n.writing <- struct{}{}
	defer func() { <-n.writing }()

	n.mu.Lock()
	accepted, rest := n.all.clone(), book{Notes: n.added.Notes, Proofs: n.all.Proofs}
	b := rest.encode()
	n.mu.Unlock()
	if len(accepted) == 0 {
		return nil, nil
	}
	if err := n.write(b); err != nil {
		return nil, err
	}

	n.mu.Lock()
	kept := n.kept
	n.all.Notes, n.kept = n.added.clone(), map[ident.ReplicaID]func(){}
	n.publish()
	n.mu.Unlock()

	for _, p := range problems(accepted, shownNames) {
		n.log.Warn("an operator has accepted a loss", "reason", p.Text)
	}
	for _, retry := range kept {
		retry()
	}
	return accepted, nil
}

// Concerns is that of the notes on this node.
func (n *Notes) Concerns(group string) bool { return n.Keeps(0, group, nil) }

// Keeps is Concerns for a replica that waits. The latest retry of each, if any, is called when the loss is accepted.
func (n *Notes) Keeps(replica ident.ReplicaID, group string, retry func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	keeps := Noted(n.all.Notes).Concerns(group)
	if keeps && retry != nil {
		n.kept[replica] = retry
	}
	return keeps
}

// Keeper returns one node with a note, or 0 if there is none. Nodes with the same notes return the same one. A signal
// that asks all nodes needs only this one to refuse, so the others can stay ready.
func (n *Notes) Keeper() ident.NodeID { return ident.NodeID(n.keeper.Load()) }

// All returns the notes.
func (n *Notes) All() []Note {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.all.clone()
}

// Own returns the notes that this node has made, and a number that rises with each change. It is 0 after a start.
func (n *Notes) Own() (notes []Note, version uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.DeleteFunc(n.all.clone(), func(note Note) bool { return note.Node != n.node }), n.version
}
