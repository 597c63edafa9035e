package config

import (
	"errors"
	"math"
	"strings"
	"time"
)

// ParseDuration reads a duration such as 100ms, 10s, 1h or 7d. Days come first: 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	days, rest, ok := strings.Cut(text, "d")
	if !ok {
		return time.ParseDuration(text)
	}
	if days == "" || strings.Trim(days, "0123456789.") != "" || strings.HasPrefix(rest, "-") ||
		strings.HasPrefix(rest, "+") {
		return 0, errors.New("want a number of days such as 7d")
	}
	d, err := time.ParseDuration(days + "h")
	if err != nil || d > math.MaxInt64/24 {
		return 0, errors.New("the number of days is not possible")
	}
	d *= 24
	if rest == "" {
		return d, nil
	}
	more, err := time.ParseDuration(rest)
	if err == nil && more > math.MaxInt64-d {
		err = errors.New("the duration is too long")
	}
	return d + more, err
}
