package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// This file sets and removes the marks of this node's replicas. A mark that a snapshot needs is never removed because
// of an earlier backfill (rule V2).

// inFlightFor is the time for which a request to remove a mark may still take effect after it has failed.
const inFlightFor = time.Minute

var (
	errMarkInFlight = errors.New("an earlier request to remove marks may still take effect")
	errMoving       = errors.New("its partition is being moved")
)

// Marked returns the replicas of a group that are marked as incomplete.
func Marked(img *metadata.Image, g ident.RaftGroupID) []ident.ReplicaID {
	if p := img.Partition(g); p != nil {
		return p.Incomplete()
	}
	return nil
}

// Mark marks a replica of this node as incomplete, while it receives a snapshot. The mark then stays until a backfill
// that begins after that snapshot has ended.
func (s *Service) Mark(ctx context.Context, spec raftgroup.Spec) error {
	ctx, cancel := context.WithTimeout(ctx, submitTimeout)
	defer cancel()
	p := s.opt.Metadata.Image().Partition(spec.Group)
	mark := &metadata.MarkIncomplete{
		ReplicaRef: metadata.ReplicaRef{RaftGroup: spec.Group, Replica: spec.Replica},
		Voter:      p != nil && !p.MayBackfill(spec.Replica),
	}
	if err := s.backfills.outdate(ctx, spec.Group); err != nil && mark.Voter { // only voters lose their marks
		return err
	}
	if _, err := s.opt.Submit(ctx, mark); err != nil || !mark.Voter {
		return err
	}

	// This Image has the mark. So each Image with a later move has it, too (rule V3).
	if p := s.opt.Metadata.Image().Partition(spec.Group); p == nil || !p.MayBackfillAsVoter(spec.Replica) {
		return errMoving
	}
	return nil
}

// outdate voids the result of a group's backfill. It returns nil when no request to remove the mark is under way.
func (b *backfills) outdate(ctx context.Context, g ident.RaftGroupID) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var ended chan struct{}
	if f := b.all[g]; f != nil {
		f.complete, f.outdated, ended = false, true, f.unmarking
	}

	if ended != nil {
		b.mu.Unlock()
		select {
		case <-ended:
		case <-ctx.Done():
		}
		b.mu.Lock()
	}
	if time.Now().Before(b.inFlightUntil) {
		return errMarkInFlight
	}
	return ctx.Err()
}

// unmark removes the marks of the replicas that are still complete.
func (s *Service) unmark(ctx context.Context, refs []metadata.ReplicaRef) error {
	return s.backfills.whileUnmarking(refs, func(refs []metadata.ReplicaRef) error {
		ctx, cancel := context.WithTimeout(ctx, submitTimeout)
		defer cancel()
		if _, err := s.opt.Submit(ctx, &metadata.MarkComplete{Replicas: refs}); err != nil {
			return fmt.Errorf("record that %d replicas are complete: %w", len(refs), err)
		}
		return nil
	})
}

// whileUnmarking calls submit with those of the replicas that are still complete, if there are any. Meanwhile outdate
// waits for them.
func (b *backfills) whileUnmarking(refs []metadata.ReplicaRef, submit func([]metadata.ReplicaRef) error) error {
	ended := make(chan struct{})
	defer close(ended)
	var complete []*backfill
	b.mu.Lock()
	refs = slices.DeleteFunc(refs, func(ref metadata.ReplicaRef) bool { return !b.all[ref.RaftGroup].complete })
	for _, ref := range refs {
		f := b.all[ref.RaftGroup]
		f.unmarking, complete = ended, append(complete, f)
	}
	b.mu.Unlock()
	if len(refs) == 0 {
		return nil
	}

	err := submit(refs)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range complete {
		f.unmarking = nil
	}
	if err != nil {
		b.inFlightUntil = time.Now().Add(inFlightFor)
	}
	return err
}

// markAgain gives the mark back to voters that lack segments (rule V2). That happens if the data disk is replaced by a
// copy from the time of the backfill, while the raftlog stays on its own disk.
func (s *Service) markAgain(ctx context.Context) error {
	for _, ref := range s.unmarked() {
		limited, cancel := context.WithTimeout(ctx, submitTimeout)
		_, err := s.opt.Submit(limited, &metadata.MarkIncomplete{ReplicaRef: ref, Voter: true})
		cancel()
		if err != nil {
			return fmt.Errorf("record that replica %d is incomplete again: %w", ref.Replica, err)
		}
	}
	return nil
}

// unmarked returns the voters of this node that lack segments, and have no mark.
func (s *Service) unmarked() (refs []metadata.ReplicaRef) {
	b, img := &s.backfills, s.opt.Metadata.Image()
	b.mu.Lock()
	defer b.mu.Unlock()
	for g, f := range b.all {
		if !f.votes || slices.Contains(Marked(img, g), f.ref.Replica) {
			continue
		}
		if r := s.hosted(f.ref.Replica); r != nil && r.IsIncomplete() {
			refs = append(refs, f.ref)
		}
	}
	return refs
}
