package layout

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// Findings are the faults of a backup.
type Findings struct {
	// Corruption has the first fault of each corrupt file.
	Corruption []error
	// Remote has the remote segments of the backup, which were not read. It is empty if the checkpoint is corrupt.
	Remote []segment.Info
	// Unverified has the objects with bytes that have not passed the checks.
	Unverified map[Sum]bool
}

// add records that a file has passed the checks only up to the byte at from.
func (f *Findings) add(m *Manifest, file *File, from int64, err error) {
	f.Corruption = append(f.Corruption, err)
	var end int64
	for _, e := range file.Extents {
		end += int64(e.Len)
		if end > from {
			f.Unverified[m.Objects[e.Object].Sum] = true
		}
	}
}

// Verifier reads the backups of one group. It checks the hashes, and also the batches, because a hash only proves that
// the store has what a leader has sent. An intact file that several backups share is read once.
type Verifier struct {
	c      *Cluster
	intact map[Sum]bool
}

// NewVerifier returns a Verifier for a group of the cluster.
func NewVerifier(c *Cluster) *Verifier { return &Verifier{c: c, intact: map[Sum]bool{}} }

// Verify reads a backup. It returns an error if the store does not answer, or if a newer release has written the state.
func (v *Verifier) Verify(ctx context.Context, m *Manifest) (Findings, error) {
	found := Findings{Unverified: map[Sum]bool{}}
	var batches *partition.CheckedFiles
	blob, err := v.c.State(ctx, m)
	if err == nil && m.Kind == ident.KindPartition {
		batches, found.Remote, err = filesOf(blob)
	}
	if errors.Is(err, codec.ErrNewer) || (err != nil && !IsLoss(err)) {
		return found, err
	}
	if err != nil {
		found.add(m, &m.Files[0], 0, err)
	}
	for i := 1; i < len(m.Files); i++ {
		f := &m.Files[i]
		key := fileKey(m, f)
		if v.intact[key] {
			continue
		}
		switch good, err := v.readFile(ctx, m, f, batches); {
		case err == nil:
			v.intact[key] = batches != nil
		case IsLoss(err):
			found.add(m, f, good, err)
		default:
			return found, err
		}
	}
	err = v.readPages(ctx, m, &found)
	return found, err
}

// readPages checks both copies of each page. The manifest was read with one of them.
func (v *Verifier) readPages(ctx context.Context, m *Manifest, found *Findings) error {
	for _, first := range slices.Sorted(maps.Keys(m.pages)) {
		for _, o := range m.pages[first].copies {
			if v.intact[o.Sum] {
				continue
			}
			_, _, err := v.c.readPage(ctx, m.RaftGroup, o)
			if err != nil && !IsLoss(err) {
				return err
			}
			v.intact[o.Sum] = err == nil
			if err != nil {
				found.Corruption, found.Unverified[o.Sum] = append(found.Corruption, err), true
			}
		}
	}
	return nil
}

// filesOf returns the files and the remote segments in the blob of a partition.
func filesOf(blob []byte) (*partition.CheckedFiles, []segment.Info, error) {
	st, err := partition.ReadState(blob)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	files, err := partition.NewCheckedFiles(blob, nil)
	return files, RemoteOf(st.Segments), err
}

// fileKey is the same for two files only if they consist of the same parts of the same objects.
func fileKey(m *Manifest, f *File) Sum {
	b := append([]byte(f.Name), f.Hashes...)
	for _, e := range f.Extents {
		b = fmt.Appendf(b, " %s %d %d", m.Objects[e.Object].Sum, e.Off, e.Len)
	}
	return sha256.Sum256(b)
}

// readFile returns the number of bytes that have passed the checks. Without batches, it checks only the hashes.
func (v *Verifier) readFile(ctx context.Context, m *Manifest, f *File, batches *partition.CheckedFiles) (int64, error) {
	r := v.c.readAhead(ctx, m, f)
	fill := func(p []byte, off int64) error {
		_, err := r.ReadAt(p, off)
		return err
	}
	if batches != nil {
		intact, err := batches.Open(f.Name, r)
		if err != nil {
			return 0, err
		}
		fill = intact.Fill
	}
	buf := make([]byte, min(f.Size, snapshot.ChunkBytes))
	for i := range f.Chunks() {
		off, n := f.Range(i)
		if err := fill(buf[:n], off); err != nil {
			return off, r.cause(err)
		}
	}
	return f.Size, nil
}

// aheadReader reads a file of a backup from its beginning to its end, several chunks at a time.
type aheadReader struct {
	io.ReaderAt
	// failed is the last error of the store.
	failed error
}

// cause returns the error of the store if there was one. A broken connection must not look like a file that ends early.
func (r *aheadReader) cause(err error) error {
	if r.failed != nil {
		return r.failed
	}
	return err
}

func (c *Cluster) readAhead(ctx context.Context, m *Manifest, f *File) *aheadReader {
	var bufs [readers][]byte
	var errs [readers]error
	r, first := &aheadReader{}, -readers
	r.ReaderAt = &fileAt{size: f.Size, read: func(i int) ([]byte, error) {
		if i < first || i >= first+readers {
			first = i
			_ = task.Each(min(readers, f.Chunks()-i), readers, func(k int) error { // errs has the errors
				bufs[k], errs[k] = c.readChunk(ctx, m, f, i+k, bufs[k])
				return nil
			})
		}
		r.failed = errs[i-first]
		return bufs[i-first], r.failed
	}}
	return r
}

// Audit lists the objects of the group and returns their number. The error wraps ErrIncomplete if the store lacks a
// part of the backup.
func (c *Cluster) Audit(ctx context.Context, n OwnBackup) (objects int, _ error) {
	there, err := c.objects(ctx, n.RaftGroup)
	if err == nil {
		err = c.checkListed(n.Manifest, there)
	}
	if err == nil {
		_, err = c.b.ReadAt(ctx, n.Object, make([]byte, 1), 0)
	}
	if isUnreadable(err) && !IsCorruption(err) {
		err = fmt.Errorf("%w: %w", ErrIncomplete, err)
	}
	return len(there), err
}

// VerifyRemote reads the remote segments of a backup whose folders are not in passed, and adds them.
func (c *Cluster) VerifyRemote(ctx context.Context, ref Ref, passed map[string]bool) error {
	m, err := c.Manifest(ctx, ref)
	if err != nil {
		return err
	}
	blob, err := c.State(ctx, m)
	if err != nil {
		return err
	}
	_, remote, err := filesOf(blob)
	if err != nil {
		return err
	}
	for _, i := range slices.DeleteFunc(remote, func(i segment.Info) bool { return passed[i.FolderName()] }) {
		err := c.VerifySegment(ctx, m.RaftGroup, i)
		if IsCorruption(err) {
			return fmt.Errorf("the remote offsets %d to %d cannot be read, and no node has them; put their objects "+
				"back", i.BaseOffset, i.NextOffset-1)
		}
		if err != nil {
			return err
		}
		passed[i.FolderName()] = true
	}
	return nil
}
