package fetch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const mib = 1 << 20

// holder has one file, and sends at most step bytes at a time. Like the network, it puts them behind a head.
type holder struct {
	file  []byte
	step  int
	err   error
	reads atomic.Int64
}

func (h *holder) read(_ context.Context, r Range, buf []byte) ([]byte, error) {
	h.reads.Add(1)
	rest := h.file[min(r.Off, int64(len(h.file))):]
	if len(rest) == 0 {
		return nil, h.err
	}
	buf[0], buf[1] = 0xff, 0xff
	return buf[2:][:copy(buf[2:], rest[:min(len(rest), r.Len, h.step)])], nil
}

func names(ctx context.Context, j *Job) string {
	var all []string
	for c := range j.Copies(ctx) {
		all = append(all, c.Name)
	}
	return fmt.Sprint(all)
}

func newFetcher(free uint64, opt Options) *Fetcher {
	fs := vfs.NewCrashableMem()
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: free})
	opt.FS = fs
	return New(opt)
}

func TestStreamBringsAllBytesBeforeAFailure(t *testing.T) {
	file := testkit.Noise(1, 2*mib+100)
	for _, step := range []int{70_001, mib} {
		for _, broken := range []error{nil, io.ErrUnexpectedEOF} {
			job := newFetcher(8*mib, Options{}).Begin(Spec{Cause: Backfill, Dir: "/"})
			c := job.AddPeer(Peer{Node: 2, Read: (&holder{file: file, step: step, err: broken}).read})
			r := testkit.Must(c.Open(t.Context(), "f", 7, 4*mib))
			got, err := io.ReadAll(r)
			testkit.NoErr(t, r.Close())

			isEnd := err == nil || errors.Is(err, io.ErrUnexpectedEOF)
			isRight := errors.Is(err, ErrAbsent) == (broken == nil)
			if !bytes.Equal(got, file[7:]) || isEnd || !isRight {
				t.Errorf("steps of %d, and then %v: %d bytes, %v", step, broken, len(got), err)
			}
			if p := job.Progress(); p.Received != int64(len(got)) || p.Streamed != p.Received {
				t.Errorf("%+v for %d bytes", p, len(got))
			}
		}
	}
}

// Invariant 5: a reader that takes nothing has only Parallel chunks, whatever the size of the file.
func TestStreamReadsOnlyAFewChunksAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &holder{file: make([]byte, 8*mib), step: mib}
		c := New(Options{Parallel: 3}).Begin(Spec{}).AddPeer(Peer{Node: 2, Read: h.read})
		r := testkit.Must(c.Open(t.Context(), "f", 0, 1<<42))
		synctest.Wait()
		if testkit.NoErr(t, r.Close()); h.reads.Load() != 3 {
			t.Errorf("%d reads", h.reads.Load())
		}
	})
}

func TestBackfillsReserveTheirSpace(t *testing.T) {
	f, h := newFetcher(8*mib, Options{}), &holder{file: make([]byte, 5*mib), step: mib}
	open := func(reserve int64) (*Job, io.ReadCloser, error) {
		job := f.Begin(Spec{Cause: Backfill, Dir: "/", Reserve: reserve})
		r, err := job.AddPeer(Peer{Node: 2, Read: h.read}).Open(t.Context(), "f", 0, 5*mib)
		if err == nil {
			t.Cleanup(func() { testkit.NoErr(t, r.Close()) })
		}
		return job, r, err
	}
	first, r, err := open(0)
	testkit.NoErr(t, err)
	_, _, err = open(0)
	testkit.WantErr(t, err, ErrNoSpace)

	testkit.Must(io.ReadFull(r, make([]byte, 2*mib+1))) // the reader has written these
	second, _, err := open(0)
	testkit.NoErr(t, err)
	testkit.NoErr(t, r.Close())
	if n := f.Stats().Reserved; n != 5*mib {
		t.Errorf("%d bytes are reserved for one stream", n)
	}
	first.End()
	second.End()
	_, _, err = open(3*mib + 1)
	testkit.WantErr(t, err, ErrNoSpace)
	if n := f.Stats().Reserved; n != 0 {
		t.Errorf("%d bytes stay reserved", n)
	}
}

func TestBackupsOfEachCause(t *testing.T) {
	for _, c := range []struct {
		cause Cause
		bytes int64
		want  string
	}{
		{Install, mib - 1, "[node 2]"},
		{Install, mib, "[object store node 2]"},
		{Backfill, mib, "[object store node 2 object store object store]"},
		{Repair, 0, "[node 2 object store object store]"},
	} {
		listings := 0
		job := New(Options{Backups: func(context.Context, ident.RaftGroupID) ([]Backup, error) {
			listings++
			return make([]Backup, 2), nil
		}}).Begin(Spec{Cause: c.cause})
		job.AddPeer(Peer{Node: 2})
		job.PreferBackup(t.Context(), c.bytes)
		for range job.Copies(t.Context()) {
			break
		}
		if (listings > 0) != (c.bytes >= mib) {
			t.Errorf("%+v: %d listings for the first copy", c, listings)
		}
		first, again := names(t.Context(), job), names(t.Context(), job)
		if first != c.want || again != first || listings > 1 {
			t.Errorf("%+v: %s, and then %s, after %d listings", c, first, again, listings)
		}
	}
}

// After a timeout in one job, other jobs ask that node last and skip the object store, which may still have the bytes.
func TestSilenceIsSharedByAllJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listings := 0
		f := New(Options{Backups: func(ctx context.Context, _ ident.RaftGroupID) ([]Backup, error) {
			listings++
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		begin := func() *Job {
			job := f.Begin(Spec{Cause: Repair})
			job.AddPeer(Peer{Node: 2, Read: (&holder{err: io.ErrClosedPipe}).read})
			job.AddPeer(Peer{Node: 3, Leads: true})
			return job
		}
		first := begin()
		names(t.Context(), first)
		_, _ = first.All()[0].Read(t.Context(), Range{Len: 1}, NewBuffer())

		second := begin()
		got := names(t.Context(), second)
		if got != "[node 3 node 2]" || listings != 1 || !second.All()[2].Standing().Silent {
			t.Errorf("%s after %d listings", got, listings)
		}
		time.Sleep(rest)
		if got := names(t.Context(), begin()); got != "[node 2 node 3]" || listings != 2 {
			t.Errorf("after the rest, %s and %d listings", got, listings)
		}
	})
}

// Invariant 3, and its twin: the end of a job says nothing about a copy.
func TestOnlyTheCallerBlames(t *testing.T) {
	var suspects []ident.NodeID
	job := New(Options{
		Suspect: func(_ context.Context, n ident.NodeID, _ ident.RaftGroupID) { suspects = append(suspects, n) },
	}).Begin(Spec{})
	c := job.AddPeer(Peer{Node: 2, Read: (&holder{err: context.Canceled}).read})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Read(ctx, Range{Len: 1}, NewBuffer()); err == nil || c.Standing() != (Standing{}) {
		t.Errorf("%v: %+v", err, c.Standing())
	}

	c.Blame(t.Context(), io.ErrNoProgress)
	if st := c.Standing(); !errors.Is(st.Err, ErrWrongBytes) || st.Silent || fmt.Sprint(suspects) != "[2]" {
		t.Errorf("%+v, and the suspects are %v", st, suspects)
	}
}

func TestThrottleDelaysNoRepair(t *testing.T) {
	for cause, want := range map[Cause]time.Duration{Install: 8 * time.Second, Backfill: 8 * time.Second, Repair: 0} {
		synctest.Test(t, func(t *testing.T) {
			job := New(Options{Throttle: func(ident.RaftGroupID) int64 { return mib / 8 }}).Begin(Spec{Cause: cause})
			began := time.Now()
			// The first copy lacks the bytes, and uses up none of the rate.
			for _, h := range []*holder{{}, {file: make([]byte, mib), step: mib}} {
				_, _ = job.AddPeer(Peer{Node: 2, Read: h.read}).Read(t.Context(), Range{Len: mib}, NewBuffer())
			}
			if took := time.Since(began).Round(time.Millisecond); took != want {
				t.Errorf("cause %d took %s", cause, took)
			}
		})
	}
}

// Snapshots that wait for outputs of compaction must not take their slots.
func TestEachCauseHasItsSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := New(Options{MaxConcurrent: 1})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for cause := range causes {
			job := f.Begin(Spec{Cause: cause})
			testkit.NoErr(t, job.Admit(ctx, PriorityVoter, 0))
			testkit.NoErr(t, job.Admit(ctx, PriorityVoter, Large))
		}
		testkit.WantErr(t, f.Begin(Spec{}).Admit(ctx, PriorityMeta, 0), context.DeadlineExceeded)
		if n := f.Stats().Shares; n != int(causes)*Shares {
			t.Errorf("%d shares are in use", n)
		}
	})
}

func TestWindowSavesRequests(t *testing.T) {
	file := testkit.Noise(1, WindowBytes+100)
	for broken, reads := range map[error]int64{nil: 4, ErrRefused: 4, io.ErrClosedPipe: 3} {
		h := &holder{file: file, step: mib, err: broken}
		w, p := Window{Read: h.read}, make([]byte, 100)
		for off := 0; off < 3*WindowBytes; off += len(p) {
			err := w.Fill(t.Context(), "f", p, int64(off))
			if has := off+len(p) <= len(file); has != (err == nil) || (has && !bytes.Equal(p, file[off:][:len(p)])) {
				t.Fatalf("at byte %d: %v", off, err)
			}
		}
		if h.reads.Load() != reads || (w.Err != nil) != (reads == 3) {
			t.Errorf("%v: %d reads, %v", broken, h.reads.Load(), w.Err)
		}
	}
}
