package backup

import (
	"cmp"
	"context"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// othersWithin is the time for which the backup of one topic waits for the other topics.
const othersWithin = 30 * time.Second

// completeRequest lets the restore of the cluster take the offsets and the transactions of a backup on request. That
// needs the changes of all topics, because any of them may have their output (rule P12 in package scheduler). The backup
// of one topic does not fail for the others.
func (b *Service) completeRequest(ctx context.Context, topic string, row *api.Checkpoint) {
	img := b.opt.Metadata.Image()
	if topic == "" {
		if err := b.uploadAll(ctx); err != nil {
			row.Error = "the backup is not complete: " + strings.TrimSpace(err.Error())
		}
		return
	}
	if len(img.Coordinators)+len(img.TxnCoordinators) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, othersWithin)
	defer cancel()
	if err := b.uploadAll(ctx); err != nil {
		b.opt.Log.Warn("a restore of the cluster needs --newest for the offsets and transactions of this backup",
			"topic", topic, "err", err)
	}
}

// uploadAll uploads the changed shards of the offsets, then the other changed groups, and then their note.
func (b *Service) uploadAll(ctx context.Context) error {
	indexes := map[ident.RaftGroupID]ident.Index{}
	upload := func(groups []ident.RaftGroupID) error {
		got, err := b.onLeaders(ctx, uploadRequest{RaftGroups: groups, Changed: true})
		for _, s := range got.Backups {
			indexes[s.RaftGroup] = max(indexes[s.RaftGroup], s.Index)
		}
		return err
	}
	if err := upload(metadata.RaftGroupsOf(b.opt.Metadata.Image().Coordinators)); err != nil {
		return err
	}
	at := b.opt.Wall()
	var others []ident.RaftGroupID
	for p := range b.opt.Metadata.Image().RaftGroups() {
		if p.Kind != ident.KindOffsets {
			others = append(others, p.RaftGroup)
		}
	}
	err := upload(others)
	for _, g := range others {
		// A topic that was deleted meanwhile has no leader.
		if _, done := indexes[g]; !done && b.exists(g) {
			return err
		}
	}
	from := cmp.Or(b.oldestNote.Load(), &time.Time{})
	oldest, err := b.manager.Load().Cluster().NoteRequested(ctx, at, *from, indexes)
	b.oldestNote.Store(&oldest)
	return err
}
