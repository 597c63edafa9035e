package layout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/objstore/bucket"
)

// An audit finds out whether the newest backup of a group can still be read (rule H3). It lists the group's objects,
// and reads one byte of the manifest.

const (
	// auditEvery is the pause after an audit, for each page of its listing. It is at most longestAuditPause.
	auditEvery        = 15 * time.Second
	longestAuditPause = 10 * time.Minute
	pageObjects       = 1000
	// auditRest is the least time between two audits of a group.
	auditRest = 2 * auditEvery
)

// ErrLost is the cause of a repair whose objects are missing, and not in an archive class.
var ErrLost = errors.New("objects of the newest backups are missing in the object store")

// AuditPause returns the time from a listing of so many objects to the next audit. So audits send few requests.
func AuditPause(objects int) time.Duration {
	return min(auditEvery*time.Duration(1+objects/pageObjects), longestAuditPause)
}

// auditGroups audits one group after the other until ctx ends. A loss seldom hits only one group, so all others follow
// at once.
func (m *Manager) auditGroups(ctx context.Context) {
	for pause := auditEvery; task.Sleep(ctx, pause); {
		began := time.Now()
		objects, err := m.auditNext(ctx, began.Add(-auditRest))
		pause = AuditPause(objects)
		if !isDamage(err) {
			continue
		}
		for isDamage(err) || err == nil && objects > 0 {
			objects, err = m.auditNext(ctx, began)
		}
	}
}

// auditNext audits the group that has waited longest, if it was last audited before a time. It returns the number of
// listed objects, which is 0 if there was no such group.
func (m *Manager) auditNext(ctx context.Context, before time.Time) (objects int, _ error) {
	g, newest := m.takeUnaudited(before)
	if g == nil {
		return 0, nil
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, longestAuditPause)
	defer cancel()
	objects, err := audit(ctx, m.opt.Cluster, newest)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !isDamage(err) {
		m.auditFailure.note(began, err)
		return objects, err
	}
	m.auditFailure = failure{}
	if g.newest.Object != newest.Object || len(g.turn) > 0 { // Forget may have removed it
		return objects, nil
	}
	m.opt.Logger.Warn("a part of the newest snapshot cannot be read, and is uploaded again", "group", g.led.Name,
		"err", err)
	m.loseLocked(g, err)
	return objects, err
}

func (m *Manager) takeUnaudited(before time.Time) (first *managed, _ newestOwn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range m.groups {
		if g.newest.manifest != nil && g.lost == nil && g.audited.Before(before) {
			first, before = g, g.audited
		}
	}
	if first == nil || m.marks.state().Refused() {
		return nil, newestOwn{}
	}
	first.audited = time.Now()
	return first, first.newest
}

// audit returns an error that wraps ErrIncomplete if the store lacks a part of the backup.
func audit(ctx context.Context, c *Cluster, n newestOwn) (objects int, _ error) {
	there, err := c.objects(ctx, n.RaftGroup)
	if err == nil {
		err = checkListed(c, n.manifest, there)
	}
	if err == nil {
		_, err = c.b.ReadAt(ctx, n.Object, make([]byte, 1), 0)
	}
	if isUnreadable(err) && !isDamage(err) {
		err = fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return len(there), err
}

// loseLocked makes the leader list its backups again, and upload the bytes that the store lacks. err may be nil.
func (m *Manager) loseLocked(g *managed, err error) {
	g.doubts++
	g.missed, g.described = true, nil
	g.upTo, g.inherited, g.lost = time.Time{}, true, ErrLost
	if errors.Is(err, bucket.ErrArchived) {
		g.lost = bucket.ErrArchived
	} else if err != nil && !errors.Is(err, ErrIncomplete) {
		g.lost = ErrDamaged
	}
	m.loss, m.lossAt = g.lost, time.Now()
}
