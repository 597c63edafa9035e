package snapshot

import (
	"crypto/sha256"

	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// ChunkBytes is the unit that is hashed, fetched and verified.
const ChunkBytes = fetch.ChunkBytes

// maxHashedBytes limits a file that comes by its hashes. It is far above the largest segment.
const maxHashedBytes = 64 << 30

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

// isChunk reports whether b has the hash of chunk i.
func (f *ManifestFile) isChunk(i int, b []byte) bool {
	return sha256.Sum256(b) == [sha256.Size]byte(f.Hash(i))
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

// Bytes returns the size of all files together.
func (m *Manifest) Bytes() int64 {
	var n int64
	for i := range m.Files {
		n += m.Files[i].Size
	}
	return n
}

// dataFiles returns the files without the checkpoint.
func (m *Manifest) dataFiles() []checkpoint.DataFile {
	files := make([]checkpoint.DataFile, 0, len(m.Files)-1)
	for i := range m.Files[1:] {
		files = append(files, checkpoint.DataFile{Name: m.Files[i+1].Name, Size: m.Files[i+1].Size})
	}
	return files
}
