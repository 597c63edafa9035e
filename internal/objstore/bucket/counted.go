package bucket

import (
	"context"
	"strconv"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
)

// PageObjects is the number of names in a page of a listing. Each page is a request.
const PageObjects = 1000

// Counter is a Bucket that counts its calls. A call counts as one request, also if the bucket below repeats it, or
// reads and writes the bytes of a copy. Total, RaftGroup and Collect also work on nil, which stands for no store.
type Counter struct {
	Bucket

	mu     sync.Mutex
	total  api.Counts
	groups map[ident.RaftGroupID]api.Counts
}

// Counted returns a Counter for b.
func Counted(b Bucket) *Counter {
	return &Counter{Bucket: b, groups: map[ident.RaftGroupID]api.Counts{}}
}

// Total returns the counts of all requests.
func (c *Counter) Total() api.Counts {
	if c == nil {
		return api.Counts{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.total
}

// RaftGroup returns the counts of the requests for names that begin with <cluster id>/groups/<g>/. A copy counts for
// the group that gets it.
func (c *Counter) RaftGroup(g ident.RaftGroupID) api.Counts {
	if c == nil {
		return api.Counts{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.groups[g]
}

// Prune drops the counts of deleted groups. They stay in the total.
func (c *Counter) Prune(deleted func(ident.RaftGroupID) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	kept := map[ident.RaftGroupID]api.Counts{} // the old map would keep its largest size
	for g, counts := range c.groups {
		if !deleted(g) {
			kept[g] = counts
		}
	}
	c.groups = kept
}

func (c *Counter) count(name string, n api.Counts) {
	g, ok := groupOf(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.total = c.total.Plus(n)
	if ok {
		c.groups[g] = c.groups[g].Plus(n)
	}
}

func groupOf(name string) (ident.RaftGroupID, bool) {
	_, name, _ = strings.Cut(name, "/")
	name, inGroups := strings.CutPrefix(name, "groups/")
	id, _, _ := strings.Cut(name, "/")
	g, err := strconv.ParseUint(id, 10, 64)
	return ident.RaftGroupID(g), inGroups && err == nil
}

// ReadAt implements Bucket.
func (c *Counter) ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error) {
	n, err := c.Bucket.ReadAt(ctx, name, p, off)
	c.count(name, api.Counts{Get: 1, ReadBytes: int64(n)})
	return n, err
}

// Put implements Bucket.
func (c *Counter) Put(ctx context.Context, name string, data []byte) error {
	return c.wrote(name, len(data), c.Bucket.Put(ctx, name, data))
}

// PutIfAbsent implements Bucket.
func (c *Counter) PutIfAbsent(ctx context.Context, name string, data []byte) error {
	return c.wrote(name, len(data), c.Bucket.PutIfAbsent(ctx, name, data))
}

func (c *Counter) wrote(name string, size int, err error) error {
	if err != nil {
		size = 0
	}
	c.count(name, api.Counts{Put: 1, WrittenBytes: int64(size)})
	return err
}

// Copy implements Bucket.
func (c *Counter) Copy(ctx context.Context, from, to string) error {
	c.count(to, api.Counts{Copy: 1})
	return c.Bucket.Copy(ctx, from, to)
}

// List implements Bucket.
func (c *Counter) List(ctx context.Context, dir string, fn func(Object) error) error {
	names := 0
	err := c.Bucket.List(ctx, dir, func(o Object) error {
		names++
		return fn(o)
	})
	c.listed(dir, names)
	return err
}

// Dirs implements Bucket.
func (c *Counter) Dirs(ctx context.Context, dir string) ([]string, error) {
	dirs, err := c.Bucket.Dirs(ctx, dir)
	c.listed(dir, len(dirs))
	return dirs, err
}

func (c *Counter) listed(dir string, names int) {
	c.count(dir, api.Counts{List: int64(max(1, (names+PageObjects-1)/PageObjects))})
}

// Delete implements Bucket.
func (c *Counter) Delete(ctx context.Context, name string) error {
	c.count(name, api.Counts{Delete: 1})
	return c.Bucket.Delete(ctx, name)
}

// Collect writes the metrics of the requests.
func (c *Counter) Collect(ch chan<- prometheus.Metric) {
	if c == nil {
		return
	}
	n := c.Total()
	kinds := map[string]int64{"get": n.Get, "put": n.Put, "copy": n.Copy, "list": n.List, "delete": n.Delete}
	for kind, v := range kinds {
		metric.Counter(ch, "chronik_store_requests_total{kind}",
			"Requests to the object store: get, put, copy, list or delete.", v, kind)
	}
	metric.Counter(ch, "chronik_store_read_bytes_total", "Bytes read from the object store.", n.ReadBytes)
	metric.Counter(ch, "chronik_store_written_bytes_total", "Bytes written to the object store, without copies.",
		n.WrittenBytes)
	metric.Counter(ch, "chronik_store_cost_dollars_total",
		"Price of the requests to the object store, in US dollars at common list prices of S3.", n.Dollars())
}
