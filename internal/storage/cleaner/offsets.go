package cleaner

import (
	"context"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
)

// forgetDeleted tells the group coordinators of deleted topics. They depend on it only for offsets without a topic id,
// which a cluster writes until it has feature.TopicBindings. It handles each Image as it comes and, unlike upkeep, does
// not wait in between. Otherwise it would miss a topic that is created and deleted between two passes.
func (u *Upkeep) forgetDeleted(ctx context.Context) {
	seen := u.opt.Metadata.Image() // at the last pass
	for range task.Changes(ctx, u.opt.Metadata.Changed) {
		img := u.opt.Metadata.Image()
		u.dropOffsets(seen, img)
		seen = img
		u.swept.Store(uint64(img.Index))
		u.sweptMore.Notify()
	}
}

// Swept waits until forgetDeleted has handled the Image at an index. Offsets that are committed afterwards stay.
func (u *Upkeep) Swept(ctx context.Context, index ident.Index) error {
	return task.Await(ctx, u.sweptMore.Wait, func() bool { return u.swept.Load() >= uint64(index) })
}

// dropOffsets removes the offsets committed for deleted topics. A topic counts as deleted only if an earlier Image
// had it: a topic that is missing in this Image may be too new for it.
func (u *Upkeep) dropOffsets(old, cur *metadata.Image) {
	gone := slices.DeleteFunc(metadata.DeletedTopics(old, cur), func(name string) bool {
		next := cur.Topic(name)
		return next != nil && next.Hold.IsSingle() // the restore has put its own offsets in their place (rule K1)
	})
	if len(gone) == 0 {
		return
	}
	u.opt.DropOffsets(func(topic string) bool {
		_, found := slices.BinarySearch(gone, topic) // an Image lists its topics by name
		return found
	})
}
