package remotecache

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/segment"
)

var errDown = errors.New("connection refused")

// untilSuccess repeats a call after each wake, also after errors.
func (p *part) untilSuccess(call func() error) {
	testkit.NoErr(p.r.t, p.await(func() error {
		if call() != nil {
			return segment.ErrFetching
		}
		return nil
	}))
}

// Rule S27.
func TestRuleS27ErrorComesAfter30Seconds(t *testing.T) {
	for name, fault := range map[string]error{"down": errDown, "hangs": buckettest.ErrHang} {
		for _, ofIndex := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
					p := r.partition()
					i := p.indexed(0)
					call := func() error { return p.try(i, 0, 10) }
					if ofIndex {
						call = func() error { _, err := p.Index(i, false); return err }
					}
					r.store.fail(fault)
					var err error
					d := took(func() { err = p.await(call) })
					requests := r.store.Calls(buckettest.OpRead)
					if err == nil || d < hiddenFor || d > hiddenFor+maxPause+tickEvery || requests > 12 {
						r.t.Errorf("after %v and %d requests: %v", d, requests, err)
					}
					r.store.Fault(nil)
					if d := took(func() { p.untilSuccess(call) }); d > maxPause+2*tickEvery {
						r.t.Errorf("the reader went on after %v", d)
					}
					if r.log.count("cannot read remote records") != 1 || r.log.count("remote records again") != 1 {
						r.t.Error(r.log.text.String())
					}
					if got := r.errorsOf(unavailable); got != int64(requests) {
						r.t.Errorf("%d errors are counted for %d requests", got, requests)
					}
				})
			})
		}
	}
}

func TestShortFailureCostsLittleTime(t *testing.T) {
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		p := r.partition()
		i := p.segment(0, 10)
		r.store.fail(errDown)
		time.AfterFunc(latency+1, func() { r.store.Fault(nil) })
		if d := took(func() { p.mustRead(i, 0, 10) }); d != 2*latency+firstPause {
			r.t.Errorf("took %v", d)
		}
	})
}

func TestLostPartStopsOnlyItsReaders(t *testing.T) {
	withCache(t, Options{Bytes: 8 * mib}, func(r *rig) {
		p := r.partition()
		i := p.segment(7, 20*mib)
		r.store.Lose(p.object(i, 1))
		p.scan(i, 12*mib, 14*mib) // it reads ahead into the lost part
		for range 5 {
			time.Sleep(maxPause)
			testkit.WantErr(r.t, p.read(i, 16*mib, 10), bucket.ErrNotFound)
		}
		if d := took(func() { p.mustRead(i, 0, 8*mib) }); d > 2*latency {
			r.t.Errorf("the reader of the lost part holds room: %v", d)
		}
		if r.log.count(`object store" segment=`+i.FolderName()) != 1 || r.log.count("\n") != 1 || r.errorsOf(lost) < 5 {
			r.t.Errorf("%d errors, log:\n%s", r.errorsOf(lost), r.log.text.String())
		}
		testkit.Golden(r.t, "problem", r.bad(p.group, 7)+r.bad(p.group, 8)+r.bad(p.group+1, 0),
			testkit.MaskValue(i.FolderName(), "<folder>"))
		p.segment(7, 20*mib)
		p.untilSuccess(func() error { return p.try(i, 16*mib, 10) })
		if got := r.bad(p.group, 0); got != "" {
			r.t.Errorf("the object is back: %s", got)
		}
	})
}

// bad describes the first segment that cannot be read.
func (r *rig) bad(g ident.RaftGroupID, start int64) string {
	bad, _ := r.Trouble(g, start)
	return bad.String()
}

func TestArchivedSegmentIsNamed(t *testing.T) {
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		p := r.partition()
		i := p.segment(0, 10)
		r.store.Archive(p.object(i, 0), true)
		testkit.WantErr(r.t, p.read(i, 0, 10), bucket.ErrArchived)
		if bad, stalled := r.Trouble(p.group, 0); bad.State != layout.Archived || stalled != nil {
			r.t.Error(bad, stalled)
		}
	})
}

// A store that is down is reported while a reader waits for it, but not after its first failures.
func TestStalledReader(t *testing.T) {
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		p, down := r.partition(), errors.New("down")
		i := p.segment(0, 10)
		r.store.fail(down)
		for _, tc := range []struct {
			seconds int
			asks    bool
			want    error
		}{{5, true, nil}, {15, true, down}, {15, false, nil}} {
			for range tc.seconds {
				if tc.asks {
					_ = p.try(i, 0, 10)
				}
				time.Sleep(time.Second)
			}
			if bad, stalled := r.Trouble(p.group, 0); bad.State != "" || !errors.Is(stalled, tc.want) {
				r.t.Errorf("%+v: %v, %v", tc, bad, stalled)
			}
		}
	})
}

func TestCorruptBytesAreFetchedAgainAfterAPause(t *testing.T) {
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		p := r.partition()
		i := p.segment(0, 5*mib)
		errCRC := errors.New("wrong CRC")
		p.mustRead(i, 4*mib, 10)
		p.mustRead(i, 0, 10)
		p.ReportCorruption(i, errCRC)
		testkit.WantErr(r.t, p.try(i, 0, 10), errCRC)
		testkit.NoErr(r.t, p.try(i, 4*mib, 10))
		if d := took(func() { p.untilSuccess(func() error { return p.try(i, 0, 10) }) }); d < maxPause {
			r.t.Errorf("the bytes are back after %v", d)
		}
		p.ReportCorruption(i, errCRC)
		if r.store.Calls(buckettest.OpRead) != 3 || r.log.count("cause=damaged") != 1 || r.errorsOf(corrupt) != 2 {
			r.t.Errorf("%d requests, log:\n%s", r.store.Calls(buckettest.OpRead), r.log.text.String())
		}
		other := p.indexed(1)
		r.store.Flip(p.object(other, "index"), 20)
		testkit.WantErr(r.t, p.await(func() error { _, err := p.Index(other, false); return err }), layout.ErrCorrupt)
	})
}

func TestSegmentThatIsBeingCopiedIsNotLost(t *testing.T) {
	var copied func() bool
	withCache(t, Options{Bytes: 16 * mib, Cloning: func(ident.RaftGroupID, segment.Info) bool { return !copied() }},
		func(r *rig) {
			p, began := r.partition(), time.Now()
			copied = func() bool { // the copy ends between a request and the question
				if time.Since(began) > time.Minute {
					p.segment(0, 10)
				}
				return time.Since(began) > time.Minute
			}
			if d := took(func() { p.mustRead(infoOf(0, 10), 0, 10) }); d > time.Minute+time.Second {
				r.t.Errorf("took %v", d)
			}
			if r.log.count("\n") != 0 || r.errorsOf(lost) != 0 {
				r.t.Error(r.log.text.String())
			}
			testkit.WantErr(r.t, p.read(infoOf(1, 10), 0, 10), bucket.ErrNotFound)
		})
}

// Rule S30.
func TestRuleS30AnotherStoreIsNotRead(t *testing.T) {
	errOther := errors.New("another store")
	var right atomic.Bool
	usable := func() error {
		if right.Load() {
			return nil
		}
		return errOther
	}
	withCache(t, Options{Bytes: 16 * mib, Usable: usable}, func(r *rig) {
		p := r.partition()
		i := p.segment(0, 10)
		testkit.WantErr(r.t, p.read(i, 0, 10), errOther)
		if n := r.store.Calls(buckettest.OpRead); n != 0 || r.errorsOf(lost) != 0 {
			r.t.Errorf("%d requests", n)
		}
		right.Store(true)
		p.untilSuccess(func() error { return p.try(i, 0, 10) })
	})
}

func TestSearchesWaitForABoundedTime(t *testing.T) {
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		p := r.partition()
		a, b, c := p.indexed(0), p.indexed(1), p.indexed(2)
		got := make([]byte, 10)
		_, err := p.Index(a, true)
		testkit.NoErr(r.t, errors.Join(err, p.ReadAt(a, got, 5, true)))
		if !bytes.Equal(got, noise[5:15]) || r.usedNow() > 1000 {
			r.t.Errorf("%x, with %d bytes in the cache", got, r.usedNow())
		}
		r.store.fail(buckettest.ErrHang)
		search := func(i segment.Info) func() error { return func() error { _, err := p.Index(i, true); return err } }
		read := func() error { return p.ReadAt(a, got, 0, true) }
		for _, calls := range [][]func() error{{search(b), read, search(c)}, {read, search(b), search(c)}} {
			d := took(func() {
				for _, call := range calls {
					testkit.WantErr(r.t, call(), errSlow)
				}
			})
			if d != maxWait {
				r.t.Errorf("three calls took %v", d)
			}
			time.Sleep(refuseFor)
		}
	})
}

func TestCloseEndsFetches(t *testing.T) {
	withCache(t, Options{Bytes: 16 * mib}, func(r *rig) {
		c := New(r.opt)
		p := r.partition()
		i := p.indexed(0)
		p.Stream = c.Stream(p.group, "", func() {})
		r.store.fail(buckettest.ErrHang)
		_, err := p.Index(i, false)
		testkit.WantErr(r.t, errors.Join(err, p.try(i, 0, 10)), segment.ErrFetching)
		if d := took(c.Close); d != 0 || r.log.count("\n") != 0 {
			r.t.Errorf("took %v, log:\n%s", d, r.log.text.String())
		}
		testkit.WantErr(r.t, p.try(i, 0, 10), errClosed)
	})
}
