package semver_test

import (
	"cmp"
	"testing"

	"chronik/internal/base/semver"
)

func TestVersionsAreOrderedByTheirNumbers(t *testing.T) {
	// The rows ascend. The versions in a row are the same release.
	rows := [][]string{
		{""},
		{"0.1", "0.1.0"},
		{"0.4.0", "0.4.0 or older"},
		{"0.6.1"},
		{"0.9", "0.9.0", "v0.9.0", "0.9.0rc1", "0.9-ours.7"},
		{"0.9.2"},
		{"0.9.10"},
		{"0.10", "0.10.0"},
		{"0.100.0"},
		{"1", "1.0.0"},
		{"2.0.0"},
		{"10.0.0"},
		{"99999999999999999999999.0"},
		{"dev", "test"},
	}

	for i, row := range rows {
		for k, other := range rows {
			for _, a := range row {
				for _, b := range other {
					if got := semver.Compare(a, b); got != cmp.Compare(i, k) || semver.Before(a, b) != (i < k) {
						t.Errorf("%q and %q: Compare is %d, and Before is %t", a, b, got, semver.Before(a, b))
					}
				}
			}
		}
	}
}
