package scheduler

import (
	"context"
	"errors"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
)

// An audit finds out whether the newest backup of a group can still be read (rule H3). It lists the group's objects,
// and reads one byte of the manifest.

const (
	// auditEvery is the pause after an audit, for each page of its listing. It is at most longestAuditPause.
	auditEvery        = 15 * time.Second
	longestAuditPause = 10 * time.Minute
	// auditRest is the least time between two audits of a group.
	auditRest = 2 * auditEvery
)

// ErrLost is the cause of a repair whose objects are missing, and not in an archive class.
var ErrLost = errors.New("objects of the newest backups are missing in the object store")

// AuditPause returns the time from a listing of so many objects to the next audit. So audits send few requests.
func AuditPause(objects int) time.Duration {
	return min(auditEvery*time.Duration(1+objects/bucket.PageObjects), longestAuditPause)
}

// auditGroups audits one group after the other until ctx ends. A loss seldom hits only one group, so all others follow
// at once.
func (s *Scheduler) auditGroups(ctx context.Context) {
	for pause := auditEvery; task.Sleep(ctx, pause); {
		began := time.Now()
		objects, err := s.auditNext(ctx, began.Add(-auditRest))
		pause = AuditPause(objects)
		if !layout.IsCorruption(err) {
			continue
		}
		for layout.IsCorruption(err) || (err == nil && objects > 0) {
			objects, err = s.auditNext(ctx, began)
		}
	}
}

// auditNext audits the group that has waited longest, if it was last audited before a time. It returns the number of
// listed objects, which is 0 if there was no such group.
func (s *Scheduler) auditNext(ctx context.Context, before time.Time) (objects int, _ error) {
	g, newest := s.takeUnaudited(before)
	if g == nil {
		return 0, nil
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, longestAuditPause)
	defer cancel()
	objects, err := s.opt.Cluster.Audit(ctx, newest)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !layout.IsCorruption(err) {
		s.auditFailure.note(began, err)
		return objects, err
	}
	s.auditFailure = failure{}
	if g.newest.Object != newest.Object || len(g.turn) > 0 { // Forget may have removed it
		return objects, nil
	}
	s.opt.Logger.Warn("a part of the newest snapshot cannot be read, and is uploaded again", "group", g.led.Name,
		"err", err)
	s.recordLossLocked(g, err)
	return objects, err
}

func (s *Scheduler) takeUnaudited(before time.Time) (first *group, _ layout.OwnBackup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.groups {
		if g.newest.Manifest != nil && g.lost == nil && g.audited.Before(before) {
			first, before = g, g.audited
		}
	}
	if first == nil || s.marks.state().Refused() {
		return nil, layout.OwnBackup{}
	}
	first.audited = time.Now()
	return first, first.newest
}

// recordLossLocked makes the leader list its backups again, and upload the bytes that the store lacks. err may be nil.
func (s *Scheduler) recordLossLocked(g *group, err error) {
	g.lossSigns++
	g.missed, g.described = true, nil
	g.upTo = time.Time{}
	g.inherited = true
	g.lost = ErrLost
	if errors.Is(err, bucket.ErrArchived) {
		g.lost = bucket.ErrArchived
	} else if err != nil && !errors.Is(err, layout.ErrIncomplete) {
		g.lost = ErrCorrupt
	}
	s.loss, s.lossAt = g.lost, time.Now()
}
