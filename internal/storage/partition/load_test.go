package partition

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
	"chronik/internal/storage/txnmarker"
)

// remote returns the remote segments, the newest first.
func (p *tiered) remote() []segment.Info {
	all := slices.DeleteFunc(p.Segments(), func(i segment.Info) bool { return !i.IsRemote() })
	slices.Reverse(all)
	return all
}

func (p *tiered) load(i segment.Info) error {
	return Load(background(), p.Partition, i, bytes.NewReader(p.store.bytes[i.FolderName()]), nil)
}

// TestLoadedReadsLikeRemote: no reader sees a difference, and at the end the partition needs no store.
func TestLoadedReadsLikeRemote(t *testing.T) {
	for seed := range uint64(5) {
		rng := rand.New(rand.NewPCG(seed, 1))
		p, next := newTiered(t, newMemStore()), randomEntries(t, rng)
		for range 40 {
			p.must(p.apply(next(p.HighWatermark())))
		}
		p.offload(len(p.sealed()))
		want := p.answers(p.HighWatermark())
		for k, i := range p.remote() {
			p.must(p.load(i))
			delete(p.store.bytes, i.FolderName())
			if k%2 == 0 {
				p.restart()
			}
			if got := p.answers(p.HighWatermark()); got != want {
				t.Fatalf("seed %d, after %s:\n%s\nwant\n%s", seed, i.Name(), got, want)
			}
		}
		if len(p.remote()) > 0 || len(p.files()) != len(p.Segments()) {
			t.Errorf("seed %d: %+v in the files %q", seed, p.Segments(), p.files())
		}
		p.must(p.sm.Verify(background()))
	}
}

// TestCorruptSegmentIsNotLoaded: the checksum of a batch covers neither its offset nor its epoch.
func TestCorruptSegmentIsNotLoaded(t *testing.T) {
	p := newTiered(t, newMemStore()).fill(9).offload(1)
	i := p.remote()[0]
	good := p.store.bytes[i.FolderName()]
	for _, at := range []int{7, 15, record.HeaderSize + 1, len(good)} {
		bad := slices.Clone(good)
		if at == len(good) {
			bad = bad[:at-1]
		} else {
			bad[at]++
		}
		err := Load(background(), p.Partition, i, bytes.NewReader(bad), nil)
		if !errors.Is(err, segment.ErrCorrupt) || len(p.remote()) != 1 {
			t.Errorf("byte %d: %v", at, err)
		}
	}
}

// TestLoadWithoutEffect: the segment is loaded already, or removed.
func TestLoadWithoutEffect(t *testing.T) {
	p := newTiered(t, newMemStore()).fill(12).offload(2)
	all := p.remote()
	p.must(errors.Join(p.load(all[0]), p.SetLogStart(background(), all[1].NextOffset)))
	want := p.Segments()
	for _, i := range all {
		if err := p.load(i); !errors.Is(err, ErrSegmentsChanged) || !slices.Equal(p.Segments(), want) {
			t.Errorf("%s: %v", i.Name(), err)
		}
	}
}

// TestLoadAndOffloadAhead has rules S31 and S32. A replica with a full disk ends like the others.
func TestLoadAndOffloadAhead(t *testing.T) {
	leader, full := newTiered(t, newMemStore()).fill(12).offload(1), newTiered(t, newMemStore()).fill(12).offload(1)
	old := leader.remote()[0]
	leader.must(leader.load(old))
	if leader.sm.OffloadAhead(old) {
		t.Fatal("the old state of another replica removes the loaded file")
	}
	file := leader.Segments()[0]
	entry := cleaned{inputs: []segment.Info{old}, out: &segment.Output{Info: file}}
	loaded := encodeEntry(KindLoaded, 1, entry.encode())
	_, err := full.sm.Apply([]raftgroup.Entry{{Index: 99, Term: 1, Data: loaded}})
	if _, waits := errors.AsType[*raftgroup.MissingFile](err); !waits {
		t.Fatalf("a replica without the file: %v", err)
	}
	later := leader.offload(2).remote()
	if !full.sm.OffloadAhead(later[0]) {
		t.Fatal("no file is freed")
	}
	full.must(full.apply(loaded))
	for _, i := range slices.Backward(later) {
		full.must(full.apply(encodeEntry(KindOffloaded, 1, encodeOffloaded(i))))
	}
	if !slices.Equal(full.Segments(), leader.Segments()) {
		t.Errorf("the replicas differ: %+v and %+v", full.Segments(), leader.Segments())
	}
}

// TestClosed has rules K9 and K10.
func TestClosed(t *testing.T) {
	p := newTiered(t, nil).fill(1)
	p.must(p.apply(openingEntry(7)))
	closing, err := hex.DecodeString("100000000000000001010000000000000014") // logs have these bytes
	p.must(errors.Join(err, p.apply(closing)))
	p.must(errors.Join(SetClosed(background(), p.Partition, 10, true),
		SetClosed(background(), p.Partition, 10, false))) // late ones
	p.restart()
	blob, _ := takeCheckpoint(t, p.sm)
	if st, err := ReadState(blob); err != nil || st.Closed != 20 || st.OpenTransactions != 1 {
		t.Fatalf("%+v, %v", st, err)
	}
	second := record.Builder{Transactional: true}
	second.SetProducer(7, 0, 1)
	second.Append(record.Record{Value: []byte("v")})
	p.must(p.apply(encodeBatch(1, entryBatch{bytes: testkit.Must(second.Build()), of: txnOf(1)})))
	p.must(p.apply(markerEntry(1, txnmarker.Marker{TxnRef: txnOf(1), ProducerID: 7, Commit: true})))
	end := p.HighWatermark()
	for _, entry := range [][]byte{encodeEntry(KindBatch, 1, plain(t, 1, 1)), openingEntry(8)} {
		if err := p.apply(entry); !errors.Is(err, ErrNotLeader) || p.HighWatermark() != end {
			t.Errorf("a closed partition answers %v", err)
		}
	}
	p.must(SetClosed(background(), p.Partition, 20, false))
	mustAppend(t, p.Partition, plain(t, 1, 1))
	if blob, _ := takeCheckpoint(t, p.sm); blob[0] >= blobClosed {
		t.Errorf("an open partition has version %d", blob[0])
	}
}

// FuzzClosed: a replica refuses the entry, or has a state that it can open again.
func FuzzClosed(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte{1, 0, 0, 0, 0, 0, 0, 0, 9})
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		p := newTiered(t, nil)
		e := raftgroup.Entry{Index: 9, Term: 1, Data: encodeEntry(KindClosed, 1, b)}
		if _, err := p.sm.Apply([]raftgroup.Entry{e}); err == nil {
			p.restart()
		}
	})
}
