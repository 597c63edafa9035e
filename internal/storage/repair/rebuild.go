package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
)

// This file decides what becomes of a replica that waits for an output of compaction which no peer delivers. It may
// have the last copy of the records, in the inputs. So it is given up only for a complete replica that is ahead of it
// (rule V12). Otherwise it writes the output itself.

// replicaState describes a running replica. It is zero if the node has none.
type replicaState struct {
	Applied ident.Index `json:"applied"`
	// Complete is that of replicastate.Flaws.HasAllRecords.
	Complete bool              `json:"complete"`
	History  partition.History `json:"history"`
}

var methodState = peers.Method[ident.RaftGroupID, replicaState]{Name: "repair.state", Timeout: 2 * time.Second}

func (s *Service) serveState(_ context.Context, g ident.RaftGroupID) (replicaState, error) {
	r := s.opt.Host.Replica(g)
	sm := runningState(r)
	if sm == nil {
		return replicaState{}, nil
	}
	st := r.Status()
	return replicaState{st.AppliedIndex, st.Flaws.HasAllRecords(), sm.History()}, nil
}

// otherReplicas returns the states of a group's replicas on the other nodes, as far as they answer.
func (s *Service) otherReplicas(ctx context.Context, g ident.RaftGroupID) (all []replicaState) {
	p := s.opt.Metadata.Image().Partition(g)
	if p == nil {
		return nil
	}
	nodes := slices.DeleteFunc(s.otherNodes(), func(n ident.NodeID) bool { return p.OnNode(n) == nil })

	for _, reply := range methodState.AskEach(ctx, s.opt.Self, nodes, g) {
		if reply.Err == nil {
			all = append(all, reply.Answer)
		}
	}
	return all
}

func (s *Service) otherNodes() []ident.NodeID {
	return slices.DeleteFunc(slices.Clone(s.opt.Nodes()), func(n ident.NodeID) bool { return n == s.opt.Node })
}

// isComplete reports whether the metadata has a complete voter on a node.
func isComplete(p *metadata.Partition, node ident.NodeID) bool {
	r := p.OnNode(node)
	return r != nil && r.Flaws().HasAllRecords()
}

// failedRebuild is the last attempt of a replica.
type failedRebuild struct {
	file   string
	err    error
	redoAt time.Time
}

// Rebuild is a raftgroup.RebuildFunc.
func (s *Service) Rebuild(ctx context.Context, id ident.ReplicaID, f *raftgroup.MissingFile) error {
	r := s.opt.Host.ByID(id)
	if r == nil {
		return raftgroup.ErrStopped
	}
	isAhead := func(o replicaState) bool { return o.Complete && o.Applied >= f.Index }
	if slices.ContainsFunc(s.otherReplicas(ctx, r.Group()), isAhead) {
		s.failedRebuilds.Delete(id)
		return replicastate.ErrMissedCompaction
	}

	stored, _ := s.failedRebuilds.Load(id)
	if last, _ := stored.(failedRebuild); last.file == f.File.Name &&
		(errors.Is(last.err, partition.ErrNotRebuilt) || time.Now().Before(last.redoAt)) {
		return last.err
	}

	began := time.Now()
	log := s.opt.Log.With("topic", r.Spec().Topic, "partition", r.Spec().Partition, "file", f.File.Name)
	err := s.rebuild(ctx, f)
	if err == nil {
		s.failedRebuilds.Delete(id)
		log.Info("rebuilt an output of compaction that no peer has", "took", time.Since(began))
	} else if ctx.Err() == nil {
		s.failedRebuilds.Store(id, failedRebuild{f.File.Name, err, redoTime(began)})
		log.Error("a lost file is not rebuilt; keep this disk, because 'chronik cluster recover' can read its records",
			"err", err)
	}
	return err
}

// rebuild writes one file at a time, because each needs the cleaner's memory for keys.
func (s *Service) rebuild(ctx context.Context, f *raftgroup.MissingFile) error {
	if f.Rebuild == nil {
		return fmt.Errorf("%w: it is no output of compaction", partition.ErrNotRebuilt)
	}
	select {
	case s.rebuilding <- struct{}{}:
		defer func() { <-s.rebuilding }()
	case <-ctx.Done():
		return ctx.Err()
	}

	if err := s.checkRoom(s.opt.ReplicasDir, f.File.Size); err != nil {
		return err
	}
	// The leader's table may have been full, and with another seed the same keys need a little more room.
	return f.Rebuild(ctx, 2*s.opt.KeyBytes, s.opt.Work.Wait)
}
