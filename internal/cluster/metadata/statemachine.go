package metadata

import (
	"bytes"
	"errors"
	"fmt"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
)

// StateMachine is the state machine of the metadata group. Its state is one Image.
type StateMachine struct {
	img   *Image // after the last applied entry
	cache *Cache
}

var _ raftgroup.StateMachine = (*StateMachine)(nil)

// Open returns the function that opens the metadata group's state machine; it
// publishes its Images to cache.
func Open(cache *Cache) raftgroup.OpenFunc {
	return func(_ vfs.FS, dir string, blob []byte, _ []raftgroup.CaptureFile) (raftgroup.StateMachine, error) {
		m := &StateMachine{img: emptyImage(), cache: cache}
		if blob != nil {
			if err := m.Install(dir, blob); err != nil {
				return nil, err
			}
		}
		return m, nil
	}
}

// Apply implements raftgroup.StateMachine: each Result is a *Reply. A command
// that cannot be decoded is refused and changes nothing on any node.
func (m *StateMachine) Apply(entries []raftgroup.Entry) ([]raftgroup.Result, error) {
	if len(entries) == 0 {
		return nil, nil
	}
	results := make([]raftgroup.Result, len(entries))
	w := newWork(m.img)
	for i, e := range entries {
		cmd, err := Decode(e.Data)
		if errors.Is(err, codec.ErrNewer) {
			// Nodes of a newer release apply the command. If it were refused here, this
			// Image would differ permanently. So the replica stops.
			return nil, fmt.Errorf("entry %d: %w", e.Index, err)
		}
		w.img.Index = e.Index
		r := &Reply{Index: e.Index, Err: err}
		if err == nil {
			r.Result, r.Err = w.apply(cmd)
		}
		results[i] = r
	}
	m.img = w.done()
	m.cache.publish(News{Image: m.img, Groups: w.changed})
	return results, nil
}

// DryRun returns the reply that cmd would get now, without changes (validate_only).
func (i *Image) DryRun(cmd Command) *Reply {
	w := newWork(i)
	w.img.Index++
	r := &Reply{Index: i.Index}
	r.Result, r.Err = w.apply(cmd)
	return r
}

// Image returns the state after the last applied entry. Not for concurrent use with Apply.
func (m *StateMachine) Image() *Image { return m.img }

// Capture implements raftgroup.StateMachine: the Image is the capture.
func (m *StateMachine) Capture() (raftgroup.Capture, error) {
	return raftgroup.BlobCapture{WriterTo: m.img}, nil
}

// Install implements raftgroup.StateMachine.
func (m *StateMachine) Install(dir string, blob []byte) error {
	img, err := ReadImage(bytes.NewReader(blob))
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	m.img = img
	m.cache.publish(News{Image: img, All: true})
	return nil
}

// Close implements raftgroup.StateMachine.
func (m *StateMachine) Close() error { return nil }

// work is an Image that is being changed: a private clone of the trees. Their values are
// shared until work has copied them. owned has the copied topics, so that a topic of many
// partitions is copied once in an Apply.
type work struct {
	img   *Image
	owned map[*Topic]bool
	// changed lists the groups that were created, changed or deleted.
	changed []ident.RaftGroupID
}

func newWork(base *Image) *work {
	img := *base
	img.tree = base.tree.clone()
	return &work{img: &img, owned: map[*Topic]bool{}}
}

// done ends the changes; the Image is immutable from here on.
func (w *work) done() *Image {
	w.prepareRules()
	return w.img
}

// apply applies one command, whose index is that of the Image already. It is a pure function of the Image and the
// command (correctness rule 1). A refused command changes nothing.
func (w *work) apply(cmd Command) (any, error) {
	if _, first := cmd.(*Genesis); !first && w.img.ClusterID == "" {
		return nil, ErrNoCluster
	}
	if c, ok := cmd.(*ForClient); ok {
		return w.applyForClient(c)
	}
	return commands[cmd.Kind()].apply(w, cmd)
}

// asError keeps a nil *Error from becoming an error that is not nil.
func asError(err *Error) error {
	if err != nil {
		return err
	}
	return nil
}

// setPartition puts a new version of a group into all trees and lists of the Image.
func (w *work) setPartition(p *Partition) {
	w.account(p.RaftGroup, w.img.Partition(p.RaftGroup), p)
	w.img.tree.groups.Set(p.RaftGroup, p)
	invariant.Check(p.Kind != 0, "group %d has no kind", p.RaftGroup)
	switch p.Kind {
	case ident.KindMetadata:
		w.img.Meta = p
	case ident.KindOffsets:
		w.img.Coordinators = withShard(w.img.Coordinators, p)
	case ident.KindTxn:
		w.img.TxnCoordinators = withShard(w.img.TxnCoordinators, p)
	case ident.KindPartition:
		t := w.ownTopic(w.img.TopicByID(p.TopicID))
		if int(p.Partition) == len(t.Partitions) {
			t.Partitions = append(t.Partitions, p)
		} else {
			t.Partitions[p.Partition] = p
		}
	}
}

// dropPartition removes a group. This retires its replicas.
func (w *work) dropPartition(p *Partition) {
	w.account(p.RaftGroup, p, nil)
	w.img.tree.groups.Delete(p.RaftGroup)
}

// ownTopic returns a copy of t that this work may modify.
func (w *work) ownTopic(t *Topic) *Topic {
	if w.owned[t] {
		return t
	}
	c := *t
	c.Partitions = append(make([]*Partition, 0, len(t.Partitions)+1), t.Partitions...)
	w.putTopic(&c)
	return &c
}

// putTopic stores a topic that this work has created or copied.
func (w *work) putTopic(t *Topic) {
	w.owned[t] = true
	w.img.tree.topics.Set(t.Name, t)
	w.img.tree.topicIDs.Set(string(t.ID[:]), t)
}

func (w *work) nextReplica() ident.ReplicaID {
	id := w.img.NextReplica
	w.img.NextReplica++
	return id
}

func (w *work) nextGroup() ident.RaftGroupID {
	id := w.img.NextRaftGroup
	w.img.NextRaftGroup++
	return id
}
