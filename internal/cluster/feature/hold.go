package feature

import (
	"math"
	"slices"
	"strings"
	"time"
)

// Hold keeps the cluster version from rising, so that the nodes can be downgraded. Only an operator ends it.
type Hold struct {
	// Version is the highest cluster version whose formats may be written.
	Version Version
	Since   time.Time
	// Late is set if newer formats may have been written before the hold began.
	Late bool
}

// releases has the first release of each version.
var releases = map[Version]string{V061: "0.6.1", V07: "0.7", V08: "0.8", V09: "0.9", V010: "0.10", V011: "0.11"}

// laterReleases has the releases without a new format, each behind the version that it shares with an earlier one.
var laterReleases = map[Version][]string{}

// Release returns the first release with this version.
func (v Version) Release() string {
	if name, ok := releases[v]; ok {
		return name
	}
	return "a later release"
}

// Releases returns the releases whose highest version is v, the oldest first.
func (v Version) Releases() []string {
	first, ok := releases[v]
	if !ok {
		return nil
	}
	return append([]string{first}, laterReleases[v]...)
}

// OfRelease returns the version of a release such as 0.10 or 0.10.0, if a hold can begin at it.
func OfRelease(release string) (Version, bool) {
	release = strings.TrimSuffix(strings.TrimPrefix(release, "v"), ".0")
	for v := OldestPeer; v <= Latest; v++ {
		if slices.Contains(v.Releases(), release) {
			return v, true
		}
	}
	return 0, false
}

// HoldClientID is the client id whose quota stores a Hold below FirstStored. Only earlier releases begin one (ADR 55).
const HoldClientID = "__chronik_upgrade_hold"

// The limits of that quota.
const (
	versionLimit = "producer_byte_rate"
	sinceLimit   = "consumer_byte_rate"
	lateLimit    = "request_percentage"
	unusedLimit  = "controller_mutation_rate"
)

// HoldFromQuota reads the quota of HoldClientID. Nodes of 0.6.1 let clients store any numbers there.
func HoldFromQuota(limits map[string]float64) *Hold {
	return &Hold{
		Version: max(V061, Version(min(limits[versionLimit], float64(FirstStored-1)))),
		Since:   time.Unix(int64(min(limits[sinceLimit], math.MaxUint32)), 0).UTC(),
		Late:    limits[lateLimit] != 0,
	}
}

// QuotaLimits returns the change of that quota that stores h, or that removes the hold if h is nil. A nil limit is one
// to remove.
func (h *Hold) QuotaLimits() map[string]*float64 {
	limits := map[string]*float64{versionLimit: nil, sinceLimit: nil, lateLimit: nil, unusedLimit: nil}
	if h == nil {
		return limits
	}

	limits[versionLimit] = new(float64(h.Version))
	limits[sinceLimit] = new(float64(max(1, h.Since.Unix()))) // a limit must be positive
	if h.Late {
		limits[lateLimit] = new(1.0)
	}
	return limits
}
