package archive

import (
	"context"
	"io"

	"chronik/internal/checkpoint"
	"chronik/internal/vfs"
)

// State returns the blob in the checkpoint of a snapshot: the state of the group's state machine.
func (c *Cluster) State(ctx context.Context, m *Manifest) ([]byte, error) {
	r, err := c.Open(ctx, m, m.Files[0].Name)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	fs := vfs.NewScratch(vfs.Default)
	if err := vfs.WriteFileSync(fs, "/"+checkpoint.FileName, b, vfs.CategorySnapshot); err != nil {
		return nil, err
	}
	_, blob, err := checkpoint.Read(fs, "/")
	return blob, err
}
