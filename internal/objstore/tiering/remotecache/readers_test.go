package remotecache

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/storage/segment"
)

func TestReadingAheadGrowsFromOneToEightPieces(t *testing.T) {
	withCache(t, Options{Bytes: 128 * mib}, func(r *rig) {
		p := r.partition()
		i := p.segment(0, 64*mib-5)
		p.mustRead(i, 0, mib)
		if got := r.usedNow(); got != 2*PieceBytes {
			r.t.Errorf("a new reader has %d bytes", got)
		}
		p.scan(i, 0, 14*mib)
		if got := r.usedNow(); got != 9*PieceBytes {
			r.t.Errorf("a reader in its fourth piece has %d bytes", got)
		}
		if d := took(func() { p.scan(i, 14*mib, i.Size) }); d > 3*latency {
			r.t.Errorf("the other 12 pieces took %v", d)
		}
		if bytes, _ := r.store.fetched(); bytes != i.Size || r.store.Calls(buckettest.OpRead) != 16 {
			r.t.Errorf("%d bytes in %d requests", bytes, r.store.Calls(buckettest.OpRead))
		}
	})
}

func TestReadingAheadReachesTheNextSegments(t *testing.T) {
	var all []segment.Info
	list := func(ident.RaftGroupID) []segment.Info {
		return append(all[:len(all):len(all)], segment.Info{BaseOffset: 99})
	}
	withCache(t, Options{Bytes: 16 * mib, Segments: list}, func(r *rig) {
		p := r.partition()
		for base := range int64(40) {
			all = append(all, p.indexed(base))
		}
		d := took(func() {
			for _, i := range all {
				testkit.NoErr(r.t, p.await(func() error { _, err := p.Index(i, false); return err }))
				p.mustRead(i, 0, mib)
			}
		})
		if n := r.store.Calls(buckettest.OpRead); n != 80 || d > 10*latency {
			r.t.Errorf("40 segments took %v and %d requests", d, n)
		}
	})
}

func TestReadersOfOnePartitionShareOnlyTheSamePlace(t *testing.T) {
	defer bytepool.Poison()()
	withCache(t, Options{Bytes: 128 * mib}, func(r *rig) {
		p := r.partition()
		a, b := p.segment(0, 6*mib), p.segment(1, 9*mib)
		var readers sync.WaitGroup
		for range 3 {
			readers.Go(func() { p.mustRead(a, mib, 4*mib) })
		}
		readers.Go(func() { p.scan(b, 0, 2*mib) })
		readers.Go(func() { p.scan(b, 8*mib, b.Size) })
		if d := took(readers.Wait); d != latency {
			r.t.Errorf("the readers took %v", d)
		}
		synctest.Wait()
		if bytes, _ := r.store.fetched(); bytes != 14*mib {
			r.t.Errorf("%d bytes were fetched", bytes)
		}
	})
}

// Rule S25: the client's requests are shorter than a fetch, and it pauses between them.
func TestRuleS25FetchOutlivesItsRequest(t *testing.T) {
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		r.store.latency = 20 * time.Second
		p := r.partition()
		i := p.segment(0, mib)
		for range 3 {
			testkit.WantErr(r.t, p.try(i, 0, mib), segment.ErrFetching)
			time.Sleep(9 * time.Second)
		}
		testkit.NoErr(r.t, p.try(i, 0, mib))
		if n := r.store.Calls(buckettest.OpRead); n != 1 {
			r.t.Errorf("%d requests", n)
		}
	})
}

func TestFetchesYieldToProducers(t *testing.T) {
	yield := func(_ context.Context, n int) error {
		time.Sleep(time.Duration(n/mib) * time.Second)
		return nil
	}
	withCache(t, Options{Bytes: 16 * mib, Yield: yield}, func(r *rig) {
		p := r.partition()
		if d := took(func() { p.mustRead(p.segment(0, 2*mib), 0, 1) }); d != 2*time.Second+latency {
			r.t.Errorf("took %v", d)
		}
	})
}

func TestReadersOfAPartitionAreBounded(t *testing.T) {
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		p := r.partition()
		i := p.segment(0, 100_000)
		for off := range int64(2 * maxReaders) {
			testkit.WantErr(r.t, p.try(i, 100*off, 10), segment.ErrFetching)
		}
		r.mu.Lock()
		n := len(p.readers)
		r.mu.Unlock()
		if n != maxReaders {
			r.t.Errorf("%d readers", n)
		}
		p.mustRead(i, 99_000, 10)
		if err := p.ReadAt(i, make([]byte, 2), i.Size-1, false); err == nil {
			r.t.Error("bytes behind the segment were read")
		}
	})
}

// Three readers have room for eight pieces. The pieces beyond the equal shares are used, too.
func TestReadersShareTheWholeCache(t *testing.T) {
	withCache(t, Options{Bytes: 32 * mib}, func(r *rig) {
		parts := []*part{r.partition(), r.partition(), r.partition()}
		for off := int64(0); off < 10*mib; off += mib {
			for _, p := range parts {
				p.mustRead(p.segment(0, 64*mib), off, mib)
			}
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, p := range parts {
			if n := len(p.pieces); n < 2 || n > 3 || r.used() != 32*mib {
				r.t.Errorf("a reader has %d pieces, all have %d MiB", n, r.used()/mib)
			}
		}
	})
}
