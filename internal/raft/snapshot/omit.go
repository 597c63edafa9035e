package snapshot

import (
	"context"
	"encoding/binary"
	"fmt"
	"path"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/raft/checkpoint"
)

// A receiver may omit files of a snapshot, and backfill them after the install (stream.go). It reads the state to
// choose them, and tells the source. That one then hashes only the other files, and gives the pin a slot of their size.

// OmitFunc returns the names of the files that a replica can do without for now. blob is the state of the snapshot.
type OmitFunc func(blob []byte) ([]string, error)

// omitFiles takes files out of the listing. A file of which this node has bytes stays, because these would be lost.
func (t *fetch) omitFiles(l *listing) error {
	blob, err := t.readState(&l.man.Files[0])
	if err != nil {
		return err
	}
	names, err := t.opt.Omit(blob)
	if err != nil {
		return err
	}
	slices.Sort(names)

	req := omitRequest{files: make([]byte, (len(l.man.Files)+7)/8)}
	var kept []ManifestFile
	for i := range l.man.Files {
		f := &l.man.Files[i]
		if _, omit := slices.BinarySearch(names, f.Name); !omit || i == 0 || t.hasBytesOf(f) {
			kept = append(kept, *f)
			continue
		}
		l.omitted = append(l.omitted, checkpoint.DataFile{Name: f.Name, Size: f.Size})
		req.files[i/8] |= 1 << (i % 8)
	}
	if len(l.omitted) == 0 {
		return nil
	}

	l.man.Files = kept
	return t.retry(func(source int) error {
		if err := t.sameListing(l, source); err != nil {
			return err
		}
		req.pin = t.offer.Sources[source].Pin
		_, err := t.exchange(source, MethodOmit, req.encode(), nil, t.r.opt.ProgressTimeout)
		return err
	})
}

// readState fetches the checkpoint into memory, and returns its blob. It asks for no hash, because the source would go
// on to hash all files.
func (t *fetch) readState(f *ManifestFile) ([]byte, error) {
	reply := replyBufs.Get().(*replyBuf)
	defer replyBufs.Put(reply)
	t.checked = true
	defer func() { t.checked = false }()

	var file []byte
	buf := make([]byte, min(f.Size, ChunkBytes))
	for i := range f.Chunks() {
		chunk, err := t.fetchChecked(f, i, buf, reply)
		if err != nil {
			return nil, err
		}
		file = append(file, chunk...)
	}
	_, blob, err := checkpoint.Decode(file)
	return blob, err
}

// hasBytesOf reports whether an earlier Fetch or another directory has a file with the name of f.
func (t *fetch) hasBytesOf(f *ManifestFile) bool {
	names := []string{path.Join(t.staging, f.Name+checkpoint.PartSuffix)}
	for _, dir := range append(t.localDirs(f), t.staging, checkpoint.GenDir(t.opt.Base, t.opt.Next)) {
		names = append(names, path.Join(dir, f.Name))
	}
	return slices.ContainsFunc(names, t.mayExist)
}

// omitRequest is a request of MethodOmit: 1 version, 8 pin, and one bit for each file in the order of MethodFiles, the
// lowest bit of a byte first.
type omitRequest struct {
	pin   uint64
	files []byte
}

func (r omitRequest) encode() []byte {
	return append(binary.BigEndian.AppendUint64([]byte{reqVersion}, r.pin), r.files...)
}

func decodeOmitRequest(b []byte) (omitRequest, error) {
	d := codec.NewReader(b, checkpoint.ErrCorrupt)
	d.Version(reqVersion)
	r := omitRequest{pin: d.U64("pin")}
	r.files = d.Bytes(uint64(d.Len()), "files")
	if err := d.End(); err != nil {
		return omitRequest{}, fmt.Errorf("snapshot request: %w", err)
	}
	return r, nil
}

// omitReply records the files that the receiver of a pin does not fetch.
func (s *Server) omitReply(ctx context.Context, r omitRequest) []byte {
	p, refusal := s.turnOf(ctx, r.pin, onlyState)
	if p == nil {
		return refusal
	}
	defer s.release(p)
	if len(r.files) != (len(p.files)+7)/8 {
		return textReply(statusError, fmt.Sprintf("%d bytes cannot select among %d files", len(r.files), len(p.files)))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if p.omitted != nil {
		return []byte{byte(statusOK)} // the request is repeated
	}
	p.omitted = make([]bool, len(p.files))
	for i := range p.files {
		if p.omitted[i] = r.files[i/8]>>(i%8)&1 == 1; p.omitted[i] {
			p.wanted -= p.files[i].size
		}
	}

	if p.slot {
		s.slots += sharesOf(p.Bytes) - sharesOf(p.wanted)
	}
	s.grantLocked()
	return []byte{byte(statusOK)}
}

// outdated ends a pin whose receiver needs the hashes of a file that it has omitted in an earlier Fetch. The next offer
// has a new pin.
func (s *Server) outdated(p *servedPin) error {
	s.Unpin(p.ID)
	return ErrPinGone
}

// isOmitted reports whether the receiver of a pin has omitted file i.
func (s *Server) isOmitted(p *servedPin, i int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return p.omitted != nil && p.omitted[i]
}
