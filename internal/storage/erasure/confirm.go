package erasure

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
)

const (
	// confirmGrace is the time that the purge after an erasure leaves to followers, snapshots and backups.
	confirmGrace = 5 * time.Second
	// longestConfirmPause is the longest time between two such purges.
	longestConfirmPause = time.Minute
	// expireEvery is the time between two looks for old erasures.
	expireEvery = time.Hour
)

// confirm purges after each erasure, until ctx ends. The regular purge reports an obstacle that lasts.
func (s *Service) confirm(ctx context.Context) {
	var pause time.Duration
	var next time.Time // a change of the metadata does not shorten a pause, unless it brings other erasures
	var tried []string
	passed := map[passedKey]bool{}
	s.opt.Jobs.Run(ctx, jobs.Job{
		Name: "confirm-erasures", Pause: func() time.Duration { return pause }, Retry: firstRetry,
		MaxRetry: longestConfirmPause, Wake: []jobs.Event{s.opt.Metadata.Changed},
		Failure: "an erasure is not confirmed", Needs: jobs.Majority,
		Do: func(ctx context.Context) error {
			img := s.opt.Metadata.Image()
			due, ids := s.dueIn(img)
			if len(due) == 0 {
				pause, tried = 0, nil
				clear(passed)
				return nil
			}
			if !slices.Equal(ids, tried) {
				pause, next = 0, time.Time{}
			}
			if time.Now().Before(next) {
				return nil
			}
			err := s.confirmAll(ctx, img, due, passed)
			tried, pause = ids, task.NextBackoff(pause, filesPoll, longestConfirmPause)
			next = time.Now().Add(pause)
			return err
		},
	})
}

// dueIn returns the erasures that wait for this node (rule I5).
func (s *Service) dueIn(img *metadata.Image) (due []*metadata.Erasure, ids []string) {
	own := &metadata.Broker{Node: s.opt.Node, DirectoryID: s.opt.DirectoryID}
	for _, e := range img.Erasures.All() {
		if e.RewrittenAt != 0 && e.PurgedAt(own) == 0 {
			due, ids = append(due, e), append(ids, e.ID)
		}
	}
	return due, ids
}

// keysOf returns the keys of an erasure's Raft groups.
func keysOf(e *metadata.Erasure) (keys []string) {
	for _, t := range e.Topics {
		for _, p := range t.Partitions {
			keys = append(keys, metadata.PartitionKey(t.ID, p.Partition))
		}
	}
	return keys
}

// passedKey is a Raft group whose purge for an erasure has succeeded. It is not trimmed again while others fail.
type passedKey struct {
	erasure, key string
	revision     ident.Index
}

// confirmAll confirms those of some erasures whose records a purge removes from this node.
func (s *Service) confirmAll(
	ctx context.Context, img *metadata.Image, due []*metadata.Erasure, passed map[passedKey]bool,
) error {
	reasons, keys := map[string]error{}, map[string]bool{}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.unconfirmed = reasons
	}()
	ready := slices.DeleteFunc(slices.Clone(due), func(e *metadata.Erasure) bool {
		reasons[e.ID] = s.lagging(e)
		return reasons[e.ID] != nil
	})
	if len(ready) == 0 {
		return nil
	}
	for _, e := range ready {
		for _, key := range keysOf(e) {
			keys[key] = keys[key] || !passed[passedKey{e.ID, key, e.Revision}]
		}
	}

	p, err := s.look(func(key string) bool { return keys[key] })
	if err != nil {
		return err
	}
	problems := p.finish(ctx, time.Now().Add(confirmGrace))
	cmd := &metadata.ConfirmErasures{Index: img.Index}
	for _, e := range ready {
		reasons[e.ID] = problems[""]
		for _, key := range keysOf(e) {
			if own := (passedKey{e.ID, key, e.Revision}); !passed[own] {
				passed[own], reasons[e.ID] = problems[key] == nil, cmp.Or(reasons[e.ID], problems[key])
			}
		}
		if reasons[e.ID] == nil {
			cmd.IDs = append(cmd.IDs, e.ID)
		}
	}
	if len(cmd.IDs) == 0 {
		return nil
	}

	if _, err := s.opt.Raftlog.Purge(ctx); err != nil {
		for _, id := range cmd.IDs {
			reasons[id] = err
		}
		return nil
	}
	invariant.Point("erasure.purged")
	cmd.Place = metadata.PurgedNode{Node: s.opt.Node, DirectoryID: s.opt.DirectoryID, At: s.opt.Wall().UnixMilli()}
	res, err := s.submit(ctx, cmd)
	if confirmed, ok := res.(*metadata.ConfirmedErasures); ok {
		for _, id := range confirmed.Purged {
			s.auditEnd(img.Erasures.Get(id))
		}
	}
	return err
}

// lagging returns an error if a replica on this node has not applied an erasure.
func (s *Service) lagging(e *metadata.Erasure) error {
	for _, t := range e.Topics {
		for _, ep := range t.Partitions {
			r := s.opt.Host.Replica(ep.RaftGroup)
			if r == nil {
				continue
			}
			// The purge names a replica without a state.
			if p := s.opt.Partitions.OfReplica(ep.RaftGroup, r.ID()); p != nil && !hasApplied(p, e) {
				return fmt.Errorf("its replica of %s has not caught up", r.Spec().Name)
			} else if p == nil && !r.Status().State.Ended() {
				return fmt.Errorf("its replica of %s is not open yet", r.Spec().Name)
			}
		}
	}
	return nil
}

func (s *Service) auditEnd(e *metadata.Erasure) {
	user := &acl.Client{User: strings.TrimPrefix(e.Principal, acl.UserPrefix)}
	s.opt.Audit.Changed(user, audit.Change{
		Operation: "EraseRecords", Resource: audit.Topic, Name: strings.Join(topicsOf(e), ","),
		Text: fmt.Sprintf("erasure %s with the reference %q has ended on all nodes: %d records", e.ID, e.Reference,
			e.Records()),
	})
}

// expire forgets the finished erasures that are old enough, while this node leads the metadata.
func (s *Service) expire(ctx context.Context) {
	s.opt.Jobs.Run(ctx, jobs.Job{
		Name: "expire-erasures", Delay: expireEvery / 4, Every: expireEvery, While: s.opt.LeadsMetadata,
		Failure: "the fingerprints of old erasures are not removed yet", Severity: jobs.Minor, Needs: jobs.Majority,
		Do: func(ctx context.Context) error {
			img, cmd := s.opt.Metadata.Image(), &metadata.ExpireErasures{}
			before := s.opt.Reached().Add(-metadata.ErasuresStay).UnixMilli() // rule E1
			for _, e := range img.Erasures.All() {
				if e.At < before && e.IsPurged(img) && (e.BackupsAt != 0 || !s.opt.HasStore) {
					cmd.IDs = append(cmd.IDs, e.ID)
				}
			}
			if len(cmd.IDs) == 0 || s.opt.Gate.Err() != nil {
				return nil
			}
			_, err := s.submit(ctx, cmd)
			return err
		},
	})
}
