//go:build integration

package broker

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
)

// A script logs in as soon as a node is ready. All nodes try to create the user, and one of them wins.
func TestNodeServesOnlyWithItsFirstUser(t *testing.T) {
	file := filepath.Join(t.TempDir(), "first")
	testkit.NoErr(t, os.WriteFile(file, []byte("root:a long password"), 0o600))
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		for id := 1; id <= 3; id++ {
			c.config(id).Auth.FirstUser = file
		}
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		synctest.Wait() // until they have logged it
		for id := 1; id <= 3; id++ {
			at := `" at=` + c.Host(id)
			if !regexp.MustCompile(`(?s)superuser` + at + `.*serving Kafka clients` + at).MatchString(c.env.Logs()) {
				t.Errorf("node %d has served clients before there was a superuser", id)
			}
			if !component[*clientAccess](c.parts(id).exports).lease.Expired(time.Now().Add(time.Hour)) {
				t.Errorf("node %d serves clients without a lease of its users", id)
			}
		}
	})
}
