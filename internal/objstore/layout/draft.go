package layout

import (
	"context"
	"errors"
	"time"

	"chronik/internal/objstore/bucket"
	"chronik/internal/raft/snapshot"
)

// A draft is the manifest of an interrupted upload. Its files are shorter than those of the state, and no restore reads
// it. The next upload refers to its bytes, so a large upload ends although each capture lasts only a minute (rule P8).

const (
	draftsDir = "drafts/"
	// draftEvery is the time after which a running upload stores its draft.
	draftEvery = time.Minute
	// draftLife is the time for which a draft is used. It stays for SpareTime, which is far longer (rule W8).
	draftLife = 6 * time.Hour
)

// saveDraft stores the chunks that this upload has finished, followed by the further ones of the draft before.
func (u *upload) saveDraft(ctx context.Context) error {
	d := newBuilder(u.man.Info)
	for i := range u.man.Files {
		f := &u.man.Files[i]
		d.man.Files = append(d.man.Files, File{ManifestFile: snapshot.ManifestFile{Name: f.Name}})
		from := []*stored{{m: u.man, f: f, cur: cursor{extents: f.Extents}}, u.draft.open(f.Name)}
		for chunk, whole := 0, true; whole; chunk++ {
			p := longestPiece(from, chunk, snapshot.ChunkBytes)
			d.reuse(i, p)
			d.endChunk(i, p.hash, p.n)
			whole = p.n == snapshot.ChunkBytes
		}
	}
	u.saved, u.unsaved = time.Now(), false
	return u.cl.storeDraft(ctx, d.man)
}

func (cl *Claim) storeDraft(ctx context.Context, m *Manifest) error {
	began := time.Now()
	if err := cl.Cluster.b.Put(ctx, cl.name(draftsDir, cl.Term), m.Append(nil)); err != nil {
		return err
	}
	cl.draft, cl.draftAt = m, began
	return nil
}

// adoptDraft continues the interrupted upload of the leader before. It takes no older draft.
func (cl *Claim) adoptDraft(ctx context.Context, terms claims, there map[Sum]int64) error {
	if terms.previous == 0 {
		return nil
	}
	var found bucket.Object
	err := cl.Cluster.b.List(ctx, cl.Cluster.GroupDir(cl.RaftGroup)+draftsDir, func(o bucket.Object) error {
		if o.Name == cl.name(draftsDir, terms.previous) && terms.now.Sub(o.Modified) < draftLife {
			found = o
		}
		return nil
	})
	if err != nil || found.Name == "" {
		return err
	}
	m, err := cl.Cluster.ReadDraft(ctx, found)
	if m == nil || m.Index <= cl.baseRef.Index || len(LostObjects(m, there)) > 0 {
		return err
	}
	return cl.storeDraft(ctx, m)
}

// ReadDraft returns nil for a draft that is corrupt or gone.
func (c *Cluster) ReadDraft(ctx context.Context, o bucket.Object) (*Manifest, error) {
	b, err := c.readListed(ctx, o)
	if err != nil {
		return nil, err
	}
	m, err := DecodeManifest(b)
	if errors.Is(err, ErrCorrupt) {
		return nil, nil
	}
	return m, err
}

// readListed returns the bytes of an object of a listing, or none if it is gone or in an archive class.
func (c *Cluster) readListed(ctx context.Context, o bucket.Object) ([]byte, error) {
	b := make([]byte, min(max(o.Size, 0), bucket.MaxObjectBytes))
	n, err := c.b.ReadAt(ctx, o.Name, b, 0)
	if isUnreadable(err) {
		return nil, nil
	}
	return b[:n], err
}
