package tiering

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/internal/storage/segment"
)

// auditTimeout limits the listing of one partition.
const auditTimeout = 5 * time.Minute

// audits finds remote segments that cannot be read, before a reader needs them.
type audits struct {
	store *store
	// remote returns the remote segments of each partition that is audited on this node.
	remote func() map[ident.RaftGroupID][]segment.Info

	mu    sync.Mutex
	found map[ident.RaftGroupID]audited
}

// audited is the result of the last audit of a partition.
type audited struct {
	at                time.Time
	missing, archived []segment.Info
}

func (a audited) failed() bool { return len(a.missing)+len(a.archived) > 0 }

// run audits until ctx ends.
func (a *audits) run(ctx context.Context) {
	objects := 0
	a.store.opt.Jobs.Run(ctx, jobs.Job{
		Name: "audit-remote-segments", Delay: scheduler.AuditPause(0),
		Pause:   func() time.Duration { return scheduler.AuditPause(objects) },
		Failure: "remote segments are not checked",
		Needs:   jobs.ObjectStore, Severity: jobs.Minor,
		Do: func(ctx context.Context) (err error) {
			objects, err = a.auditNext(ctx)
			return err
		},
	})
}

// auditNext takes the intact partition that has waited longest. Failed partitions follow in the same order, as long as
// they are found mended. So their reports end soon after the objects are back.
func (a *audits) auditNext(ctx context.Context) (objects int, first error) {
	remote := a.remote()
	intact, failed := a.inOrder(remote)
	for _, groups := range [][]ident.RaftGroupID{intact[:min(len(intact), 1)], failed} {
		for _, g := range groups {
			for _, i := range remote[g] {
				objects += i.Parts() + 1
			}
			if whole, err := a.audit(ctx, g, remote[g]); !whole {
				first = cmp.Or(first, err)
				break
			}
		}
	}
	return objects, first
}

// inOrder returns the partitions by the time of their last audit. It forgets the results of all others.
func (a *audits) inOrder(remote map[ident.RaftGroupID][]segment.Info) (intact, failed []ident.RaftGroupID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	found := make(map[ident.RaftGroupID]audited, len(remote))
	for g := range remote {
		if found[g] = a.found[g]; found[g].failed() {
			failed = append(failed, g)
		} else {
			intact = append(intact, g)
		}
	}
	a.found = found
	byTime := func(g, h ident.RaftGroupID) int { return found[g].at.Compare(found[h].at) }
	slices.SortFunc(intact, byTime)
	slices.SortFunc(failed, byTime)
	return intact, failed
}

// audit lists the folder of a partition, and reports whether it has all these segments. A store that fails changes no
// result. Neither does another store, which lacks the segments without having lost them (rule S30).
func (a *audits) audit(ctx context.Context, g ident.RaftGroupID, remote []segment.Info) (intact bool, _ error) {
	c, err := a.store.folder(a.store.opt.Metadata.Image().Folder())
	if err != nil || a.store.usable() != nil {
		return false, nil // Tiers.Report has the reason
	}
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	got := audited{at: time.Now()}
	got.missing, got.archived, err = c.UnreadableSegments(ctx, g, remote)
	if err != nil || (got.failed() && errors.Is(a.store.check(ctx), ErrOtherStore)) {
		return false, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if got.failed() && !a.found[g].failed() {
		a.store.opt.Log.Error("remote segments cannot be read: 'chronik status' names them", "group", uint64(g),
			"missing", len(got.missing), "archived", len(got.archived))
	}
	a.found[g] = got
	return !got.failed(), nil
}

// unreadable returns the first segment of a group that has failed its audit, and has offsets from start on.
func (a *audits) unreadable(g ident.RaftGroupID, start int64) layout.Unreadable {
	a.mu.Lock()
	defer a.mu.Unlock()
	needed := func(i segment.Info) bool { return i.NextOffset > start }
	got := a.found[g]
	if at := slices.IndexFunc(got.missing, needed); at >= 0 {
		return layout.Unreadable{Segment: got.missing[at], State: layout.Missing}
	}
	if at := slices.IndexFunc(got.archived, needed); at >= 0 {
		return layout.Unreadable{Segment: got.archived[at], State: layout.Archived}
	}
	return layout.Unreadable{}
}

// failures returns the number of partitions that have failed their last audit.
func (a *audits) failures() (n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, got := range a.found {
		if got.failed() {
			n++
		}
	}
	return n
}

// Unreadable returns a remote segment with offsets from start on that an audit has not found in the store, or only in
// an archive class. Only the leader audits.
func (t *Tiers) Unreadable(g ident.RaftGroupID, start int64) layout.Unreadable {
	return t.audits.unreadable(g, start)
}

// ledRemote returns the remote segments of the partitions that this node leads. It leaves out unfinished copies, whose
// folders lack segments for a good reason.
func (t *Tiers) ledRemote() map[ident.RaftGroupID][]segment.Info {
	all, img := map[ident.RaftGroupID][]segment.Info{}, t.opt.Metadata.Image()
	if img.Tiers.IsZero() || len(img.Tiers.Ancestors) > 0 {
		return all
	}
	for _, p := range t.opt.Partitions.Led() {
		if topic, _ := img.TopicOf(p.RaftGroup); topic != nil && topic.Origin == nil && p.Stats().RemoteBytes > 0 {
			all[p.RaftGroup] = layout.RemoteOf(p.Segments())
		}
	}
	return all
}
