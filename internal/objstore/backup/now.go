package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
)

// methodUpload asks a node to upload those of some groups that it leads.
var methodUpload = peers.Method[uploadRequest, uploadAnswer]{Name: "backup.upload", Timeout: checkpointTimeout}

// errNoStore is the answer of a leader without a Scheduler.
var errNoStore = errors.New("it has no object store, or has not opened it yet")

type uploadRequest struct {
	RaftGroups []ident.RaftGroupID `json:"groups"`
	// Forget removes all earlier backups, too.
	Forget bool `json:"forget,omitempty"`
	// Changed spares the groups whose present state is in the store.
	Changed bool `json:"changed,omitempty"`
	// Closed has the metadata index with which a partition is closed first.
	Closed map[ident.RaftGroupID]ident.Index `json:"closed,omitempty"`
}

type uploadAnswer struct {
	Backups []uploadedBackup `json:"snapshots"`
	// Freed is the size of the objects that Forget has removed.
	Freed int64 `json:"freed,omitempty"`
	// Error is the first failure of an upload.
	Error string `json:"error,omitempty"`
}

// uploadedBackup is a layout.Ref in a message.
type uploadedBackup struct {
	RaftGroup     ident.RaftGroupID `json:"group"`
	Index         ident.Index       `json:"index"`
	LeaderTerm    ident.Term        `json:"leader_term"`
	Object        string            `json:"object"`
	ManifestBytes int64             `json:"manifest_bytes"`
	Modified      time.Time         `json:"modified"`
}

const (
	// leaderWithin is the time for which UploadNow looks for the leader of a group.
	leaderWithin = 15 * time.Second
	leaderPause  = 200 * time.Millisecond
)

// UploadNow captures groups on their leaders, and returns their backups when these are in the object store.
func (b *Service) UploadNow(ctx context.Context, groups []ident.RaftGroupID) (map[ident.RaftGroupID]layout.Ref, error) {
	all, err := b.onLeaders(ctx, uploadRequest{RaftGroups: groups})
	if err != nil {
		return nil, err
	}
	refs := map[ident.RaftGroupID]layout.Ref{}
	for _, s := range all.Backups {
		refs[s.RaftGroup] = layout.Ref(s)
	}
	return refs, nil
}

// ForgetPast has the leaders of groups upload their present state, and remove everything else from the object store.
func (b *Service) ForgetPast(ctx context.Context, groups []ident.RaftGroupID) (freedBytes int64, err error) {
	all, err := b.onLeaders(ctx, uploadRequest{RaftGroups: groups, Forget: true})
	return all.Freed, err
}

// onLeaders sends a request to all nodes at once, and repeats it for the groups that had no leader. It returns the sum
// of the answers.
func (b *Service) onLeaders(ctx context.Context, r uploadRequest) (all uploadAnswer, err error) {
	if b.manager.Load() == nil {
		return all, b.noBackups()
	}
	r.RaftGroups = slices.Clone(r.RaftGroups)
	for began := time.Now(); ; {
		var silent error // of the nodes that have not answered; they may lead none of the groups
		for _, reply := range methodUpload.AskAll(ctx, b.opt.Self, r) {
			a := reply.Answer
			all.Backups, all.Freed = append(all.Backups, a.Backups...), all.Freed+a.Freed
			if a.Error != "" {
				err = fmt.Errorf("node %d: %s", reply.Node, a.Error)
			}
			if reply.Err != nil {
				silent = errors.Join(silent, fmt.Errorf("node %d: %w", reply.Node, reply.Err))
			}
		}
		uploaded := map[ident.RaftGroupID]bool{}
		for _, s := range all.Backups {
			uploaded[s.RaftGroup] = true
		}
		r.RaftGroups = slices.DeleteFunc(r.RaftGroups, func(g ident.RaftGroupID) bool { return uploaded[g] })
		switch {
		case err == nil && slices.ContainsFunc(all.Backups, b.isElsewhere):
			return all, errors.New("the cluster has just moved to another folder of the object store: try again")
		case err != nil || len(r.RaftGroups) == 0:
			return all, err
		case !slices.ContainsFunc(r.RaftGroups, b.exists):
			return all, errors.New("the topic was deleted meanwhile")
		case time.Since(began) >= leaderWithin:
			return all, errors.Join(fmt.Errorf("no leader of %s has answered", b.groupName(r.RaftGroups[0])), silent)
		case !task.Sleep(ctx, leaderPause):
			return all, context.Cause(ctx)
		}
	}
}

// exists reports whether a group belongs to no deleted topic.
func (b *Service) exists(g ident.RaftGroupID) bool {
	img := b.opt.Metadata.Image()
	return g >= img.NextRaftGroup || img.Partition(g) != nil
}

// isElsewhere reports whether a backup lies in another folder than the cluster's.
func (b *Service) isElsewhere(s uploadedBackup) bool {
	folder, _ := layout.FolderOfObject(s.Object)
	return folder != b.opt.Metadata.Image().Folder()
}

// uploadLed uploads those of the groups that this node leads. It captures all of them at once, unless it must
// close them first.
func (b *Service) uploadLed(ctx context.Context, r uploadRequest) (a uploadAnswer, _ error) {
	if b.manager.Load() != nil {
		b.awaitFolder(ctx)
	}
	m := b.manager.Load()
	asked := slices.Sorted(slices.Values(r.RaftGroups))
	led := slices.DeleteFunc(groups{b}.Led(), func(l scheduler.Led) bool {
		_, found := slices.BinarySearch(asked, l.RaftGroup)
		return !found
	})
	if m == nil && len(led) > 0 {
		return uploadAnswer{}, errNoStore
	}
	type result struct {
		ref   layout.Ref
		freed int64
		err   error
	}
	results, atOnce := make([]result, len(led)), len(led)
	if len(r.Closed) > 0 {
		led = b.unsavedFirst(led)
		atOnce = closedAtOnce
	}
	_ = task.Each(len(led), atOnce, func(i int) error { // the results have the errors
		l, res := led[i], &results[i]
		switch {
		case ctx.Err() != nil:
			res.err = context.Cause(ctx)
		case r.Forget:
			res.ref, res.freed, res.err = m.Forget(ctx, l)
		case r.Closed[l.RaftGroup] != 0:
			res.ref, res.err = b.uploadClosed(ctx, l, r.Closed[l.RaftGroup])
		case r.Changed:
			res.ref, res.err = m.UploadChanged(ctx, l)
		default:
			res.ref, res.err = b.upload(ctx, l)
		}
		return nil
	})
	for _, res := range results {
		a.Freed += res.freed
		switch {
		case res.err == nil:
			a.Backups = append(a.Backups, uploadedBackup(res.ref))
		case a.Error == "" && !errors.Is(res.err, scheduler.ErrNotLed):
			a.Error = res.err.Error()
		}
	}
	return a, nil
}

// closedAtOnce bounds the groups that a deletion wakes on a node.
const closedAtOnce = 64

// unsavedFirst moves the partitions whose records are all in the store to the end. A deletion may have too little time
// for all partitions.
func (b *Service) unsavedFirst(led []scheduler.Led) []scheduler.Led {
	var unsaved, saved []scheduler.Led
	for _, l := range led {
		if p := b.opt.Partitions.Get(l.RaftGroup); p != nil && p.HighWatermark() <= b.manager.Load().StoredEnd(l.RaftGroup) {
			saved = append(saved, l)
		} else {
			unsaved = append(unsaved, l)
		}
	}
	return append(unsaved, saved...)
}

func (b *Service) groupName(g ident.RaftGroupID) string {
	if p := b.opt.Metadata.Image().Partition(g); p != nil {
		return p.Name()
	}
	return fmt.Sprintf("group %d", g)
}
