package cleaner

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
)

// folderSettles is the age from which no entry can name a folder any more: twice the hour of rule S21.
const folderSettles = 2 * time.Hour

// names is a set of objects and folders, named as in a garbage list.
type names map[string]bool

func (n names) addObjects(m *layout.Manifest) {
	for _, o := range m.Objects {
		n[layout.ObjectsDir+o.Sum.String()] = true
	}
}

func (n names) addFolders(folders []string) {
	for _, f := range folders {
		n[layout.SegmentsDir+f] = true
	}
}

// readLists reads the garbage lists. A corrupt one counts as empty, so its names get on the next list.
func (p *pass) readLists(ctx context.Context) error {
	for _, o := range p.GarbageLists {
		l, err := p.cl.Cluster.ReadGarbageList(ctx, o)
		if err != nil {
			return err
		}
		if p.age(o.Modified) > p.Keep+layout.SpareTime+p.cl.Options.Grace() {
			p.due = append(p.due, l)
			continue
		}
		for _, name := range l.Names {
			p.waiting[name] = true
		}
	}
	return nil
}

// need records the names that a backup needs, if a list is due. m is nil for a corrupt manifest.
func (p *pass) need(ctx context.Context, m *layout.Manifest) error {
	p.incomplete = p.incomplete || m == nil
	if m == nil || len(p.due) == 0 {
		return nil
	}
	p.needed.addObjects(m)
	if !p.mayNameFolders(m.Index) {
		return nil
	}
	blob, err := p.cl.Cluster.State(ctx, m)
	if err != nil && !layout.IsCorruption(err) {
		return err
	}
	var folders []string
	if err == nil {
		folders, err = p.Leader.RemoteFolders(blob)
	}
	p.incomplete = p.incomplete || err != nil
	p.needed.addFolders(folders)
	return nil
}

// mayNameFolders reports whether a backup is older than a due list with folders. A later state cannot name them
// (rule W9).
func (p *pass) mayNameFolders(index ident.Index) bool {
	return slices.ContainsFunc(p.due, func(l layout.GarbageList) bool {
		// The names are sorted, and those of folders come last.
		return index < l.Index && len(l.Names) > 0 && strings.HasPrefix(l.Names[len(l.Names)-1], layout.SegmentsDir)
	})
}

// readKept reads the other backups that stay, if a list is due (rule W8). Most of them are a steady series of this
// leader's uploads. Of those that are younger than the lists, the first one names all listed objects that the later
// ones name.
func (p *pass) readKept(ctx context.Context) error {
	if len(p.due) == 0 {
		return nil
	}
	steadyAfter := p.cl.SteadyAfter()
	covered := false
	for _, r := range slices.Backward(p.unread) {
		steady := r.LeaderTerm == p.cl.Term && r.Index > steadyAfter && !p.mayNameFolders(r.Index)
		if steady && covered {
			continue
		}
		m, err := p.read(ctx, r, map[string]time.Time{})
		if err == nil {
			err = p.need(ctx, m)
		}
		if err != nil {
			return err
		}
		older := slices.ContainsFunc(p.due, func(l layout.GarbageList) bool { return !r.Modified.After(l.Modified) })
		covered = covered || (steady && !older)
	}
	return nil
}

// garbage returns the names in the listing that are not current. It has only the folders for which isFinal returns
// true.
func (p *pass) garbage(isFinal func(folder string, objects []bucket.Object) bool) names {
	found := names{}
	for sum := range p.Objects {
		found[layout.ObjectsDir+sum.String()] = true
	}
	for folder, objects := range p.Segments {
		if len(folder) <= layout.MaxGarbageNameBytes && isFinal(folder, objects) {
			found[folder] = true
		}
	}
	maps.DeleteFunc(found, func(name string, _ bool) bool { return p.current[name] })
	return found
}

// hasSettled reports whether a folder is so old that no further entry can name it (rule W9).
func (p *pass) hasSettled(_ string, objects []bucket.Object) bool {
	return !slices.ContainsFunc(objects, func(o bucket.Object) bool { return p.age(o.Modified) <= folderSettles })
}

// writeList stores the names that are neither current nor on a list. A name of a due list that a backup still needs
// gets on it again.
func (p *pass) writeList(ctx context.Context) error {
	found := p.garbage(p.hasSettled)
	maps.DeleteFunc(found, func(name string, _ bool) bool { return p.waiting[name] })
	for _, l := range p.due {
		for _, name := range l.Names {
			if p.incomplete || !p.needed[name] {
				delete(found, name)
			}
		}
	}
	if len(found) == 0 {
		return nil
	}
	return p.cl.PutGarbageList(ctx, p.state.Index, p.Now, slices.Sorted(maps.Keys(found)))
}

// removeDue removes the names of the due lists that no backup needs, and then the lists.
func (p *pass) removeDue(ctx context.Context) error {
	if p.incomplete {
		return nil
	}
	for _, l := range p.due {
		for _, name := range l.Names {
			if p.current[name] || p.needed[name] {
				continue
			}
			if err := p.removeGarbage(ctx, name); err != nil {
				return err
			}
		}
		if err := p.remove(ctx, l.Name); err != nil {
			return err
		}
	}
	return nil
}

// removeGarbage removes an object or a folder, if the listing has it.
func (p *pass) removeGarbage(ctx context.Context, name string) error {
	sum, _ := layout.ParseSum(strings.TrimPrefix(name, layout.ObjectsDir))
	if size, ok := p.Objects[sum]; ok {
		if err := p.remove(ctx, p.cl.Cluster.ObjectName(p.cl.RaftGroup, sum)); err != nil {
			return err
		}
		delete(p.Objects, sum)
		p.out.Objects++
		p.out.Bytes += max(size, -size)
	}
	objects := p.Segments[name]
	// The index goes first, because a folder with an index counts as complete. Its name sorts after the numbers.
	slices.SortFunc(objects, func(a, b bucket.Object) int { return strings.Compare(b.Name, a.Name) })
	for _, o := range objects {
		if err := p.remove(ctx, o.Name); err != nil {
			return err
		}
		p.out.Bytes += o.Size
	}
	if len(objects) > 0 {
		delete(p.Segments, name)
		p.out.Segments++
	}
	return nil
}
