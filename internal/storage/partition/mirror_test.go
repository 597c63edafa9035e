package partition

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/crc"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/record"
	"chronik/internal/storage/txnmarker"
)

const mirrorTerm = 1_000_001

// foreign is a batch as Kafka stores it. The record at offset 7 is "k1=7": there are three keys.
type foreign struct {
	base, next int64
	offsets    []int64 // of the records; nil: all
	epoch      int32
	producer   int64 // 0: none
	seq        int32
	txn        bool
	end        string // "commit" or "abort" in a marker
	old        bool   // the records are from 1970
}

func valueAt(offset int64) string { return fmt.Sprintf("k%d=%d", offset%3, offset) }

func (f foreign) records() []int64 {
	offsets := f.offsets
	for o := f.base; f.offsets == nil && o < f.next; o++ {
		offsets = append(offsets, o)
	}
	return offsets
}

// bytes encodes the batch with another implementation than package record.
func (f foreign) bytes() []byte {
	b := kmsg.RecordBatch{
		FirstOffset: f.base, PartitionLeaderEpoch: f.epoch, Magic: 2, LastOffsetDelta: int32(f.next - f.base - 1),
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}
	if !f.old {
		b.FirstTimestamp = time.Now().UnixMilli()
		b.MaxTimestamp = b.FirstTimestamp
	}
	if f.producer > 0 {
		b.ProducerID, b.ProducerEpoch, b.FirstSequence = f.producer, 0, f.seq
	}
	if f.txn {
		b.Attributes = 0x10
	}
	for _, o := range f.records() {
		r := kmsg.Record{OffsetDelta: int32(o - f.base), Key: fmt.Append(nil, "k", o%3), Value: fmt.Append(nil, o)}
		if f.end != "" {
			b.Attributes, b.FirstSequence = 0x30, -1
			r.Key = []byte{0, 0, 0, byte(slices.Index([]string{"abort", "commit"}, f.end))}
			r.Value = []byte{0, 0, 0, 0, 0, 9}
		}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records, b.NumRecords = r.AppendTo(b.Records), b.NumRecords+1
	}
	b.Length = int32(len(b.AppendTo(nil)) - 12)
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[17:], crc.Sum(out[21:]))
	return out
}

func marker(offset, producer int64, end string) foreign {
	return foreign{base: offset, next: offset + 1, producer: producer, txn: true, end: end}
}

func answer(from, start int64, batches ...foreign) Fetched {
	f := Fetched{From: from, Start: start}
	for _, b := range batches {
		f.Batches = append(f.Batches, b.bytes()...)
	}
	return f
}

func beginEntry(ms int64) []byte {
	return encodeEntry(KindMirror, ms, mirrorChange{to: mirroring}.encode())
}

func mirroredEntry(t testing.TB, f Fetched) []byte {
	t.Helper()
	data, _, err := f.encode(1)
	must(t, err)
	return data
}

// mirrorBlob returns the checkpoint of a mirror with an open transaction.
func mirrorBlob(t testing.TB) []byte {
	t.Helper()
	sm := open(t, vfs.NewCrashableMem(), "p", nil, nil)
	data := mirroredEntry(t, answer(0, 5, foreign{base: 5, next: 6, producer: 1, txn: true}))
	_, err := sm.Apply([]raftgroup.Entry{{Data: beginEntry(1)}, {Term: mirrorTerm, Data: data}})
	blob, _ := takeCheckpoint(t, sm)
	must(t, errors.Join(err, sm.Close()))
	return blob
}

// newMirror returns the leader of an empty mirror. The ids from 1000 on are those of its cluster.
func newMirror(t *testing.T) (*Partition, *fakeReplica) {
	t.Helper()
	p, r := leading(t, Opener{Own: IDRange{1000, 2000}})
	r.lead(mirrorTerm)
	must(t, p.BeginMirror(t.Context()))
	return p, r
}

// copyOf proposes an answer and returns the error of the leader or of apply.
func copyOf(p *Partition, f Fetched) error {
	applied := make(chan error, 1)
	if _, err := p.Mirror(f, func(err error) { applied <- err }); err != nil {
		return err
	}
	return <-applied
}

func wantErr(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

// consumed returns the records that a read_committed consumer gets. Like franz-go, it takes each abort for the end of
// the producer's first aborted transaction that is left in the answer.
func consumed(t fataler, p *Partition, maxBytes int) map[int64]string {
	t.Helper()
	got := map[int64]string{}
	for at := p.LogStartOffset(); ; {
		res, err := p.ReadCommitted(at, maxBytes)
		if err != nil {
			t.Fatalf("read at %d: %v", at, err)
		}
		if len(res.Data) == 0 {
			return got
		}
		aborted := map[int64][]int64{}
		for _, a := range res.Aborted {
			aborted[a.ProducerID] = append(aborted[a.ProducerID], a.First)
		}
		for data := res.Data; len(data) > 0; {
			b, size, err := record.ParseBatch(data)
			firsts := aborted[b.ProducerID()]
			skip := b.IsControl() || (b.IsTransactional() && len(firsts) > 0 && firsts[0] <= b.LastOffset())
			if m, ok := b.Marker(); ok && !m.Commit && len(firsts) > 0 {
				aborted[b.ProducerID()] = firsts[1:]
			}
			err = errors.Join(err, b.ForEach(func(r record.Record) error {
				if r.Offset >= at && !skip {
					got[r.Offset] = fmt.Sprintf("%s=%s", r.Key, r.Value)
				}
				at = max(at, r.Offset+1)
				return nil
			}))
			if err != nil || at != b.NextOffset() {
				t.Fatalf("the batch at %d ends at %d, its records at %d: %v", b.BaseOffset(), b.NextOffset(), at, err)
			}
			data = data[size:]
		}
	}
}

func wantOffsets(t *testing.T, p *Partition, offsets ...int64) {
	t.Helper()
	want := map[int64]string{}
	for _, o := range offsets {
		want[o] = valueAt(o)
	}
	if got := consumed(t, p, 1<<20); !maps.Equal(got, want) {
		t.Errorf("records %v, want %v", got, want)
	}
	must(t, p.Scrub(t.Context(), nil))
}

// TestMirrorTakesOnlyItsEnd is rule M1: an answer behind a lost one does not leave a hole.
func TestMirrorTakesOnlyItsEnd(t *testing.T) {
	p, _ := newMirror(t)
	first := answer(0, 0, foreign{base: 0, next: 2})
	must(t, copyOf(p, first))
	wantErr(t, "after a lost answer", copyOf(p, answer(4, 0, foreign{base: 4, next: 6})), ErrMirrorEnd)
	wantErr(t, "a repeated answer", copyOf(p, first), ErrMirrorEnd)
	wantOffsets(t, p, 0, 1)
}

// TestSourceEpochs is the rules M2 and M3.
func TestSourceEpochs(t *testing.T) {
	p, _ := newMirror(t)
	must(t, copyOf(p, answer(0, 0, foreign{base: 0, next: 1, epoch: -1}, foreign{base: 1, next: 3},
		foreign{base: 5, next: 6, epoch: 1}, foreign{base: 6, next: 7, epoch: 80},
		foreign{base: 7, next: 8, epoch: 3})))
	wantErr(t, "an epoch that is the term", copyOf(p, answer(8, 0, foreign{base: 8, next: 9},
		foreign{base: 9, next: 10, epoch: mirrorTerm})), ErrSourceEpoch)
	must(t, p.EndMirror(t.Context(), AnyEnd))
	mustAppend(t, p, batchOf(t, valueAt(8)))
	for asked, want := range map[int32][2]int64{0: {0, 5}, 1: {1, 6}, 3: {1, 6}, 80: {80, 8}, 99: {80, 8}} {
		if epoch, end := p.EpochEndOffset(asked); int64(epoch) != want[0] || end != want[1] {
			t.Errorf("epoch %d: epoch %d ends at %d, want %v", asked, epoch, end, want)
		}
	}
	wantOffsets(t, p, 0, 1, 2, 5, 6, 7, 8)
}

// TestFirstBatchBeginsEarlier is rule M9.
func TestFirstBatchBeginsEarlier(t *testing.T) {
	p, _ := newMirror(t)
	must(t, copyOf(p, answer(0, 102, foreign{base: 100, next: 104})))
	if start := p.LogStartOffset(); start != 102 {
		t.Errorf("the log starts at %d", start)
	}
	must(t, copyOf(p, answer(104, 102, foreign{base: 100, next: 107, offsets: []int64{101, 103, 105, 106}})))
	wantOffsets(t, p, 102, 103, 105, 106)
}

// TestSourceProducersGoOn: after the cutover, a repeated batch is recognized, and the next one is stored. Old records
// bring no producers into memory (rule M20).
func TestSourceProducersGoOn(t *testing.T) {
	p, _ := newMirror(t)
	must(t, copyOf(p, answer(0, 0, foreign{base: 0, next: 2, producer: 1, seq: 40},
		foreign{base: 2, next: 3, producer: 2, seq: 7, old: true},
		foreign{base: 3, next: 4, producer: 3, seq: 0}, foreign{base: 4, next: 5, producer: 3, seq: 1, old: true})))
	if all := p.Producers(); len(all) != 1 || all[0].ID != 1 {
		t.Errorf("producers %+v", all)
	}
	f := answer(5, 0, foreign{base: 5, next: 6, producer: 4, seq: 3, old: true},
		foreign{base: 6, next: 9, offsets: []int64{6}, producer: 5, seq: 0})
	f.CaughtUp = true
	must(t, copyOf(p, f))
	must(t, p.EndMirror(t.Context(), 9))
	if r := appendTo(t, p, build(t, 2, 5, 1, 1, 0, 40), AppendOptions{}); !errors.Is(r.Err, ErrDuplicateSequence) {
		t.Errorf("a repeated batch: %+v", r)
	}
	wantErr(t, "a repeated batch with an old time", sends(t, p, 4)(3), ErrDuplicateSequence)
	wantErr(t, "a gap", sends(t, p, 1)(43), ErrOutOfOrderSequence)
	must(t, errors.Join(sends(t, p, 1)(42), sends(t, p, 2)(8), sends(t, p, 3)(2), sends(t, p, 5)(3)))
}

// TestJumpForgetsProducers: the removed records may have had the marker of a transaction, and later sequences.
func TestJumpForgetsProducers(t *testing.T) {
	p, _ := newMirror(t)
	must(t, copyOf(p, answer(0, 0, foreign{base: 0, next: 1, producer: 1, txn: true, epoch: 4},
		foreign{base: 1, next: 2, producer: 2})))
	must(t, copyOf(p, answer(2, 50)))
	if epoch, _ := p.EpochEndOffset(9); epoch == 4 || p.HighWatermark() != 50 {
		t.Errorf("the log ends at %d in epoch %d", p.HighWatermark(), epoch)
	}
	must(t, copyOf(p, answer(50, 50, foreign{base: 53, next: 54})))
	wantOffsets(t, p, 53)
	must(t, p.EndMirror(t.Context(), 54))
	must(t, sends(t, p, 2)(30))
}

// TestMirrorRefusesClients: only the source adds records to a mirror, removes them, or ends their transactions.
func TestMirrorRefusesClients(t *testing.T) {
	p, r := newMirror(t)
	must(t, p.SetConfig(t.Context(), Config{SegmentBytes: 1}))
	must(t, copyOf(p, answer(0, 0, foreign{base: 0, next: 1}, foreign{base: 1, next: 2, producer: 1, txn: true})))
	wantErr(t, "a batch", appendTo(t, p, plain(t, 1, 1), AppendOptions{}).Err, ErrMirror)
	wantErr(t, "DeleteRecords", p.SetLogStart(t.Context(), 1), ErrMirror)
	if _, proposed := p.Retain(time.Now(), Retention{}); proposed {
		t.Error("retention has proposed a log start")
	}
	if r.sm.FreeAhead(raftgroup.Entry{Data: startEntry(1, 1)}) {
		t.Error("a log start that apply will refuse has freed space")
	}
	if open := p.Open(0); len(open) > 0 {
		t.Errorf("a coordinator is asked for %+v", open)
	}
	oldest, _ := p.Oldest()
	p.Mark([]txnmarker.Marker{{TxnRef: oldest.TxnRef, ProducerID: 1}}, func(err error) { must(t, err) })
	if s := p.Stats(); s.LogStartOffset != 0 || s.LastStable != 1 || s.HighWatermark != 2 {
		t.Errorf("%+v", s)
	}
}

// TestCutover: a mirror begins only in a new partition, ends only once, and aborts the open transactions then.
func TestCutover(t *testing.T) {
	ctx := t.Context()
	own, _ := newPartition(t)
	wantErr(t, "an answer in an ordinary partition", copyOf(own, answer(0, 0, foreign{next: 1})), ErrNoMirror)
	wantErr(t, "the end in an ordinary partition", own.EndMirror(ctx, AnyEnd), ErrNoMirror)
	mustAppend(t, own, plain(t, 1, 1))
	wantErr(t, "a partition with records", own.BeginMirror(ctx), ErrMirrorEnd)

	p, r := newMirror(t)
	must(t, copyOf(p, answer(0, 0, foreign{base: 0, next: 1, producer: 2, txn: true},
		foreign{base: 1, next: 2, producer: 1, txn: true}, foreign{base: 2, next: 3})))
	must(t, p.BeginMirror(ctx))
	wantErr(t, "another end", p.EndMirror(ctx, 4), ErrMirrorEnd)
	wantOffsets(t, p)
	must(t, errors.Join(p.EndMirror(ctx, 3), p.EndMirror(ctx, 3)))
	wantErr(t, "a late answer", copyOf(p, answer(5, 0, foreign{base: 5, next: 6})), ErrNoMirror)
	mustAppend(t, p, batchOf(t, valueAt(5)))
	wantOffsets(t, p, 2, 5)
	blob, files := takeCheckpoint(t, r.sm)
	must(t, r.sm.Install("p", blob))
	wantErr(t, "a late beginning", p.BeginMirror(ctx), ErrNoMirror)
	if Dense(blob) || p.IsMirror() || len(files) != 1 {
		t.Errorf("blob of version %d, files %v", blob[0], files)
	}
}

// TestAbortWithoutRecords: Kafka also writes markers where a transaction has no records.
func TestAbortWithoutRecords(t *testing.T) {
	p, _ := newMirror(t)
	must(t, copyOf(p, answer(0, 0, marker(0, 1, "abort"), foreign{base: 1, next: 2, producer: 1, txn: true},
		marker(2, 1, "commit"), marker(3, 1, "abort"))))
	wantOffsets(t, p, 1)
	res, err := p.ReadCommitted(3, 100)
	if err != nil || len(res.Data) == 0 || len(res.Aborted) > 0 {
		t.Errorf("a reader does not reach the end, or hears of an abort: %+v, %v", res, err)
	}
}

// TestBadAnswers: the leader refuses a batch that it cannot copy, after it has copied those before.
func TestBadAnswers(t *testing.T) {
	flipped := foreign{base: 1, next: 2}.bytes()
	flipped[len(flipped)-1] ^= 1
	oldFormat := foreign{base: 1, next: 2}.bytes()
	oldFormat[16] = 1
	for name, c := range map[string]struct {
		batch []byte
		want  error
	}{
		"a wrong checksum":      {flipped, record.ErrCorrupt},
		"an old format":         {oldFormat, record.ErrUnsupportedMagic},
		"a negative offset":     {foreign{base: -5, next: -4}.bytes(), record.ErrCorrupt},
		"a huge gap":            {foreign{base: 1 << 50, next: 1<<50 + 1}.bytes(), record.ErrCorrupt},
		"another control batch": {marker(1, 1, "other").bytes(), record.ErrInvalidRecord},
		"no producer":           {foreign{base: 1, next: 2, txn: true}.bytes(), record.ErrInvalidRecord},
		"a wrong order":         {foreign{base: 1, next: 9, offsets: []int64{3, 2}}.bytes(), record.ErrInvalidRecord},
	} {
		p, _ := newMirror(t)
		must(t, copyOf(p, Fetched{Batches: slices.Concat(foreign{next: 1}.bytes(), c.batch)}))
		wantErr(t, name, copyOf(p, Fetched{From: 1, Batches: c.batch}), c.want)
		wantOffsets(t, p, 0)
	}
}

func TestQuietSourceMakesNoEntry(t *testing.T) {
	p, r := newMirror(t)
	whole := foreign{next: 2}.bytes()
	index := r.index
	must(t, errors.Join(copyOf(p, Fetched{}), copyOf(p, Fetched{Batches: whole[:len(whole)-1]})))
	if r.index != index {
		t.Errorf("%d entries", r.index-index)
	}
}

// TestChecksumOfMirrored: the raftlog of each replica checks all batches of the entry, with their offsets.
func TestChecksumOfMirrored(t *testing.T) {
	f := answer(0, 0, foreign{next: 2}, foreign{base: 2, next: 3})
	data := mirroredEntry(t, f)
	size, sum := Checksum(data)
	if !bytes.Equal(data[len(data)-int(size):], f.Batches) || sum != crc.Sum(f.Batches) {
		t.Errorf("%08x for %d of %d bytes", sum, size, len(f.Batches))
	}
}

// TestFailedApplyOfMirror: after an Apply that the disk has refused, the same entries have the same effect.
func TestFailedApplyOfMirror(t *testing.T) {
	crowded := true
	_, r := leading(t, Opener{Crowded: func() bool { return crowded }})
	entries := []raftgroup.Entry{
		{Data: beginEntry(1)},
		{Term: mirrorTerm, Data: mirroredEntry(t, answer(0, 7))},
		{Term: mirrorTerm, Data: mirroredEntry(t, answer(7, 7, foreign{base: 7, next: 8}))},
	}
	if _, err := r.sm.Apply(entries); !vfs.IsNoSpace(err) || r.sm.origin != ownRecords || r.sm.log.NextOffset() != 0 {
		t.Fatalf("origin %d, end %d: %v", r.sm.origin, r.sm.log.NextOffset(), err)
	}
	crowded = false
	_, err := r.sm.Apply(entries)
	must(t, err)
	wantOffsets(t, New(r, r.sm), 7)
}

// TestMirrorInAGroup: three replicas begin in a high term. The leader is killed, misses a jump, and returns through a
// snapshot. After the cutover all have the same records, and the leader's epoch is above those of the source.
func TestMirrorInAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, nodes, stop := startGroup(t, mirrorTerm)
		defer stop()
		leader := func() (found *node) {
			eventually(t, "a leader", func() bool {
				for _, found = range nodes {
					if ok, _ := found.partition().Leader(); ok {
						return true
					}
				}
				return false
			})
			return found
		}
		follow := func(start, to int64) {
			for p := leader().partition(); p.HighWatermark() < to; {
				from := p.HighWatermark()
				base := max(from, start) + 1
				must(t, copyOf(p, answer(from, start, foreign{base: base, next: base + 2, epoch: 80})))
			}
		}
		must(t, leader().partition().BeginMirror(t.Context()))
		follow(0, 60)
		away := leader()
		disk := away.kill(net)
		delete(nodes, away.id)
		follow(1000, 1600)
		nodes[away.id] = boot(t, net, away.id, disk)
		eventually(t, "the node is back", func() bool { return nodes[away.id].partition().HighWatermark() == 1600 })
		if st := nodes[away.id].host.Replica(orders).Status(); st.SnapshotsInstalled == 0 {
			t.Errorf("it has not received a snapshot: %+v", st)
		}
		if !nodes[away.id].partition().IsMirror() {
			t.Error("it is no mirror after the snapshot")
		}
		must(t, leader().partition().EndMirror(t.Context(), 1600))
		put(t, nodes, plain(t, 1, 1))
		want, err := leader().partition().Digest(t.Context(), -1, -1)
		if _, epoch := leader().partition().Leader(); err != nil || want.Records != 401 || epoch <= mirrorTerm {
			t.Fatalf("epoch %d, %+v: %v", epoch, want, err)
		}
		for _, n := range nodes {
			eventually(t, "equal records", func() bool {
				d, _ := n.partition().Digest(t.Context(), -1, -1)
				return d == want
			})
		}
	})
}

// FuzzMirror gives the leader arbitrary answers. Apply takes each entry that the leader makes of them.
func FuzzMirror(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(int64(0), answer(0, 0, foreign{next: 2, producer: 1, txn: true}, marker(4, 1, "abort")).Batches)
	f.Add(int64(6), answer(0, 0, foreign{base: 3, next: 9, offsets: []int64{4}, producer: 1}).Batches)
	f.Fuzz(func(t *testing.T, start int64, batches []byte) {
		defer testkit.Bound(t, len(batches))()
		batches = bytes.Clone(batches)
		for b := batches; ; { // the fuzzer cannot find checksums
			h, err := record.Header(b)
			if err != nil || h.Size() > len(b) {
				break
			}
			binary.BigEndian.PutUint32(b[17:], crc.Sum(b[21:h.Size()]))
			b = b[h.Size():]
		}
		p, r := newMirror(t)
		var applied error
		next, err := p.Mirror(Fetched{Start: start, Batches: batches}, func(err error) { applied = err })
		if errors.Is(applied, ErrSourceEpoch) {
			next, applied = 0, nil // the entry has no effect
		}
		must(t, applied)
		if err == nil && next != p.HighWatermark() {
			t.Fatalf("the next offset is %d, the log ends at %d", next, p.HighWatermark())
		}
		blob, _ := takeCheckpoint(t, r.sm)
		_, err = decodeState(blob)
		must(t, errors.Join(err, p.Scrub(t.Context(), nil)))
	})
}
