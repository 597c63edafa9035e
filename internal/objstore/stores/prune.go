package stores

import (
	"context"
	"strings"

	"chronik/internal/base/vfs"
)

// Prune does the work of bucket.Prune.
func (d *directory) Prune(ctx context.Context, dir string) error {
	below, err := d.Dirs(ctx, dir)
	if err != nil {
		return err
	}
	for _, name := range below {
		if err := d.Prune(ctx, dir+name+"/"); err != nil {
			return err
		}
	}
	full := d.path(strings.TrimSuffix(dir, "/"))
	return opError("delete", d, dir, d.do(ctx, func(context.Context, func()) error {
		if names, err := vfs.List(d.fs, full); err != nil || len(names) > 0 {
			return err
		}
		return d.fs.Remove(full)
	}))
}
