//go:build integration

package restore

import (
	"errors"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/identity"
)

// TestStagingFinishesNoOrdinaryRecovery: the operator would take its result for a staging cluster.
func TestStagingFinishesNoOrdinaryRecovery(t *testing.T) {
	disk, _ := survivor(t, true)
	hold := must(identity.Hold(disk, testDir))
	noErr(t, errors.Join(hold.Announce(1, ident.NewDirectoryID(), identity.NewClusterID()), hold.Close()))

	_, err := Recover(t.Context(), RecoverOptions{FS: disk, Dir: testDir, Staging: true})
	if !errors.Is(err, errNotStaging) {
		t.Error(err)
	}
}
