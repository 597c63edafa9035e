package layout

import (
	"context"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
	"chronik/internal/raft/snapshot"
)

// A draft is the manifest of an interrupted upload. Its files are shorter than those of the state, and no restore reads
// it. The next upload refers to its bytes, so a large upload ends although each capture lasts only a minute (rule P8).

const (
	draftsDir = "drafts/"
	// draftEvery is the time after which a running upload stores its draft.
	draftEvery = time.Minute
	// lookAgainAfter is the least time between two searches for the draft of the leader before.
	lookAgainAfter = time.Second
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
	return u.cl.storeDraft(ctx, d.man, newEarlier(u.cl.draft, nil), u.draft, u.base)
}

func (cl *Claim) storeDraft(ctx context.Context, m *Manifest, earlier ...earlier) error {
	began := time.Now()
	b, err := cl.encode(ctx, m, earlier...)
	if err != nil {
		return err
	}
	if err := cl.Cluster.b.Put(ctx, cl.name(draftsDir, cl.Term), b); err != nil {
		return err
	}
	cl.draft, cl.draftAt = m, began
	return nil
}

// predecessor is the leader before. If it was uploading, it stores its draft soon after it has stepped down, which may
// be after the claim of this leader.
type predecessor struct {
	term ident.Term // 0: there is none
	// claimed is the time of this leader's claim, and storeTime the same by the store's clock.
	claimed, storeTime time.Time
	// seen is its draft in the listing at the time looked.
	seen   bucket.Object
	looked time.Time
}

// newDraft returns the draft of the leader before, nil if it has not stored one since the last call. It takes no older
// draft.
func (cl *Claim) newDraft(ctx context.Context) (*Manifest, error) {
	p := &cl.before
	if p.term == 0 {
		return nil, nil
	}
	p.looked = time.Now()
	found := p.seen
	err := cl.Cluster.b.List(ctx, cl.Cluster.GroupDir(cl.RaftGroup)+draftsDir, func(o bucket.Object) error {
		if o.Name == cl.name(draftsDir, p.term) && p.storeTime.Sub(o.Modified) < draftLife {
			found = o
		}
		return nil
	})
	if err != nil || (found.Size == p.seen.Size && found.Modified.Equal(p.seen.Modified)) {
		return nil, err
	}

	p.seen = found
	m, err := cl.Cluster.ReadDraft(ctx, found)
	if m == nil || m.Index <= cl.baseRef.Index {
		return nil, err
	}
	return m, nil
}

// adoptDraft continues the interrupted upload of the leader before.
func (cl *Claim) adoptDraft(ctx context.Context, there map[Sum]int64) error {
	m, err := cl.newDraft(ctx)
	if m == nil || len(LostObjects(m, there)) > 0 {
		return err
	}
	return cl.storeDraft(ctx, m.extract(m.Info, m.Files), newEarlier(m, nil))
}

// followPredecessor looks again for the draft of the leader before, early in a large first upload. If it finds one, it
// returns ErrReleased. The upload then stores a draft with the chunks of both leaders, and the next one continues that.
func (u *upload) followPredecessor(ctx context.Context) error {
	cl := u.cl
	isEarly := cl.baseRef.LeaderTerm != cl.Term && cl.floor == 0 && time.Since(cl.before.claimed) < draftEvery
	if !isEarly || time.Since(cl.before.looked) < lookAgainAfter {
		return nil
	}
	m, err := cl.newDraft(ctx)
	if m == nil || (cl.draft != nil && m.Bytes() <= cl.draft.Bytes()) {
		return err
	}
	there, err := cl.Cluster.objects(ctx, cl.RaftGroup)
	isAvoided := func(o Object) bool { return cl.lost[o.Sum] }
	if err != nil || len(LostObjects(m, there)) > 0 || slices.ContainsFunc(m.Objects, isAvoided) {
		return err
	}

	u.draft, u.unsaved = newEarlier(m, nil), true
	clear(cl.compared)
	return ErrReleased
}

// ReadDraft returns nil for a draft that is corrupt or gone.
func (c *Cluster) ReadDraft(ctx context.Context, o bucket.Object) (*Manifest, error) {
	b, err := c.readListed(ctx, o)
	if err != nil {
		return nil, err
	}
	m, err := DecodeManifest(b)
	if err == nil {
		m, err = c.withPages(ctx, m)
	}
	if IsCorruption(err) {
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
