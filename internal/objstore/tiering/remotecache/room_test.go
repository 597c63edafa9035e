package remotecache

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/segment"
)

// Rule S26: there is room for 4 pieces, and each of 10 readers needs 2 at once from time to time.
func TestRuleS26ManyReadersMakeProgress(t *testing.T) {
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		var readers sync.WaitGroup
		for range 10 {
			p := r.partition()
			i := p.segment(0, 9*mib)
			readers.Go(func() { p.scan(i, 0, i.Size) })
		}
		if d := took(readers.Wait); d >= time.Second {
			r.t.Errorf("the readers took %v", d)
		}
		if bytes, most := r.store.fetched(); bytes > 10*9*mib*3/2 || most > 16*mib {
			r.t.Errorf("%d MiB were fetched, %d at once", bytes/mib, most/mib)
		}
	})
}

// Rule S26: small pieces would fit earlier, but do not overtake.
func TestRuleS26FirstComeFirstServed(t *testing.T) {
	withCache(t, Options{Bytes: 5 * mib}, func(r *rig) {
		served := make(chan int, 4)
		var readers sync.WaitGroup
		for n, size := range []int64{4 * mib, 4*mib + mib/2, mib, 4*mib + mib/2} {
			p := r.partition()
			i := p.segment(0, size)
			readers.Go(func() {
				p.mustRead(i, 0, size)
				served <- n
			})
			synctest.Wait()
		}
		readers.Wait()
		if got := []int{<-served, <-served, <-served, <-served}; !slices.IsSorted(got) {
			r.t.Errorf("order %v", got)
		}
	})
}

// Rule S26.
func TestRuleS26WhenAReaderLosesItsPiece(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile func(p *part, i segment.Info)
		want      time.Duration
	}{
		"it passes the piece": {func(p *part, i segment.Info) {
			time.Sleep(time.Second)
			p.scan(i, 0, 4*mib)
		}, time.Second + latency},
		"it asks no more": {func(*part, segment.Info) {}, idleTimeout},
		"it is very slow": {func(p *part, i segment.Info) {
			for off := range int64(9) {
				time.Sleep(900 * time.Millisecond)
				_ = p.try(i, off, 10) // it loses the piece on the way
			}
		}, idleTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			withCache(t, Options{Bytes: PieceBytes}, func(r *rig) {
				first, second := r.partition(), r.partition()
				a, b := first.segment(0, 9*mib), second.segment(0, PieceBytes)
				first.mustRead(a, 0, 10)
				var reader sync.WaitGroup
				reader.Go(func() { c.meanwhile(first, a) })
				if d := took(func() { second.mustRead(b, 0, b.Size) }); d < c.want || d > c.want+tickEvery {
					r.t.Errorf("the second reader waited %v, want %v", d, c.want)
				}
				reader.Wait()
			})
		})
	}
}

func TestBatchesLargerThanTheCache(t *testing.T) {
	withCache(t, Options{Bytes: PieceBytes}, func(r *rig) {
		var readers sync.WaitGroup
		for range 2 {
			p := r.partition()
			i := p.segment(0, 18*mib)
			readers.Go(func() {
				p.mustRead(i, 0, 9*mib)
				p.mustRead(i, 9*mib-1, 10*mib)
			})
		}
		d := took(readers.Wait)
		if _, most := r.store.fetched(); d > time.Second || most > 12*mib {
			r.t.Errorf("took %v, with %d MiB at once", d, most/mib)
		}
	})
}

// One read with read_committed may need more indexes than the cache holds.
func TestIndexesStayWhileTheyAreUsed(t *testing.T) {
	withCache(t, Options{Bytes: 1000}, func(r *rig) {
		p := r.partition()
		var all []segment.Info
		for base := range int64(10) {
			all = append(all, p.indexed(base))
		}
		testkit.NoErr(r.t, p.await(func() error {
			for _, i := range all {
				if _, err := p.Index(i, false); err != nil {
					return err
				}
			}
			return p.try(all[0], 0, 10)
		}))
		time.Sleep(idleTimeout)
		p.mustRead(all[1], 0, 10)
		if got := r.usedNow(); got > 1000 {
			r.t.Errorf("unused indexes keep %d bytes", got)
		}
	})
}
