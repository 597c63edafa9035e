package param

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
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

// In returns the position's offset in a partition, at least the first readable one, which is start. end is the end of
// the partition, and since the first offset at p.Time. It returns false if the position is beyond the end.
func (p Position) In(start, since, end int64) (offset int64, ok bool) {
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

// Millis returns the position's time for ListOffsets, in which a negative number is no time: -1 means the end.
func (p Position) Millis() int64 { return max(p.Time.UnixMilli(), 0) }

// clockSkew is how far the clock of the machine that wrote a time may be ahead.
const clockSkew = 5 * time.Second

// InFuture reports whether the position is a time after now. The usual cause is a local time with the zone Z.
func (p Position) InFuture(now time.Time) bool { return p.Time.After(now.Add(clockSkew)) }

// ParsePosition reads a position: earliest, latest, an offset, a time such as 2026-12-24T18:00:00Z, or a duration
// before now such as 30m, 2h or 7d. local is as for ParseDateTime.
func ParsePosition(text string, now time.Time, local *time.Location) (Position, error) {
	if text == "earliest" || text == "latest" {
		return Position{Name: text}, nil
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		return Position{Offset: n}, nil
	}
	if d, err := config.ParseDuration(strings.TrimPrefix(text, "now-")); err == nil && d >= 0 {
		return Position{Time: now.Add(-d)}, nil
	}
	if t, ok := ParseDateTime(text, local); ok {
		return Position{Time: t}, nil
	}
	return Position{}, api.Errorf(api.ErrInput, "%q: want earliest or latest, an offset, a time such as "+
		"2026-12-24T18:00:00Z, or a duration such as 2h", text)
}

// TimeText returns a time in a form that ParseTime reads back without a loss.
func TimeText(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }

// ParseTime reads the time of a record: the milliseconds since 1970, or a text for ParseDateTime.
func ParseTime(text string, local *time.Location) (time.Time, bool) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return time.UnixMilli(ms), ms >= 0
	}
	return ParseDateTime(text, local)
}

// A layout of a time is a date and a clock, and may have a zone. Seconds may have a fraction.
var (
	clockLayouts = []string{" 15:04:05", " 15:04", "", " 3:04:05 PM", " 3:04 PM"}
	zoneLayouts  = []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " UTC", " -0700 UTC"}
)

// ParseDateTime reads a date and a time as ISO 8601, databases and programming languages write them. A time without a
// zone has the zone local. If that is nil, it is not valid.
func ParseDateTime(text string, local *time.Location) (time.Time, bool) {
	if t, err := time.Parse(time.RFC3339, text); err == nil { // the usual form, and the fastest
		return t, true
	}
	text = strings.ToUpper(strings.TrimSpace(text))
	if n := len(time.DateOnly); len(text) > n && text[n] == 'T' {
		text = text[:n] + " " + text[n+1:]
	}

	for _, clock := range clockLayouts {
		if t, err := time.ParseInLocation(time.DateOnly+clock, text, cmp.Or(local, time.UTC)); err == nil && local != nil {
			return t, true
		}
		for _, zone := range zoneLayouts {
			if t, err := time.Parse(time.DateOnly+clock+zone, text); err == nil && clock != "" {
				return t, true
			}
		}
	}
	return time.Time{}, false
}

// Offsets has an offset for each partition. As text it is "0:1500,1:900".
type Offsets map[int32]int64

// MarshalJSON implements json.Marshaler.
func (o Offsets) MarshalJSON() ([]byte, error) {
	var parts []string
	for _, p := range slices.Sorted(maps.Keys(o)) {
		parts = append(parts, fmt.Sprintf("%d:%d", p, o[p]))
	}
	return json.Marshal(strings.Join(parts, ","))
}

// ParseOffsets reads the text of offsets.
func ParseOffsets(text string) (Offsets, error) {
	out := Offsets{}
	for one := range strings.SplitSeq(text, ",") {
		partition, offset, _ := strings.Cut(one, ":")
		p, partitionErr := strconv.ParseUint(partition, 10, 31)
		at, offsetErr := strconv.ParseUint(offset, 10, 63)
		if partitionErr != nil || offsetErr != nil {
			return nil, api.Errorf(api.ErrInput, "next=%q: want the value of an earlier response", text)
		}
		out[int32(p)] = int64(at)
	}
	return out, nil
}
