package etcdraft

import (
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
)

// ConfChange is a change of a group's membership. With more than one step it
// goes through a joint configuration that the group leaves by itself.
type ConfChange struct {
	// Generation is the group's in the metadata Image. Apply refuses one below
	// the highest applied (correctness rule 22).
	Generation uint64
	// AddLearner makes a newcomer a learner; AddVoter makes a newcomer or a
	// learner a voter; Remove takes a replica out.
	AddLearner []Member
	AddVoter   []Member
	Remove     []ident.ReplicaID
	// Demote makes voters learners. A voter named in AddLearner instead means an outdated order, which apply refuses.
	Demote []ident.ReplicaID
	// Withdraw removes learners and replicas that never joined. If one of them votes already, apply refuses the change.
	Withdraw []Member
}

// toRaft encodes the change. Its Context carries two things that raft does not: the generation and the newcomers'
// nodes and data directories. A change without steps only raises the generation.
func (c ConfChange) toRaft() *pb.ConfChangeV2 {
	cc := &pb.ConfChangeV2{Context: encodeConfContext(confContext{
		generation: c.Generation, added: slices.Concat(c.AddLearner, c.AddVoter, c.Withdraw), demoted: c.Demote,
	})}
	step := func(t pb.ConfChangeType, id ident.ReplicaID) {
		n := uint64(id)
		cc.Changes = append(cc.Changes, &pb.ConfChangeSingle{Type: t.Enum(), NodeId: &n})
	}

	for _, m := range c.AddVoter {
		step(pb.ConfChangeAddNode, m.Replica)
	}
	for _, m := range c.AddLearner {
		step(pb.ConfChangeAddLearnerNode, m.Replica)
	}
	for _, id := range c.Demote {
		step(pb.ConfChangeAddLearnerNode, id)
	}
	for _, id := range c.Remove {
		step(pb.ConfChangeRemoveNode, id)
	}

	// The first step has no effect on a learner, and refuseDemotion refuses it for a voter.
	for _, m := range c.Withdraw {
		step(pb.ConfChangeAddLearnerNode, m.Replica)
		step(pb.ConfChangeRemoveNode, m.Replica)
	}

	if len(cc.Changes) == 0 {
		// Raft ignores this id, but takes a change without steps for the end of a joint one.
		step(pb.ConfChangeRemoveNode, 0)
	}
	return cc
}

// Encode returns the data of the change's entry.
func (c ConfChange) Encode() ([]byte, error) { return proto.Marshal(c.toRaft()) }

// DecodeConfChange decodes a committed entry that is not a normal one.
func DecodeConfChange(e *pb.Entry) (*pb.ConfChangeV2, error) {
	if e.GetType() != pb.EntryConfChangeV2 {
		return nil, fmt.Errorf("%w: entry of type %v", ErrCorrupt, e.GetType())
	}

	cc := &pb.ConfChangeV2{}
	if err := proto.Unmarshal(e.GetData(), cc); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return cc, nil
}

// confContext is the part of a change's entry that raft does not know.
type confContext struct {
	generation uint64
	added      []Member
	demoted    []ident.ReplicaID
}

// encodeConfContext writes 1 (version), then uvarints: generation, number of added; for each: replica, node, 16 bytes
// of directory id, 1 if learner; number of demoted, each replica.
func encodeConfContext(c confContext) []byte {
	b := binary.AppendUvarint([]byte{1}, c.generation)
	b = appendMembers(b, c.added)
	b = binary.AppendUvarint(b, uint64(len(c.demoted)))
	for _, id := range c.demoted {
		b = binary.AppendUvarint(b, uint64(id))
	}
	return b
}

func appendMembers(b []byte, members []Member) []byte {
	b = binary.AppendUvarint(b, uint64(len(members)))
	for _, m := range members {
		b = binary.AppendUvarint(b, uint64(m.Replica))
		b = binary.AppendUvarint(b, uint64(uint32(m.Node)))
		b = append(b, m.DirectoryID[:]...)
		b = codec.AppendFlag(b, m.Learner)
	}
	return b
}

func decodeMembers(r *codec.Reader) []Member {
	out := make([]Member, r.CountUvarint(19, "members"))
	for i := range out {
		m := &out[i]
		m.Replica = ident.ReplicaID(r.Uvarint("replica"))
		m.Node = ident.NodeID(uint32(r.Uvarint("node")))
		copy(m.DirectoryID[:], r.Bytes(16, "store"))
		m.Learner = r.U8("learner") == 1
	}
	return out
}

func decodeConfContext(b []byte) (c confContext, err error) {
	r := codec.NewReader(b, ErrCorrupt)
	r.Version(1)
	c.generation = r.Uvarint("generation")
	c.added = decodeMembers(&r)
	for range r.CountUvarint(1, "demoted replicas") {
		c.demoted = append(c.demoted, ident.ReplicaID(r.Uvarint("demoted replica")))
	}

	if err := r.End(); err != nil {
		return confContext{}, fmt.Errorf("membership context: %w", err)
	}
	return c, nil
}
