package raftlog

import (
	"testing"

	"chronik/internal/base/ident"
)

// cacheRig is a tail cache with entries that cost a MiB each.
type cacheRig struct {
	tailCache
	data []byte
}

func newCacheRig(limitMiB int64) *cacheRig {
	return &cacheRig{tailCache{limit: limitMiB << 20}, make([]byte, 1<<20-entryOverhead)}
}

// store adds the entries from first to last, each in its own frame.
func (c *cacheRig) store(r *replica, first, last ident.Index, applied bool) {
	for i := first; i <= last; i++ {
		if applied {
			(&View{r: r}).NoteApplied(i)
		}
		c.add(r, []Entry{{Index: i, Data: c.data}})
		c.shrink()
	}
}

func wantCached(t *testing.T, what string, r *replica, want int) {
	t.Helper()
	if len(r.cache) != want {
		t.Errorf("%s: %d entries are cached, want %d", what, len(r.cache), want)
	}
}

func TestCacheEvictsAppliedEntriesFirst(t *testing.T) {
	c, follower, leader := newCacheRig(16), &replica{}, &replica{}
	c.store(follower, 1, 10, false)
	c.store(leader, 1, 100, true)
	wantCached(t, "not applied", follower, 10)
	wantCached(t, "applied", leader, 6)

	(&View{r: follower}).NoteApplied(7)
	c.store(leader, 101, 200, true)
	wantCached(t, "partly applied", follower, 3)
	wantCached(t, "applied, with more room", leader, 13)
}

func TestCacheKeepsAQuarterForNewEntries(t *testing.T) {
	c, halted, leader := newCacheRig(16), &replica{}, &replica{}
	c.store(halted, 1, 100, false)
	c.store(leader, 1, 100, true)
	wantCached(t, "not applied", halted, 12)
	wantCached(t, "applied", leader, 4)
}

func TestLargeCacheGrowsOnlyForEntriesThatWait(t *testing.T) {
	for limit, recent := range map[int64]int{64: 32, 512: 128} {
		c, follower, leader := newCacheRig(limit), &replica{}, &replica{}
		c.store(leader, 1, 1000, true)
		wantCached(t, "applied", leader, recent)
		c.store(follower, 1, 1000, false)
		wantCached(t, "not applied", follower, int(limit))
	}
}
