package redrivenotes

import (
	"fmt"
	"strconv"
	"strings"

	"chronik/internal/base/kafkaext"
)

// This file has the stored form of a note.

const (
	// maxNoteBytes is the limit for the metadata of a committed offset.
	maxNoteBytes = 4096
	// dismissedBytes is the part of it that a note needs to forget all dismissed records.
	dismissedBytes = 32
	// rangeBytes is about the most that a note needs for a range.
	rangeBytes = 12
)

// markHandled adds a record to a note.
func markHandled(n *kafkaext.Note, offset int64, dismissed bool) {
	n.Handled.Add(offset, offset+1)
	if dismissed {
		n.Dismissed.Add(offset, offset+1)
	} else {
		n.Dismissed.Remove(offset)
	}
}

// freeBytes returns the number of bytes by which the handled offsets of a note may grow.
func freeBytes(handled kafkaext.OffsetSet) int {
	_, metadata := encodeSet(handled)
	return maxNoteBytes - dismissedBytes - len(metadata)
}

// FitsInOrder reports whether the notes have enough space at each moment while the records are added in this order.
func FitsInOrder(handled kafkaext.DeadLetterSet, deadLetters []kafkaext.DeadLetterID) bool {
	maxRanges := map[int32]int{}
	for partition, offsets := range handled {
		maxRanges[partition] = len(offsets) + freeBytes(offsets)/rangeBytes
	}

	trial := handled.Clone()
	for _, id := range deadLetters {
		trial.Add(id)
		if len(trial[id.Partition]) > maxRanges[id.Partition] {
			return false
		}
	}
	return true
}

// encodeNote returns a note as a committed offset with its metadata. It is that of the handled records. If records were
// dismissed, Since and the offset and metadata of their set follow, each after a semicolon. The oldest of them are
// forgotten if they do not fit.
func encodeNote(n kafkaext.Note) (offset int64, metadata string) {
	offset, handled := encodeSet(n.Handled)
	if len(n.Dismissed) == 0 && n.Since == 0 {
		return offset, handled
	}

	for {
		first, rest := encodeSet(n.Dismissed)
		metadata = fmt.Sprintf("%s;%d;%d;%s", handled, n.Since, first, rest)
		if len(metadata) <= maxNoteBytes || len(n.Dismissed) == 0 {
			return offset, metadata
		}

		half := (len(n.Dismissed) + 1) / 2
		n.Since = max(n.Since, n.Dismissed[half-1].End)
		n.Dismissed = n.Dismissed[half:]
	}
}

// noteOf is the reverse of encodeNote.
func noteOf(offset int64, metadata string) (n kafkaext.Note, ok bool) {
	parts := strings.Split(metadata, ";")
	n.Handled, ok = setOf(offset, parts[0])
	if len(parts) != 4 || !ok {
		return n, ok && len(parts) == 1
	}

	since, sinceErr := strconv.ParseUint(parts[1], 10, 62)
	first, firstErr := strconv.ParseUint(parts[2], 10, 62)
	n.Since = int64(since)
	n.Dismissed, ok = setOf(int64(first), parts[3])
	return n, ok && sinceErr == nil && firstErr == nil
}

// encodeSet returns a set as a committed offset with its metadata. The offset is the first missing one. The metadata
// has two numbers for each later range: its distance from the range before, and its length.
func encodeSet(s kafkaext.OffsetSet) (offset int64, metadata string) {
	offset = s.FirstMissing()

	var numbers []string
	end := offset
	for _, r := range s {
		if r.End > offset {
			numbers = append(numbers, fmt.Sprintf("%d+%d", r.First-end, r.End-r.First))
			end = r.End
		}
	}
	return offset, strings.Join(numbers, ",")
}

// setOf is the reverse of encodeSet. The offset -1 is the empty set.
func setOf(offset int64, metadata string) (s kafkaext.OffsetSet, ok bool) {
	end := max(offset, 0)
	s.Add(0, end)

	for one := range strings.FieldsFuncSeq(metadata, func(r rune) bool { return r == ',' }) {
		a, b, _ := strings.Cut(one, "+")
		distance, distanceErr := strconv.ParseUint(a, 10, 48)
		length, lengthErr := strconv.ParseUint(b, 10, 48)
		if distanceErr != nil || lengthErr != nil {
			return nil, false
		}

		first := end + int64(distance)
		end = first + int64(length)
		s.Add(first, end)
	}
	return s, true
}
