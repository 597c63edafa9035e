package membership

import (
	"context"
	"errors"
	"fmt"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// A new node, a wiped one and one with an older copy of its disk all enter a running cluster in the same way. A member
// registers the node's new directory id in the metadata. Package controller then replaces the lost replicas, and each
// new replica gets a snapshot (package snapshot).

// join has a member register this data directory, and creates the data directory's metadata replica. A directory that
// is a member already returns after it was replaced.
func (b *bootstrapper) join(ctx context.Context, via ident.NodeID) error {
	cmd, err := b.Registration()
	if err != nil {
		return err
	}
	cmd.ClusterID, cmd.Returns = b.opt.DataDir.ClusterID(), b.opt.DataDir.State() == identity.Member
	data, err := metadata.Encode(cmd)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, controller.SubmitTimeout)
	defer cancel()
	answer, err := methodJoin.Call(ctx, b.opt.Transport, via, data)
	if err != nil {
		return fmt.Errorf("joining through node %d: %w", via, err)
	}
	reply, err := metadata.DecodeReply(cmd.Kind(), answer)
	if err != nil {
		return err
	}
	if reply.Err != nil {
		return fmt.Errorf("joining through node %d: %w", via, reply.Err)
	}
	res, ok := reply.Result.(*metadata.RegisterResult)
	if !ok || res.Founder {
		return fmt.Errorf("joining through node %d: unexpected response %T", via, reply.Result)
	}
	for _, m := range res.Members {
		if m.RaftAddr != "" && m.Node != b.opt.Node {
			b.opt.Transport.SetPeer(m.Node, m.RaftAddr)
		}
	}
	spec := controller.MetaSpec(res.MetaReplica)
	if !cmd.Returns { // the replicas that were named before must still be created
		spec.CreatedAt = res.CreatedAt
	}
	if err := b.opt.Host.Create([]raftgroup.Spec{spec}); err != nil {
		return err
	}
	b.opt.Memory.Created(0) // its index has no meaning for other replicas of this data directory
	b.opt.Log.Info("joined cluster", "cluster", res.ClusterID, "replica", uint64(res.MetaReplica), "lost", res.Lost)
	return b.opt.DataDir.Join(res.ClusterID)
}

// serveJoin registers a node that has no metadata yet. While the node's registered data directory is connected, another
// data directory is refused.
func (m *Member) serveJoin(ctx context.Context, from transport.PeerInfo, data []byte) ([]byte, error) {
	cmd, err := metadata.Decode(data)
	if err != nil {
		return nil, err
	}
	reg, ok := cmd.(*metadata.RegisterBroker)
	if !ok || reg.Node != from.Node {
		return nil, fmt.Errorf("node %d asks to register with a %s", from.Node, cmd.Kind())
	}
	if !m.isCurrent() { // another member's may be: the node asks the next one
		return nil, errors.New("the metadata here is not current yet")
	}
	if m.unconfirmedMove() != "" { // the new node would pass for one that has stayed
		return nil, errMoved
	}
	if err := m.judgeRenewal(m.boot.heard()[from.Node]); err != nil { // an older Image may have let it connect
		return nil, err
	}
	img := m.opt.Metadata.Image()
	reg.Previous = img.DirectoryIDOf(reg.Node)
	if reg.ClusterID != "" && reg.ClusterID != img.ClusterID {
		return nil, fmt.Errorf("node %d belongs to cluster %s, this is %s", from.Node, reg.ClusterID, img.ClusterID)
	}
	if v, _ := m.opt.Features.PeerVersion(reg.Node); v < img.ClusterVersion.Version {
		return nil, fmt.Errorf("node %d runs an older release, which cannot read the metadata of this cluster; "+
			"install %s or later there", reg.Node, img.ClusterVersion.Version.Release())
	}
	if err := img.CheckAdmitted(reg.Node); err != nil { // the node asks again and again, which must not fill the log
		return nil, errors.New(err.Message)
	}
	reg.Returns = reg.Returns && reg.Previous != reg.DirectoryID
	if reg.Returns && !img.Awaits(reg.Node, reg.DirectoryID) {
		return metadata.EncodeReply(&metadata.Reply{Err: metadata.ErrInvalidRequest})
	}
	reg.ClusterID = img.ClusterID
	if err := m.dropOldListeners(ctx, img, reg.Node); err != nil {
		return nil, err
	}
	reply, err := m.opt.Controller.Propose(ctx, reg)
	if err != nil {
		return nil, err
	}
	return metadata.EncodeReply(reply)
}
