package tiering

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/segment"
)

// Audits find unreadable segments without a reader, and end their report when the objects are back. Another store
// has lost nothing.
func TestAudits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		n, store := c.prepared()
		i := segment.Info{BaseOffset: 5, NextOffset: 9, Size: 1, Folder: segment.Folder{Term: 1, Count: 1}}
		folder := "c/groups/7/segments/" + i.FolderName() + "/"
		put := func() {
			c.must(store.Put(t.Context(), folder+"0", []byte("x")))
			c.must(store.Put(t.Context(), folder+"index", []byte("x")))
		}
		put()
		n.audits.remote = func() map[ident.RaftGroupID][]segment.Info {
			return map[ident.RaftGroupID][]segment.Info{7: {i}}
		}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { n.audits.run(ctx) })
		defer running.Wait()
		defer cancel()
		time.Sleep(time.Second)
		for step, tc := range []struct {
			change func()
			want   string
		}{
			{func() {}, ""},
			{func() { store.Archive(folder+"0", true) }, layout.Archived},
			{func() { store.Lose(folder + "index") }, layout.Missing},
			{put, ""},
			{func() { store.Lose(folder + "0"); store.Lose("c/store") }, ""},
		} {
			tc.change()
			time.Sleep(layout.AuditPause(0))
			if got := n.Unreadable(7, 8); got.State != tc.want || n.Unreadable(7, 9).State != "" {
				t.Errorf("step %d: %v", step, got)
			}
		}
	})
}
