package operate

import (
	"fmt"
	"strconv"
	"strings"
)

// The values of DeadLetter.Outcome.
const (
	outcomeRetried   = "retried"
	outcomeDismissed = "dismissed"
)

// letterNote tells which letters in a partition are handled, and how.
type letterNote struct {
	handled, dismissed offsetSet
	// since is the offset from which on dismissed is complete.
	since int64
}

func (n letterNote) of(offset int64) (handled bool, outcome string) {
	switch handled = n.handled.has(offset); {
	case !handled || offset < n.since:
		return handled, ""
	case n.dismissed.has(offset):
		return true, outcomeDismissed
	}
	return true, outcomeRetried
}

func (n *letterNote) mark(offset int64, dismissed bool) {
	n.handled.add(offset, offset+1)
	if dismissed {
		n.dismissed.add(offset, offset+1)
	} else {
		n.dismissed.remove(offset)
	}
}

// asCommit returns the note as a committed offset with its metadata. It is that of the handled letters. If letters were
// dismissed, since and the offset and metadata of their set follow, each after a semicolon. The oldest of them are
// forgotten if there is no room.
func (n letterNote) asCommit() (offset int64, metadata string) {
	offset, handled := n.handled.asCommit()
	if len(n.dismissed) == 0 && n.since == 0 {
		return offset, handled
	}
	for {
		first, rest := n.dismissed.asCommit()
		metadata = fmt.Sprintf("%s;%d;%d;%s", handled, n.since, first, rest)
		if len(metadata) <= maxNoteBytes || len(n.dismissed) == 0 {
			return offset, metadata
		}
		half := (len(n.dismissed) + 1) / 2
		n.since, n.dismissed = max(n.since, n.dismissed[half-1].end), n.dismissed[half:]
	}
}

// letterNoteOf is the reverse of asCommit.
func letterNoteOf(offset int64, metadata string) (n letterNote, ok bool) {
	parts := strings.Split(metadata, ";")
	n.handled, ok = offsetSetOf(offset, parts[0])
	if len(parts) != 4 || !ok {
		return n, ok && len(parts) == 1
	}
	since, err1 := strconv.ParseUint(parts[1], 10, 62)
	first, err2 := strconv.ParseUint(parts[2], 10, 62)
	n.since = int64(since)
	n.dismissed, ok = offsetSetOf(int64(first), parts[3])
	return n, ok && err1 == nil && err2 == nil
}
