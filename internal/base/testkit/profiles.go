package testkit

import (
	"crypto/rand"
	"os"
	"path/filepath"
)

// init hides the developer's profiles from each test, and from the commands that it starts. A current profile may lead
// to a production cluster. CHRONIK_PROFILE cannot do that, because the nodes of older releases do not know it.
func init() {
	// Both fail only for a name that is not valid.
	_ = os.Unsetenv("CHRONIK_PROFILE")
	_ = os.Setenv("CHRONIK_TEST_PROFILES", filepath.Join(os.TempDir(), "chronik-"+rand.Text(), "profiles.toml"))
}
