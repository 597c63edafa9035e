package share

import (
	"errors"
	"slices"

	"chronik/internal/base/bytepool"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// The ready records of a schedule can lie anywhere in the log. So a Reader first locks them, and then gathers them. Of
// each batch it sends only the locked records, as if compaction had removed the others.

const (
	// gatherBytes limits the records of a partition in one response, and each read.
	gatherBytes = 1 << 20
	// maxGatherWork limits the bytes that are read and decompressed for them.
	maxGatherWork = 32 << 20
)

// gathering collects the records of one response.
type gathering struct {
	plan    *plan
	offsets []int64 // locked, and not passed yet
	missing []int64 // passed, and not in the log
	data    []byte  // of package bytepool
	limit   int
	full    bool
	work    int
}

// gather is read for a queue with a schedule. It returns records or an error, and ends the turn to read.
func (r *Reader) gather(p *plan, req *Request) (t Taken, err error) {
	q := r.q
	g := gathering{plan: p, limit: req.Memory.Reserve(min(max(req.Bytes, 1), gatherBytes))}
	var locked []sharestate.Delivery
	var alone bool
	if g.limit > 0 {
		defer func() { req.Memory.Settle(g.limit, cap(t.Buffer)) }()
		locked, alone = q.lockReady(p)
		g.offsets = offsetsOf(locked)
		err = g.read(q)
	}
	t = Taken{Data: g.data, Buffer: g.data, Locked: g.sent(locked), Last: g.limit == 0 || alone}
	for _, d := range t.Locked {
		t.Records += d.End - d.First
	}
	if t.Records > 0 || errors.Is(err, partition.ErrOffsetOutOfRange) {
		err = nil // the next plan meets it again, or finds the new start of the log
	}
	t.Last = t.Last || (g.full && t.Records == 0)
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(g.missing)+len(g.offsets) > 0 {
		gaps := appendRanges(nil, g.missing, sharestate.Gap)
		p.state.Unlock(r.holder, appendRanges(gaps, g.offsets, sharestate.Release))
		q.flush()
	}
	q.setKept(nil)
	if q.all.keptBytes.Load() < maxKeptBytes {
		q.setKept(p.kept)
	}
	q.reading, q.batch = false, p.batch
	q.passTurn(r, p, err)
	if err == nil {
		q.wakeSchedule()
	}
	return t, err
}

func (q *queue) lockReady(p *plan) (locked []sharestate.Delivery, alone bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	p.batch = q.batch
	if p.kept != nil && (p.kept.state != p.state || q.all.now()-p.kept.readAt > int64(keepFor)) {
		p.kept = nil
	}
	if q.state != p.state {
		return nil, false
	}
	p.want.Since = q.all.now()
	p.want.Until = p.want.Since + int64(q.settings.LockDuration)
	return q.state.Lock(&p.want)
}

func offsetsOf(locked []sharestate.Delivery) (offsets []int64) {
	for _, d := range locked {
		offsets = slices.Grow(offsets, int(d.End-d.First))
		for at := d.First; at < d.End; at++ {
			offsets = append(offsets, at)
		}
	}
	return offsets
}

func appendRanges(ranges []sharestate.Range, offsets []int64, v sharestate.AckType) []sharestate.Range {
	for _, at := range offsets {
		ranges = append(ranges, sharestate.Range{First: at, End: at + 1, AckType: v})
	}
	return ranges
}

// sent returns the locked records that are in data.
func (g *gathering) sent(locked []sharestate.Delivery) (sent []sharestate.Delivery) {
	missing := g.missing
	for _, d := range locked {
		if len(g.offsets) > 0 {
			d.End = min(d.End, g.offsets[0])
		}
		for ; len(missing) > 0 && missing[0] < d.End; missing = missing[1:] {
			sent = append(sent, sharestate.Delivery{First: d.First, End: missing[0], Count: d.Count})
			d.First = missing[0] + 1
		}
		sent = append(sent, d)
	}
	return slices.DeleteFunc(sent, func(d sharestate.Delivery) bool { return d.First >= d.End })
}

// read gathers records until none is left or the response is full. The scan has left out aborted records.
func (g *gathering) read(q *queue) error {
	for len(g.offsets) > 0 && !g.full && g.work < maxGatherWork {
		if k := g.plan.kept; k != nil && k.divided != nil && k.first <= g.offsets[0] && g.offsets[0] < k.end {
			g.addPart(k)
			continue
		}
		res, err := q.replica.Read(g.offsets[0], g.nextReadBytes())
		if err != nil {
			return err
		}
		if len(res.Data) == 0 {
			g.missing, g.offsets = append(g.missing, g.offsets...), nil
		}
		for b := range res.All() {
			g.plan.batch = batchSize{int64(b.Size()), b.NextOffset() - b.BaseOffset()}
			g.work += b.Size()
			if !g.full && g.work-b.Size() < maxGatherWork {
				g.addBatch(b)
			}
		}
		bytepool.Put(res.Buffer)
	}
	return nil
}

// nextReadBytes returns the limit of a read for the next offsets that lie close together.
func (g *gathering) nextReadBytes() int {
	n := 1
	for n < len(g.offsets) && g.offsets[n]-g.offsets[n-1] <= g.plan.batch.records {
		n++
	}
	return int(min(g.plan.batch.bytesFor(g.offsets[n-1]+1-g.offsets[0]), gatherBytes))
}

// below returns the number of offsets below end.
func (g *gathering) below(end int64) int {
	n, _ := slices.BinarySearch(g.offsets, end)
	return n
}

// addBatch adds the locked records of the next batch of the log.
func (g *gathering) addBatch(b record.Batch) {
	n := g.below(b.BaseOffset())
	g.missing, g.offsets = append(g.missing, g.offsets[:n]...), g.offsets[n:]
	n = g.below(b.NextOffset())
	if n == 0 {
		return
	}
	whole := n == int(b.NumRecords()) && n == int(b.LastOffsetDelta())+1
	if !whole && g.divide(b) {
		g.addPart(g.plan.kept)
	} else if g.add(b.Bytes()) {
		g.offsets = g.offsets[n:]
	}
}

// divide makes b the kept batch, in the memory of the one before. It returns false if b is too large for that.
func (g *gathering) divide(b record.Batch) bool {
	p, old := g.plan, &record.Divided{}
	if p.kept != nil && p.kept.divided != nil {
		old = p.kept.divided
	}
	p.kept = nil
	divided, err := record.DivideInto(old, b, maxKeptBatch)
	if err != nil {
		g.work += maxKeptBatch
		return false
	}
	p.kept = &keptBatch{
		state: p.state, committed: p.committed, readAt: p.want.Since, first: b.BaseOffset(), end: b.NextOffset(),
		size: b.Size(), divided: divided, memory: int64(divided.Memory()),
	}
	all, _ := divided.Part(b.BaseOffset(), int64(b.NumRecords()))
	g.work += all.Size()
	return true
}

// addPart adds the locked records of the kept batch.
func (g *gathering) addPart(k *keptBatch) {
	wanted := g.offsets[:g.below(k.end)]
	batch, n, missing := k.divided.Pick(wanted, g.limit-len(g.data))
	if batch == nil || g.add(batch) {
		g.missing, g.offsets = append(g.missing, missing...), g.offsets[n:]
		g.full = n < len(wanted)
	}
}

// add adds a batch if it fits. The first one of a response always does.
func (g *gathering) add(batch []byte) bool {
	size := len(g.data) + len(batch)
	if size > g.limit && (len(g.data) > 0 || g.plan.want.HasOthers) {
		g.full = true
		return false
	}
	if size > cap(g.data) {
		larger := append(bytepool.Get(max(size, min(2*size, g.limit)))[:0], g.data...)
		bytepool.Put(g.data)
		g.data = larger
	}
	g.data = append(g.data, batch...)
	return true
}
