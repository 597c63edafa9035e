package metadata

import (
	"maps"
	"slices"

	"chronik/internal/base/ident"
)

// Feed tells one reader which groups have changed, so that it need not look at all groups of each new Image.
type Feed struct {
	cache *Cache
	// Cache.mu guards these.
	groups map[ident.RaftGroupID]struct{}
	all    bool
}

// News is the current Image, and how it differs from the one that a Feed has returned before.
type News struct {
	Image *Image
	// Groups were created, changed or deleted. They are sorted.
	Groups []ident.RaftGroupID
	// All: any group may have changed. That is so at first, and after a snapshot.
	All bool
}

// Follow returns a Feed that lasts as long as the Cache.
func (s *Cache) Follow() *Feed {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := &Feed{cache: s, all: true}
	s.feeds = append(s.feeds, f)
	return f
}

// Take returns what has changed since its last call.
func (f *Feed) Take() News {
	f.cache.mu.Lock()
	news, groups := News{Image: f.cache.Image(), All: f.all}, f.groups
	f.groups, f.all = nil, false
	f.cache.mu.Unlock()
	news.Groups = slices.Sorted(maps.Keys(groups))
	return news
}

// add records the changes of a new Image. Cache.mu is held.
func (f *Feed) add(news News) {
	if f.all || news.All {
		f.groups, f.all = nil, true
		return
	}
	if f.groups == nil {
		f.groups = make(map[ident.RaftGroupID]struct{}, len(news.Groups))
	}
	for _, g := range news.Groups {
		f.groups[g] = struct{}{}
	}
}
