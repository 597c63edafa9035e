package raftgroup

import (
	"strings"
	"testing"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftlog"
)

// The log's cache grows only for entries that are not applied, so the replica must tell it which ones are.
func TestAppliedEntriesDoNotFillTheLogCache(t *testing.T) {
	const mib = 1 << 20
	inCluster(t, 1, func(c *cluster) {
		c.tune = func(o *Options) {
			l, err := raftlog.Open(raftlog.Options{
				FS: vfs.NewCrashableMem(), Dir: "/large", DirectoryID: o.DirectoryID, Create: true, FileBytes: 8 * mib,
				CacheBytes: 64 * mib, Logger: c.log,
			})
			must(c.t, err)
			must(c.t, o.Log.Close())
			o.Log, c.nodes[o.Node].log = l, l
		}
	}, func(c *cluster) {
		c.create(1)
		for range 40 {
			c.put("k", strings.Repeat("v", mib))
		}
		if s := c.leader().log.Stats(); s.CacheBytes > 33*mib || s.LiveBytes < 38*mib {
			c.t.Errorf("the cache has %d of the log's %d bytes", s.CacheBytes, s.LiveBytes)
		}
	})
}
