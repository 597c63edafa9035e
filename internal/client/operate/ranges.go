package operate

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// offsetRange has the offsets from first to the one before end.
type offsetRange struct{ first, end int64 }

// offsetSet is a set of offsets. Its ranges are sorted, and do not touch each other.
type offsetSet []offsetRange

func (s offsetSet) has(offset int64) bool {
	i := s.reaching(offset + 1)
	return i < len(s) && s[i].first <= offset
}

// reaching returns the index of the first range whose end is at least this one.
func (s offsetSet) reaching(end int64) int {
	i, _ := slices.BinarySearchFunc(s, end, func(r offsetRange, end int64) int { return cmp.Compare(r.end, end) })
	return i
}

func (s *offsetSet) add(first, end int64) {
	if first >= end {
		return
	}
	from := s.reaching(first)
	to := from
	for ; to < len(*s) && (*s)[to].first <= end; to++ {
		first = min(first, (*s)[to].first)
		end = max(end, (*s)[to].end)
	}
	*s = slices.Replace(*s, from, to, offsetRange{first, end})
}

func (s *offsetSet) remove(offset int64) {
	if !s.has(offset) {
		return
	}
	i := s.reaching(offset + 1)
	r := (*s)[i]
	*s = slices.Delete(*s, i, i+1)
	s.add(r.first, offset)
	s.add(offset+1, r.end)
}

// firstMissing returns the lowest offset that is not in the set.
func (s offsetSet) firstMissing() int64 {
	if len(s) == 0 || s[0].first > 0 {
		return 0
	}
	return s[0].end
}

// asCommit returns the set as a committed offset with its metadata. The offset is the first missing one. The metadata
// has two numbers for each later range: its distance from the range before, and its length.
func (s offsetSet) asCommit() (offset int64, metadata string) {
	offset = s.firstMissing()
	var numbers []string
	end := offset
	for _, r := range s[s.reaching(offset+1):] {
		numbers = append(numbers, fmt.Sprintf("%d+%d", r.first-end, r.end-r.first))
		end = r.end
	}
	return offset, strings.Join(numbers, ",")
}

// offsetSetOf is the reverse of asCommit. The offset -1 is the empty set.
func offsetSetOf(offset int64, metadata string) (s offsetSet, ok bool) {
	end := max(offset, 0)
	s.add(0, end)
	for one := range strings.FieldsFuncSeq(metadata, func(r rune) bool { return r == ',' }) {
		a, b, _ := strings.Cut(one, "+")
		distance, distanceErr := strconv.ParseUint(a, 10, 48)
		length, lengthErr := strconv.ParseUint(b, 10, 48)
		if distanceErr != nil || lengthErr != nil {
			return nil, false
		}
		first := end + int64(distance)
		end = first + int64(length)
		s.add(first, end)
	}
	return s, true
}
