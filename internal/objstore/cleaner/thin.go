package cleaner

import (
	"cmp"
	"context"
	"time"

	"chronik/internal/objstore/layout"
)

// This file decides which backups stay.

// clockSlack is the difference between the clocks of two leaders that thinning allows for.
const clockSlack = time.Minute

// thin sorts the backups into those that stay and those that go. It reads the newest ones and the old ones.
func (p *pass) thin(ctx context.Context) error {
	whole, last := 0, layout.Ref{}
	times := map[string]time.Time{} // of the manifests that were read; zero for corrupt ones
	next := -1                      // the oldest backup with a higher index
	for i, r := range p.Backups {
		if i > 0 && p.Backups[i-1].Index > r.Index {
			next = i - 1
		}
		isNewest := whole < p.Count
		if !isNewest && p.age(p.Backups[i-1].Modified) <= layout.SpareTime+time.Hour {
			p.unread = append(p.unread, r)
			continue
		}
		m, err := p.read(ctx, r, times)
		if err != nil {
			return err
		}
		if isNewest && next >= 0 {
			precedes, err := p.precedesRemoval(ctx, m, p.Backups[next])
			if err != nil {
				return err
			}
			isNewest = !precedes
		}
		stays := isNewest
		if m == nil {
			// A corrupt manifest goes in the end, because it keeps all garbage lists from being worked off.
			stays = whole == 0 || p.age(last.Modified) <= p.Keep+layout.SpareTime
		} else if !isNewest {
			if stays, err = p.isRetained(ctx, r, next, times); err != nil {
				return err
			}
		}
		if !stays {
			p.drop = append(p.drop, r)
			continue
		}
		if err := p.need(ctx, m); err != nil {
			return err
		}
		if m == nil {
			continue
		}
		if isNewest {
			p.current.addObjects(m)
		}
		if len(layout.LostObjects(m, p.Objects)) == 0 {
			if r.Index != last.Index { // otherwise it is the same state again
				whole++
			}
			last, p.newest = r, cmp.Or(p.newest, m)
			p.out.Newest = max(p.out.Newest, r.Index)
		}
	}
	p.out.Listed = true
	return nil
}

// precedesRemoval reports whether a backup may have records that the newest complete one has lost. m is nil if it is
// corrupt. A busy group replaces its newest backups anyway, so a backup with a young successor is not read.
func (p *pass) precedesRemoval(ctx context.Context, m *layout.Manifest, successor layout.Ref) (bool, error) {
	if p.Removes == nil || m == nil || p.newest == nil || p.age(successor.Modified) <= time.Hour {
		return false, nil
	}
	var err error
	if p.newestBlob == nil {
		if p.newestBlob, err = p.cl.Cluster.State(ctx, p.newest); layout.IsCorruption(err) {
			return false, nil // the older ones may be needed
		} else if err != nil {
			return false, err
		}
	}
	blob, err := p.cl.Cluster.State(ctx, m)
	if layout.IsCorruption(err) {
		return true, nil
	}
	return err == nil && p.Removes(blob, p.newestBlob), err
}

// read returns a manifest, nil if it is corrupt. It records the time of the backup.
func (p *pass) read(ctx context.Context, r layout.Ref, times map[string]time.Time) (*layout.Manifest, error) {
	m, err := p.cl.Cluster.Manifest(ctx, r)
	switch {
	case layout.IsCorruption(err):
		times[r.Object] = time.Time{}
		return nil, nil
	case err == nil:
		times[r.Object] = m.CreatedAt
	}
	return m, err
}

// isRetained reports whether a backup is the state of a recovery point that was offered a day ago (rules P2 and W3).
// It is the state of all recovery points up to the backup at position next, so it has the age of that one (rule P6).
func (p *pass) isRetained(ctx context.Context, r layout.Ref, next int, times map[string]time.Time) (bool, error) {
	if next < 0 {
		return true, nil
	}
	successor := p.Backups[next]
	age := p.age(successor.Modified) - layout.SpareTime
	if _, ok := times[successor.Object]; !ok {
		if _, err := p.read(ctx, successor, times); err != nil {
			return false, err
		}
	}
	from, until := times[r.Object], times[successor.Object]
	if until.IsZero() || from.Sub(until) > clockSlack { // one of the two clocks was wrong
		return age <= p.Keep, nil
	}
	if successor.LeaderTerm != r.LeaderTerm {
		until = until.Add(clockSlack)
	}
	// If any recovery point of the range is offered at this age, then its first one on the grid is.
	first := layout.NextMultiple(from.Add(-time.Millisecond), layout.GridStep(age))
	return (first.Before(until) || first.Equal(from)) && layout.IsRetained(first, first.Add(age), p.Keep), nil
}
