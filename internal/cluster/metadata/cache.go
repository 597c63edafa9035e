package metadata

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
)

// Cache has the node's current Image. Its index only rises: when a new metadata replica
// starts with an older state, the newer Image stays until the replica has passed it.
type Cache struct {
	img     atomic.Pointer[Image]
	changed task.Signal

	publishing sync.Mutex // held while the watchers are called, so that they see changes in order
	// interim holds while no cluster settings are stored. publishing guards both fields.
	interim  *ClusterSettings
	starting bool

	mu       sync.Mutex // guards these
	watchers []*watcher
	feeds    []*Feed
}

type watcher struct{ fn func(old, cur *Image) }

// NewCache returns a Cache with an empty Image.
func NewCache() *Cache {
	s := &Cache{}
	s.img.Store(emptyImage())
	return s
}

// NewNodeCache is NewCache for a starting node with these values in its file. Its Image may be old, and the other files
// may differ. So until SetInterimSettings, the cluster settings let nothing expire, and the file's values for the
// groups in tokens do not count.
func NewNodeCache(file config.ClusterValues) *Cache {
	s := &Cache{interim: NewClusterSettings(file.WithoutDeletion().WithTokenGroupsOf(nil)), starting: true}
	s.img.Store(s.withLocalSettings(emptyImage()))
	return s
}

// SetInterimSettings sets the cluster settings that hold while none are stored. The Image must have been current.
func (s *Cache) SetInterimSettings(values config.ClusterValues) {
	s.publishing.Lock()
	defer s.publishing.Unlock()
	if !s.starting && s.interim != nil && maps.Equal(s.interim.Named(), values) {
		return
	}

	s.interim, s.starting = NewClusterSettings(values), false
	s.replaceImage(News{Image: s.Image()})
}

// withLocalSettings returns an Image with the cluster settings that are in force on this node.
func (s *Cache) withLocalSettings(img *Image) *Image {
	local := s.interim
	if img.stored.Index != 0 {
		local = nil
		if s.starting {
			local = NewClusterSettings(img.stored.Values.WithoutDeletion())
		}
	}
	if local == img.localSettings {
		return img
	}

	own := *img // the state machine keeps its Image, so Apply cannot depend on this node's settings
	own.localSettings = local
	return &own
}

func emptyImage() *Image {
	return &Image{NextRaftGroup: ident.MetaRaftGroup + 1, NextReplica: 1}
}

// Image returns the current Image, never nil. It takes no lock.
func (s *Cache) Image() *Image { return s.img.Load() }

// Watch calls fn after each change with the Image before and after it, on the
// goroutine that applies: fn must not block and must not call Watch or stop. One call may
// report several changes. stop ends the calls; one that is running may still finish.
func (s *Cache) Watch(fn func(old, cur *Image)) (stop func()) {
	w := &watcher{fn: fn}
	s.mu.Lock()
	s.watchers = append(slices.Clip(s.watchers), w)
	s.mu.Unlock()
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.watchers = slices.DeleteFunc(slices.Clone(s.watchers), func(o *watcher) bool { return o == w })
	}
}

// Changed returns a channel that is closed at the next change. Call it before Image, so
// that no change in between is missed.
func (s *Cache) Changed() <-chan struct{} { return s.changed.Wait() }

// WaitFor waits until the Image's Index has reached index and returns it.
func (s *Cache) WaitFor(ctx context.Context, index ident.Index) (*Image, error) {
	return s.WaitUntil(ctx, func(i *Image) bool { return i.Index >= index })
}

// WaitUntil waits until cond holds for the current Image and returns that.
func (s *Cache) WaitUntil(ctx context.Context, cond func(*Image) bool) (*Image, error) {
	for range task.Changes(ctx, s.Changed) {
		if img := s.Image(); cond(img) {
			return img, nil
		}
	}
	return nil, ctx.Err()
}

// publish makes an Image the current one, unless the current one is newer.
func (s *Cache) publish(news News) {
	s.publishing.Lock()
	defer s.publishing.Unlock()
	if news.Image.Index > s.Image().Index {
		s.replaceImage(news)
	}
}

// replaceImage needs publishing.
func (s *Cache) replaceImage(news News) {
	old, img := s.Image(), s.withLocalSettings(news.Image)
	s.mu.Lock()
	s.img.Store(img)
	for _, f := range s.feeds {
		f.add(news)
	}
	watchers := s.watchers
	s.changed.Notify()
	s.mu.Unlock()
	for _, w := range watchers {
		w.fn(old, img)
	}
}
