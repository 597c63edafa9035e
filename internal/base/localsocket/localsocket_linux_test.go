package localsocket

import (
	"os"
	"path/filepath"
	"testing"

	"chronik/internal/base/testkit"
)

// The sockets ask for no credentials, so the mode of their directory is their only protection.
func TestOnlyTheOwnerReachesTheSockets(t *testing.T) {
	fresh, existing := t.TempDir(), t.TempDir()
	testkit.NoErr(t, os.Mkdir(filepath.Join(existing, localDir), 0o700))
	testkit.NoErr(t, os.Chmod(filepath.Join(existing, localDir), 0o777))

	for name, dir := range map[string]string{"a new directory": fresh, "an open directory": existing} {
		listen(t, dir, Kafka)
		if mode := testkit.Must(os.Stat(filepath.Join(dir, localDir))).Mode().Perm(); mode != 0o700 {
			t.Errorf("%s has the mode %v", name, mode)
		}
	}
}
