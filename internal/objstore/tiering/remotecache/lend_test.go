package remotecache

import (
	"bytes"
	"testing"
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/testkit"
	"chronik/internal/storage/segment"
)

func (p *part) borrow(i segment.Info, off, n int64) (loan *segment.Loan) {
	p.r.t.Helper()
	testkit.NoErr(p.r.t, p.await(func() (err error) {
		loan, err = p.Lend(i, off, n)
		return err
	}))
	return loan
}

// TestLoanOutlivesItsReader: the bytes stay until the release, and count in the room until then.
func TestLoanOutlivesItsReader(t *testing.T) {
	defer bytepool.Poison()()
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		p := r.partition()
		i := p.segment(0, 20*mib)
		first, second := p.borrow(i, 100, mib), p.borrow(i, 200, mib)
		if first.Checks != second.Checks {
			t.Error("two loans of one piece do not share their checks")
		}
		first.Release()
		time.Sleep(2 * keptFor)
		if !bytes.Equal(second.Data, noise[200:][:mib]) || r.usedNow() != PieceBytes-100 {
			t.Errorf("the loan has other bytes, or the cache has %d", r.usedNow())
		}
		second.Release()
		again := p.borrow(i, 100, mib)
		defer again.Release()
		if again.Checks == second.Checks {
			t.Error("bytes that were fetched again count as checked")
		}
	})
}

// TestLoansLeaveRoom: rule S26. Clients that keep their loans do not stop other readers, not even those of a batch
// that is larger than the cache.
func TestLoansLeaveRoom(t *testing.T) {
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		p := r.partition()
		i := p.segment(0, 60*mib)
		if p.borrow(i, PieceBytes-1, 2) != nil {
			t.Error("a loan has bytes of two pieces")
		}
		kept := p.borrow(i, 0, mib)
		defer kept.Release()
		if p.borrow(i, 40*mib, mib) != nil {
			t.Error("loans take more than a quarter of the cache")
		}
		p.scan(i, 40*mib, 59*mib)
		p.mustRead(i, 8*mib, 20*mib)
	})
}
