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

// room returns the number of bytes by which the handled letters may grow.
func (n letterNote) room() int {
	_, handled := n.handled.asCommit()
	return maxNoteBytes - dismissedBytes - len(handled)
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
		n.since = max(n.since, n.dismissed[half-1].end)
		n.dismissed = n.dismissed[half:]
	}
}

// letterNoteOf is the reverse of asCommit.
func letterNoteOf(offset int64, metadata string) (n letterNote, ok bool) {
	parts := strings.Split(metadata, ";")
	n.handled, ok = offsetSetOf(offset, parts[0])
	if len(parts) != 4 || !ok {
		return n, ok && len(parts) == 1
	}
	since, sinceErr := strconv.ParseUint(parts[1], 10, 62)
	first, firstErr := strconv.ParseUint(parts[2], 10, 62)
	n.since = int64(since)
	n.dismissed, ok = offsetSetOf(int64(first), parts[3])
	return n, ok && sinceErr == nil && firstErr == nil
}

// topicNotes has the notes about the partitions of a dead-letter topic.
type topicNotes map[int32]letterNote

func (all topicNotes) has(at letterPlace) bool { return all[at.partition].handled.has(at.offset) }

func (all topicNotes) mark(at letterPlace, dismissed bool) {
	n := all[at.partition]
	n.mark(at.offset, dismissed)
	all[at.partition] = n
}

func (all topicNotes) addHandled(from topicNotes) {
	for partition, known := range from {
		n := all[partition]
		for _, r := range known.handled {
			n.handled.add(r.first, r.end)
		}
		all[partition] = n
	}
}

// rangeBytes is about the most that a note needs for a range.
const rangeBytes = 12

// haveRoom reports whether the notes have room at each moment while the letters are noted in this order.
func (all topicNotes) haveRoom(letters []letterPlace) bool {
	trial, most := topicNotes{}, map[int32]int{}
	trial.addHandled(all)
	for partition, n := range trial {
		most[partition] = len(n.handled) + n.room()/rangeBytes
	}
	for _, at := range letters {
		trial.mark(at, false)
		if len(trial[at.partition].handled) > most[at.partition] {
			return false
		}
	}
	return true
}
