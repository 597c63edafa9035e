package operate

import (
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
)

// Position is a place in the partitions of a topic.
type Position struct {
	// Name is earliest, latest or empty.
	Name string
	// Time: the first record since then. The zero value: the position is an offset.
	Time   time.Time
	Offset int64
}

// in returns the position's offset in a partition, at least the first readable one, which is start. end is the end of
// the partition, and since the first offset at p.Time. It returns false if the position is beyond the end.
func (p Position) in(start, since, end int64) (offset int64, ok bool) {
	switch {
	case p.Name == "earliest":
		return start, true
	case p.Name == "latest":
		return end, true
	case !p.Time.IsZero():
		return max(since, start), true
	}
	return max(p.Offset, start), p.Offset <= end
}

// ParsePosition reads a position: earliest, latest, an offset, a time such as 2026-12-24T18:00:00Z, or a duration
// before now such as 30m, 2h or 7d.
func ParsePosition(text string, now time.Time) (Position, error) {
	if text == "earliest" || text == "latest" {
		return Position{Name: text}, nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		return Position{Offset: n}, nil
	}
	if d, err := config.ParseDuration(strings.TrimPrefix(text, "now-")); err == nil && d >= 0 {
		return Position{Time: now.Add(-d)}, nil
	}
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return Position{Time: t}, nil
	}
	return Position{}, api.Errorf(api.ErrInput, "%q: want earliest or latest, an offset, a time such as "+
		"2026-12-24T18:00:00Z, or a duration such as 2h", text)
}
