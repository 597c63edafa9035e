package cleaner

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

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
	written := map[int64]time.Time{} // of the state's folders, by base offset
	for _, folder := range p.state.Folders {
		if base, at, ok := describeFolder(folder, p.Segments[layout.SegmentsDir+folder]); ok {
			written[base] = at
		}
	}
	for name := range p.garbage(func(folder string, objects []bucket.Object) bool {
		// No entry can name the folder of a segment that has left the log (rule S22), or one that a rewrite has replaced.
		// Only the first entry of a clone names folders with the count 0.
		base, at, ok := describeFolder(folder, objects)
		wasLoaded := p.state.HasHadRecords && strings.HasSuffix(folder, ".0")
		return (ok && (base < p.state.FirstOffset || at.Before(written[base]) || wasLoaded)) || p.hasSettled(folder, objects)
	}) {
		if strings.HasPrefix(name, layout.SegmentsDir) { // a capture that waits for its upload may name it
			p.cl.RaiseFloor(p.state.Index)
		}
		if err := p.removeGarbage(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// describeFolder returns the base offset of a remote segment, and the date of its last object.
func describeFolder(name string, objects []bucket.Object) (base int64, written time.Time, ok bool) {
	for _, o := range objects {
		if o.Modified.After(written) {
			written = o.Modified
		}
	}
	digits, _, _ := strings.Cut(strings.TrimPrefix(name, layout.SegmentsDir), "-")
	base, err := strconv.ParseInt(digits, 10, 64)
	return base, written, err == nil
}
