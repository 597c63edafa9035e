package partition

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"chronik/internal/base/ordered"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// newClone returns a partition that waits for Begin, and the state of source.
func newClone(source *tiered) (p *tiered, blob []byte) {
	blob, _ = takeCheckpoint(source.t, source.sm)
	p = newTiered(source.t, newMemStore())
	p.awaits = true
	p.r.lead(source.r.term + 1)
	return p, blob
}

// copyFrom copies the segments with which p has begun.
func (p *tiered) copyFrom(source *tiered) {
	for _, i := range slices.DeleteFunc(p.Segments(), func(i segment.Info) bool { return !i.IsRemote() }) {
		b := source.store.bytes[i.FolderName()]
		if b == nil {
			var err error
			b, err = vfs.ReadFile(source.fs, "p/"+i.Name(), 1<<20)
			p.must(err)
		}
		p.must(p.store.put(background(), i, bytes.NewReader(b)))
	}
}

// TestCloneEqualsItsSource: the copy is its source after all open transactions were aborted.
func TestCloneEqualsItsSource(t *testing.T) {
	opens := 0
	for seed := range uint64(15) {
		rng := rand.New(rand.NewPCG(seed, 1))
		source, next := newTiered(t, newMemStore()), randomEntries(t, rng)
		for range rng.IntN(60) {
			source.must(source.apply(next(source.HighWatermark())))
		}
		source.offload(rng.IntN(len(source.sealed()) + 1))
		p, blob := newClone(source)
		st, err := ReadState(blob)
		p.must(errors.Join(err, p.Begin(background(), blob)))
		p.copyFrom(source)
		p.restart()
		opens += st.OpenTransactions
		end := st.NextOffset + int64(st.OpenTransactions)
		if got := p.Stats(); got.LastStable != end || got.Producers > 0 || got.LogStartOffset != st.LogStartOffset {
			t.Fatalf("seed %d: the copy of %+v has %+v", seed, st, got)
		}
		got, err := p.Digest(t.Context(), -1, st.NextOffset)
		if want, _ := source.Digest(t.Context(), -1, -1); got != want {
			t.Errorf("seed %d: %+v (%v), the source has %+v", seed, got, err, want)
		}
		for _, id := range ordered.Values(source.sm.open) {
			of, _ := source.sm.table.Get(id)
			source.must(source.apply(markerEntry(1, txnmarker.Marker{TxnRef: of.txn.open, ProducerID: id})))
		}
		for offset := st.LogStartOffset; offset < st.NextOffset; offset++ {
			got, err := p.ReadCommitted(offset, 1)
			if want, _ := source.ReadCommitted(offset, 1); !slices.Equal(got.Aborted, want.Aborted) || err != nil {
				t.Errorf("seed %d, offset %d: aborted %v (%v), want %v", seed, offset, got.Aborted, err, want.Aborted)
			}
		}
		if base := mustAppend(t, p.Partition, plain(t, 1, 1)); base != end {
			t.Errorf("seed %d: the first new record is at %d, want %d", seed, base, end)
		}
	}
	if opens == 0 {
		t.Error("no source had an open transaction")
	}
}

func TestCloneHasNoLeaderUntilItBegins(t *testing.T) {
	p, _ := newClone(newTiered(t, nil))
	leads, _ := p.Leader()
	_, err := p.Read(5, 100)
	_, errOfFollower := p.Fetch(Query{Offset: 5, MaxBytes: 100, AnyReplica: true})
	for _, err := range []error{err, errOfFollower, appendTo(t, p.Partition, plain(t, 1, 1), AppendOptions{}).Err} {
		if !errors.Is(err, ErrNotLeader) {
			t.Errorf("a request gets %v", err)
		}
	}
	if leads || p.ServeReaders() || !p.Awaiting() {
		t.Errorf("leads %v, serves %v, awaiting %v", leads, p.ServeReaders(), p.Awaiting())
	}
	p.must(p.Begin(background(), nil))
	p.restart()
	if p.Awaiting() || mustAppend(t, p.Partition, plain(t, 1, 1)) != 0 {
		t.Error("the copy of an empty partition does not serve")
	}
}

// TestBegunWithoutEffect: rules K2 and K3.
func TestBegunWithoutEffect(t *testing.T) {
	source := newTiered(t, nil).fill(5)
	p, blob := newClone(source)
	p.r.lead(source.r.term)
	if err := p.Begin(background(), blob); !errors.Is(err, ErrSourceEpoch) || !p.Awaiting() {
		t.Errorf("in the term of the source: %v", err)
	}
	p.must(p.Begin(background(), nil))
	p.r.lead(9)
	written := newTiered(t, nil).fill(1)
	written.r.lead(9)
	for _, p := range []*tiered{p, written} {
		end := p.HighWatermark()
		if err := p.Begin(background(), blob); !errors.Is(err, ErrBegun) || p.HighWatermark() != end {
			t.Errorf("a log that ended at %d ends at %d: %v", end, p.HighWatermark(), err)
		}
	}
}

// TestBegunOnAFullDisk: the markers cannot be written, and the engine applies the entry again.
func TestBegunOnAFullDisk(t *testing.T) {
	source := newTiered(t, nil).fill(5)
	source.must(source.apply(openingEntry(7)))
	p, blob := newClone(source)
	disk := &fullDisk{FS: p.fs, full: true}
	p.fs = disk
	p.restart()
	if err := p.Begin(background(), blob); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	if st := p.Stats(); !p.Awaiting() || st.Segments > 0 || p.sm.table.Len() > 0 {
		t.Fatalf("after the failure: %+v", st)
	}
	disk.full = false
	p.must(p.Begin(background(), blob))
	if p.LastStable() != 12 {
		t.Errorf("%+v", p.Stats())
	}
}

// fullDisk cannot create segments while it is full.
type fullDisk struct {
	vfs.FS
	full bool
}

func (d *fullDisk) OpenReadWrite(name string) (vfs.File, error) {
	if d.full {
		return nil, syscall.ENOSPC
	}
	return d.FS.OpenReadWrite(name)
}

// openingEntry returns the first entry of a transaction.
func openingEntry(id int64) []byte {
	b := record.Builder{Transactional: true}
	b.SetProducer(id, 0, 0)
	b.Append(record.Record{Value: []byte("v")})
	batch, _ := b.Build()
	return encodeBatch(1, entryBatch{bytes: batch, of: txnOf(1)})
}

// TestForgetProducers: rule P7.
func TestForgetProducers(t *testing.T) {
	p := newTiered(t, nil)
	mustAppend(t, p.Partition, build(t, 1, 1, 1, 3, 0, 0))
	p.must(p.apply(openingEntry(7)))
	p.sm.ForgetProducers()
	p.restart()
	if all := p.Producers(); len(all) != 1 || all[0].ID != 7 || p.LastStable() != 1 {
		t.Errorf("producers: %+v", all)
	}
	mustAppend(t, p.Partition, build(t, 1, 1, 1, 3, 0, 5000))
}

// FuzzBegun: a replica refuses the entry, or has a state that it can open again.
func FuzzBegun(f *testing.F) {
	testkit.AddCorpus(f)
	source := newTiered(f, nil).fill(5)
	source.must(source.apply(openingEntry(7)))
	blob, _ := takeCheckpoint(f, source.sm)
	st, _ := decodeState(blob)
	seed := bytes.NewBuffer(make([]byte, 8))
	_, _ = st.forClone(2, 1).writeTo(seed)
	f.Add(seed.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, _, err := decodeBegun(b); err != nil {
			return
		}
		p := newTiered(t, nil)
		p.r.lead(2)
		e := raftgroup.Entry{Index: 9, Term: 2, Data: encodeEntry(KindBegun, 1, b)}
		if _, err := p.sm.Apply([]raftgroup.Entry{e}); err == nil {
			p.restart()
		}
	})
}

// TestKeptEntriesOfTiers: logs have these bytes, so their effect never changes. The source of the copy had five records
// in one segment, and an open transaction from offset 4 on.
func TestKeptEntriesOfTiers(t *testing.T) {
	const begun = "0d0000000000000001000000000000000905000000000000000000000000000000058000000000000000000000004000" +
		"000000000000240c84000000000005265c00130000000000000001000000000000000000000000000000050000000000" +
		"00013300000000000003e900000000000003f30000000000000004000000000000000000000000000000000000000000" +
		"000000000000000000000200000000000000000000000000000001000000010000000100000000000000000000000100" +
		"000000000000070000000001a2b24f77b40100000000000000000000000000000004000001a2b24f77b4020000000300" +
		"0000000000000200000000000000010000000000000004000001a2b24f77b400000000000000000000000000000000"
	const offloaded = "0c00000000000000010000000000000000000000000000000000000000000000000000000000000009" +
		"00000000000000040000000300000133"
	p := newTiered(t, nil)
	p.r.lead(3)
	for _, entry := range []string{begun, offloaded} {
		b, err := hex.DecodeString(entry)
		p.must(errors.Join(err, p.apply(b)))
	}
	p.restart()
	all, folder := p.Segments(), segment.Folder{Term: 3, Count: 4}
	if len(all) != 2 || all[0].Folder != folder || all[0].LastStable != 4 || p.LastStable() != 6 {
		t.Errorf("the segments are %+v, stable up to %d", all, p.LastStable())
	}
}
