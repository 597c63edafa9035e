package segment

import (
	"fmt"
	"strconv"
	"strings"
)

const (
	segSuffix = ".seg"
	idxSuffix = ".idx"
	tmpSuffix = ".tmp"
	// baseDigits is the length of the base offset in a file name: enough for any int64.
	baseDigits = 20
)

// Info describes one segment as a checkpoint keeps it.
type Info struct {
	BaseOffset int64 // of the first batch
	NextOffset int64 // behind the last batch
	Size       int64 // bytes that belong to the log; the file may be longer
	// FirstTimestamp is the max timestamp of the first batch: rolls by time count from it.
	FirstTimestamp int64
	MaxTimestamp   int64 // of all batches
	// LastStable is the last stable offset when the next segment began: all transactions that start below it have
	// ended in this segment or before. 0 in the last segment, unless it is sealed.
	LastStable int64
	// Term and Count are part of the name of a file that compaction wrote: the leader's term, and its number in that
	// term. Both are 0 for a file that appends wrote.
	Term, Count int64
	// Clean is the segment's clean offset: no record below it supersedes a record of the segment. 0: nothing is known.
	Clean int64
	// Folder is set if the segment is remote: it has no file, and its bytes are only in the object store.
	Folder Folder
	// Written is when the file of a remote segment was last written, ms. Retention uses it for records without a time.
	Written int64
}

// Folder is part of the name under which the object store has a remote segment: the term of the leader that wrote it,
// and a random number. No name is used twice (rule S21).
type Folder struct{ Term, Count int64 }

// IsRemote reports whether the segment is only in the object store.
func (i Info) IsRemote() bool { return i.Folder.Term != 0 }

// FolderName is the name of a remote segment's folder.
func (i Info) FolderName() string {
	return fmt.Sprintf("%0*d-%d.%d", baseDigits, i.BaseOffset, i.Folder.Term, i.Folder.Count)
}

// Name is the segment's file name. Compaction never uses a name twice, so a name never stands for other bytes.
func (i Info) Name() string {
	if i.Term == 0 && i.Count == 0 {
		return FileName(i.BaseOffset)
	}
	return fmt.Sprintf("%0*d-%d.%d%s", baseDigits, i.BaseOffset, i.Term, i.Count, segSuffix)
}

// FileName is the name of the segment file that appends write from offset base on.
func FileName(base int64) string { return fmt.Sprintf("%0*d%s", baseDigits, base, segSuffix) }

// ParseName is the inverse of Info.Name: it sets BaseOffset, Term and Count. It also takes the name of the segment's
// index.
func ParseName(name string) (i Info, ok bool) {
	stem := strings.TrimSuffix(name, idxSuffix)
	if stem == name {
		stem = strings.TrimSuffix(name, segSuffix)
	}
	base, version, _ := strings.Cut(stem, "-")
	term, count, _ := strings.Cut(version, ".")
	i = Info{BaseOffset: number(base), Term: number(term), Count: number(count)}
	numbers := i.BaseOffset >= 0 && i.Term >= 0 && i.Count >= 0
	return i, numbers && stem != name && i.Name() == stem+segSuffix
}

// number returns the value of s, 0 if s is empty, and -1 if it is no number.
func number(s string) int64 {
	if s == "" {
		return 0
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// idxName is the name of the index of a segment file.
func idxName(segName string) string { return strings.TrimSuffix(segName, segSuffix) + idxSuffix }

// IndexOf returns the path of the index beside a segment file. ok is false for another file.
func IndexOf(path string) (index string, ok bool) {
	return idxName(path), strings.HasSuffix(path, segSuffix)
}
