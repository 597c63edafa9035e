package layout

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
	"chronik/internal/storage/segment"
)

// States of a remote segment that cannot be read. A missing one need not be lost: the store may be in the middle of a
// move.
const (
	Missing  = "missing in the object store"
	Archived = "in an archive class"
	Corrupt  = "damaged"
)

// Unreadable is a remote segment that cannot be read. The zero value stands for none.
type Unreadable struct {
	Segment segment.Info
	State   string
}

// String describes the segment for operators. It is empty for the zero value.
func (u Unreadable) String() string {
	if u.State == "" {
		return ""
	}
	i := u.Segment
	return fmt.Sprintf("segment %s with the offsets %d to %d is %s", i.FolderName(), i.BaseOffset, i.NextOffset-1,
		u.State)
}

// Advice returns the remedy. It never offers to delete records, because no node knows that the objects are gone for
// good.
func (u Unreadable) Advice() string {
	switch u.State {
	case Archived:
		return bucket.ThawAdvice
	case Corrupt:
		return "put its objects back from a copy or an earlier version. 'chronik backup verify' finds all such " +
			"segments"
	}
	return "if the object store has been moved, copy the objects that the old one got meanwhile. Otherwise put them " +
		"back from a copy or an earlier version. 'chronik backup verify' finds all such segments"
}

// MissingSegments returns those remote segments of a group that cannot be read: both results of UnreadableSegments.
func (c *Cluster) MissingSegments(
	ctx context.Context, g ident.RaftGroupID, remote []segment.Info,
) ([]segment.Info, error) {
	missing, archived, err := c.UnreadableSegments(ctx, g, remote)
	all := append(missing, archived...)
	slices.SortFunc(all, func(a, b segment.Info) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) })
	return all, err
}

// UnreadableSegments returns those remote segments of a group whose folders lack the index or bytes of a part, and the
// complete ones with an object in an archive class. It needs one listing, and reads no object.
func (c *Cluster) UnreadableSegments(
	ctx context.Context, g ident.RaftGroupID, remote []segment.Info,
) (missing, archived []segment.Info, err error) {
	if len(remote) == 0 {
		return nil, nil, nil
	}
	sizes := map[string]int64{}
	err = c.b.List(ctx, c.GroupDir(g)+SegmentsDir, func(o bucket.Object) error {
		sizes[o.Name] = listedSize(o)
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	for _, i := range remote {
		index := sizes[c.indexName(g, i)]
		stored, isArchived := int64(0), index < 0
		for part := range i.Parts() {
			size := sizes[c.partName(g, i, part)]
			stored, isArchived = stored+max(size, -size), isArchived || size < 0
		}
		switch {
		case stored != i.Size || index == 0:
			missing = append(missing, i)
		case isArchived:
			archived = append(archived, i)
		}
	}
	return missing, archived, nil
}

// RemoteOf returns a new list with the remote segments of a list.
func RemoteOf(list []segment.Info) []segment.Info {
	return slices.DeleteFunc(slices.Clone(list), func(i segment.Info) bool { return !i.IsRemote() })
}
