package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/cli/bench/pagecache"
	"chronik/internal/cli/devcluster"
	"chronik/internal/client/adminapi"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/stores"
	"chronik/internal/storage/segment"
)

// measure runs the cluster, and removes its files and objects afterwards.
func (f *tierFlags) measure(ctx context.Context, progress io.Writer) (r TierResult, err error) {
	dir, err := filepath.Abs(devcluster.TempDir(f.dir, "bench-tier"))
	if err != nil {
		return r, err
	}
	f.store = cmp.Or(f.store, "file://"+filepath.Join(dir, "store"))
	// Backups would use the store beside the measurement.
	set := append([]string{"object_store.url=" + f.store, "object_store.upload_interval=1h"}, f.set...)
	b, err := startCluster(ctx, dir, f.nodes, set...)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, b.Stop()) }()
	store, err := stores.Open(f.store, stores.Options{})
	if err != nil {
		return r, err
	}
	t := TieredTopic{
		Brokers: strings.Split(b.Bootstrap(), ","), Name: "tiered", Partitions: f.partitions, Replicas: 1,
		SegmentBytes: f.segmentSize, LocalBytes: f.segmentSize, RecordBytes: int64(f.recordBytes),
	}
	c, err := ask(ctx, b.node(1), adminapi.GetCluster{})
	if err != nil || c.ClusterID == "" {
		return r, cmp.Or(err, errors.New("the cluster has no id"))
	}
	folder := c.Folder() + "/"
	defer func() {
		b.KillAll() // so that no upload follows
		err = errors.Join(err, removeAll(context.WithoutCancel(ctx), store, folder))
	}()
	return f.compare(ctx, t, store, folder, progress)
}

// compare fills the topic, and reads its remote segments in both ways.
func (f *tierFlags) compare(
	ctx context.Context, t TieredTopic, store bucket.Bucket, folder string, progress io.Writer,
) (TierResult, error) {
	fmt.Fprintf(progress, "writing %d MB\n", f.size/1e6)
	if err := t.Fill(ctx, f.size); err != nil {
		return TierResult{}, err
	}
	fmt.Fprintln(progress, "waiting until the segments are in the object store")
	ends, err := t.AwaitRemote(ctx)
	if err != nil {
		return TierResult{}, err
	}
	parts, size, err := partsIn(ctx, store, folder)
	if err != nil {
		return TierResult{}, err
	}
	consumed := int64(0) // less than size, if a last segment has become remote meanwhile
	for _, records := range ends {
		consumed += records * t.RecordBytes
	}
	var rounds []TierResult
	for n := range f.rounds {
		r := TierResult{Bytes: size, Objects: len(parts)}
		if r.Plain, err = f.speed(size, func() error { return readAll(ctx, store, parts, f.parallel) }); err != nil {
			return r, err
		}
		if r.Cold, err = f.speed(consumed, func() error { return t.consume(ctx, ends) }); err != nil {
			return r, err
		}
		r.Ratio = r.Cold / r.Plain
		fmt.Fprintf(progress, "round %d: plain %.0f MB/s, consumer %.0f MB/s\n", n+1, r.Plain/1e6, r.Cold/1e6)
		rounds = append(rounds, r)
	}
	slices.SortFunc(rounds, func(a, b TierResult) int { return cmp.Compare(a.Ratio, b.Ratio) })
	return rounds[len(rounds)/2], nil
}

// speed returns the bytes a second of a function that reads so many bytes of the store.
func (f *tierFlags) speed(bytes int64, read func() error) (float64, error) {
	if dir, ok := strings.CutPrefix(f.store, "file://"); ok {
		if _, err := pagecache.Drop(dir); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	err := read()
	return float64(bytes) / time.Since(began).Seconds(), err
}

// partsIn returns the names of the parts of all remote segments of a cluster, and their size.
func partsIn(ctx context.Context, store bucket.Bucket, folder string) (names []string, size int64, err error) {
	err = store.List(ctx, folder, func(o bucket.Object) error {
		if strings.Contains(o.Name, "/segments/") && path.Base(o.Name) != "index" {
			names, size = append(names, o.Name), size+o.Size
		}
		return nil
	})
	if err == nil && size == 0 {
		err = errors.New("the object store has no remote segment")
	}
	return names, size, err
}

// readAll reads objects with so many requests at the same time.
func readAll(ctx context.Context, store bucket.Bucket, names []string, parallel int) error {
	var next atomic.Int64
	var readers sync.WaitGroup
	errs := make([]error, parallel)
	for k := range errs {
		readers.Go(func() {
			buf := make([]byte, segment.PartBytes)
			for n := next.Add(1); n <= int64(len(names)) && errs[k] == nil; n = next.Add(1) {
				_, errs[k] = store.ReadAt(ctx, names[n-1], buf, 0)
			}
		})
	}
	readers.Wait()
	return cmp.Or(errs...)
}

func removeAll(ctx context.Context, store bucket.Bucket, folder string) error {
	return store.List(ctx, folder, func(o bucket.Object) error { return store.Delete(ctx, o.Name) })
}
