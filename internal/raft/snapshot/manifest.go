package snapshot

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"chronik/internal/base/codec"
	"chronik/internal/raft/checkpoint"
)

// ChunkBytes is the unit that is hashed, fetched and verified.
const ChunkBytes = 1 << 20

// MaxManifestBytes limits an encoded manifest: 32 MiB is a state of about 1 TiB.
const MaxManifestBytes = 32 << 20

// The encoded manifest, all numbers big-endian:
//
//	0  8  magic "chronman"
//	8  1  version, 1
//	9  3  zero
//	12 4  number of files; the first is the checkpoint itself
//	   each file:
//	      1  name length, then the name
//	      8  size
//	      …  SHA-256 of each 1 MiB chunk, 32 bytes each, the last chunk may be short
const (
	manMagic   = "chronman"
	manVersion = 1
	manHead    = 16
)

// ManifestFile is one file of a snapshot.
type ManifestFile struct {
	Name string
	Size int64
	// Hashes holds the SHA-256 of every chunk, 32 bytes each.
	Hashes []byte
}

// Chunks returns the number of chunks.
func (f *ManifestFile) Chunks() int { return chunkCount(f.Size) }

// Hash returns the SHA-256 of chunk i.
func (f *ManifestFile) Hash(i int) []byte {
	return f.Hashes[i*sha256.Size : (i+1)*sha256.Size]
}

// Range returns the position and length of chunk i in the file.
func (f *ManifestFile) Range(i int) (off int64, n int) {
	off = int64(i) * ChunkBytes
	return off, int(min(ChunkBytes, f.Size-off))
}

func chunkCount(size int64) int { return int((size + ChunkBytes - 1) / ChunkBytes) }

// Manifest defines the bytes of a snapshot. Files[0] is the checkpoint file.
type Manifest struct {
	Files []ManifestFile
}

// ManifestID is the SHA-256 of the encoded manifest. So it identifies all bytes of the snapshot.
type ManifestID [sha256.Size]byte

// Bytes returns the size of all files together.
func (m *Manifest) Bytes() int64 {
	var n int64
	for i := range m.Files {
		n += m.Files[i].Size
	}
	return n
}

// Append encodes m.
func (m *Manifest) Append(dst []byte) []byte {
	dst = append(dst, manMagic...)
	dst = append(dst, manVersion, 0, 0, 0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(m.Files)))
	for i := range m.Files {
		f := &m.Files[i]
		dst = checkpoint.AppendFile(dst, f.Name, f.Size)
		dst = append(dst, f.Hashes...)
	}
	return dst
}

// manifestBytes returns the encoded size of a manifest of these files.
func manifestBytes(files []checkpoint.DataFile) int64 {
	n := int64(manHead)
	for _, f := range files {
		n += int64(1+len(f.Name)+8) + sha256.Size*int64(chunkCount(f.Size))
	}
	return n
}

// DecodeManifest reads an encoded manifest and checks names, sizes and chunk counts. The result refers to the
// bytes of b.
func DecodeManifest(b []byte) (*Manifest, error) {
	if len(b) > MaxManifestBytes {
		return nil, fmt.Errorf("manifest: %w: %d bytes", checkpoint.ErrTooLarge, len(b))
	}
	d := codec.NewReader(b, checkpoint.ErrCorrupt)
	d.Magic(manMagic)
	d.Version(manVersion)
	d.Bytes(3, "padding")
	n := d.Count32(checkpoint.MinFileBytes, "files")
	if n == 0 || n > checkpoint.MaxFiles+1 {
		d.Fail(manHead-4, "%d files", n)
	}
	if d.Failed() {
		return nil, fmt.Errorf("manifest: %w", d.Err())
	}
	m := &Manifest{Files: make([]ManifestFile, 0, n)}
	for range n {
		m.Files = append(m.Files, readManifestFile(&d))
		if d.Failed() {
			return nil, fmt.Errorf("manifest: %w", d.Err())
		}
	}
	if err := d.End(); err != nil {
		return nil, fmt.Errorf("manifest: %w", err)
	}
	if m.Files[0].Name != checkpoint.FileName {
		return nil, fmt.Errorf("manifest: %w: first file is %q at byte %d", checkpoint.ErrCorrupt, m.Files[0].Name,
			manHead)
	}
	if err := checkpoint.CheckFiles(m.dataFiles()); err != nil {
		return nil, fmt.Errorf("manifest: %w: %w", checkpoint.ErrCorrupt, err)
	}
	return m, nil
}

func readManifestFile(r *codec.Reader) ManifestFile {
	f := ManifestFile{Name: checkpoint.ReadName(r), Size: checkpoint.ReadSize(r, "file size")}
	f.Hashes = r.Bytes(uint64(f.Chunks())*sha256.Size, "chunk hashes")
	return f
}

// dataFiles returns the files without the checkpoint.
func (m *Manifest) dataFiles() []checkpoint.DataFile {
	files := make([]checkpoint.DataFile, 0, len(m.Files)-1)
	for i := range m.Files[1:] {
		files = append(files, checkpoint.DataFile{Name: m.Files[i+1].Name, Size: m.Files[i+1].Size})
	}
	return files
}
