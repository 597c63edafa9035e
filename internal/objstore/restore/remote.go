package restore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// Remote segments stay in the folder of the old cluster. The new one copies them into its own (rule W6), and finds them
// by the ancestors in its metadata.

// inheritRemote decides whether the new cluster has ancestors. Without tiers it has none, and needs no store.
// The partitions count as well as the metadata, because their states may be newer.
func (b *builder) inheritRemote() {
	tiered := slices.ContainsFunc(b.rep.RaftGroups, func(g RaftGroup) bool { return g.RemoteSegments > 0 })
	for t := range b.img.Topics() {
		tiered = tiered || t.Tiered() || t.Origin != nil
	}
	if !tiered {
		return
	}
	b.rep.Ancestors = b.ancestors()
	b.rep.note("the cluster has tiered topics: all its nodes need the object store of the old cluster, with the same "+
		"object_store.url; they copy the remote segments from the folder %s there, which must stay at least "+
		"until 'chronik status' says that the copy is done", strings.Join(b.rep.Ancestors, " and the folder "))
}

// ancestors returns the clusters in whose folders the remote segments may be, the newest first.
func (b *builder) ancestors() []string {
	return append([]string{b.oldFolder()}, b.img.Tiers.Ancestors...)
}

// oldFolder returns the folder of the old cluster in the object store.
func (b *builder) oldFolder() string {
	return cmp.Or(b.img.Fence.Folder, layout.FolderOf(b.rep.OldCluster))
}

// checkRemote counts the remote segments of a partition's backup, and notes those that the store lacks.
func (r *restorer) checkRemote(ctx context.Context, p *metadata.Partition, g *RaftGroup, m *layout.Manifest) error {
	if p.Kind != ident.KindPartition {
		return nil
	}
	var st partition.State
	blob, err := r.from.State(ctx, m)
	if err == nil {
		st, err = partition.ReadState(blob)
	}
	if isCorruption(err) || (errors.Is(err, partition.ErrCorrupt) && !errors.Is(err, codec.ErrNewer)) {
		g.note("the backup at index %d cannot be used: %v", m.Index, err)
		return nil
	}
	if err != nil {
		return err
	}
	missing := layout.RemoteOf(st.Segments)
	g.RemoteSegments = len(missing)
	for _, id := range r.ancestors() {
		var archived []segment.Info
		cl, err := r.o.Archive.Cluster(id)
		if err == nil {
			missing, archived, err = cl.UnreadableSegments(ctx, p.RaftGroup, missing)
		}
		if err != nil {
			return err
		}
		if len(archived) > 0 {
			g.note("%d of its %d remote segments are in an archive class, in the folder %s: %s", len(archived),
				g.RemoteSegments, id, bucket.ThawAdvice)
		}
	}
	origin := r.img.TopicByID(p.TopicID).Origin
	switch {
	case len(missing) == 0:
	case origin.Backup(p.Partition) != nil:
		g.remark("%d of its %d remote segments are still to be copied from its origin in the folder %s",
			len(missing), g.RemoteSegments, origin.Cluster)
	default:
		g.MissingSegments = len(missing)
		g.note("%d of its %d remote segments are missing in the store, the first at offset %d, the last at offset %d: "+
			"readers get errors there until the log start is behind them", len(missing), g.RemoteSegments,
			missing[0].BaseOffset, missing[len(missing)-1].BaseOffset)
		r.rep.harm(g, g.Notes[len(g.Notes)-1])
	}
	return nil
}
