package layout

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

// A garbage list has the name waste/<hash>. Its bytes, big-endian:
//
//	 0  8  magic "chronwst"
//	 8  1  version, 1
//	 9  8  index of the confirmed leader's state, or a higher one
//	17  8  the store's date of the pass, Unix milliseconds; it makes the name unique
//	25  4  number of names; each: 1 length, then "objects/<SHA-256>" or "segments/<folder>"
//	L-4    CRC-32C of everything before it
const (
	garbageDir     = "waste/"
	garbageMagic   = "chronwst"
	garbageVersion = 1
	// maxGarbageNames keeps a list below the size limit of an object. The next pass lists the rest.
	maxGarbageNames = 200_000
	// folderSettles is the age from which no entry can name a folder any more: twice the hour of rule S21.
	folderSettles = 2 * time.Hour
)

// names is a set of objects and folders, named as in a garbage list.
type names map[string]bool

func (n names) addObjects(m *Manifest) {
	for _, o := range m.Objects {
		n[objectsDir+o.Sum.String()] = true
	}
}

func (n names) addFolders(folders []string) {
	for _, f := range folders {
		n[segmentsDir+f] = true
	}
}

// garbageList has the names that neither the state nor the newest backups needed at its date.
type garbageList struct {
	bucket.Object
	index ident.Index
	names []string
}

func encodeGarbage(index ident.Index, at time.Time, garbage []string) []byte {
	be := binary.BigEndian
	b := be.AppendUint64(append([]byte(garbageMagic), garbageVersion), uint64(index))
	b = be.AppendUint32(be.AppendUint64(b, uint64(at.UnixMilli())), uint32(len(garbage)))
	for _, name := range garbage {
		b = append(append(b, byte(len(name))), name...)
	}
	return be.AppendUint32(b, crc.Sum(b))
}

func decodeGarbage(b []byte) (garbageList, error) {
	r := codec.NewReader(b, ErrCorrupt)
	r.Magic(garbageMagic)
	r.Version(garbageVersion)
	l := garbageList{index: ident.Index(r.U64("index"))}
	r.U64("date")
	for range r.Count32(1+len(objectsDir), "names") {
		l.names = append(l.names, string(r.Bytes8("name")))
	}
	at := r.Offset()
	if sum := r.U32("checksum"); !r.Failed() && sum != crc.Sum(b[:at]) {
		r.Fail(at, "wrong checksum")
	}
	return l, r.End()
}

// readLists reads the garbage lists. A damaged one counts as empty, so its names get on the next list.
func (p *pass) readLists(ctx context.Context) error {
	for _, o := range p.lists {
		b, err := p.cl.c.readListed(ctx, o)
		if err != nil {
			return err
		}
		l, err := decodeGarbage(b)
		if errors.Is(err, codec.ErrNewer) {
			return fmt.Errorf("object store %s: %s: %w", p.cl.c.b, o.Name, err)
		}
		if err != nil {
			l = garbageList{}
		}
		l.Object = o
		if p.age(o.Modified) > p.keep+spareTime+p.cl.opt.Grace {
			p.due = append(p.due, l)
			continue
		}
		for _, name := range l.names {
			p.waiting[name] = true
		}
	}
	return nil
}

// need records the names that a backup needs, if a list is due. m is nil for a damaged manifest.
func (p *pass) need(ctx context.Context, m *Manifest) error {
	p.unsure = p.unsure || m == nil
	if m == nil || len(p.due) == 0 {
		return nil
	}
	p.needed.addObjects(m)
	if !p.mayNameFolders(m.Index) {
		return nil
	}
	blob, err := p.cl.c.State(ctx, m)
	if err != nil && !isDamage(err) {
		return err
	}
	var folders []string
	if err == nil {
		folders, err = p.groups.RemoteFolders(blob)
	}
	p.unsure = p.unsure || err != nil
	p.needed.addFolders(folders)
	return nil
}

// mayNameFolders reports whether a backup is older than a due list with folders. A later state cannot name them
// (rule W9).
func (p *pass) mayNameFolders(index ident.Index) bool {
	return slices.ContainsFunc(p.due, func(l garbageList) bool {
		// The names are sorted, and those of folders come last.
		return index < l.index && len(l.names) > 0 && strings.HasPrefix(l.names[len(l.names)-1], segmentsDir)
	})
}

// readKept reads the other backups that stay, if a list is due (rule W8). Most of them are a steady series of this
// leader's uploads. Of those that are younger than the lists, the first one names all listed objects that the later
// ones name.
func (p *pass) readKept(ctx context.Context) error {
	if len(p.due) == 0 {
		return nil
	}
	steadyAfter, covered := ident.Index(p.cl.steadyAfter.Load()), false
	for _, r := range slices.Backward(p.unread) {
		steady := r.LeaderTerm == p.cl.term && r.Index > steadyAfter && !p.mayNameFolders(r.Index)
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
		older := slices.ContainsFunc(p.due, func(l garbageList) bool { return !r.Modified.After(l.Modified) })
		covered = covered || steady && !older
	}
	return nil
}

// garbage returns the names in the listing that are not current. It has only the folders for which isFinal returns
// true.
func (p *pass) garbage(isFinal func(folder string, objects []bucket.Object) bool) names {
	found := names{}
	for sum := range p.there {
		found[objectsDir+sum.String()] = true
	}
	for folder, objects := range p.folders {
		if len(folder) <= maxTextBytes && isFinal(folder, objects) {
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
		for _, name := range l.names {
			if p.unsure || !p.needed[name] {
				delete(found, name)
			}
		}
	}
	if len(found) == 0 {
		return nil
	}
	garbage := slices.Sorted(maps.Keys(found))
	b := encodeGarbage(p.state.Index, p.terms.now, garbage[:min(len(garbage), maxGarbageNames)])
	sum := sha256.Sum256(b)
	return p.cl.c.b.Put(ctx, fmt.Sprintf("%s%s%x", p.cl.c.groupDir(p.cl.group), garbageDir, sum[:refHashBytes]), b)
}

// workOff removes the names of the due lists that no backup needs, and then the lists.
func (p *pass) workOff(ctx context.Context) error {
	if p.unsure {
		return nil
	}
	for _, l := range p.due {
		for _, name := range l.names {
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
	sum, _ := parseSum(strings.TrimPrefix(name, objectsDir))
	if size, ok := p.there[sum]; ok {
		if err := p.remove(ctx, p.cl.c.objectName(p.cl.group, sum)); err != nil {
			return err
		}
		delete(p.there, sum)
		p.out.objects++
		p.out.bytes += max(size, -size)
	}
	objects := p.folders[name]
	// The index goes first, because a folder with an index counts as complete. Its name sorts after the numbers.
	slices.SortFunc(objects, func(a, b bucket.Object) int { return strings.Compare(b.Name, a.Name) })
	for _, o := range objects {
		if err := p.remove(ctx, o.Name); err != nil {
			return err
		}
		p.out.bytes += o.Size
	}
	if len(objects) > 0 {
		delete(p.folders, name)
		p.out.segments++
	}
	return nil
}
