// Package fairsharetest loads a scheduler for the tests of its users, in virtual time.
package fairsharetest

import (
	"context"
	"time"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/task"
)

// Congest keeps writes of one user queued for five minutes, or until ctx ends. So all throttles fall to their floors.
// It returns when the cost of these writes is forgotten, so that other flows are not light beside them.
func Congest(ctx context.Context, s *fairshare.Scheduler) {
	for range 300 {
		go func() {
			w, _ := s.AdmitWrite(ctx, &fairshare.Flow{User: "congestion"}, fairshare.Cost{Bytes: 10 << 20})
			task.Sleep(ctx, time.Second)
			w.Drop()
		}()
	}
	task.Sleep(ctx, 20*time.Second)
}
