package layout

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

// Deletion is the note about the end of a topic. It is in the folder of the first partition, and goes with that folder.
type Deletion struct {
	At time.Time `json:"at"`
	// Ends has the offset after the last record of each partition, or UnknownEnd.
	Ends []int64 `json:"ends"`
	// Offsets has the last offsets of the topic's groups, for each shard that has answered. The backups of the shards
	// have them, too, but are thinned long before the topic's folder is removed. Package group defines the values.
	Offsets map[ident.RaftGroupID]json.RawMessage `json:"offsets,omitempty"`
}

// UnknownEnd is the end of a partition whose leader has not answered.
const UnknownEnd = -1

const (
	deletionName     = "deletion"
	maxDeletionBytes = 64 << 20
)

// PutDeletion stores the note about a topic whose first partition is the group g.
func (c *Cluster) PutDeletion(ctx context.Context, g ident.RaftGroupID, d Deletion) error {
	b, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return c.b.Put(ctx, c.GroupDir(g)+deletionName, b)
}

// ReadDeletion returns the note about a topic whose first partition is the group g, or the zero value if there is none.
func (c *Cluster) ReadDeletion(ctx context.Context, g ident.RaftGroupID) (Deletion, error) {
	name := c.GroupDir(g) + deletionName
	for size := 64 << 10; size <= maxDeletionBytes; size *= 4 {
		b := make([]byte, size)
		n, err := c.b.ReadAt(ctx, name, b, 0)
		switch {
		case errors.Is(err, bucket.ErrNotFound):
			return Deletion{}, nil
		case err != nil:
			return Deletion{}, err
		case n == size:
			continue
		}
		d, err := decodeDeletion(b[:n])
		if err != nil {
			return Deletion{}, c.corrupt(name, "%v", err)
		}
		return d, nil
	}
	return Deletion{}, c.corrupt(name, "it has more than %d bytes", maxDeletionBytes)
}

func decodeDeletion(b []byte) (d Deletion, err error) {
	err = codec.UnmarshalJSON(b, &d)
	return d, err
}

// End returns the offset after the last record of a partition, or UnknownEnd.
func (d *Deletion) End(partition int) int64 {
	if partition >= len(d.Ends) {
		return UnknownEnd
	}
	return max(d.Ends[partition], UnknownEnd)
}
