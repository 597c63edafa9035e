package bucket

import (
	"context"
	"strings"

	"chronik/internal/base/vfs"
)

// Prune removes dir and the directories below it, as far as they are empty. Nobody may write below dir meanwhile. It
// has no effect on a store without directories.
func Prune(ctx context.Context, b Bucket, dir string) error {
	d, ok := b.(*directory)
	if !ok {
		return nil
	}
	below, err := d.Dirs(ctx, dir)
	if err != nil {
		return err
	}
	for _, name := range below {
		if err := Prune(ctx, d, dir+name+"/"); err != nil {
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
