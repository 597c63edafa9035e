package segment

import (
	"errors"
	"strings"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// Blocks are the bytes from At to At+Size of a segment file. They are bytes of one batch, from its byte From on, which
// lies behind its Stamp. The zero value means none.
type Blocks struct {
	File           string // the path
	At, From, Size int64
}

// belongTo reports whether the blocks are a part of a batch of size bytes that begins at byte at of a file (rule O8).
func (b Blocks) belongTo(file string, at, size int64) bool {
	return b.File == file && b.At-b.From == at && b.From >= int64(len(Stamp{})) && b.From+b.Size <= size
}

// Placed is the part of a batch that is durable in a file before Stage.
type Placed struct {
	Blocks
	// Head, if it is not zero, is the stamp with which the bytes before the blocks are there, too. Tail: so are the
	// bytes after the blocks.
	Head Stamp
	Tail bool
}

// Stamp is the start of a batch, up to the last byte that Stage changes.
type Stamp = [16]byte

// StampOf returns the stamp that Stage gives a batch.
func StampOf(b []byte, baseOffset int64, leaderEpoch int32) Stamp {
	head := [record.HeaderSize]byte(b)
	record.Stamp(head[:], baseOffset, leaderEpoch)
	return Stamp(head[:])
}

// SureBlock is the size from which a batch has a whole block after its header, wherever it begins.
const SureBlock = record.HeaderSize + 2*vfs.BlockBytes

// BlocksOf returns the blocks of a batch of size bytes that begins at byte at of a file. They do not have the header,
// because Stage stamps it, and not the blocks that the batch shares with its neighbours (rule O4).
func BlocksOf(file string, at, size int64) Blocks {
	const mask = vfs.BlockBytes - 1
	from, to := (at+record.HeaderSize+mask)&^mask, (at+size)&^mask
	if to <= from {
		return Blocks{}
	}
	return Blocks{File: file, At: from, From: from - at, Size: to - from}
}

// ErrMisplaced means that blocks of a batch lie elsewhere than where the batch belongs.
var ErrMisplaced = errors.New("the blocks of a batch are not at its place")

// Growth is the most that some batches add to a segment.
type Growth struct {
	Bytes, Offsets int64
	MaxTimestamp   int64
	// Markers counts those that may abort a transaction.
	Markers int
}

// GrowthOf returns the growth by one batch that is no marker.
func GrowthOf(h record.Batch) Growth {
	return Growth{Bytes: int64(h.Size()), Offsets: int64(h.LastOffsetDelta()) + 1, MaxTimestamp: h.MaxTimestamp()}
}

// End is the end of the active segment at one moment. It is immutable.
type End struct {
	seg    *segment
	view   *published
	limits limits
}

// End returns the end of the log after the last Flush. The applier calls it.
func (l *Log) End() End {
	s := l.active()
	return End{seg: s, view: s.pub.Load(), limits: l.limits}
}

// Forecast follows the end of a segment over batches that are not appended yet.
type Forecast struct {
	file   string
	base   int64
	limits limits
	fill   fill
}

// Forecast begins a forecast at the end.
func (e End) Forecast() Forecast {
	if e.view.indexOnDisk {
		return Forecast{} // the number of aborted transactions is unknown until Reindex
	}
	return Forecast{file: e.seg.path, base: e.seg.base, limits: e.limits, fill: e.view.fill(e.seg.base)}
}

// Offset is the offset of the next batch.
func (f *Forecast) Offset() int64 { return f.base + f.fill.offsets }

// Add assumes that batches are appended, and returns the file and the position of the first. ok is false if they may
// begin a file, and then the forecast is over.
func (f *Forecast) Add(g Growth) (file string, at int64, ok bool) {
	at = f.fill.size
	f.fill.aborted += max(g.Markers-1, 0) // one of them may be the last of the segment
	if at == 0 || f.fill.overflows(g) || f.limits.reached(f.fill, g) {
		f.fill.size = 0
		return "", 0, false
	}
	f.fill.size += g.Bytes
	f.fill.offsets += g.Offsets
	f.fill.aborted += min(g.Markers, 1)
	return f.file, at, true
}

// keepUnknown reports whether a file that the checkpoint does not name must stay (rule O7). A segment at or behind next
// began after the checkpoint, and the entries that are applied again continue it. If the Raft log has lost them, it may
// be the last copy of their records. One before next was dropped, and goes when the Raft log no longer refers to it.
func (l *Log) keepUnknown(name string, next int64) bool {
	i, ok := ParseName(name)
	switch {
	case !ok || !strings.HasSuffix(name, segSuffix):
		return false
	case i.BaseOffset >= next && name == FileName(i.BaseOffset):
		return true
	case !l.referred(l.fs.PathJoin(l.dir, name)):
		return false
	}
	if i.BaseOffset < next {
		l.kept = append(l.kept, newSegment(l.fs, l.dir, i))
	}
	return true
}

// Kept returns the paths of the dropped files that stay only because of Options.Referred.
func (l *Log) Kept() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var paths []string
	for _, s := range l.kept {
		paths = append(paths, s.path)
	}
	return paths
}

// RemoveKept removes the files of Kept to which the Raft log no longer refers.
func (l *Log) RemoveKept() {
	l.mu.Lock()
	gone := l.unlinkable()
	l.mu.Unlock()
	l.unlink(gone)
}
