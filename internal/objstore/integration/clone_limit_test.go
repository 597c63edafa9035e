//go:build integration

package integration

import (
	"net/http"
	"testing"
)

func TestCopyBeyondTheLimitIsRefused(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 2)
		s.Stop(1)
		s.Node(1).Config.Node.MaxReplicas = 3
		s.Start(1)
		s.AwaitReady()
		for _, dry := range []string{"true", "false"} {
			s.refuses("orders/clone?as=x&dry_run="+dry, http.StatusConflict)
		}
	})
}
