package layout

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/raft/checkpoint"
)

// A large manifest has most of its files in pages. A page is an object with the encoded manifest of some neighbouring
// files, which later backups refer to as long as these files stay as they are. So a backup stores the hashes of only
// its new bytes, and the largest object does not limit the size of a partition.
//
// All backups that stay may share a page, and none of them can be read without it. So each page is stored twice.

// defaultPageBytes is the size from which the encoding of some files becomes a page. It describes about 3.5 GiB.
const defaultPageBytes = 128 << 10

// Page refers to a page in a stored manifest.
type Page struct {
	// Copies differ only in their random ends.
	Copies [2]Object
	// At is the position of its first file among all files of the backup.
	At uint32
}

// storedPage is a page that a later manifest may refer to.
type storedPage struct {
	copies [2]Object
	files  int
	// body is the hash of the page without its random end.
	body Sum
}

// extract returns a manifest with some files of m, and only their objects.
func (m *Manifest) extract(info Info, files []File) *Manifest {
	b := newBuilder(info)
	for i, f := range files {
		b.man.Files = append(b.man.Files, File{ManifestFile: f.ManifestFile})
		b.reuse(i, piece{of: m, extents: f.Extents})
	}
	return b.man
}

// encodePage returns the page of some files of m. It does not depend on the other files, or on the index of m.
func (m *Manifest) encodePage(files []File) []byte { return m.extract(Info{}, files).Append(nil) }

// encodedBytes is about the size of a file in a page.
func (f *File) encodedBytes() int {
	return len(f.Name) + len(f.Hashes) + len(f.Extents)*(12+sha256.Size+4)
}

// encode returns the stored form of m. It stores the pages that the earlier manifests lack, and adds all pages to the
// objects of m.
func (cl *Claim) encode(ctx context.Context, m *Manifest, earlier ...earlier) ([]byte, error) {
	if !cl.Options.Pages() {
		return m.Append(nil), nil
	}
	inline := []File{m.Files[0]}
	var pages []Page
	m.pages = map[string]storedPage{}
	add := func(at int, p storedPage) {
		pages, m.pages[m.Files[at].Name] = append(pages, Page{p.copies, uint32(at)}), p
	}

	// The checkpoint and the newest file change with each backup. The files from loose on are in no page yet.
	loose, size := 1, 0
	for i := 1; i < len(m.Files)-1; {
		if p, ok := m.unchangedPage(i, earlier); ok {
			inline = append(inline, m.Files[loose:i]...)
			add(i, p)
			i += p.files
			loose, size = i, 0
			continue
		}

		size += m.Files[i].encodedBytes()
		i++
		if size < cl.Options.PageBytes {
			continue
		}
		body := m.encodePage(m.Files[loose:i])
		p := storedPage{files: i - loose, body: sha256.Sum256(body)}
		for k := range p.copies {
			o, _, err := cl.putObject(ctx, slices.Clip(body))
			if err != nil {
				return nil, err
			}
			p.copies[k] = o
		}
		add(loose, p)
		loose, size = i, 0
	}

	head := m.extract(m.Info, append(inline, m.Files[loose:]...))
	head.Pages = pages
	for _, p := range pages {
		m.Objects = append(m.Objects, p.Copies[:]...)
	}
	return head.Append(nil), nil
}

// unchangedPage finds a page in the store that has the files of m from position at on.
func (m *Manifest) unchangedPage(at int, in []earlier) (storedPage, bool) {
	for _, e := range in {
		if e.m == nil {
			continue
		}
		p, ok := e.m.pages[m.Files[at].Name]
		usable := ok && !e.lost[p.copies[0].Sum] && !e.lost[p.copies[1].Sum] && at+p.files <= len(m.Files)
		if usable && sha256.Sum256(m.encodePage(m.Files[at:at+p.files])) == p.body {
			return p, true
		}
	}
	return storedPage{}, false
}

// withPages returns the manifest with the files of all its pages.
func (c *Cluster) withPages(ctx context.Context, head *Manifest) (*Manifest, error) {
	if len(head.Pages) == 0 {
		return head, nil
	}
	parts, bodies := make([]*Manifest, len(head.Pages)), make([]Sum, len(head.Pages))
	err := task.Each(len(head.Pages), readers, func(i int) (err error) {
		for _, o := range head.Pages[i].Copies {
			parts[i], bodies[i], err = c.readPage(ctx, head.RaftGroup, o)
			if !IsCorruption(err) {
				break
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	b := newBuilder(head.Info)
	b.man.pages = map[string]storedPage{}
	add := func(of *Manifest, files []File) {
		for _, f := range files {
			b.man.Files = append(b.man.Files, File{ManifestFile: f.ManifestFile})
			b.reuse(len(b.man.Files)-1, piece{of: of, extents: f.Extents})
		}
	}
	inline := head.Files
	for i, p := range head.Pages {
		before := int(p.At) - len(b.man.Files)
		if before < 0 || before > len(inline) {
			return nil, c.corrupt(c.ObjectName(head.RaftGroup, p.Copies[0].Sum), "a page cannot begin at file %d", p.At)
		}
		add(head, inline[:before])
		inline = inline[before:]
		add(parts[i], parts[i].Files)
		b.object(p.Copies[0])
		b.object(p.Copies[1])
		b.man.pages[parts[i].Files[0].Name] = storedPage{p.Copies, len(parts[i].Files), bodies[i]}
	}
	add(head, inline)

	if len(newEarlier(b.man, nil).files) != len(b.man.Files) || b.man.Files[0].Name != checkpoint.FileName {
		first := c.ObjectName(head.RaftGroup, head.Pages[0].Copies[0].Sum)
		return nil, c.corrupt(first, "the files of the pages do not fit together")
	}
	return b.man, nil
}

// readPage returns the files of a page, and the hash of its body.
func (c *Cluster) readPage(ctx context.Context, g ident.RaftGroupID, o Object) (*Manifest, Sum, error) {
	name, b := c.ObjectName(g, o.Sum), make([]byte, o.Size)
	n, err := c.b.ReadAt(ctx, name, b, 0)
	switch {
	case isUnreadable(err):
		return nil, Sum{}, fmt.Errorf("%w: %w", ErrIncomplete, err)
	case err != nil:
		return nil, Sum{}, err
	case n < saltBytes || sha256.Sum256(b[:n]) != o.Sum:
		return nil, Sum{}, c.corrupt(name, "a page of a manifest does not have the hash in its name")
	}

	body := b[:n-saltBytes]
	m, err := decodeManifest(body, true)
	if err != nil {
		return nil, Sum{}, fmt.Errorf("object store %s: %s: page of a manifest: %w", c.b, name, err)
	}
	return m, sha256.Sum256(body), nil
}
