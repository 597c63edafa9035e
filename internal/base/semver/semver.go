// Package semver orders the versions of releases by their numbers. As text, 0.10 would sort before 0.9.
package semver

import (
	"cmp"
	"strconv"
	"strings"
)

// Compare returns -1, 0 or +1 if a is older than b, the same release, or newer.
//
// Only the leading numbers count, and a missing one is 0. So 0.9, v0.9.0 and 0.9.0rc1 are the same release. The empty
// version is the oldest, because nodes up to 0.4.0 send none. A name without a number, such as "dev", is the newest.
func Compare(a, b string) int {
	a, b = strings.TrimPrefix(a, "v"), strings.TrimPrefix(b, "v")
	if byName := cmp.Compare(nameRank(a), nameRank(b)); byName != 0 {
		return byName
	}

	for a != "" || b != "" {
		var x, y uint64
		x, a = cutNumber(a)
		y, b = cutNumber(b)
		if x != y {
			return cmp.Compare(x, y)
		}
	}
	return 0
}

// Before reports whether a version is older than a release.
func Before(version, release string) bool { return Compare(version, release) < 0 }

const digits = "0123456789"

// nameRank is 1 for a name without a leading number, and otherwise 0.
func nameRank(version string) int {
	if version != "" && strings.TrimLeft(version, digits) == version {
		return 1
	}
	return 0
}

// cutNumber returns the leading number, and the text behind its dot. Without a dot, the rest is empty.
func cutNumber(version string) (n uint64, rest string) {
	rest = strings.TrimLeft(version, digits)
	n, _ = strconv.ParseUint(version[:len(version)-len(rest)], 10, 64) // 0 for no digits, and the maximum for too many

	if rest, ok := strings.CutPrefix(rest, "."); ok {
		return n, rest
	}
	return n, ""
}
