package segment

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
)

// Aborted is an aborted transaction.
type Aborted struct {
	ProducerID int64
	First      int64 // the offset of its first record, which may lie before the log's start
	Marker     int64 // the offset of the marker that ended it
}

// endedBefore returns those with a marker before offset. aborted is in order of the markers.
func endedBefore(aborted []Aborted, offset int64) []Aborted {
	n := sort.Search(len(aborted), func(i int) bool { return aborted[i].Marker >= offset })
	return aborted[:n:n]
}

// Aborted returns the aborted transactions with records or markers in [from, to), in order of their first records. All
// transactions that begin before to must have ended. Then the lookup stops at the first segment whose last stable
// offset reaches to. This is mostly the segment of from. Errors: those of Read.
func (l *Log) Aborted(from, to int64) (found []Aborted, err error) {
	err = l.withList(func(list []listed) error {
		found, err = l.aborted(list, from, to)
		return err
	})
	return found, err
}

func (l *Log) aborted(list []listed, from, to int64) ([]Aborted, error) {
	if from < list[0].base {
		return nil, fmt.Errorf("%w: %d, the log begins at %d", ErrOutOfRange, from, list[0].base)
	}
	var out []Aborted
	for _, s := range list[find(list, from):] {
		var stable int64
		err := l.withAnyCopy(s.segment, false, func(_ source, p *published, x index) error {
			stable = p.stable
			for _, a := range x.aborted[len(endedBefore(x.aborted, from)):] {
				if a.First < to {
					out = append(out, a)
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		if stable >= to {
			break
		}
	}
	slices.SortFunc(out, func(a, b Aborted) int { return cmp.Compare(a.First, b.First) })
	return out, nil
}
