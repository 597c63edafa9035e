package operate

import (
	"strconv"
	"strings"
	"time"
)

// ParseTime reads the time of a record: the milliseconds since 1970, or a date and a time as ISO 8601, databases and
// programming languages write them. A time without a zone has the zone local. If that is nil, it is not valid.
func ParseTime(text string, local *time.Location) (time.Time, bool) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return time.UnixMilli(ms), ms >= 0
	}
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t, true
	}
	text = strings.ToUpper(strings.TrimSpace(text))
	if n := len(time.DateOnly); len(text) > n && text[n] == 'T' {
		text = text[:n] + " " + text[n+1:]
	}
	for _, clock := range []string{" 15:04:05", " 15:04", ""} {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " UTC", " -0700 UTC"} {
			if t, err := time.Parse(time.DateOnly+clock+zone, text); err == nil && clock != "" {
				return t, true
			}
		}
		if local == nil {
			continue
		}
		if t, err := time.ParseInLocation(time.DateOnly+clock, text, local); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}
