package layout

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/objstore/bucket"
)

// Forget uploads the present state of a group that this node leads, and removes everything else from the group's folder
// at once. It returns the backup and the size of the removed objects. It sends all bytes again, because the old
// objects may also have removed records.
func (m *Manager) Forget(ctx context.Context, l Led) (ref Ref, freed int64, err error) {
	ref, err = m.request(ctx, l, func(ctx context.Context, j *job) (ref Ref, err error) {
		if err := m.opt.RaftGroups.Confirm(ctx, l); err != nil {
			return ref, err
		}
		cl, err := m.claim(ctx, j.g)
		if err != nil {
			return ref, err
		}
		// The capture is newer than all uploads before it, and the older captures that still wait are not uploaded.
		m.end(j.hold)
		j.hold = m.capture(l, true)
		if err := j.hold.wait(ctx); err != nil {
			return ref, err
		}
		cl.forgetBase(j.hold.capture)
		if ref, err = m.run(ctx, j); err != nil {
			return ref, err
		}
		got, err := cl.removeAllBut(ctx, ref, cleanOptions{led: l, groups: m.opt.RaftGroups})
		m.stats.cleaned(got)
		freed = got.bytes
		return ref, err
	})
	return ref, freed, err
}

// forgetBase makes the next upload send all bytes. If an earlier call has done so and no upload has succeeded since,
// the next one continues the draft.
func (cl *Claim) forgetBase(c Capture) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	if cl.base != nil || cl.floor == 0 {
		cl.base, cl.draft = nil, nil
	}
	cl.floor = c.Index()
	cl.unsteady(cl.floor)
}

// removeAllBut removes everything that neither the state nor one backup needs. No upload of this leader may run.
func (cl *Claim) removeAllBut(ctx context.Context, keep Ref, opt cleanOptions) (cleaned, error) {
	p := &pass{cleanOptions: opt, cl: cl, current: names{}}
	for _, step := range []func(context.Context) error{
		p.list, p.confirm, func(ctx context.Context) error { return p.keepOnly(ctx, keep) }, p.removeRest,
	} {
		if err := step(ctx); err != nil {
			return p.out, fmt.Errorf("remove the past of %s: %w", opt.led.Name, err)
		}
	}
	return p.out, nil
}

// keepOnly makes the names of one backup current, and drops the other backups.
func (p *pass) keepOnly(ctx context.Context, keep Ref) error {
	m, err := p.cl.c.Manifest(ctx, keep)
	if err != nil {
		return err
	}
	if len(lostObjects(m, p.there)) > 0 {
		return fmt.Errorf("%s: %w", keep.Object, ErrIncomplete)
	}
	p.current.addObjects(m)
	p.drop = slices.DeleteFunc(p.refs, func(r Ref) bool { return r.Object == keep.Object })
	if len(p.folders) == 0 {
		return nil
	}
	blob, err := p.cl.c.State(ctx, m)
	if err != nil {
		return err
	}
	folders, err := p.groups.RemoteFolders(blob)
	p.current.addFolders(folders)
	return err
}

// removeRest removes the dropped backups, the drafts, the names that are not current, and the garbage lists.
func (p *pass) removeRest(ctx context.Context) error {
	if err := p.removeBackups(ctx); err != nil {
		return err
	}
	for _, o := range slices.Concat(p.drafts, p.lists) {
		if err := p.remove(ctx, o.Name); err != nil {
			return err
		}
	}
	for name := range p.garbage(func(folder string, objects []bucket.Object) bool {
		// No entry can name the folder of a segment that has left the log (rule S22).
		digits, _, _ := strings.Cut(strings.TrimPrefix(folder, segmentsDir), "-")
		base, err := strconv.ParseInt(digits, 10, 64)
		return err == nil && base < p.state.FirstOffset || p.hasSettled(folder, objects)
	}) {
		if err := p.removeGarbage(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
