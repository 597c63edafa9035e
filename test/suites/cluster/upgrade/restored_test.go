//go:build long

package upgrade

import (
	"path/filepath"
	"slices"
	"testing"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
)

// TestReleaseOfARestoredDataDir restores the kept store of release 0.6.0, which did not pause retention after a
// restore. This build does, until the operator resumes it.
func TestReleaseOfARestoredDataDir(t *testing.T) {
	t.Parallel()
	s := keptSite(t, filepath.Join("testdata", "stores", "0.6.0.tar.gz"))
	dir := restore(t, harness.Binary(t), s.url())
	p := start(t, dir, roomyLog...)
	o := p.operator(t)
	awaitJSON(o, "health", func(h api.Health) bool { return h.Healthy })
	o.awaitPaused(savedTopic)

	o.do("cluster resume-retention")
	o.awaitPaused()
	p.checkRecords(t, savedTopic, savedRecords, savedValue)
}

// awaitPaused waits until retention is paused for exactly these topics, and its end would remove no record.
func (o operator) awaitPaused(topics ...string) {
	o.t.Helper()
	awaitJSON(o, "cluster resume-retention --dry-run", func(r api.Release) bool {
		return slices.EqualFunc(r.Topics, topics, func(t api.ReleasedTopic, name string) bool {
			return t.Topic == name && t.Records > 0 && t.RemovedRecords == 0
		})
	})
}
