package segment

import (
	"container/list"
	"sync"
	"sync/atomic"

	"chronik/internal/base/vfs"
)

// segment is one file, or a remote segment. Only the apply goroutine appends to it and only while it is the last of the
// list; everybody reads through pub.
type segment struct {
	base        int64
	term, count int64 // see Info
	folder      Folder
	written     int64
	name        string // within the log's directory
	path        string

	// pub is the view for readers. The apply goroutine replaces it after each
	// write; once the segment is sealed the syncer replaces it to free the index.
	pub atomic.Pointer[published]

	// w is the write handle: opened by the first write, closed by the sync that
	// follows sealing (until then an error of write-back is reported to it). The node's writers may close it earlier.
	w atomic.Pointer[refFile]
	// inWriters is its place in that list, under writers.mu. writtenAgain: the handle was used since its last turn.
	inWriters    *list.Element
	writtenAgain atomic.Bool

	// synced is how many bytes are known durable. Once the segment is published, it grows only under syncMu, and
	// synced <= pub.size.
	synced atomic.Int64
	syncMu sync.Mutex
	// indexed is the size that the file .idx covers, 0 if there is none. A checkpoint raises it, and a repair resets it.
	indexed atomic.Int64
	// started is up to where write-back was asked for. Apply goroutine's.
	started int64

	// rebuilt: the index was built again because it contradicted the batches. Once
	// is enough: if they still differ, the file is corrupt.
	rebuilt atomic.Bool
	// wrongSums: another copy has confirmed batches that the sums of the index contradict.
	wrongSums atomic.Bool
	// suspect: a reader has met corruption since the last repair began.
	suspect atomic.Bool
	// corruptTo is the end of the last bytes that a reader may not get past. The next batch gets an index entry, unless
	// there is one behind them. Otherwise they would hide records that are acknowledged later.
	corruptTo atomic.Int64
	// bad has the unreadable blocks of its file.
	bad vfs.BadBlocks
	// lostBlocks: the file may lack blocks that the Raft log has written behind the length, so Flush writes them again.
	lostBlocks atomic.Bool

	checked checkedRuns
	shared  sharedRead
	// hole is set while the segment is missing: it has no file yet (backfill.go).
	hole atomic.Pointer[hole]

	dropped atomic.Bool
	// replaced: the segment is dropped, and its offsets are in an output of compaction, or a remote or missing segment.
	replaced atomic.Bool
	dropSeq  uint64 // Log.seq of the drop; under Log.mu
	// removed is closed when the file is gone. It is nil unless DropFiles has dropped the segment.
	removed chan struct{}
}

// published is a consistent view of a segment. Immutable; the arrays of index
// are shared with later views, which only write behind this one's length.
type published struct {
	size      int64 // bytes that may be read
	next      int64 // offset behind them
	firstTime int64 // max timestamp of the first batch
	maxTime   int64 // of all batches
	stable    int64 // Info.LastStable
	index     index
	// indexOnDisk: index is empty and to be loaded from the .idx file, or rebuilt.
	indexOnDisk bool
}

// newSegment returns the segment of the file that i names, without a content.
func newSegment(fs vfs.FS, dir string, i Info) *segment {
	s := &segment{base: i.BaseOffset, term: i.Term, count: i.Count, name: i.Name()}
	s.folder, s.written = i.Folder, i.Written
	s.path = fs.PathJoin(dir, s.name)
	s.pub.Store(&newIndexer(s.base).published)
	return s
}

// where names the bytes of the segment in an error. A remote one has no file.
func (s *segment) where() string {
	if s.isRemote() {
		return Info{BaseOffset: s.base, Folder: s.folder}.FolderName() + " in the object store"
	}
	return s.path
}

// info describes the segment as p shows it.
func (s listed) info(p *published) Info {
	return Info{
		BaseOffset:     s.base,
		NextOffset:     p.next,
		Size:           p.size,
		FirstTimestamp: p.firstTime,
		MaxTimestamp:   p.maxTime,
		LastStable:     p.stable,
		Term:           s.term,
		Count:          s.count,
		Clean:          s.clean,
		Folder:         s.folder,
		Written:        s.written,
	}
}

func (s *segment) isRemote() bool { return s.folder.Term != 0 }

// hasFile reports whether the segment is neither remote nor missing.
func (s *segment) hasFile() bool { return !s.isRemote() && !s.isMissing() }

// listed is a segment in a log's list.
type listed struct {
	*segment
	clean int64 // Info.Clean: a new value is a new list, because pins keep the old one
}

// refFile is an open file that closes when the last of its users is done.
type refFile struct {
	vfs.File
	refs atomic.Int32
}

// newRefFile returns f with one reference, the owner's.
func newRefFile(f vfs.File) *refFile {
	r := &refFile{File: f}
	r.refs.Store(1)
	return r
}

// acquire takes a reference. It returns false if the file is closed already.
func (r *refFile) acquire() bool {
	for {
		n := r.refs.Load()
		if n == 0 {
			return false
		}
		if r.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// release gives a reference back. Errors of close do not matter, because all bytes that
// must be durable were synced before.
func (r *refFile) release() {
	if r.refs.Add(-1) == 0 {
		_ = r.Close()
	}
}
