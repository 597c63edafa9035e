package partition

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// memStore has remote segments by the names of their folders.
type memStore struct {
	bytes, indexes map[string][]byte
	err            error // the answer to every read
	corrupt        int
}

func newMemStore() *memStore {
	return &memStore{bytes: map[string][]byte{}, indexes: map[string][]byte{}}
}

func (m *memStore) put(_ context.Context, i segment.Info, r io.Reader) (err error) {
	name := i.FolderName()
	if m.bytes[name] != nil {
		return fmt.Errorf("the name %s is used twice", name)
	}
	m.indexes[name], err = segment.Split(r, i, func(_ int, b []byte) error {
		m.bytes[name] = append(m.bytes[name], b...)
		return nil
	})
	return err
}

func (m *memStore) Index(i segment.Info, _ bool) (*segment.Index, error) {
	return segment.DecodeIndex(m.indexes[i.FolderName()], i)
}

func (m *memStore) ReadAt(i segment.Info, p []byte, off int64, _ bool) error {
	copy(p, m.bytes[i.FolderName()][off:])
	return m.err
}

func (*memStore) Lend(segment.Info, int64, int64) (*segment.Loan, error) { return nil, nil }

func (m *memStore) ReportCorruption(segment.Info, error) { m.corrupt++ }

// tiered is a partition with a store. Each of its segments has about three batches.
type tiered struct {
	*Partition
	t      testing.TB
	r      *fakeReplica
	fs     vfs.FS
	store  *memStore
	awaits bool
}

func newTiered(t testing.TB, store *memStore) *tiered {
	p := &tiered{t: t, r: &fakeReplica{alive: 3}, fs: vfs.NewCrashableMem(), store: store}
	p.open(nil, nil)
	t.Cleanup(func() { p.must(p.sm.Close()) })
	p.must(p.SetConfig(background(), Config{SegmentBytes: 400}))
	return p
}

func (p *tiered) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *tiered) open(blob []byte, files []raftgroup.CaptureFile) {
	p.t.Helper()
	o := Opener{Store: func(func()) segment.Store { return p.store }, Awaits: func() bool { return p.awaits }}
	sm, err := o.Open(p.fs, "p", blob, files)
	p.must(err)
	p.r.sm = sm.(*StateMachine)
	p.Partition = New(p.r, p.r.sm)
	p.r.lead(p.r.term + 1)
}

func (p *tiered) restart() {
	blob, files := takeCheckpoint(p.t, p.sm)
	p.must(p.sm.Close())
	p.open(blob, files)
}

func (p *tiered) fill(batches int) *tiered {
	for k := range batches {
		mustAppend(p.t, p.Partition, plain(p.t, 2, int64(1000+10*k)))
	}
	return p
}

func (p *tiered) sealed() []segment.Info { return p.Overdue(time.Now(), Retention{Ms: -1, Bytes: 0}) }

func (p *tiered) offload(n int) *tiered {
	p.t.Helper()
	for _, i := range p.sealed()[:n] {
		p.must(p.Offload(background(), i, p.store.put))
	}
	return p
}

func (p *tiered) files() []string {
	names, err := vfs.List(p.fs, "p")
	p.must(err)
	return slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".seg") })
}

func (p *tiered) apply(data []byte) error {
	p.t.Helper()
	p.r.index++
	res, err := p.sm.Apply([]raftgroup.Entry{{Index: p.r.index, Term: p.r.term, Data: data}})
	p.must(err)
	return res[0].(*outcome).err
}

// answers returns the answers to all kinds of reads up to the offset end.
func (p *tiered) answers(end int64) string {
	var b strings.Builder
	for offset := p.LogStartOffset(); offset < end; offset++ {
		res, err := p.Read(offset, 1)
		fmt.Fprintf(&b, "%d: %x %v\n", offset, res.Data, err)
		res, err = p.ReadCommitted(offset, 1000)
		fmt.Fprintf(&b, "%d: %x %v %v\n", offset, res.Data, res.Aborted, err)
		at, err := p.OffsetForTimestamp(1000 + 3*offset)
		fmt.Fprintln(&b, at, err)
	}
	top, err := p.MaxTimestamp()
	fmt.Fprintln(&b, top, err)
	d, err := p.Digest(background(), -1, end)
	fmt.Fprintln(&b, d, err)
	return b.String()
}

// randomEntries returns entries with plain batches, transactions of three producers, and new log starts.
func randomEntries(t testing.TB, rng *rand.Rand) func(end int64) []byte {
	var seq [3]int32
	txn := [3]ident.Index{1, 2, 3}
	return func(end int64) []byte {
		id, ts := rng.IntN(3), 1000+3*end+rng.Int64N(40)
		switch n := rng.IntN(20); {
		case n == 0:
			return startEntry(1, rng.Int64N(end/2+1))
		case n < 4:
			txn[id] += 3
			return markerEntry(1, txnmarker.Marker{TxnRef: txnOf(txn[id] - 3), ProducerID: int64(id), Commit: n == 1})
		case n < 12:
			b := record.Builder{Transactional: true}
			b.SetProducer(int64(id), 0, seq[id])
			b.Append(record.Record{Timestamp: ts, Value: make([]byte, 50)})
			batch, _ := b.Build()
			seq[id]++
			return encodeBatch(1, entryBatch{bytes: batch, of: txnOf(txn[id]), resumed: true})
		}
		return encodeEntry(KindBatch, 1, plain(t, 2, ts))
	}
}

// TestRemoteReadsLikeLocal: no reader sees a difference between a tiered partition and one with the same entries.
func TestRemoteReadsLikeLocal(t *testing.T) {
	for seed := range uint64(15) {
		rng := rand.New(rand.NewPCG(seed, 0))
		local, p, next := newTiered(t, nil), newTiered(t, newMemStore()), randomEntries(t, rng)
		for range 90 {
			e := next(p.HighWatermark())
			p.must(errors.Join(local.apply(e), p.apply(e)))
			if rng.IntN(8) == 0 {
				p.offload(rng.IntN(len(p.sealed()) + 1))
			}
			if rng.IntN(30) == 0 {
				p.restart()
				local.restart()
			}
		}
		p.offload(len(p.sealed())).restart()
		if got, want := p.answers(p.HighWatermark()), local.answers(p.HighWatermark()); got != want {
			t.Fatalf("seed %d: the tiered partition answers\n%s\nthe local one\n%s", seed, got, want)
		}
		st := p.Stats()
		if st.RemoteBytes == 0 || st.Bytes+st.RemoteBytes != local.Size() || len(p.files()) != 1 {
			t.Errorf("seed %d: %+v and the files %v, of %d bytes", seed, st, p.files(), local.Size())
		}
		p.must(p.sm.Verify(background()))
	}
}

// TestFileStaysUntilItsCopyIsNamed: rule S20.
func TestFileStaysUntilItsCopyIsNamed(t *testing.T) {
	p := newTiered(t, newMemStore()).fill(9)
	first, files := p.sealed()[0], p.files()
	err := p.Offload(background(), first, func(context.Context, segment.Info, io.Reader) error { return syscall.EIO })
	if !errors.Is(err, syscall.EIO) || p.LocalStartOffset() != 0 || p.r.corruption != nil {
		t.Fatalf("after a failed upload: %v, local start %d, corruption %v", err, p.LocalStartOffset(), p.r.corruption)
	}
	p.offload(1)
	if p.LocalStartOffset() != first.NextOffset || !slices.Equal(p.files(), files) || !p.sm.HasRemoved() {
		t.Errorf("before the checkpoint: local start %d, files %v", p.LocalStartOffset(), p.files())
	}
	_, named := takeCheckpoint(t, p.sm)
	if !slices.Equal(p.files(), files[1:]) || len(named) != len(files)-1 {
		t.Errorf("the checkpoint names %v, and %v are left", named, p.files())
	}
}

// TestFolderIsNamedOnce: rule S21.
func TestFolderIsNamedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTiered(t, newMemStore()).fill(9)
		first := p.sealed()[0]
		err := p.Offload(background(), first, func(ctx context.Context, i segment.Info, r io.Reader) error {
			time.Sleep(OffloadWithin + time.Second)
			return p.store.put(ctx, i, r)
		})
		if !errors.Is(err, context.DeadlineExceeded) || p.LocalStartOffset() != 0 {
			t.Errorf("after more than an hour: %v, local start %d", err, p.LocalStartOffset())
		}
		p.r.refuse = raftgroup.ErrNotLeader
		err = p.Offload(background(), first, func(ctx context.Context, i segment.Info, r io.Reader) error {
			p.r.lead(5)
			return p.store.put(ctx, i, r)
		})
		if term := p.r.opts[len(p.r.opts)-1].Term; !errors.Is(err, ErrNotLeader) || term != 1 {
			t.Errorf("a folder of term 1 was proposed for term %d: %v", term, err)
		}
		p.r.refuse = nil
		p.restart() // the counter begins again
		p.offload(1)
		if len(p.store.bytes) != 3 {
			t.Errorf("three uploads have made %d folders", len(p.store.bytes))
		}
	})
}

// TestOffloadedWithoutEffect: rule S22.
func TestOffloadedWithoutEffect(t *testing.T) {
	p := newTiered(t, newMemStore()).fill(10)
	all := p.Segments()
	err := p.Offload(background(), all[0], func(ctx context.Context, i segment.Info, r io.Reader) error {
		return errors.Join(p.store.put(ctx, i, r), p.SetLogStart(ctx, i.NextOffset))
	})
	if !errors.Is(err, ErrSegmentsChanged) {
		t.Errorf("a segment that retention has removed: %v", err)
	}
	shorter, rewritten := all[1], all[1]
	shorter.Size--
	rewritten.Term = 1
	refused := func(name string, i segment.Info) {
		i.Folder = segment.Folder{Term: 1, Count: 9}
		before := p.Segments()
		err := p.apply(encodeEntry(KindOffloaded, 1, encodeOffloaded(i)))
		if !errors.Is(err, ErrSegmentsChanged) || !slices.Equal(p.Segments(), before) {
			t.Errorf("%s: %v, the segments are %+v", name, err, p.Segments())
		}
	}
	refused("another size", shorter)
	refused("another name", rewritten)
	refused("not the oldest", all[2])
	p.offload(len(p.sealed()))
	refused("the active one", all[len(all)-1])
	if _, err := p.Compact(background(), CompactOptions{KeyBytes: 1 << 20}); !errors.Is(err, ErrRemote) {
		t.Errorf("compaction: %v", err)
	}
	late := cleaned{clean: 1, inputs: all[1:2]}
	if err := p.apply(encodeEntry(KindCleaned, 1, late.encode())); !errors.Is(err, ErrSegmentsChanged) {
		t.Errorf("the entry of an earlier pass: %v", err)
	}
}

// TestRetentionOfRemoteSegments: rule S23, and records without a time.
func TestRetentionOfRemoteSegments(t *testing.T) {
	p := newTiered(t, newMemStore())
	for range 13 {
		mustAppend(t, p.Partition, build(t, 1, 60, -1, -1, -1, -1))
	}
	all, size := p.Segments(), p.Size()
	p.offload(2)
	if start, _ := p.Retain(time.Now(), Retention{Ms: -1, Bytes: size - all[0].Size}); start != all[1].BaseOffset {
		t.Errorf("retention.bytes leaves the log from %d, want %d", start, all[1].BaseOffset)
	}
	p.restart()
	written := time.UnixMilli(p.Segments()[0].Written)
	if _, proposed := p.Retain(written.Add(time.Minute), Retention{Ms: 3_600_000, Bytes: -1}); proposed {
		t.Error("retention.ms of an hour removes a segment after a minute")
	}
	if start, _ := p.Retain(written.Add(time.Hour), Retention{Ms: 60_000, Bytes: -1}); start < all[2].BaseOffset {
		t.Errorf("retention.ms of a minute leaves the log from %d after an hour", start)
	}
}

// TestFailedStoreIsNoCorruption: rule S27. The replica is not replaced, and no offset is out of range.
func TestFailedStoreIsNoCorruption(t *testing.T) {
	flip := func(at int) func(*memStore, string) { return func(m *memStore, name string) { m.bytes[name][at] ^= 1 } }
	for name, c := range map[string]struct {
		fault   func(m *memStore, folder string)
		want    error
		corrupt bool
	}{
		"slow":          {func(m *memStore, _ string) { m.err = ErrFetching }, ErrFetching, false},
		"lost sector":   {func(m *memStore, _ string) { m.err = syscall.EIO }, ErrRemoteStore, false},
		"short":         {func(m *memStore, _ string) { m.err = io.EOF }, ErrRemoteStore, false},
		"wrong index":   {func(m *memStore, name string) { m.indexes[name][20] ^= 1 }, ErrRemoteStore, false},
		"wrong offset":  {flip(7), ErrRemoteStore, true},
		"wrong epoch":   {flip(15), ErrRemoteStore, true},
		"wrong records": {flip(70), ErrRemoteStore, true},
	} {
		p := newTiered(t, newMemStore()).fill(9).offload(1)
		c.fault(p.store, p.Segments()[0].FolderName())
		res, err := p.Read(0, 1000)
		_, errOfDigest := p.Digest(t.Context(), -1, -1)
		for _, err := range []error{err, errOfDigest} {
			if !errors.Is(err, c.want) || errors.Is(err, ErrOffsetOutOfRange) || p.r.corruption != nil {
				t.Errorf("%s: %v, corruption of the replica: %v", name, err, p.r.corruption)
			}
		}
		if res.HighWatermark != 18 || len(res.Data) > 0 || p.store.corrupt > 0 != c.corrupt {
			t.Errorf("%s: %+v, %d reports to the store", name, res, p.store.corrupt)
		}
		if res, err := p.Read(p.LocalStartOffset(), 1000); err != nil || len(res.Data) == 0 {
			t.Errorf("%s: local records: %v", name, err)
		}
	}
}

// TestCorruptFileIsNotOffloaded: the other replicas would drop their intact files.
func TestCorruptFileIsNotOffloaded(t *testing.T) {
	for _, at := range []int64{7, 15, 70} { // offset, epoch, records
		p := newTiered(t, newMemStore()).fill(9)
		first := p.sealed()[0]
		f, err := p.fs.OpenReadWrite("p/" + first.Name())
		p.must(err)
		_, err = f.WriteAt([]byte{0x55}, at)
		p.must(errors.Join(err, f.Close()))
		err = p.Offload(background(), first, p.store.put)
		if !errors.Is(err, raftgroup.ErrCorrupt) || p.r.corruption == nil || p.LocalStartOffset() != 0 {
			t.Errorf("byte %d: %v, corruption %v, local start %d", at, err, p.r.corruption, p.LocalStartOffset())
		}
	}
}

// TestOffloadedAhead: rule S29. Two entries name one segment, and a replica gets the second one first.
func TestOffloadedAhead(t *testing.T) {
	full, other := newTiered(t, nil).fill(9), newTiered(t, nil).fill(9)
	var entries [][]byte
	for count := range int64(2) {
		i := full.sealed()[0]
		i.Folder = segment.Folder{Term: 1, Count: count + 1}
		entries = append(entries, encodeEntry(KindOffloaded, 1, encodeOffloaded(i)))
	}
	if n := len(entries[0]); n > 64 {
		t.Errorf("the engine does not offer an entry of %d bytes ahead of its turn", n)
	}
	files := full.files()
	if !full.sm.FreeAhead(raftgroup.Entry{Data: entries[1]}) || full.sm.FreeAhead(raftgroup.Entry{Data: entries[0]}) {
		t.Fatal("want that only the first call frees a file")
	}
	takeCheckpoint(t, full.sm)
	if !slices.Equal(full.files(), files[1:]) {
		t.Errorf("files: %v", full.files())
	}
	for _, e := range entries {
		full.must(errors.Join(full.apply(e), other.apply(e)))
	}
	if !slices.Equal(full.Segments(), other.Segments()) {
		t.Errorf("the replicas differ: %+v and %+v", full.Segments(), other.Segments())
	}
}

func TestOverdue(t *testing.T) {
	p := newTiered(t, newMemStore()).fill(10)
	all, now := p.Segments(), time.Now()
	if due := p.Overdue(now, Retention{Ms: -1, Bytes: p.Size() - all[0].Size}); !slices.Equal(due, all[:1]) {
		t.Errorf("by size: %+v", due)
	}
	if due := p.Overdue(time.UnixMilli(all[1].MaxTimestamp+6), Retention{Ms: 5, Bytes: -1}); len(due) != 2 {
		t.Errorf("by time: %+v", due)
	}
	// The first call with a quiet active segment seals it, and the next one returns it.
	for k, at := range []time.Time{now, now, now.Add(time.Minute), now.Add(time.Minute)} {
		if due := p.Overdue(at, Retention{Ms: 5, Bytes: -1}); len(due) != len(all)-1+k/3 {
			t.Errorf("call %d: %d of %d segments", k, len(due), len(all))
		}
	}
	p.offload(len(all)).restart()
	if len(p.sealed()) > 0 || len(p.files()) > 0 || p.Size() > 0 || p.LocalStartOffset() != 20 {
		t.Errorf("all is cold: files %v, local start %d", p.files(), p.LocalStartOffset())
	}
	if res, err := p.fill(1).Read(19, 1000); err != nil || !bytes.Contains(res.Data, []byte("k1")) {
		t.Errorf("the last cold record: %v", err)
	}
}

// A record with a future time keeps its segment from retention, as in Kafka, but not on the disk.
func TestFutureRecord(t *testing.T) {
	p, now := newTiered(t, newMemStore()), time.Now()
	future, r := now.AddDate(1, 0, 0).UnixMilli(), Retention{Ms: 1000, Bytes: -1}
	mustAppend(t, p.Partition, plain(t, 1, future))
	all := p.fill(10).Segments()
	if due := p.Overdue(now.Add(-time.Minute), r); len(due) != 0 {
		t.Errorf("before the local retention has passed: %+v", due)
	}
	if due := p.Overdue(now.Add(time.Hour), r); len(due) != len(all)-1 {
		t.Errorf("%d of %d segments are due", len(due), len(all))
	}
	if _, proposed := p.Retain(now.Add(time.Hour), r); proposed || p.FutureRecord() != future {
		t.Errorf("retention: proposed %v, held by %d", proposed, p.FutureRecord())
	}
}

// A segment whose first record has a future time ends after segment.ms, although records go on coming.
func TestSegmentThatBeginsInTheFutureEnds(t *testing.T) {
	p, now := newTiered(t, newMemStore()), time.Now()
	p.must(p.SetConfig(background(), Config{SegmentMs: 60_000}))
	mustAppend(t, p.Partition, plain(t, 1, now.AddDate(1, 0, 0).UnixMilli()))
	for k, want := range []int{1, 1, 2} {
		p.Overdue(now.Add(time.Duration(k)*30*time.Second), Retention{Ms: 3_600_000, Bytes: -1})
		if got := len(p.fill(1).Segments()); got != want {
			t.Errorf("%d segments after %d s", got, 30*k)
		}
	}
}

// A quiet partition that gets a local retention gives up its large segment.
func TestLargeQuietSegmentBecomesRemote(t *testing.T) {
	p, later := newTiered(t, newMemStore()), time.Now().Add(time.Hour)
	p.must(p.SetConfig(background(), Config{}))
	p.fill(20).must(p.SetConfig(background(), Config{SegmentBytes: 400}))
	for _, tc := range [][2]int64{{p.Size() - 399, 0}, {p.Size() - 399, 0}, {400, 0}, {400, 1}} {
		if due := p.Overdue(later, Retention{Ms: -1, Bytes: tc[0]}); int64(len(due)) != tc[1] {
			t.Errorf("%d segments are due with a limit of %d bytes", len(due), tc[0])
		}
	}
}

func FuzzOffloaded(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(encodeOffloaded(segment.Info{BaseOffset: 7, Size: 99, Written: 5, Folder: segment.Folder{Term: 2, Count: 1}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if i, err := decodeOffloaded(b); err == nil && (!i.IsRemote() || !bytes.Equal(encodeOffloaded(i), b)) {
			t.Errorf("%x is read as %+v", b, i)
		}
	})
}

// TestCopiesChooseOtherFolders: two partitions with the same log and term are a cluster and its copy (rule S21).
func TestCopiesChooseOtherFolders(t *testing.T) {
	store := newMemStore() // it refuses a name that is used twice
	for range 2 {
		newTiered(t, store).fill(9).offload(2)
	}
}
