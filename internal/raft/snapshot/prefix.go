package snapshot

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// A data file only grows. So the chunk in which the local file ends differs as a whole, but its beginning is
// often the same. The receiver sends lengths at which the common part may end. The source answers with the
// hash of each prefix. The longest prefix that matches is copied from the local file, and the rest is
// fetched. In the end the receiver checks the manifest's hash of the whole chunk, so a wrong answer only
// costs bytes.
//
// This saves up to 1 MiB for each file that grew, which is gigabytes for a node with thousands of partitions.
const (
	// maxPrefixes limits the lengths in one request.
	maxPrefixes = 8
	// maxPrefixFiles limits the local files that are compared with a chunk.
	maxPrefixFiles = 4
	// leastGuess is the shortest prefix that is worth a request.
	leastGuess = 1 << 10
	// prefixBlock is how much a source reads at a time.
	prefixBlock = 64 << 10
)

// prefixRequest asks for the SHA-256 of the first bytes of a chunk, once for each length: 1 version, 8 pin, 4
// chunk, 1 name length, name, 1 number of lengths, 4 each. Lengths ascend strictly, from 1 to ChunkBytes.
type prefixRequest struct {
	pin     uint64
	chunk   uint32
	name    string
	lengths []int
}

func (r prefixRequest) encode() []byte {
	be := binary.BigEndian
	b := make([]byte, 0, 15+len(r.name)+4*len(r.lengths))
	b = append(b, reqVersion)
	b = be.AppendUint64(b, r.pin)
	b = be.AppendUint32(b, r.chunk)
	b = checkpoint.AppendName(b, r.name)
	b = append(b, byte(len(r.lengths)))
	for _, n := range r.lengths {
		b = be.AppendUint32(b, uint32(n))
	}
	return b
}

func decodePrefixRequest(b []byte) (prefixRequest, error) {
	d := codec.NewReader(b, checkpoint.ErrCorrupt)
	d.Version(reqVersion)
	r := prefixRequest{pin: d.U64("pin"), chunk: d.U32("chunk"), name: checkpoint.ReadName(&d)}
	count := int(d.U8("length count"))
	if count == 0 || count > maxPrefixes {
		d.Fail(d.Offset()-1, "%d lengths, not 1 to %d", count, maxPrefixes)
	}
	last := 0
	for range count {
		n := int(d.U32("length"))
		if n > ChunkBytes || n <= last {
			d.Fail(d.Offset()-4, "length %d after %d, at most %d", n, last, ChunkBytes)
		}
		if d.Failed() {
			break
		}
		last = n
		r.lengths = append(r.lengths, n)
	}
	if err := d.End(); err != nil {
		return prefixRequest{}, fmt.Errorf("snapshot request: %w", err)
	}
	return r, nil
}

// prefixReply hashes prefixes of a chunk. Bytes after the file size in the checkpoint are never read, because
// they are not part of the snapshot.
func (s *Server) prefixReply(ctx context.Context, r prefixRequest) []byte {
	p, refusal := s.turnOf(ctx, r.pin, anyFile)
	if p == nil {
		return refusal
	}
	defer s.release(p)
	f := p.file(r.name)
	if f == nil {
		return textReply(statusError, fmt.Sprintf("snapshot has no file %q", r.name))
	}
	off, longest := int64(r.chunk)*ChunkBytes, r.lengths[len(r.lengths)-1]
	if off+int64(longest) > f.size {
		return textReply(statusError,
			fmt.Sprintf("file %s has %d bytes, asked for %d from %d", r.name, f.size, longest, off))
	}
	n := len(r.lengths) * sha256.Size
	if s.throttle(ctx, nil, n) != n { // the reply is shorter than leastReply, so it is never cut
		return waitReply(s.worked.Load())
	}
	b := make([]byte, 1, 1+n)
	err := s.withFile(p, f, func(file vfs.File) (err error) {
		b, err = hashPrefixes(b, file, off, r.lengths)
		return err
	})
	if err != nil {
		return textReply(statusError, fmt.Sprintf("file %s: %s", r.name, err))
	}
	s.credit(p, n)
	return b
}

// hashPrefixes appends the hash of each prefix of f from off to dst. It reads every byte once.
func hashPrefixes(dst []byte, f vfs.File, off int64, lengths []int) ([]byte, error) {
	h := sha256.New()
	buf := make([]byte, min(prefixBlock, lengths[len(lengths)-1]))
	at := 0
	for _, length := range lengths {
		for at < length {
			b := buf[:min(len(buf), length-at)]
			if err := vfs.ReadFullAt(f, b, off+int64(at)); err != nil {
				return nil, err
			}
			h.Write(b)
			at += len(b)
		}
		dst = h.Sum(dst)
	}
	return dst, nil
}

// localFile is a file on this node that may begin like a file of the snapshot.
type localFile struct {
	name string
	size int64
	// kept is the length in its checkpoint, 0 if unknown. Later bytes may be remains of a crash.
	kept int64
}

// cut returns the chunk in which a shorter copy of f with end bytes ends, and the number of bytes that the
// copy has of it. ok is false if the copy does not end inside a chunk.
func (f *ManifestFile) cut(end int64) (chunk, n int, ok bool) {
	if end <= 0 || end >= f.Size {
		return 0, 0, false
	}
	chunk, n = int(end/ChunkBytes), int(end%ChunkBytes)
	return chunk, n, n > 0
}

// addLocal adds a local file that ends inside a missing chunk, or whose part in the checkpoint ends there.
func (p *filePlan) addLocal(l localFile) {
	if len(p.locals) == maxPrefixFiles {
		return
	}
	for _, end := range [...]int64{l.size, min(l.kept, l.size)} {
		if chunk, _, ok := p.mf.cut(end); ok && !p.have[chunk] {
			p.locals = append(p.locals, l)
			return
		}
	}
}

// keptBytes returns the length of a file in the checkpoint in dir, 0 if there is none. Only the planner calls
// it.
func (t *transfer) keptBytes(dir, name string) int64 {
	kept, ok := t.kept[dir]
	if !ok {
		ck, err := checkpoint.ReadHeader(t.r.opt.FS, dir)
		if err != nil && !errors.Is(err, checkpoint.ErrNoCheckpoint) {
			t.unreadable(dir, err)
		}
		kept = make(map[string]int64)
		for _, f := range ck.Files {
			if _, ok := t.space[f.Name]; ok {
				kept[f.Name] = f.Size
			}
		}
		t.kept[dir] = kept
	}
	return kept[name]
}

// prefixLengths returns the lengths at which the common part of chunk and the local files may end, ascending.
// They are the ends of the files, and then halves of the longest one, so that corruption near the end does not
// cost the whole prefix.
func prefixLengths(mf *ManifestFile, chunk int, locals []localFile) []int {
	var lengths []int
	add := func(n int) {
		if len(lengths) < maxPrefixes && !slices.Contains(lengths, n) {
			lengths = append(lengths, n)
		}
	}
	for _, l := range locals {
		for _, end := range [...]int64{l.size, min(l.kept, l.size)} {
			if c, n, ok := mf.cut(end); ok && c == chunk {
				add(n)
			}
		}
	}
	if len(lengths) == 0 {
		return nil
	}
	for n := slices.Max(lengths) / 2; n >= leastGuess && len(lengths) < maxPrefixes; n /= 2 {
		add(n)
	}
	slices.Sort(lengths)
	return lengths
}

// localPrefix fills buf with the longest prefix of a chunk that is on this node and has the hash that the
// source sent. It returns the length of the prefix, 0 after any failure: then the whole chunk is fetched.
func (t *transfer) localPrefix(j chunk, buf []byte) int {
	lengths := prefixLengths(&j.f.mf.ManifestFile, j.n, j.f.locals)
	if len(lengths) == 0 {
		return 0
	}
	sums := t.askPrefixes(j, lengths)
	if sums == nil {
		return 0
	}
	off, _ := j.f.mf.Range(j.n)
	for i, n := range slices.Backward(lengths) {
		want := sums[i*sha256.Size:][:sha256.Size]
		for _, l := range j.f.locals {
			if l.size < off+int64(n) {
				continue
			}
			if t.ctx.Err() != nil {
				return 0
			}
			if err := t.readLocal(l.name, buf[:n], off); err != nil {
				t.unreadable(l.name, err)
				continue
			}
			if sum := sha256.Sum256(buf[:n]); slices.Equal(sum[:], want) {
				return n
			}
		}
	}
	return 0
}

func (t *transfer) readLocal(name string, b []byte, off int64) error {
	f, err := t.r.opt.FS.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(vfs.ReadFullAt(f, b, off), f.Close())
}

// askPrefixes returns nil if the leader does not answer. The whole chunk is fetched then.
func (t *transfer) askPrefixes(j chunk, lengths []int) []byte {
	if t.pinned == nil {
		return nil
	}
	req := prefixRequest{pin: t.offer.Pin, chunk: uint32(j.n), name: j.f.mf.Name, lengths: lengths}.encode()
	b, _ := t.pinned.repeat(t.ctx, func() ([]byte, error) { return t.pinned.call(t.ctx, MethodPrefixHash, req, nil) })
	if t.leader.Count(len(b)); len(b) != len(lengths)*sha256.Size {
		return nil
	}
	return b
}
