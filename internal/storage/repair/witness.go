package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
)

// This file decides when the witnesses of the node drop their old segments (decision 66). It stores nothing: each drop
// follows from answers that the other replicas give after the witness has chosen the files.

const (
	// dropEvery is the time between two looks at the witnesses.
	dropEvery = 2 * time.Second
	// dropsAtOnce is the number of witnesses of a node that drop files at a time.
	dropsAtOnce = 4
	// applyWait is how long a replica waits for the index that a witness asks for, and applyLook how often it looks.
	applyWait = time.Second
	applyLook = 20 * time.Millisecond
)

// secureRequest asks a replica for a durable checkpoint at or above an index.
type secureRequest struct {
	Replica ident.ReplicaID `json:"replica"`
	Index   ident.Index     `json:"index"`
}

// methodSecure returns whether the replica is a copy, once it has that checkpoint.
var methodSecure = peers.Method[secureRequest, bool]{Name: "repair.secure", Timeout: 10 * time.Second}

func (s *Service) serveSecure(ctx context.Context, req secureRequest) (isCopy bool, err error) {
	r := s.opt.Host.ByID(req.Replica)
	if runningState(r) == nil {
		return false, fmt.Errorf("replica %d does not run here", req.Replica)
	}
	for until := time.Now().Add(applyWait); r.Status().AppliedIndex < req.Index; {
		if time.Now().After(until) || !task.Sleep(ctx, applyLook) {
			return false, fmt.Errorf("replica %d has not applied index %d", req.Replica, req.Index)
		}
	}

	if r.Status().CheckpointIndex < req.Index {
		if err := awaitCheckpoint(ctx, r.TakeCheckpoint); err != nil {
			return false, err
		}
	}
	st := r.Status()
	if st.CheckpointIndex < req.Index || st.Flaws.Any(replicastate.Closed) {
		return false, fmt.Errorf("replica %d has no checkpoint at index %d", req.Replica, req.Index)
	}
	return st.Flaws.IsCopy(), nil
}

func awaitCheckpoint(ctx context.Context, take func(done func(ident.Index, error))) error {
	taken := make(chan error, 1)
	take(func(_ ident.Index, err error) { taken <- err })
	select {
	case err := <-taken:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// mustHave returns the replicas that must have the files which a witness drops or omits at an index with these members:
// the voters, and the members that may become voters without a later snapshot (rule V14). It returns nil if p is too old
// to know a member, or does not show that witness.
func mustHave(p *metadata.Partition, witness ident.ReplicaID, members []raftgroup.Member) []metadata.Replica {
	isUnknown := func(m raftgroup.Member) bool {
		return p.Replica(m.Replica) == nil && !slices.Contains(p.Removing, m.Replica)
	}
	if p == nil || !p.MayDrop(witness) || slices.ContainsFunc(members, isUnknown) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(r metadata.Replica) bool {
		isMember := slices.ContainsFunc(members, func(m raftgroup.Member) bool { return m.Replica == r.ID })
		return p.MayDrop(r.ID) || (!r.Voter() && !isMember)
	})
}

// Secure is that of raftgroup.Backfills. It asks neither a lost replica nor its successor, which needs all records
// anyway. The Image must have been current.
func (s *Service) Secure(
	ctx context.Context, witness raftgroup.Spec, index ident.Index, members []raftgroup.Member,
) raftgroup.Secured {
	p := s.opt.Metadata.Image().Partition(witness.Group)
	replicas := mustHave(p, witness.Replica, members)
	// A backfill from before the replica was a witness again must not remove a later mark (rule V18).
	if len(replicas) == 0 || s.backfills.outdate(ctx, witness.Group) != nil {
		return raftgroup.NotSecured
	}

	results := task.Map(replicas, func(r metadata.Replica) raftgroup.Secured {
		if old := p.Replica(r.Replaces); r.Lost || (r.Joining && old != nil && old.Lost) {
			return raftgroup.SecuredState
		}
		switch isCopy, err := methodSecure.Ask(ctx, s.opt.Self, r.Node, secureRequest{r.ID, index}); {
		case err != nil:
			return raftgroup.NotSecured
		case !isCopy || !r.Flaws().IsCopy():
			return raftgroup.SecuredState
		}
		return raftgroup.SecuredWithRecords
	})

	// After a loss of writes, the replicas may have other records than the witness.
	secured := slices.Min(results)
	if secured == raftgroup.SecuredWithRecords {
		if noted, err := s.opt.SurveyLosses(ctx); err != nil || noted.Concerns(p.Name()) {
			return raftgroup.SecuredState
		}
	}
	return secured
}

func (s *Service) runWitnesses(ctx context.Context) {
	s.opt.Jobs.Run(ctx, jobs.Job{
		Name: "witness", Do: s.tendWitnesses, Every: dropEvery,
		While:   func() bool { return s.opt.Metadata.Image().HasWitnesses() },
		Failure: "witnesses keep old records, and use more disk space",
	})
}

// tendWitnesses seals for the witnesses of the partitions that this node leads, and has its own ones drop their files.
func (s *Service) tendWitnesses(ctx context.Context) error {
	var due []*raftgroup.Replica
	for p, own := range s.opt.Metadata.Image().ReplicasOn(s.opt.Node, s.opt.DirectoryID) {
		r := s.opt.Host.ByID(own.ID)
		if p.WitnessNode() == 0 || r == nil {
			continue
		}
		if r.IsLeader() {
			s.opt.SealForWitness(p.RaftGroup)
		}
		if p.MayDrop(own.ID) && own.Voter() && !own.Lost && s.looksComplete(p) && !s.opt.HasLoss(p.Name()) {
			if sm := runningState(r); sm != nil && sm.HasOldBytes() {
				due = append(due, r)
			}
		}
	}

	errs := make([]error, len(due))
	_ = task.Each(len(due), dropsAtOnce, func(k int) error {
		errs[k] = s.dropFiles(ctx, due[k])
		return nil
	})
	return errors.Join(errs...)
}

// looksComplete reports whether it is worth asking the replicas of a partition.
func (s *Service) looksComplete(p *metadata.Partition) bool {
	return !slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool {
		return !p.MayDrop(r.ID) && (!r.Flaws().IsCopy() || !s.opt.Sender.Connected(r.Node))
	})
}

func (s *Service) dropFiles(ctx context.Context, r *raftgroup.Replica) error {
	err := s.withFiles(ctx, r, func(ctx context.Context) error {
		secured, err := r.DropFiles(ctx)
		if sm := runningState(r); secured && sm != nil {
			return sm.DropParts()
		}
		return err
	})
	if err == nil || errors.Is(err, raftgroup.ErrInstalling) || runningState(r) == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", r.Spec().Name, err)
}

// withFiles is r.Backfill, of which only one call may run at a time. A backfill and a drop meet when the role changes.
func (s *Service) withFiles(ctx context.Context, r *raftgroup.Replica, work func(context.Context) error) error {
	if _, busy := s.working.LoadOrStore(r.ID(), true); busy {
		return raftgroup.ErrInstalling // the caller tries again
	}
	defer s.working.Delete(r.ID())
	return r.Backfill(ctx, work)
}
