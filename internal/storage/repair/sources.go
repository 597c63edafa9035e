package repair

import (
	"context"
	"iter"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

// This file tells package fetch which nodes may have the records of a replica, and how to read them there.

// methodSuspect tells a node that its replica of a group has sent corrupt records. It checks and repairs them.
var methodSuspect = peers.Method[ident.RaftGroupID, struct{}]{Name: "repair.suspect", Timeout: 2 * time.Second}

func (s *Service) serveSuspect(_ context.Context, g ident.RaftGroupID) (struct{}, error) {
	if r := s.opt.Host.Replica(g); r != nil {
		r.Suspect()
	}
	return struct{}{}, nil
}

// Suspect is that of fetch.Options. If the request is lost, the node's scrubber finds the records.
func (s *Service) Suspect(ctx context.Context, node ident.NodeID, g ident.RaftGroupID) {
	_, _ = methodSuspect.Ask(ctx, s.opt.Self, node, g)
}

// begin returns a job whose copies are these nodes, and the backups.
func (s *Service) begin(r *raftgroup.Replica, spec fetch.Spec, nodes []ident.NodeID) *fetch.Job {
	spec.Group, spec.Dir, spec.Reserve = r.Group(), r.Dir(), s.opt.DiskReserve
	job := s.opt.Receiver.Fetcher.Begin(spec)
	p, leader := s.opt.Metadata.Image().Partition(r.Group()), r.Status().LeaderNode
	for _, node := range nodes {
		peer := fetch.Peer{
			Node: node, Read: s.readAtOnce(node, r.Group()), Leads: node == leader, Away: !s.opt.Sender.Connected(node),
			Incomplete: p == nil || !isComplete(p, node), Degraded: s.opt.Host.Fitness(node).Demoted(),
		}
		if spec.Cause == fetch.Backfill { // as background work of that node, and under its rate limits
			peer.Read = s.opt.Receiver.AppliedAt(s.opt.Sender, node, r.Group())
		}
		job.AddPeer(peer)
	}
	return job
}

// beginRepair returns a job for single batches. It needs no metadata.
func (s *Service) beginRepair(r *raftgroup.Replica) *fetch.Job {
	return s.begin(r, fetch.Spec{Cause: fetch.Repair}, s.replicaNodes(r))
}

// readAtOnce reads from a node without waiting for its other work.
func (s *Service) readAtOnce(node ident.NodeID, g ident.RaftGroupID) fetch.ReadFunc {
	return func(ctx context.Context, r fetch.Range, _ []byte) ([]byte, error) {
		req := readRequest{Group: g, File: r.File, At: r.Off}
		b, err := methodRead.Ask(ctx, s.opt.Self, node, req)
		if len(b) > 0 || err != nil {
			return b[:min(len(b), r.Len)], err
		}

		mayHave, err := methodMayHave.Ask(ctx, s.opt.Self, node, req)
		if mayHave != "" {
			err = possibleCopy(mayHave)
		}
		return nil, err
	}
}

// possibleCopy is why a node that has sent no bytes may have their records.
type possibleCopy string

func (why possibleCopy) Error() string { return string(why) }
func (possibleCopy) Unwrap() error     { return fetch.ErrRefused }

// batchCopies yields the copies of a job for reads of single batches.
func batchCopies(ctx context.Context, job *fetch.Job) iter.Seq[segment.Copy] {
	return func(yield func(segment.Copy) bool) {
		for c := range job.Copies(ctx) {
			if !yield(copyIn(ctx, c.Fill)) {
				return
			}
		}
	}
}

func copyIn(ctx context.Context, fill func(context.Context, string, []byte, int64) error) segment.Copy {
	return func(file string, p []byte, off int64) error { return fill(ctx, file, p, off) }
}

// replicaNodes returns more than the members that the replica knows, because a change may not be applied yet.
func (s *Service) replicaNodes(r *raftgroup.Replica) []ident.NodeID {
	st := r.Status()
	nodes := []ident.NodeID{st.LeaderNode}
	for _, m := range st.Members {
		nodes = append(nodes, m.Node)
	}
	return s.withNodesOf(s.opt.Metadata.Image().Partition(r.Group()), nodes)
}

// withNodesOf adds the nodes of a partition, which may be nil. The result has each other node once.
func (s *Service) withNodesOf(p *metadata.Partition, nodes []ident.NodeID) []ident.NodeID {
	if p != nil {
		for _, other := range p.Replicas {
			nodes = append(nodes, other.Node)
		}
	}
	slices.Sort(nodes)
	return slices.DeleteFunc(slices.Compact(nodes), func(n ident.NodeID) bool { return n == 0 || n == s.opt.Node })
}

// nodesWithSegments returns the other nodes that have a replica. Incomplete and joining ones may have a segment, too.
// If no complete one is connected, all other connected nodes follow, because a restored disk may have a former replica.
func (s *Service) nodesWithSegments(r *raftgroup.Replica) []ident.NodeID {
	p := s.opt.Metadata.Image().Partition(r.Group())
	nodes := s.withNodesOf(p, nil)
	isEnough := func(n ident.NodeID) bool { return isComplete(p, n) && s.opt.Sender.Connected(n) }
	if p == nil || slices.ContainsFunc(nodes, isEnough) {
		return nodes
	}
	for _, n := range s.otherNodes() {
		if !slices.Contains(nodes, n) && s.opt.Sender.Connected(n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
