package operate

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
)

// shortestRetention is the least retention, in milliseconds or bytes, that needs no confirmation. A smaller number is
// mostly one of days, hours or gigabytes without its unit.
const shortestRetention = 10_000

// ShortRetentions returns a sentence for each of these settings, of a topic or of the cluster, that keeps almost
// nothing. The user must confirm them. A nil value resets its setting.
func ShortRetentions(settings map[string]*string) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		n, err := strconv.ParseInt(strings.TrimSpace(valueOf(settings[name])), 10, 64)
		if err != nil || n < 0 || n >= shortestRetention {
			continue
		}

		switch {
		case strings.Contains(name, "local.retention."): // the object store keeps these records
		case n == 0 && (strings.HasSuffix(name, "retention.ms") || strings.HasSuffix(name, "retention.bytes")):
			warnings = append(warnings, name+"=0 keeps nothing; for no limit, write -1")
		case strings.HasSuffix(name, "retention.ms"):
			warnings = append(warnings, fmt.Sprintf("%s=%d is a retention of only %[2]d ms; for days, write %[2]dd", name, n))
		case strings.HasSuffix(name, "retention.bytes"):
			warnings = append(warnings, fmt.Sprintf("%s=%d is a retention of only %[2]d B; for gigabytes, write %[2]dGB",
				name, n))
		}
	}
	return warnings
}

// ValuesOf returns the values that a list of changes leaves, for ShortRetentions.
func ValuesOf(changes []kadm.AlterConfig) map[string]*string {
	values := map[string]*string{}
	for _, change := range changes {
		values[change.Name] = change.Value
	}
	return values
}

// RefuseShortRetentions returns the error for ShortRetentions that the user has not confirmed, or nil if there is none.
func RefuseShortRetentions(warnings []string) error {
	if len(warnings) == 0 {
		return nil
	}
	return hint.With(api.Errorf(api.ErrConflict, "nothing was changed: %s", strings.Join(warnings, "; ")),
		"if you mean that, add --allow-short-retention, or allow_short_retention=true in the admin API")
}
