package layout

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/bucket"
)

// Image reads the metadata in a backup of its group.
func (c *Cluster) Image(ctx context.Context, m *Manifest) (*metadata.Image, error) {
	blob, err := c.State(ctx, m)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", metadata.MetaTopic, err)
	}
	return metadata.ReadImage(bytes.NewReader(blob))
}

// Erasures returns those of the newest metadata that can be read. It returns nil if the folder has no metadata.
func (c *Cluster) Erasures(ctx context.Context) (all *metadata.Erasures, _ error) {
	err := c.TryNewest(ctx, ident.MetaRaftGroup, func(r Ref) error {
		m, err := c.Manifest(ctx, r)
		if err != nil {
			return err
		}
		img, err := c.Image(ctx, m)
		if err == nil {
			all = img.Erasures
		}
		return err
	}, nil)
	if errors.Is(err, ErrNoBackup) {
		return nil, nil
	}
	return all, err
}

// Data returns the objects of a group that may have records: those of backups, drafts and remote segments. Each has the
// name of a garbage list, which the parts of a remote segment share.
func (c *Cluster) Data(ctx context.Context, g ident.RaftGroupID) (map[string]bucket.Object, error) {
	all := map[string]bucket.Object{}
	err := c.b.List(ctx, c.GroupDir(g), func(o bucket.Object) error {
		name := strings.TrimPrefix(o.Name, c.GroupDir(g))
		switch dir, _, _ := strings.Cut(name, "/"); dir + "/" {
		case ObjectsDir, draftsDir:
			all[name] = o
		case SegmentsDir:
			all[path.Dir(name)] = o
		}
		return nil
	})
	return all, err
}
