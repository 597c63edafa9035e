package layout

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chronik/internal/base/invariant"
	"chronik/internal/objstore/bucket"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/snapshot"
)

const (
	// maxPieces is the maximal number of extents of a chunk. A chunk that would have more is uploaded as a whole.
	maxPieces = 16
	// saltBytes is the length of the random end of an object (rule W7).
	saltBytes = 16
	// compareChunks is the number of an earlier leader's chunks that an upload compares with the local files. So a
	// backup loses the corruption that an older release has uploaded, and no upload reads a whole partition.
	compareChunks = 8
)

var (
	// ErrReleased reports that a capture has ended (rule P8).
	ErrReleased = errors.New("the capture has ended")
	// ErrReplicaCorrupt ends an upload that has met a corrupt batch on the disk (rule D1).
	ErrReplicaCorrupt = errors.New("the leader's replica is corrupt, and corrupt records are not uploaded")
	// ErrSlow ends an upload that takes too long.
	ErrSlow = errors.New("upload took longer than half the grace time")
	// ErrLocal marks the errors of this node and its replica. The store may be well.
	ErrLocal = errors.New("read the state")
)

// Pinned is a state whose files stay during the upload.
type Pinned interface {
	// ReadPinned fills p with the bytes of a file from off. It returns ErrReplicaCorrupt in place of corrupt bytes.
	ReadPinned(ctx context.Context, file string, p []byte, off int64) error
}

// Uploaded is the result of an upload.
type Uploaded struct {
	Ref Ref
	// BytesSent went to the object store, without the manifest. BytesReused were there already.
	BytesSent, BytesReused int64
	ObjectsSent            int
}

// upload is the state of a running upload.
type upload struct {
	builder
	cl          *Claim
	src         Pinned
	base, draft earlier
	out         Uploaded
	// compare is the rest of compareChunks.
	compare int
	// saved is the time of the last draft, or of the begin. unsaved: objects were sent since.
	saved   time.Time
	unsaved bool

	chunk []byte
	pack  []byte   // the object being filled
	hole  []placed // extents that need the number of that object
}

// placed is the position of an extent in the manifest.
type placed struct{ file, extent int }

// Upload uploads a state. The first of its files is the checkpoint. Upload takes info.Cluster, RaftGroup and LeaderTerm
// from the claim. It lists nothing.
func (cl *Claim) Upload(ctx context.Context, info Info, files []checkpoint.DataFile, src Pinned) (Uploaded, error) {
	cl.mu.Lock()
	defer cl.mu.Unlock()
	ctx, cancel := context.WithTimeoutCause(ctx, cl.Options.UploadLimit(), ErrSlow)
	defer cancel()
	info.Cluster, info.RaftGroup, info.LeaderTerm = cl.Cluster.id, cl.RaftGroup, cl.Term
	if info.Index < cl.floor {
		return Uploaded{}, ErrReleased
	}
	if time.Since(cl.draftAt) > draftLife {
		cl.draft = nil
	}
	if cl.draft != nil || cl.baseRef.LeaderTerm != cl.Term || info.Index <= cl.baseRef.Index {
		cl.unsteady(max(info.Index, cl.baseRef.Index))
	}
	for _, f := range files {
		cl.left.Add(f.Size)
	}
	defer cl.left.Store(0)
	u := &upload{
		builder: newBuilder(info), cl: cl, src: src, compare: compareChunks, saved: time.Now(),
		base: newEarlier(cl.base, cl.lost).avoidingRemoved(files), draft: newEarlier(cl.draft, nil).avoidingRemoved(files),
	}
	if err := u.run(ctx, files); err != nil {
		cl.unsteady(info.Index) // the manifest may exist in spite of the error
		if errors.Is(context.Cause(ctx), ErrSlow) && !errors.Is(err, ErrSlow) {
			err = errors.Join(ErrSlow, err)
		}
		return u.out, fmt.Errorf("upload %s at index %d: %w", info.Name, info.Index, err)
	}
	if info.Index >= cl.baseRef.Index {
		cl.base, cl.baseRef, cl.lost = u.man, u.out.Ref, nil
		cl.draft = nil
		left := newEarlier(u.man, nil).files
		maps.DeleteFunc(cl.compared, func(name string, _ int) bool { return left[name] == nil })
	}
	return u.out, nil
}

// run stores the objects, then the manifest. After a failure it stores a draft.
func (u *upload) run(ctx context.Context, files []checkpoint.DataFile) error {
	if err := u.man.check(); err != nil {
		return err
	}
	err := u.addFiles(ctx, files)
	if err == nil || errors.Is(err, ErrReleased) {
		if failed := u.flush(ctx); failed != nil {
			err = failed
		}
	}
	if err == nil {
		invariant.Point("archive.upload.objects")
		err = u.writeManifest(ctx)
	}
	if err != nil && u.unsaved {
		_ = u.saveDraft(ctx) // without it, the next upload sends some objects again
	}
	return err
}

// addFiles adds the checkpoint last, because it can still be read after the capture has ended.
func (u *upload) addFiles(ctx context.Context, files []checkpoint.DataFile) error {
	for _, f := range files {
		u.man.Files = append(u.man.Files, File{ManifestFile: snapshot.ManifestFile{Name: f.Name}})
	}
	// Without fencing tokens, the base may be of another history. Two histories differ in their newest files.
	for i := len(files) - 1; i > 0; i-- {
		if err := u.forgetOthers(ctx, files[i]); err != nil {
			return fmt.Errorf("file %s: %w", files[i].Name, err)
		}
	}
	for k := range files {
		i := (k + 1) % len(files)
		if err := u.addFile(ctx, i, &snapshot.ManifestFile{Name: files[i].Name, Size: files[i].Size}); err != nil {
			return fmt.Errorf("file %s: %w", files[i].Name, err)
		}
	}
	return nil
}

// addFile adds a file. Data files only grow, so it refers to the chunks that the store has without reading them.
func (u *upload) addFile(ctx context.Context, file int, local *snapshot.ManifestFile) error {
	from := []*stored{u.draft.open(local.Name), u.base.open(local.Name)}
	isData := file > 0
	compared, known := u.cl.compared[local.Name]
	for i := range local.Chunks() {
		_, n := local.Range(i)
		p := longestPiece(from, i, n)
		isNext := known && i == compared && n == snapshot.ChunkBytes
		if isData && p.n == n {
			if !isNext || u.compare == 0 {
				u.addChunk(file, p, nil, p.hash)
				continue
			}
			u.compare--
		}
		differs, err := u.readChunk(ctx, file, local, i, p)
		if err != nil {
			return err
		}
		if isData && isNext {
			compared++
			// A chunk that differs is compared again, because this upload may fail.
			if !differs && u.cl.compared[local.Name] == i {
				u.cl.compared[local.Name] = compared
			}
		}
	}
	return nil
}

// forgetOthers makes the upload ignore the stored files that have only the name in common with the local one. It
// compares the last chunk that both have. Once compareChunks files were equal, it leaves the files of the same size to
// later uploads.
func (u *upload) forgetOthers(ctx context.Context, local checkpoint.DataFile) error {
	if _, known := u.cl.compared[local.Name]; known {
		return nil
	}

	continues := true
	for _, e := range []earlier{u.draft, u.base} {
		f := e.open(local.Name).f
		last := f.Chunks() - 1
		if f.Size > local.Size {
			last = int(local.Size/snapshot.ChunkBytes) - 1
		}
		if last < 0 {
			continue
		}
		if u.compare == 0 && f.Size == local.Size {
			continues = false
			continue
		}

		off, n := f.Range(last)
		b, err := u.read(ctx, local.Name, off, n)
		if err != nil {
			return err
		}
		if sum := sha256.Sum256(b); bytes.Equal(sum[:], f.Hash(last)) {
			u.compare = max(0, u.compare-1)
		} else {
			delete(e.files, local.Name)
			continues = false
		}
	}

	if continues {
		u.cl.compared[local.Name] = 0
	}
	return nil
}

func (u *upload) read(ctx context.Context, name string, off int64, n int) ([]byte, error) {
	u.chunk = slices.Grow(u.chunk[:0], n)[:n]
	if err := u.src.ReadPinned(ctx, name, u.chunk, off); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrLocal, err)
	}
	return u.chunk, nil
}

// readChunk adds chunk i from the local file. If the chunk begins with p, only the rest is sent.
func (u *upload) readChunk(
	ctx context.Context, file int, local *snapshot.ManifestFile, i int, p piece,
) (differs bool, err error) {
	off, n := local.Range(i)
	b, err := u.read(ctx, local.Name, off, n)
	if err != nil {
		return false, err
	}
	h := sha256.New()
	h.Write(b[:p.n])
	differs = p.n > 0 && !bytes.Equal(h.Sum(nil), p.hash)
	h.Write(b[p.n:])
	if differs || (p.n < n && len(p.extents) >= maxPieces) {
		p = piece{}
	}
	// An object has bytes of only one data file, so that it goes when that file does.
	hasOther := file > 0 && len(u.hole) > 0 && u.hole[0].file != file
	if (hasOther && n > p.n) || len(u.pack)+n-p.n > u.cl.Options.ObjectBytes {
		if err := u.flush(ctx); err != nil {
			return false, err
		}
		if err := u.followPredecessor(ctx); err != nil {
			return false, err
		}
		if time.Since(u.saved) >= min(draftEvery, u.cl.Options.UploadLimit()/4) {
			if err := u.saveDraft(ctx); err != nil {
				return false, err
			}
		}
	}
	u.addChunk(file, p, b[p.n:], h.Sum(nil))
	return differs, nil
}

// addChunk adds a chunk that consists of p and of rest, which goes into the object that is being filled.
func (u *upload) addChunk(file int, p piece, rest, hash []byte) {
	u.reuse(file, p)
	u.out.BytesReused += int64(p.n)
	u.endChunk(file, hash, p.n+len(rest))
	u.cl.left.Add(-int64(p.n + len(rest)))
	if len(rest) == 0 {
		return
	}
	f := &u.man.Files[file]
	before := len(f.Extents)
	f.Extents = addExtent(f.Extents, Extent{filling, uint32(len(u.pack)), uint32(len(rest))})
	if len(f.Extents) > before {
		u.hole = append(u.hole, placed{file, before})
	}
	if len(u.pack)+len(rest) > cap(u.pack) { // append would copy a large object too often
		u.pack = slices.Grow(u.pack, min(3*len(u.pack), u.cl.Options.ObjectBytes-len(u.pack))+saltBytes)
	}
	u.pack = append(u.pack, rest...)
}

// flush stores the object that is being filled, and sets its number in the extents that refer to it.
func (u *upload) flush(ctx context.Context) error {
	if len(u.pack) == 0 {
		return nil
	}
	o, b, err := u.cl.putObject(ctx, u.pack)
	if err != nil {
		return err
	}
	u.out.BytesSent += int64(len(u.pack))
	u.out.ObjectsSent++
	u.unsaved = true
	n := u.object(o)
	for _, p := range u.hole {
		u.man.Files[p.file].Extents[p.extent].Object = n
	}
	u.hole = u.hole[:0]
	u.pack = b[:0] // after a success the bucket does not read it any more
	return nil
}

// putObject stores data with a random end (rule W7). It returns the object, and data with that end.
func (cl *Claim) putObject(ctx context.Context, data []byte) (Object, []byte, error) {
	var salt [saltBytes]byte
	_, _ = rand.Read(salt[:]) // never fails since Go 1.24
	data = append(data, salt[:]...)
	o := Object{Sum: sha256.Sum256(data), Size: uint32(len(data))}
	invariant.Point("archive.upload.object")
	return o, data, cl.Cluster.b.Put(ctx, cl.Cluster.ObjectName(cl.RaftGroup, o.Sum), data)
}

func (u *upload) writeManifest(ctx context.Context) error {
	b, err := u.cl.encode(ctx, u.man, u.draft, u.base)
	if err != nil {
		return err
	}
	if len(b) > MaxManifestBytes {
		return fmt.Errorf("manifest of %d bytes, at most %d", len(b), MaxManifestBytes)
	}
	sum := b[len(b)-sha256.Size:]
	m := u.man
	u.out.Ref = Ref{
		RaftGroup: m.RaftGroup, Index: m.Index, LeaderTerm: m.LeaderTerm, ManifestBytes: int64(len(b)),
		Modified: time.Now(),
		Object:   u.cl.Cluster.GroupDir(m.RaftGroup) + ManifestsDir + refName(m.Index, m.LeaderTerm, sum),
	}
	err = u.cl.Cluster.b.PutIfAbsent(ctx, u.out.Ref.Object, b)
	if errors.Is(err, bucket.ErrExists) {
		// Its name has its hash, so the same manifest exists already. It is replaced only if it is corrupt.
		if _, err = u.cl.Cluster.Manifest(ctx, u.out.Ref); IsCorruption(err) {
			err = u.cl.Cluster.b.Put(ctx, u.out.Ref.Object, b)
		}
	}
	if err == nil {
		invariant.Point("archive.upload.manifest")
	}
	return err
}
