//go:build integration

package cli

import (
	"testing"

	"chronik/internal/cluster/feature"
)

// TestThisReleaseHasTheLatestClusterVersion: otherwise 'cluster upgrade hold --release' would refuse its name, or
// lower the cluster version.
func TestThisReleaseHasTheLatestClusterVersion(t *testing.T) {
	if got, _ := feature.OfRelease(version); got != feature.Latest {
		t.Errorf("release %s has the cluster version %d, want %d", version, got, feature.Latest)
	}
}
