package scheduler

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/layout"
)

// This file has the duties of an upload under the rules Z of decision 64.

// Fence has the methods of fence.Fence that a Scheduler needs.
type Fence interface {
	Ticket() uint64
	Cover(ctx context.Context, ticket uint64) error
	CoverMetadata(ctx context.Context, index ident.Index) error
	Contradicted(ctx context.Context, folder string, evidence error) error
}

// noFence is the Fence of a cluster whose disks are never copied.
type noFence struct{}

func (noFence) Ticket() uint64                                                 { return 0 }
func (noFence) Cover(context.Context, uint64) error                            { return nil }
func (noFence) CoverMetadata(context.Context, ident.Index) error               { return nil }
func (noFence) Contradicted(_ context.Context, _ string, evidence error) error { return evidence }

// cover returns when the store has a fencing token that is newer than a capture (rule Z3).
func (s *Scheduler) cover(ctx context.Context, l Led, h *hold) error {
	if l.Kind == ident.KindMetadata {
		return s.opt.Fence.CoverMetadata(ctx, h.capture.Index())
	}
	return s.opt.Fence.Cover(ctx, h.ticket)
}

// capturedTogether bounds the uploads between the recovery points that share a fencing token.
const capturedTogether = 256

// captureWaiting captures the group of a job, and those of the next jobs without a capture. Otherwise a node that has
// got thousands of leaderships would draw a token for each.
func (s *Scheduler) captureWaiting(j *job) {
	j.hold = s.capture(j.g.led, false)
	if j.g.led.Kind == ident.KindMetadata {
		return
	}

	var next []*job
	s.mu.Lock()
	s.queue = slices.DeleteFunc(s.queue, func(other *job) bool {
		takes := other.hold == nil && other.g.led.Kind != ident.KindMetadata && len(next) < capturedTogether
		if takes {
			next = append(next, other)
		}
		return takes
	})
	s.mu.Unlock()

	for _, other := range next {
		other.hold = s.capture(other.g.led, false)
	}
	s.mu.Lock()
	s.queue = append(next, s.queue...)
	s.mu.Unlock()
	s.changed.Notify()
}

// firstClaim claims a group, and refuses a folder with a leader or a backup that the group cannot have had (rule Z7). l
// is the group as the Scheduler has first seen it in this term.
func (s *Scheduler) firstClaim(ctx context.Context, l Led) (*layout.Claim, error) {
	cl, err := s.opt.Cluster.Claim(ctx, l.RaftGroup, l.Term, s.opt.Node, s.policy().Write)
	if errors.Is(err, layout.ErrDeposed) {
		// A real successor was elected before the listing, so no majority confirms this leader after it.
		if _, unconfirmed := s.opt.RaftGroups.RemoteState(ctx, l); unconfirmed == nil {
			return nil, s.opt.Fence.Contradicted(ctx, s.opt.Cluster.ID(), err)
		}
	}
	if err != nil {
		return nil, err
	}

	// A leader has applied all that earlier leaders have captured. A backup of its own term may be its own.
	base, reached := cl.Base(), l.Applied
	if base.Index > reached && base.LeaderTerm >= l.Term {
		reached, err = s.presentIndex(ctx, l)
		if err != nil {
			return nil, err
		}
	}
	if base.Index > reached && base.LeaderTerm <= l.Term {
		return nil, s.opt.Fence.Contradicted(ctx, s.opt.Cluster.ID(), fmt.Errorf(
			"%w: %s has a backup at index %d, and its log ends at %d", layout.ErrLocal, l.Name, base.Index, reached))
	}
	return cl, nil
}

func (s *Scheduler) presentIndex(ctx context.Context, l Led) (ident.Index, error) {
	h := s.capture(l, true)
	defer s.end(h)
	if err := h.wait(ctx); err != nil {
		return 0, err
	}
	return h.capture.Index(), nil
}
