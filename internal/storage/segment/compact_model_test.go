package segment

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// stored is a record of the model.
type stored struct {
	offset, time int64
	key, value   string
	producer     int64 // of its transaction, or -1
	marker       bool
	first        int64 // marker: where its transaction began
	aborted      bool
	gone         bool // compaction has removed it
}

// compacted is a log as a list of all records that were ever written, by offset, and the operations since the
// checkpoint.
type compacted struct {
	log     *Log
	opts    Options
	records []stored
	start   int64
	open    map[int64]int64 // the first offset of each producer's open transaction
	bases   []int64         // of the batches
	count   int64           // of outputs
	replay  []func(*Log)
	most    int // segments of the log
}

// TestCompactedModel drives a log with random appends, transactions, passes of compaction, drops, crashes and reads,
// beside the model.
func TestCompactedModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &compacted{open: make(map[int64]int64), opts: Options{
			FS:           vfs.NewCrashableMem(),
			Dir:          "p/g1",
			SegmentBytes: rapid.SampledFrom([]int64{400, 3000}).Draw(t, "segment bytes"),
			Handles:      NewHandles(2),
		}}
		if err := vfs.MkdirAllSync(m.opts.FS, "p/prepared"); err != nil {
			t.Fatal(err)
		}
		m.most = rapid.SampledFrom([]int{3, 6, MaxSegments}).Draw(t, "most segments")
		m.reopen(t)
		m.opts = checkpoint(t, m.log, m.opts)
		t.Repeat(map[string]func(*rapid.T){
			"append":    m.append,
			"append 2":  m.append,
			"end":       m.end,
			"compact":   m.compact,
			"compact 2": m.compact,
			"clean":     m.clean,
			"seal": func(t *rapid.T) {
				stable := m.stable()
				m.do(func(l *Log) {
					l.Seal(stable)
					if err := l.Flush(); err != nil {
						t.Fatal(err)
					}
				})
			},
			"drop": func(t *rapid.T) {
				m.start = max(m.start, m.stable()-rapid.Int64Range(0, 30).Draw(t, "short of the end"))
				start := m.start
				m.do(func(l *Log) { l.DropBefore(start) })
			},
			"checkpoint": func(t *rapid.T) { m.opts, m.replay = checkpoint(t, m.log, m.opts), nil },
			"crash":      m.crash,
			"read":       func(t *rapid.T) { m.consume(t, rapid.Int64Range(m.start, m.next()).Draw(t, "from")) },
			"time":       m.time,
		})
		m.consume(t, m.start)
		if err := m.log.Verify(t.Context(), nil, nil); err != nil {
			t.Fatal(err)
		}
	})
}

func (m *compacted) reopen(t *rapid.T) {
	m.log = mustOpen(t, m.opts)
	m.log.maxSegments = m.most
}

// do applies an operation, which a crash repeats.
func (m *compacted) do(op func(*Log)) {
	op(m.log)
	m.replay = append(m.replay, op)
}

func (m *compacted) next() int64 { return int64(len(m.records)) }

// stable is the last stable offset.
func (m *compacted) stable() int64 {
	stable := m.next()
	for _, first := range m.open {
		stable = min(stable, first)
	}
	return stable
}

func (m *compacted) write(t *rapid.T, b []byte, rs []stored) {
	stable := m.stable()
	m.do(func(l *Log) {
		l.Stage(b, 7, stable)
		if err := l.Flush(); err != nil {
			t.Fatal(err)
		}
	})
	m.bases = append(m.bases, m.next())
	m.records = append(m.records, rs...)
}

func (m *compacted) append(t *rapid.T) {
	b := record.Builder{Codec: rapid.SampledFrom([]record.Codec{record.None, record.Lz4}).Draw(t, "codec")}
	producer := rapid.Int64Range(-3, 2).Draw(t, "producer")
	if producer = max(producer, -1); producer >= 0 {
		b.SetProducer(producer, 1, 1)
		b.Transactional = true
		if _, ok := m.open[producer]; !ok {
			m.open[producer] = m.next()
		}
	}
	var rs []stored
	pad := rapid.SampledFrom([]int{0, 0, 50, 20_000}).Draw(t, "pad")
	for range rapid.IntRange(1, 4).Draw(t, "records") {
		r := stored{
			offset:   m.next() + int64(len(rs)),
			time:     rapid.Int64Range(0, 500).Draw(t, "time"),
			key:      fmt.Sprint("k", rapid.IntRange(0, 5).Draw(t, "key")),
			producer: producer,
		}
		r.value = fmt.Sprintf("%0*d", pad, r.offset)
		rs = append(rs, r)
		b.Append(record.Record{Timestamp: r.time, Key: []byte(r.key), Value: []byte(r.value)})
	}
	out, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	m.write(t, out, rs)
}

// end writes the marker of an open transaction.
func (m *compacted) end(t *rapid.T) {
	for producer := range int64(3) {
		first, ok := m.open[producer]
		if !ok {
			continue
		}
		commit := rapid.Bool().Draw(t, "commit")
		for k := range m.records[first:] {
			if r := &m.records[first+int64(k)]; r.producer == producer && !r.marker {
				r.aborted = !commit
			}
		}
		m.write(t, record.EndMarker(record.Marker{
			ProducerID: producer, Epoch: 1, Commit: commit, First: first, Timestamp: 200,
		}),
			[]stored{{offset: m.next(), time: 200, producer: producer, marker: true, first: first}})
		delete(m.open, producer)
		return
	}
}

// sealed draws neighbouring segments that a pass may take: all transactions in them have ended. The segments before are
// clean, or known is the offset up to which they are not.
func (m *compacted) sealed(t *rapid.T) (in []Info, known int64) {
	list := *m.log.list.Load()
	list = list[:len(list)-1]
	n := 0
	for n < len(list) && list[n].pub.Load().next <= m.stable() {
		n++
	}
	if n == 0 {
		return nil, 0
	}
	from := rapid.IntRange(0, n-1).Draw(t, "first input")
	to := rapid.IntRange(from+1, min(n, from+4)).Draw(t, "end of the inputs")
	for _, s := range list[:from] {
		if s.clean == 0 {
			known = s.pub.Load().next
		}
	}
	for _, s := range list[from:to] {
		in = append(in, s.info(s.pub.Load()))
	}
	return in, known
}

// compact removes random keys from random segments.
func (m *compacted) compact(t *rapid.T) {
	in, known := m.sealed(t)
	if in == nil {
		return
	}
	m.count++
	keys := rapid.SliceOfN(rapid.Bool(), 6, 6).Draw(t, "removed keys")
	removed := func(key string) bool { return keys[key[1]-'0'] }
	p := m.log.Capture()
	defer p.Release()
	whole := m.bases[len(m.bases)-1]
	last := in[len(in)-1]
	out, err := p.Rewrite(t.Context(), Rewrite{
		Inputs: in, Dir: "p/prepared", Term: 7, Count: m.count, Clean: last.NextOffset, Whole: whole,
		Keep: func(r record.Record) bool {
			s := m.records[r.Offset]
			same := s.key == string(r.Key) && s.value == string(r.Value) && s.time == r.Timestamp
			if s.marker || s.aborted || s.gone || !same {
				t.Fatalf("offset %d: asked for the record %+v, the model has %+v", r.Offset, r, s)
			}
			return !removed(string(r.Key))
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	if out.Info.LastStable != last.LastStable {
		t.Fatalf("last stable offset %d of the output, %d of the last input", out.Info.LastStable, last.LastStable)
	}
	m.do(func(l *Log) {
		if ok, err := l.Replace(in, out, "p/prepared"); !ok || err != nil {
			t.Fatalf("replace %v by %+v: %v, %v", in, out.Info, ok, err)
		}
	})
	for k := in[0].BaseOffset; k < last.NextOffset; k++ {
		r := &m.records[k]
		switch {
		case k >= whole:
		case r.marker:
			r.gone = r.gone || r.first >= known
		default:
			r.gone = r.gone || r.aborted || removed(r.key)
		}
		if !r.marker && !r.gone {
			r.producer = -1
		}
	}
}

// clean raises the clean offset of a segment that has no transactions.
func (m *compacted) clean(t *rapid.T) {
	in, _ := m.sealed(t)
	if in == nil || slices.ContainsFunc(m.records[in[0].BaseOffset:in[0].NextOffset], func(r stored) bool {
		return !r.gone && (r.marker || r.producer >= 0)
	}) {
		return
	}
	m.do(func(l *Log) {
		if !l.SetClean(in[:1], in[0].NextOffset) {
			t.Fatalf("%s is not there", in[0].Name())
		}
	})
}

// crash goes back to the checkpoint and repeats the later operations. The segments must be the same.
func (m *compacted) crash(t *rapid.T) {
	before := m.log.Segments()
	if err := m.log.Close(); err != nil {
		t.Fatal(err)
	}
	cfg := vfs.CrashCloneCfg{
		UnsyncedDataPercent: rapid.SampledFrom([]int{0, 50, 100}).Draw(t, "unsynced"),
		RNG:                 rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1)),
	}
	m.opts.FS = m.opts.FS.(*vfs.MemFS).CrashClone(cfg)
	m.reopen(t)
	for _, op := range m.replay {
		op(m.log)
	}
	if after := m.log.Segments(); !slices.Equal(before, after) {
		t.Fatalf("segments\n%+v, before the crash\n%+v", after, before)
	}
}

// consume reads from an offset to the last stable one, as a consumer with isolation.level=read_committed does.
func (m *compacted) consume(t *rapid.T, from int64) {
	t.Helper()
	limit := m.stable()
	maxBytes := rapid.SampledFrom([]int{1, 500, 1 << 20}).Draw(t, "max bytes")
	var got []stored
	for at := from; at < limit; {
		c, err := m.log.readCommitted(at, maxBytes, limit)
		if err != nil {
			t.Fatal(err)
		}
		b, aborted := c.Data, c.Aborted
		if len(b) == 0 {
			if k := slices.IndexFunc(m.records[at:limit], func(r stored) bool { return !r.gone }); k >= 0 {
				t.Fatalf("offset %d: no answer, but there is a record at offset %d", at, at+int64(k))
			}
			break
		}
		skipped := make(map[int64]bool) // producers of aborted transactions
		for len(b) > 0 {
			h, err := record.Header(b)
			if err != nil {
				t.Fatal(err)
			}
			if h.NumRecords() == 0 {
				t.Fatalf("offset %d: an empty batch", h.BaseOffset())
			}
			for ; len(aborted) > 0 && aborted[0].First <= h.LastOffset(); aborted = aborted[1:] {
				skipped[aborted[0].ProducerID] = true
			}
			if h.IsControl() {
				delete(skipped, h.ProducerID())
			} else if !h.IsTransactional() || !skipped[h.ProducerID()] {
				got = append(got, consumed(t, h, from)...)
			}
			b, at = b[h.Size():], h.NextOffset()
		}
	}
	var want []stored
	for _, r := range m.records[min(from, limit):limit] {
		if !r.gone && !r.aborted && !r.marker {
			want = append(want, stored{offset: r.offset, time: r.time, key: r.key, value: r.value})
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("from offset %d: records\n%+v, want\n%+v", from, got, want)
	}
}

func consumed(t *rapid.T, h record.Batch, from int64) (out []stored) {
	t.Helper()
	last := int64(-1)
	err := h.ForEach(func(r record.Record) error {
		last = r.Offset
		if r.Offset >= from {
			out = append(out, stored{offset: r.Offset, time: r.Timestamp, key: string(r.Key), value: string(r.Value)})
		}
		return nil
	})
	if err != nil || last != h.LastOffset() {
		t.Fatalf("the batch at offset %d ends at %d, its last record is %d: %v", h.BaseOffset(), h.LastOffset(), last,
			err)
	}
	return out
}

func (m *compacted) time(t *rapid.T) {
	ts := rapid.Int64Range(0, 510).Draw(t, "time")
	limit := rapid.Int64Range(m.start, m.next()).Draw(t, "limit")
	offset, top := int64(-1), stored{offset: -1, time: math.MinInt64}
	for _, r := range m.records[m.start:limit] {
		if r.gone {
			continue
		}
		if offset < 0 && r.time >= ts {
			offset = r.offset
		}
		if r.time > top.time {
			top = r
		}
	}
	got, ok, err := m.log.OffsetForTimestamp(ts, limit)
	if err != nil || ok != (offset >= 0) || (ok && got.Offset != offset) {
		t.Fatalf("time %d below offset %d: %+v, %v, %v, want %d", ts, limit, got, ok, err, offset)
	}
	got, ok, err = m.log.MaxTimestamp(limit)
	if err != nil || ok != (top.offset >= 0) || (ok && got != (RecordAt{top.offset, top.time})) {
		t.Fatalf("largest time below offset %d: %+v, %v, %v, want %+v", limit, got, ok, err, top)
	}
}
