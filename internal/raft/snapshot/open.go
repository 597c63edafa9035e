package snapshot

import (
	"context"
	"encoding/binary"
	"fmt"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
)

// A node that has caught up with the leader has the same segments, byte for byte. A receiver opens a pin of
// its own there, on the current checkpoint of that node, and fetches the chunks whose hashes are in the
// manifest.

// Finder returns the directory of a group's newest checkpoint on this node. It may wait, until ctx ends, for
// a checkpoint that reaches index, and it may return an older one. The error is an fs.ErrNotExist if the node has no
// replica of the group.
type Finder func(ctx context.Context, group ident.RaftGroupID, index ident.Index) (dir string, replica ident.ReplicaID,
	err error)

// SetFinder makes the Server answer MethodOpen. nil ends that.
func (s *Server) SetFinder(f Finder) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.finder = f
}

// openRequest asks for a pin: 1 version, 8 group, 8 index, 4 node that requests it.
type openRequest struct {
	group ident.RaftGroupID
	index ident.Index
	node  ident.NodeID
}

func (r openRequest) encode() []byte {
	be := binary.BigEndian
	b := make([]byte, 0, 21)
	b = append(b, reqVersion)
	b = be.AppendUint64(b, uint64(r.group))
	b = be.AppendUint64(b, uint64(r.index))
	return be.AppendUint32(b, uint32(r.node))
}

func decodeOpenRequest(b []byte) (openRequest, error) {
	d := codec.NewReader(b, checkpoint.ErrCorrupt)
	d.Version(reqVersion)
	r := openRequest{group: ident.RaftGroupID(d.U64("group")), index: ident.Index(d.U64("index")), node: readNode(&d)}
	if err := d.End(); err != nil {
		return openRequest{}, fmt.Errorf("snapshot request: %w", err)
	}
	return r, nil
}

// openedPin is the body of an ok reply to MethodOpen and MethodFiles: 8 pin, 8 index, 4 number of files; each
// 1 name length, name, 8 size. The checkpoint is the first of MethodFiles and not among those of MethodOpen.
type openedPin struct {
	pin   uint64
	index ident.Index
	files []checkpoint.DataFile
}

func (p openedPin) encode() []byte {
	be := binary.BigEndian
	b := []byte{byte(statusOK)}
	b = be.AppendUint64(b, p.pin)
	b = be.AppendUint64(b, uint64(p.index))
	b = be.AppendUint32(b, uint32(len(p.files)))
	for _, f := range p.files {
		b = checkpoint.AppendFile(b, f.Name, f.Size)
	}
	return b
}

func decodeOpenedPin(b []byte) (openedPin, error) {
	d := codec.NewReader(b, checkpoint.ErrCorrupt)
	p := openedPin{
		pin: d.U64("pin"), index: ident.Index(d.U64("index")), files: checkpoint.ReadFiles(&d, checkpoint.MaxFiles+1),
	}
	if err := d.End(); err != nil {
		return openedPin{}, fmt.Errorf("opened pin: %w", err)
	}
	return p, nil
}

// openReply pins the newest checkpoint of a group on this node, for a node that fetches the snapshot of
// another node. An earlier pin that it opened ends.
func (s *Server) openReply(ctx context.Context, r openRequest) []byte {
	s.mu.Lock()
	find := s.finder
	s.mu.Unlock()
	if find == nil {
		return textReply(statusError, "this node gives no pins")
	}
	ctx, cancel := context.WithTimeout(ctx, longPoll)
	defer cancel()
	dir, replica, err := find(ctx, r.group, r.index)
	if err != nil {
		return textReply(statusError, err.Error())
	}
	p, err := s.pin(r.group, replica, dir, r.node, true)
	if err != nil {
		return textReply(statusError, err.Error())
	}
	out := openedPin{pin: p.ID, index: p.Point.Index}
	for _, f := range p.files {
		if f.name != checkpoint.FileName {
			out.files = append(out.files, checkpoint.DataFile{Name: f.name, Size: f.size})
		}
	}
	return out.encode()
}

// endOpened ends the pins that node opened in a group, except one.
func (s *Server) endOpened(group ident.RaftGroupID, node ident.NodeID, but uint64) {
	s.unpinEach(func(p *servedPin) bool { return p.opened && p.Group == group && p.To == node && p.ID != but })
}
