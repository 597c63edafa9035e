package archive

import (
	"context"
	"slices"

	"chronik/internal/bucket"
	"chronik/internal/ident"
	"chronik/internal/segment"
)

// MissingSegments returns those cold segments of a group whose folders lack the index or bytes of a part. It needs one
// listing, and reads no object.
func (c *Cluster) MissingSegments(ctx context.Context, g ident.GroupID, cold []segment.Info) ([]segment.Info, error) {
	if len(cold) == 0 {
		return nil, nil
	}
	sizes := map[string]int64{}
	err := c.b.List(ctx, c.groupDir(g)+segmentsDir, func(o bucket.Object) error {
		sizes[o.Name] = o.Size
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(cold), func(i segment.Info) bool {
		var stored int64
		for part := range i.Parts() {
			stored += sizes[c.partName(g, i, part)]
		}
		return stored == i.Size && sizes[c.indexName(g, i)] > 0
	}), nil
}
