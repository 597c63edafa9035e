package partition

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
)

// sourceLog is a model of a Kafka partition.
type sourceLog struct {
	batches     []foreign
	start, next int64
	epoch       int32
	// open has the offsets of the records in each producer's open transaction.
	open map[int64][]int64
	// endOf has the offset of the marker for each record of an ended transaction.
	endOf   map[int64]int64
	aborted map[int64]bool
}

func (s *sourceLog) add(b foreign, n int64) {
	b.base, b.next, b.epoch = s.next, s.next+n, s.epoch
	s.batches, s.next = append(s.batches, b), b.next
}

func (s *sourceLog) produce(t *rapid.T) {
	id := rapid.Int64Range(0, 3).Draw(t, "producer")
	s.epoch += rapid.Int32Range(0, 1).Draw(t, "elections")
	s.add(foreign{producer: id, txn: id >= 2}, rapid.Int64Range(1, 4).Draw(t, "records"))
	if id >= 2 {
		s.open[id] = append(s.open[id], s.batches[len(s.batches)-1].records()...)
	}
}

func (s *sourceLog) endTransaction(t *rapid.T) {
	id := rapid.Int64Range(2, 3).Draw(t, "producer")
	end := rapid.SampledFrom([]string{"abort", "commit"}).Draw(t, "end")
	for _, o := range s.open[id] {
		s.endOf[o], s.aborted[o] = s.next, end == "abort"
	}
	delete(s.open, id)
	s.add(marker(0, id, end), 1)
}

// clean removes records from a batch before the last one. It may remove an empty batch, or join two.
func (s *sourceLog) clean(t *rapid.T) {
	if len(s.batches) < 3 {
		return
	}
	k := rapid.IntRange(0, len(s.batches)-3).Draw(t, "batch")
	b, after := &s.batches[k], s.batches[k+1]
	if b.end != "" {
		return
	}
	b.offsets = slices.DeleteFunc(append([]int64{}, b.records()...), func(int64) bool {
		return rapid.Bool().Draw(t, "removed")
	})
	switch {
	case len(b.offsets) == 0 && rapid.Bool().Draw(t, "gone"):
		s.batches = slices.Delete(s.batches, k, k+1)
	case !b.txn && !after.txn && rapid.Bool().Draw(t, "joined"):
		*b = foreign{base: b.base, next: after.next, offsets: append(b.offsets, after.records()...), epoch: after.epoch}
		s.batches = slices.Delete(s.batches, k+1, k+2)
	}
}

func (s *sourceLog) retain(t *rapid.T) {
	s.start = rapid.Int64Range(s.start, min(s.start+6, s.next)).Draw(t, "start")
}

// fetch returns an answer, whose last batch may be cut, and the records of its whole batches.
func (s *sourceLog) fetch(t *rapid.T, from int64) (f Fetched, records map[int64]foreign) {
	f, records = Fetched{From: from, Start: s.start}, map[int64]foreign{}
	room := rapid.IntRange(0, 600).Draw(t, "bytes")
	for _, b := range s.batches {
		if b.next <= max(from, s.start) {
			continue
		}
		f.Batches = append(f.Batches, b.bytes()...)
		if len(f.Batches) > room {
			f.Batches = f.Batches[:room]
			break
		}
		for _, o := range b.records() {
			if o >= from && b.end == "" {
				records[o] = b
			}
		}
	}
	return f, records
}

// mirrorModel has a source, the leader of its mirror, and the records that the leader should have.
type mirrorModel struct {
	source  sourceLog
	p       *Partition
	next    int64 // the offset that the leader asks for
	end     int64 // of the source's offsets in the copy
	copied  map[int64]foreign
	entries []raftgroup.Entry
}

// recording keeps the entries that a fakeReplica gets.
type recording struct {
	*fakeReplica
	entries *[]raftgroup.Entry
}

func (r recording) Propose(data []byte, opt raftgroup.ProposeOptions, w raftgroup.Waiter) {
	r.fakeReplica.Propose(data, opt, w)
	*r.entries = append(*r.entries, raftgroup.Entry{Index: r.index, Term: r.term, Data: data})
}

func (m *mirrorModel) fetch(t *rapid.T) {
	f, records := m.source.fetch(t, m.next)
	end := m.p.HighWatermark()
	if rapid.IntRange(0, 9).Draw(t, "lost") == 9 {
		_, m.next, _ = f.encode(0)
		return
	}
	var applied error
	next, err := m.p.Mirror(f, func(err error) { applied = err })
	if err != nil || (applied != nil && (f.From == end || !errors.Is(applied, ErrMirrorEnd))) {
		t.Fatalf("an answer from %d, the log ends at %d: %v, %v", f.From, end, err, applied)
	}
	m.next = m.p.HighWatermark()
	if f.From != end {
		return
	}
	if next != m.next || m.p.LogStartOffset() != f.Start {
		t.Fatalf("the log has [%d,%d), want [%d,%d)", m.p.LogStartOffset(), m.next, f.Start, next)
	}
	m.end = next
	maps.Copy(m.copied, records)
}

// committed returns the records below limit that the source has committed as far as the copy reaches.
func (m *mirrorModel) committed(limit int64) map[int64]string {
	want := map[int64]string{}
	for o, b := range m.copied {
		end, ended := m.source.endOf[o]
		ended = ended && end < m.end
		committed := !b.txn || (ended && !m.source.aborted[o])
		if o >= m.p.LogStartOffset() && o < limit && committed {
			want[o] = valueAt(o)
		}
	}
	return want
}

func (m *mirrorModel) check(t *rapid.T) {
	stable, open := m.p.LastStable(), false
	for o, b := range m.copied {
		if end, ended := m.source.endOf[o]; b.txn && (!ended || end >= m.end) {
			open = true
			if o >= m.p.LogStartOffset() && o < stable {
				t.Fatalf("the transaction at %d is open, the last stable offset is %d", o, stable)
			}
		}
	}
	if !open && stable != m.p.HighWatermark() {
		t.Fatalf("no transaction is open, the last stable offset is %d of %d", stable, m.p.HighWatermark())
	}
	got := consumed(t, m.p, rapid.IntRange(1, 500).Draw(t, "read"))
	if want := m.committed(stable); !maps.Equal(got, want) {
		t.Fatalf("records %v, want %v", got, want)
	}
}

// replay applies the entries to another replica, in other steps and with restarts. It gets the same state and bytes.
func (m *mirrorModel) replay(t *rapid.T) {
	fs := vfs.NewCrashableMem()
	sm := open(t, fs, "p", nil, nil)
	defer func() { _ = sm.Close() }()
	for rest := m.entries; len(rest) > 0; {
		n := rapid.IntRange(1, len(rest)).Draw(t, "entries")
		if _, err := sm.Apply(rest[:n]); err != nil {
			t.Fatal(err)
		}
		rest = rest[n:]
		blob, files := takeCheckpoint(t, sm)
		fs = fs.CrashClone(vfs.CrashCloneCfg{})
		_ = sm.Close()
		sm = open(t, fs, "p", blob, files)
	}
	got, files := takeCheckpoint(t, sm)
	if want, _ := takeCheckpoint(t, m.p.sm); !bytes.Equal(got, want) {
		t.Fatalf("the states differ:\n%x\n%x", got, want)
	}
	for _, f := range files {
		if !bytes.Equal(content(t, fs, "p", f), content(t, m.p.sm.fs, "p", f)) {
			t.Fatalf("%s differs", f.Name)
		}
	}
}

// compact runs a pass. The last committed record of each key stays, and no other record appears.
func (m *mirrorModel) compact(t *rapid.T) {
	before, ctx := consumed(t, m.p, 1<<20), context.Background()
	err := m.p.Seal(ctx)
	if err == nil {
		_, err = m.p.Compact(ctx, CompactOptions{KeyBytes: 1 << 20})
	}
	if err = errors.Join(err, m.p.Scrub(ctx, nil)); err != nil {
		t.Fatal(err)
	}
	want := map[int64]string{}
	keys := map[int64]bool{}
	after := consumed(t, m.p, 1<<20)
	for _, o := range slices.Backward(slices.Sorted(maps.Keys(before))) {
		if _, stays := after[o]; stays || !keys[o%3] {
			want[o], keys[o%3] = before[o], true
		} else {
			delete(m.copied, o)
		}
	}
	if !maps.Equal(after, want) {
		t.Fatalf("after compaction %v, before %v", after, before)
	}
}

// TestMirrorFollowsItsSource copies a source that has transactions, gaps, joined batches and retention, through answers
// that are cut or lost. After each step, a consumer gets the committed records of a beginning of the source.
func TestMirrorFollowsItsSource(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ctx := context.Background()
		m := &mirrorModel{copied: map[int64]foreign{}, source: sourceLog{
			open: map[int64][]int64{}, endOf: map[int64]int64{}, aborted: map[int64]bool{},
		}}
		r := &fakeReplica{sm: open(t, vfs.NewCrashableMem(), "p", nil, nil), alive: 3}
		defer func() { _ = r.sm.Close() }()
		r.lead(mirrorTerm)
		m.p = New(recording{r, &m.entries}, r.sm)
		if err := errors.Join(m.p.BeginMirror(ctx), m.p.SetConfig(ctx, Config{SegmentBytes: 300})); err != nil {
			t.Fatal(err)
		}
		s := &m.source
		steps := map[string]func(*rapid.T){
			"produce": s.produce, "produce more": s.produce, "produce again": s.produce, "end": s.endTransaction,
			"clean": s.clean, "clean more": s.clean, "retain": s.retain, "fetch": m.fetch, "fetch more": m.fetch,
			"": m.check,
		}
		compacts := rapid.Bool().Draw(t, "compacts") // then another replica would need the files of the passes
		if compacts {
			steps["compact"] = m.compact
			steps["seal"] = func(*rapid.T) { _ = m.p.Seal(ctx) }
		}
		t.Repeat(steps)
		if rapid.Bool().Draw(t, "failover") {
			if err := m.p.EndMirror(ctx, AnyEnd); err != nil {
				t.Fatal(err)
			}
			if got, want := consumed(t, m.p, 1<<20), m.committed(m.end); !maps.Equal(got, want) {
				t.Fatalf("after a failover %v, want %v", got, want)
			}
		}
		if !compacts {
			m.replay(t)
		}
		m.compact(t)
	})
}
