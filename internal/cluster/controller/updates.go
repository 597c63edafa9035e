package controller

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/ordered"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
)

const (
	// singlesMost is the number of updates that are sent as commands of their own at the same time. Only if more wait
	// or will come, they share an entry.
	singlesMost = 64
	// updatesMost bounds the reports, and the requests, in one entry.
	updatesMost = 500
	// gatherMost is how long updates wait for further ones, and gatherEvery the time between two looks at them. Each
	// entry makes a new Image on all nodes.
	gatherMost  = time.Second
	gatherEvery = 20 * time.Millisecond
	// updateAgainAfter is the pause after updates have failed.
	updateAgainAfter = time.Second
)

// updates sends this node's reports of membership and its requests for replacements to the metadata. At most one report
// waits for each group, and one request for each replica. Those about the metadata group do not come here.
type updates struct {
	*view
	commands
	// moreCome reports whether many further reports will come soon.
	moreCome func() bool
	wake     chan struct{}

	mu       sync.Mutex
	reports  ordered.Map[ident.RaftGroupID, *metadata.ReportMembership]
	requests ordered.Map[int64, *metadata.ReplaceReplica] // by replica
	// from is the replica with which the next requests begin. So refused ones do not keep the others waiting.
	from int64
	// held has the requests that are not due yet, and released is when they were last looked at.
	held     map[ident.ReplicaID]heldRequest
	released time.Time

	repeats repeats
}

type heldRequest struct {
	*metadata.ReplaceReplica
	due time.Time
}

// report has a report sent once. If that fails, the next look at the group reports again.
func (u *updates) report(r *metadata.ReportMembership) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.reports.Set(r.RaftGroup, r)
	task.Nudge(u.wake)
}

// request has a request sent until the Image shows the new replica.
func (u *updates) request(r *metadata.ReplaceReplica) {
	due := u.repeats.due(r.RaftGroup, r.Replica)
	u.mu.Lock()
	defer u.mu.Unlock()
	if due.After(time.Now()) {
		if u.held == nil {
			u.held = map[ident.ReplicaID]heldRequest{}
		}
		u.held[r.Replica] = heldRequest{r, due}
	} else {
		u.requests.Set(int64(r.Replica), r)
	}
	task.Nudge(u.wake)
}

// release lets the held requests go on that are due. It returns a channel for the next look, or nil if none is left.
func (u *updates) release() <-chan time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	if now := time.Now(); now.Sub(u.released) >= repeatFirst {
		u.released = now
		for id, r := range u.held {
			if !r.due.After(now) {
				u.requests.Set(int64(id), r.ReplaceReplica)
				delete(u.held, id)
			}
		}
	}
	if len(u.held) == 0 {
		return nil
	}
	return time.After(time.Until(u.released.Add(repeatFirst)))
}

func (u *updates) waiting() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.reports.Len() + u.requests.Len()
}

// run sends the updates until ctx ends. The Image must have been current: an older one may not name a replica yet.
func (u *updates) run(ctx context.Context) {
	for ctx.Err() == nil {
		if again := u.release(); u.waiting() == 0 {
			select {
			case <-ctx.Done():
			case <-again:
			case <-u.wake:
			}
			continue
		}
		u.gather(ctx)
		some := u.take(updatesMost)
		errs := u.send(ctx, some)
		if ctx.Err() == nil && !u.settle(some, errs) {
			task.Sleep(ctx, updateAgainAfter)
		}
	}
}

// gather waits a moment for further updates, if many are to come.
func (u *updates) gather(ctx context.Context) {
	for range gatherMost / gatherEvery {
		if !u.moreCome() || u.waiting() >= updatesMost || !task.Sleep(ctx, gatherEvery) {
			return
		}
	}
}

// take returns some reports and some requests, at most so many of each. It drops those that the Image has outdated.
func (u *updates) take(most int) *metadata.UpdateReplicas {
	img, some := u.metadata.Image(), &metadata.UpdateReplicas{}
	u.mu.Lock()
	defer u.mu.Unlock()
	for range min(most, u.reports.Len()) {
		g, _ := u.reports.Min()
		r, _ := u.reports.Delete(g)
		if p := img.Partition(g); p != nil && p.Generation == r.Generation {
			some.Reports = append(some.Reports, *r)
		}
	}
	var next []*metadata.ReplaceReplica
	u.requests.Ascend(u.from, func(id int64, r *metadata.ReplaceReplica) bool {
		next, u.from = append(next, r), id+1
		return len(next) < most
	})
	if len(next) < most {
		u.from = 0
	}
	for _, r := range next {
		if isReplaced(img, r.RaftGroup, r.Replica) {
			u.requests.Delete(int64(r.Replica))
		} else {
			some.Replacements = append(some.Replacements, *r)
		}
	}
	return some
}

// send submits updates. It returns the outcome of each report, and then that of each request.
func (u *updates) send(ctx context.Context, some *metadata.UpdateReplicas) []error {
	var singles []metadata.Command
	for i := range some.Reports {
		singles = append(singles, &some.Reports[i])
	}
	for i := range some.Replacements {
		singles = append(singles, &some.Replacements[i])
	}
	errs := make([]error, len(singles))
	if len(singles) > singlesMost || (len(singles) > 1 && u.moreCome()) {
		refused, err := u.sendTogether(ctx, some)
		if !errors.Is(err, metadata.ErrNotUpgraded) { // a leader of 0.10 refuses it during a hold at 0.6.1
			for i := range errs {
				errs[i] = err
				if err == nil && refused[i] != nil {
					errs[i] = refused[i]
				}
			}
			return errs
		}
	}
	_ = task.Each(len(singles), singlesMost, func(i int) error { // errs has the errors
		_, errs[i] = u.Submit(ctx, singles[i])
		return nil
	})
	return errs
}

func (u *updates) sendTogether(ctx context.Context, some *metadata.UpdateReplicas) ([]*metadata.Error, error) {
	res, err := u.Submit(ctx, some)
	if err != nil {
		return nil, err
	}
	answer, ok := res.(*metadata.UpdateReplicasResult)
	if !ok || len(answer.Errors) != len(some.Reports)+len(some.Replacements) {
		return nil, errors.New("the metadata leader answered wrongly to update_replicas")
	}
	return answer.Errors, nil
}

// settle logs the outcome of updates. It returns false if some have failed.
func (u *updates) settle(some *metadata.UpdateReplicas, errs []error) bool {
	var unreported, granted, refused summary
	for i, r := range some.Reports {
		outdated := errors.Is(errs[i], metadata.ErrStaleGeneration) || errors.Is(errs[i], metadata.ErrUnknownRaftGroup)
		if errs[i] != nil && !outdated {
			unreported.add(r.RaftGroup, errs[i].Error())
		}
	}
	for i, r := range some.Replacements {
		if err := errs[len(some.Reports)+i]; err != nil {
			refused.add(r.RaftGroup, err.Error())
			continue
		}
		granted.add(r.RaftGroup, r.Reason)
		u.mu.Lock()
		u.requests.Delete(int64(r.Replica))
		u.mu.Unlock()
	}
	granted.write(u.log.Info, "asked for a replacement")
	refused.write(u.log.Warn, "replacement not granted yet")
	unreported.write(u.log.Warn, "membership not reported yet")
	return refused.count+unreported.count == 0
}

// summary counts the groups to which the same thing has happened, for one line of the log. That names the first.
type summary struct {
	count  int
	first  ident.RaftGroupID
	reason string
}

func (s *summary) add(group ident.RaftGroupID, reason string) {
	s.count++
	s.first, s.reason = cmp.Or(s.first, group), cmp.Or(s.reason, reason)
}

// write logs the line unless nothing has happened, and begins again.
func (s *summary) write(log func(string, ...any), message string) {
	if s.count == 0 {
		return
	}
	args := []any{"groups", s.count, "group", uint64(s.first)}
	if s.reason != "" {
		args = append(args, "err", s.reason)
	}
	log(message, args...)
	*s = summary{}
}
