package cleaner

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
)

// RemoveAllBut removes everything that neither the state nor one backup needs. No upload of this leader may run.
func RemoveAllBut(ctx context.Context, cl *layout.Claim, keep layout.Ref, leader Leader) (Result, error) {
	p := &pass{Options: Options{Leader: leader}, cl: cl, current: names{}}
	for _, step := range []func(context.Context) error{
		p.list, p.confirm, func(ctx context.Context) error { return p.keepOnly(ctx, keep) }, p.removeRest,
	} {
		if err := step(ctx); err != nil {
			return p.out, err
		}
	}
	return p.out, nil
}

// keepOnly makes the names of one backup current, and drops the other backups.
func (p *pass) keepOnly(ctx context.Context, keep layout.Ref) error {
	m, err := p.cl.Cluster.Manifest(ctx, keep)
	if err != nil {
		return err
	}
	if len(layout.LostObjects(m, p.Objects)) > 0 {
		return fmt.Errorf("%s: %w", keep.Object, layout.ErrIncomplete)
	}
	p.current.addObjects(m)
	p.drop = slices.DeleteFunc(p.Backups, func(r layout.Ref) bool { return r.Object == keep.Object })
	if len(p.Segments) == 0 {
		return nil
	}
	blob, err := p.cl.Cluster.State(ctx, m)
	if err != nil {
		return err
	}
	folders, err := p.Leader.RemoteFolders(blob)
	p.current.addFolders(folders)
	return err
}

// removeRest removes the dropped backups, the drafts, the names that are not current, and the garbage lists.
func (p *pass) removeRest(ctx context.Context) error {
	if err := p.removeBackups(ctx); err != nil {
		return err
	}
	for _, o := range slices.Concat(p.Drafts, p.GarbageLists) {
		if err := p.remove(ctx, o.Name); err != nil {
			return err
		}
	}
	for name := range p.garbage(func(folder string, objects []bucket.Object) bool {
		// No entry can name the folder of a segment that has left the log (rule S22).
		digits, _, _ := strings.Cut(strings.TrimPrefix(folder, layout.SegmentsDir), "-")
		base, err := strconv.ParseInt(digits, 10, 64)
		return (err == nil && base < p.state.FirstOffset) || p.hasSettled(folder, objects)
	}) {
		if err := p.removeGarbage(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
