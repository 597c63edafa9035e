// Package param reads the values that users write both in flags and in parameters of the admin API: positions in a
// topic, offsets, times and settings.
package param

import (
	"strconv"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
)

// ParseConfigs reads settings of the form key=value. A time in milliseconds may also be a duration such as 7d.
func ParseConfigs(pairs []string) (map[string]*string, error) {
	configs := make(map[string]*string, len(pairs))
	for _, p := range pairs {
		k, v, ok := strings.Cut(p, "=")
		if !ok || k == "" {
			return nil, api.Errorf(api.ErrInput, "config %q: want key=value", p)
		}
		if d, err := config.ParseDuration(v); err == nil && strings.HasSuffix(k, ".ms") {
			v = strconv.FormatInt(d.Milliseconds(), 10)
		}
		configs[k] = &v
	}
	return configs, nil
}
