package tiering

import (
	"strings"
	"testing"
	"time"
)

// TestBackupAtRisk: the cluster is not healthy while its store refuses writes, although no moment comes and no segment
// is overdue.
func TestBackupAtRisk(t *testing.T) {
	withSite(t, "local.retention.bytes", "1000000", func(s *site) {
		var h struct {
			Healthy bool
			Backup  struct{ State string }
		}
		want := func(healthy bool, state string) {
			s.T.Helper()
			s.produce(1)
			time.Sleep(6 * time.Minute)
			s.must(s.c.Get(2, "/v1/health", &h))
			if h.Healthy != healthy || h.Backup.State != state {
				s.T.Errorf("got %+v, want %v and %s", h, healthy, state)
			}
		}
		want(true, "complete")
		s.store.ReadOnly(true)
		want(false, "at_risk")
		if p := s.problem("backup"); p == nil || !strings.Contains(p.Text, "refuses access: read-only") {
			s.T.Errorf("the problem is %+v", p)
		}
		s.store.ReadOnly(false)
		want(true, "complete")
		var storage map[string]any
		s.must(s.c.Get(2, "/v1/topics/t/storage", &storage))
		if storage["stays_local"] == nil {
			s.T.Errorf("no reason why the records stay on the disks: %v", storage)
		}
	})
}
