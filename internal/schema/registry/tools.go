package registry

import (
	"context"
	"sync"
)

// lock admits as many holders as its capacity. The wait for it ends with a context.
type lock chan struct{}

func (l lock) take(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (l lock) release() { <-l }

// do calls f with the lock.
func (l lock) do(ctx context.Context, f func()) error {
	if err := l.take(ctx); err != nil {
		return err
	}
	defer l.release()
	f()
	return nil
}

// turns lets the registrations of one subject wait for each other. Otherwise each would make all others begin again.
type turns struct {
	mu sync.Mutex
	of map[string]*turn
}

type turn struct {
	lock
	users int
}

func (t *turns) do(ctx context.Context, subject string, f func()) error {
	defer t.count(subject, -1)
	return t.count(subject, 1).do(ctx, f)
}

func (t *turns) count(subject string, users int) *turn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.of == nil {
		t.of = map[string]*turn{}
	}
	its := t.of[subject]
	if its == nil {
		its = &turn{lock: make(lock, 1)}
		t.of[subject] = its
	}
	its.users += users
	if its.users == 0 {
		delete(t.of, subject)
	}
	return its
}

// cache keeps the values that were used last. When newer has more than cacheBytes, it becomes older.
type cache[V any] struct {
	mu           sync.Mutex
	newer, older map[*content]sized[V]
	bytes        int
}

// cacheBytes counts the texts of schemas. A parsed one needs several times as much.
const cacheBytes = 2 << 20

type sized[V any] struct {
	value V
	bytes int
}

func (c *cache[V]) get(k *content) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	item, ok := c.newer[k]
	if !ok {
		item, ok = c.older[k]
		if ok {
			c.add(k, item)
		}
	}
	return item.value, ok
}

func (c *cache[V]) put(k *content, value V, bytes int) {
	const overhead = 256
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(k, sized[V]{value, bytes + overhead})
}

func (c *cache[V]) add(k *content, item sized[V]) {
	if c.newer == nil || c.bytes > cacheBytes {
		c.newer, c.older, c.bytes = map[*content]sized[V]{}, c.newer, 0
	}
	c.newer[k] = item
	c.bytes += item.bytes
}
