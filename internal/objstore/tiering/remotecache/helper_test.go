package remotecache

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

const (
	mib     = 1 << 20
	latency = 50 * time.Millisecond
)

// noise has the bytes of all segments. Each one begins at its base offset.
var noise = testkit.Noise(1, 65*mib)

// store is a Mem with latency, which takes the bytes of parts from noise.
type store struct {
	*buckettest.Mem
	mu      sync.Mutex
	latency time.Duration
	bytes   int64
	// running is the number of bytes in the requests that run, and most its highest value.
	running, most int
}

func (s *store) ReadAt(ctx context.Context, name string, p []byte, off int64) (int, error) {
	s.mu.Lock()
	s.running += len(p)
	s.most = max(s.most, s.running)
	wait := s.latency
	s.mu.Unlock()
	task.Sleep(ctx, wait)
	n, err := s.Mem.ReadAt(ctx, name, p, off)
	var base, part int64
	_, folder, _ := strings.Cut(name, "segments/")
	if _, notPart := fmt.Sscanf(folder, "%d-1.1/%d", &base, &part); notPart == nil && err == nil {
		n = copy(p, noise[base+part*segment.PartBytes+off:])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running -= len(p)
	s.bytes += int64(n)
	return n, err
}

func (s *store) fetched() (bytes int64, most int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes, s.most
}

func (s *store) fail(err error) { s.Fault(func(buckettest.Op, string) error { return err }) }

// logBuffer takes the lines of a log.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

// rig is a Cache in virtual time.
type rig struct {
	*Cache
	t       *testing.T
	store   *store
	cluster *layout.Cluster
	log     logBuffer
	groups  ident.RaftGroupID
}

// withCache runs a test. Afterwards the Cache must forget everything.
func withCache(t *testing.T, opt Options, test func(r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, store: &store{Mem: buckettest.NewMem(), latency: latency}}
		r.cluster = testkit.Must(layout.New(r.store).Cluster("c"))
		opt.Origin = func() (Origin, error) { return r.cluster, nil }
		opt.Log = slog.New(slog.NewTextHandler(&r.log, nil))
		r.Cache = New(opt)
		defer r.Close()
		test(r)
		time.Sleep(3 * keptFor)
		r.mu.Lock()
		defer r.mu.Unlock()
		if !r.isEmpty() || r.used() != 0 || r.ticks != nil {
			t.Errorf("an unused cache has %d bytes, %d readers, %d failures", r.used(), len(r.holders), len(r.failures))
		}
	})
}

func (r *rig) usedNow() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.used()
}

func (r *rig) errorsOf(c cause) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.errors[c]
}

// part is a partition with remote segments.
type part struct {
	*Stream
	r    *rig
	news task.Signal
}

func (r *rig) partition() *part {
	r.groups++
	p := &part{r: r}
	p.Stream = r.Stream(r.groups, fmt.Sprint("orders-", r.groups), p.news.Notify)
	return p
}

// infoOf describes a segment with one offset.
func infoOf(base, size int64) segment.Info {
	return segment.Info{BaseOffset: base, NextOffset: base + 1, Size: size, Folder: segment.Folder{Term: 1, Count: 1}}
}

func (p *part) object(i segment.Info, name any) string {
	return fmt.Sprintf("c/groups/%d/segments/%s/%v", p.group, i.FolderName(), name)
}

// segment puts the parts of a segment into the store.
func (p *part) segment(base, size int64) segment.Info {
	i := infoOf(base, size)
	for n := range i.Parts() {
		testkit.NoErr(p.r.t, p.r.store.Put(p.r.t.Context(), p.object(i, n), nil))
	}
	return i
}

// indexed puts a segment with one batch and its index into the store.
func (p *part) indexed(base int64) segment.Info {
	var b record.Builder
	b.Append(record.Record{Value: []byte("v")})
	batch := testkit.Must(b.Build())
	record.Stamp(batch, base, 1)
	i := infoOf(base, int64(len(batch)))
	testkit.NoErr(p.r.t, p.r.cluster.PutSegment(p.r.t.Context(), p.group, i, bytes.NewReader(batch)))
	return i
}

// try makes one call, and checks its bytes.
func (p *part) try(i segment.Info, off, n int64) error {
	b := make([]byte, min(n, i.Size-off))
	began := time.Now()
	err := p.ReadAt(i, b, off, false)
	if time.Since(began) > 0 {
		p.r.t.Error("a call without wait has waited") // rule S24
	}
	if err == nil && !bytes.Equal(b, noise[i.BaseOffset+off:][:len(b)]) {
		p.r.t.Errorf("wrong bytes at %d", off)
	}
	return err
}

// await repeats a call after each wake, as long as it returns ErrFetching.
func (p *part) await(call func() error) error {
	for giveUp := time.After(90 * time.Second); ; {
		news := p.news.Wait()
		if err := call(); !errors.Is(err, segment.ErrFetching) {
			return err
		}
		select {
		case <-news:
		case <-giveUp:
			return errors.New("the reader makes no progress")
		}
	}
}

func (p *part) read(i segment.Info, off, n int64) error {
	return p.await(func() error { return p.try(i, off, n) })
}

func (p *part) mustRead(i segment.Info, off, n int64) {
	p.r.t.Helper()
	if err := p.read(i, off, n); err != nil {
		p.r.t.Errorf("read at %d: %v", off, err)
	}
}

// scan reads from off to end as a consumer does: each call begins a little before the end of the last one.
func (p *part) scan(i segment.Info, off, end int64) {
	p.r.t.Helper()
	for ; off < end; off += mib {
		p.mustRead(i, off, mib+64<<10)
	}
}

func took(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m)
}
