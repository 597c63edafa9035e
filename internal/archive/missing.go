package archive

import (
	"cmp"
	"context"
	"slices"

	"chronik/internal/bucket"
	"chronik/internal/ident"
	"chronik/internal/segment"
)

// MissingSegments returns those cold segments of a group that cannot be read: both results of UnreadableSegments.
func (c *Cluster) MissingSegments(ctx context.Context, g ident.GroupID, cold []segment.Info) ([]segment.Info, error) {
	missing, archived, err := c.UnreadableSegments(ctx, g, cold)
	all := append(missing, archived...)
	slices.SortFunc(all, func(a, b segment.Info) int { return cmp.Compare(a.BaseOffset, b.BaseOffset) })
	return all, err
}

// UnreadableSegments returns those cold segments of a group whose folders lack the index or bytes of a part, and the
// complete ones with an object in an archive class. It needs one listing, and reads no object.
func (c *Cluster) UnreadableSegments(
	ctx context.Context, g ident.GroupID, cold []segment.Info,
) (missing, archived []segment.Info, err error) {
	if len(cold) == 0 {
		return nil, nil, nil
	}
	sizes := map[string]int64{}
	err = c.b.List(ctx, c.groupDir(g)+segmentsDir, func(o bucket.Object) error {
		sizes[o.Name] = listedSize(o)
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	for _, i := range cold {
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
