//go:build long

package objstore

import (
	"context"
	"fmt"
	"sync"
	"testing"
)

// TestBackupDuringHandovers runs 'backup now' while one node after the other gives its leaderships away. It needs real
// processes, because a handover takes no virtual time.
func TestBackupDuringHandovers(t *testing.T) {
	c, _ := stored(t)
	moving, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	for range 2 {
		wg.Go(func() {
			for moving.Err() == nil {
				if _, err := c.CLI("backup", "now"); err != nil {
					t.Error(err)
				}
			}
		})
	}

	for round := range 18 {
		node := fmt.Sprint(round%3 + 1)
		c.Must("cluster", "maintenance", node)
		c.Must("cluster", "maintenance", node, "--cancel")
	}
}
