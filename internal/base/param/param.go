// Package param reads the values that users write both in flags and in parameters of the admin API: positions in a
// topic, offsets, times and settings.
package param

import (
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
)

// ParseConfigs reads settings of the form key=value. Times and sizes may have units.
func ParseConfigs(pairs []string) (map[string]*string, error) {
	configs := make(map[string]*string, len(pairs))
	for _, p := range pairs {
		k, v, ok := strings.Cut(p, "=")
		if !ok || k == "" {
			return nil, api.Errorf(api.ErrInput, "config %q: want key=value", p)
		}
		configs[k] = new(WithoutUnit(k, v))
	}
	return configs, nil
}

// IsTime reports whether a setting with Kafka's name is a time in milliseconds.
func IsTime(name string) bool { return strings.HasSuffix(name, ".ms") }

// IsSize reports whether a setting with Kafka's name is a size in bytes.
func IsSize(name string) bool { return strings.HasSuffix(name, ".bytes") }

// WithoutUnit returns a time such as 7d in milliseconds, and a size such as 1GB in bytes. All other values stay.
func WithoutUnit(name, value string) string {
	switch {
	case IsTime(name):
		// -1 means no limit. A fraction is not rounded, because a retention of 0 deletes all records.
		if d, err := config.ParseDuration(value); err == nil && d >= -time.Millisecond && d%time.Millisecond == 0 {
			return strconv.FormatInt(d.Milliseconds(), 10)
		}
	case IsSize(name):
		if size, err := config.ParseSize(value); err == nil {
			return strconv.FormatInt(int64(size), 10)
		}
	}
	return value
}
